use clap::{Command, FromArgMatches};
use tempfile::TempDir;

use super::*;
use crate::cloud::testing::{ORACLE_CONFIG, PRIVATE_KEY, Reply, Server, launch, script, write};

/// Parses flags and ignores the environment. All API addresses are `url`.
fn parse(url: &str, flags: &[&str]) -> CloudArgs {
    let command = CloudArgs::augment_args(Command::new("test")).mut_args(|arg| arg.env(None::<&str>));
    let urls = ["digitalocean", "oracle-compute", "oracle-identity"].map(|api| format!("--{api}-url={url}"));
    let arguments = ["test"].into_iter().chain(urls.iter().map(String::as_str)).chain(flags.iter().copied());
    CloudArgs::from_arg_matches(&command.try_get_matches_from(arguments).unwrap()).unwrap()
}

/// Returns the flags that configure the launch script, DigitalOcean and Oracle.
fn files(directory: &TempDir) -> [String; 3] {
    write(directory, "test-key.pem", PRIVATE_KEY);
    let droplets = write(directory, "droplets.json", "\u{feff}{\"JVB\": {\"size\": \"s\", \"image\": \"i\"}}\r\n");
    [
        format!("--launch-script={}", script(directory, "launch", "echo id").display()),
        format!("--digitalocean-config={}", droplets.display()),
        format!("--oracle-config={}", write(directory, "oci", ORACLE_CONFIG).display()),
    ]
}

#[tokio::test]
async fn providers_are_enabled_by_name_or_by_their_files() {
    let (directory, server) = (tempfile::tempdir().unwrap(), Server::start((), |(), _| Reply::empty(401)).await);
    let [custom, digitalocean, oracle] = files(&directory);
    let enabled = |more: &[&str]| {
        let flags = [&[&*custom, &digitalocean, &oracle, "--digitalocean-token=t", "--list-script="], more].concat();
        parse(&server.url, &flags).clouds("prod").unwrap()
    };
    let names = |more| enabled(more).0.into_keys().collect::<Vec<_>>();
    assert_eq!(names(&[]), ["custom", "digitalocean", "oracle"]);
    assert_eq!(names(&["--cloud-providers=", "--cloud-provider=oracle"]), ["oracle"]);
    assert_eq!(
        names(&["--cloud-providers=custom, DigitalOcean", "--cloud-provider=oracle"]),
        ["custom", "digitalocean"]
    );
    assert_eq!(names(&["--cloud-providers=nomad,oracle"]), ["oracle"]);
    assert_eq!(parse(&server.url, &["--script-timeout-ms=0"]).script_timeout(), Duration::from_secs(3600));
    assert!(!enabled(&[]).get("custom").unwrap().capabilities().list);
    assert!(enabled(&[]).get("nomad").err().unwrap().ends_with("custom, digitalocean, oracle"));
    assert!(server.take_requests().is_empty());

    let token_file = format!("--digitalocean-token-file={}", write(&directory, "token", "from-file\r\n").display());
    enabled(&[&token_file]).get("digitalocean").unwrap().launch(&launch("a", 0)).await.unwrap_err();
    assert_eq!(server.take_requests()[0].headers["authorization"], "Bearer from-file");
}

#[tokio::test]
async fn errors_and_debug_output_name_the_setting_but_not_the_token() {
    let (directory, server) = (tempfile::tempdir().unwrap(), Server::start((), |(), _| Reply::empty(401)).await);
    let [custom, digitalocean, oracle] = files(&directory);
    let not_executable = format!("--delete-script={}", write(&directory, "delete", "").display());
    let token = "--digitalocean-token=hunter2";
    for (flags, owner, expected) in [
        (vec![], "prod", "no cloud is configured"),
        (vec!["--cloud-providers=nomad"], "prod", "\"nomad\" is not supported"),
        (vec![&*custom, "--cloud-providers=custom,orcale"], "prod", "\"orcale\" is not supported"),
        (vec!["--cloud-provider=custom"], "prod", "cannot run ./scripts/custom-launch.sh"),
        (vec!["--launch-script=no-such-script"], "prod", "use ./no-such-script"),
        (vec![&*custom, &not_executable], "prod", "not an executable file"),
        (vec!["--cloud-provider=oracle"], "prod", "OCI_CONFIGURATION_FILE_PATH"),
        (vec![&*oracle, "--oracle-profile=other"], "prod", "no profile \"other\""),
        (vec![&*digitalocean], "prod", "DIGITALOCEAN_API_TOKEN"),
        (vec![&*digitalocean, "--digitalocean-token=hunter2\nb"], "prod", "one word"),
        (vec![&*digitalocean, token], "meet.example.org", "--name: "),
        (vec!["--digitalocean-config=/no/file", token], "prod", "/no/file: No such file"),
    ] {
        let arguments = parse(&server.url, &flags);
        let error = arguments.clouds(owner).err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(!format!("{error} {arguments:?}").contains("hunter2"));
    }
}
