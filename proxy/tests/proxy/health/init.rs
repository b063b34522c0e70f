//! `init` against shards with real nginx and Prosody.

use std::{fs, path::Path};

use futures_util::future::join_all;
use tokio::process::Command;

use super::{
    shard::{OPEN, OPTIONAL_TOKEN, PASSWORD, RECENT_APPLICATION, SITE, Shard, Shards, TOKEN, WITH_GUESTS},
    survival::SURVIVES,
    until_status,
};
use crate::support::{Port, proxy::TestProxy};

/// Runs `init` in `directory`, and returns its exit code and output.
async fn init(directory: &Path, arguments: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"))
        .args(["init", "--config", "roompin.yaml"])
        .args(arguments.split(' '))
        .current_dir(directory)
        .output()
        .await
        .unwrap();

    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn configuration_states_the_login_and_lets_meetings_survive() {
    let check = async |(login, stated): (&str, &str)| {
        let shards = Shards::start(login, login).await;
        shards.0.install_application(RECENT_APPLICATION);
        shards.1.install_application(RECENT_APPLICATION);
        let directory = tempfile::tempdir().unwrap();

        let arguments = format!("meet.example a={} b={}", shards.0.address(), shards.1.address());
        let (code, output) = init(directory.path(), &arguments).await;
        assert!(code == 0 && output.contains("XMPP domain meet.test"), "{output}");
        assert_eq!(init(directory.path(), &arguments).await.0, 73);

        let [file, key] = ["roompin.yaml", "module.key"].map(|name| directory.path().join(name));
        let text = fs::read_to_string(file).unwrap();
        let written = text.split_once("  login: ").and_then(|(_, rest)| rest.split("\n\n").next());
        assert_eq!(written.unwrap_or("open"), stated, "{text}");

        // The shards get the key, as `roompin-shard setup` would give it to them.
        for shard in [&shards.0, &shards.1] {
            fs::copy(&key, shard.prosody.key_file()).unwrap();
        }
        let text = text.replace(":8080", "@LISTEN@").replace("module.key", key.to_str().unwrap());
        until_status(&TestProxy::start(&text).await, 0, &format!("{SURVIVES}Healthy")).await;
    };

    let sites = [
        (OPEN, "open"),
        (TOKEN, "jwt\n  guests: false"),
        (OPTIONAL_TOKEN, "jwt\n  guests: true"),
        (PASSWORD, "password\n  guests: false"),
        (WITH_GUESTS, "password\n  guests: true"),
    ];
    join_all(sites.map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn nothing_is_written_unless_the_shards_are_known_to_form_the_site() {
    let shards = Shards::start(PASSWORD, OPEN).await;
    let (a, b, closed) = (shards.0.address(), shards.1.address(), Port::reserve());
    let directory = tempfile::tempdir().unwrap();

    for (fault, arguments, exit_code, text) in [
        ("", format!("meet.example {a} {b}"), 69, "same login\n  shard-2: open\n  shard-1: password"),
        ("", format!("met.example {a}"), 69, "sends browsers to meet.example instead of met.example"),
        ("", format!("meet.example {a} {}", closed.address()), 69, "shard-2: found no Jitsi"),
        ("", format!("meet.example x={a} x=127.0.0.1:0"), 64, "expected an IP address"),
        ("", format!("meet.example {a} --acme nobody"), 64, "--acme: must be"),
        ("", "meet.example 192.0.2.1".into(), 64, "has a public address"),
        ("bad-gateway", format!("meet.example {a}"), 69, "status 502 instead of 101\n  Start Prosody"),
    ] {
        shards.0.set_fault(fault);
        let (code, output) = init(directory.path(), &arguments).await;

        assert!(code == exit_code && output.contains(text), "{arguments}: {code}: {output}");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0, "{arguments}");
    }
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn link_to_a_room_and_site_with_only_bosh_are_recognised() {
    let site = format!("rewrite ^/Team/(index.html|libs/.*) /$1; location /Team/ {{}} {SITE}");
    let shard = Shard::with_site("a", OPEN, &site).await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("roompin.yaml");

    let config = fs::read_to_string(shard.root.join("config.js")).unwrap();
    fs::create_dir(shard.root.join("Team")).unwrap();
    fs::write(shard.root.join("Team/config.js"), config + "config.hosts.muc = tenant();").unwrap();
    let (_, output) = init(directory.path(), &format!("https://meet.example/Team {}", shard.address())).await;
    assert!(output.contains("/Team seems to be a room") && !output.contains("hosts.muc"), "{output}");

    fs::remove_file(&file).unwrap();
    shard.set_fault("no-location");
    shard.append_to_config_js("config.websocket = '';");
    let (code, output) = init(directory.path(), &format!("meet.example {}", shard.address())).await;
    assert!(code == 0 && output.contains("has only BOSH"), "{output}");
    assert!(!fs::read_to_string(file).unwrap().contains("\n  login:"));
}
