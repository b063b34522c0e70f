use tempfile::TempDir;
use testkit::eventually;

use super::*;
use crate::cloud::testing::{launch, script, target};

const TIMEOUT: Duration = Duration::from_secs(600);

/// Returns a provider whose three scripts run the same commands.
fn provider(commands: &str) -> (TempDir, Custom) {
    let directory = tempfile::tempdir().unwrap();
    let path = script(&directory, "script", commands);
    let scripts =
        Scripts { launch: path.clone(), list: Some(path.clone()), lists_one_group: false, delete: Some(path) };
    (directory, Custom::new(scripts, TIMEOUT, "prod"))
}

fn read(directory: &TempDir, name: &str) -> String {
    std::fs::read_to_string(directory.path().join(name)).unwrap_or_default()
}

/// Waits until the script has written the ID of its child process.
async fn child(directory: &TempDir) -> u32 {
    let id = async || read(directory, "child").strip_suffix('\n')?.parse::<u32>().ok();
    eventually("the script starts its child", Duration::ZERO, id).await
}

fn is_running(id: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

#[tokio::test]
async fn scripts_receive_names_as_text() {
    let (directory, cloud) = provider(r#"printf '%s\n' "$@" "$ROOMPIN_OWNER" > arguments; printf 'log\n id 7 \r\n\n'"#);
    let group = "a b;$(touch x) 'é\"*";
    assert_eq!(cloud.check(&target(group), &[]), Ok(()));
    assert_eq!(cloud.launch(&launch(group, 0)).await, Ok("id 7".to_owned()));
    let expected = |second: &str| format!("--type JVB\n{second}\n--groupName {group}\n--region eu-frankfurt-1\nprod\n");
    assert_eq!(read(&directory, "arguments"), expected(&format!("--name {group}-0")));
    assert_eq!(cloud.delete(&target(group), "id 7").await, Ok(()));
    assert_eq!(read(&directory, "arguments"), expected("--id id 7"));
    assert!(cloud.check(&target("a\0b"), &[]).is_err());
}

#[tokio::test]
async fn failed_launch_is_uncertain_unless_the_script_states_otherwise() {
    for commands in ["echo id; exit 1", "kill -9 $$", "true", "head -c 100000 /dev/zero | tr '\\0' x"] {
        let (_directory, cloud) = provider(commands);
        assert!(matches!(cloud.launch(&launch("a", 0)).await, Err(Error::Uncertain(_))), "{commands}");
    }
    let (directory, mut cloud) = provider("printf 'first\nbad token 0123456789\n' >&2; exit 75");
    let variables = [("API_TOKEN", "0123456789"), ("USE_KEY", "bad"), ("GREETING", "bad token")];
    cloud.secrets = secrets(variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    let Err(Error::NotDone(message)) = cloud.launch(&launch("a", 0)).await else { panic!("expected NotDone") };
    assert!(message.ends_with("script failed (exit status: 75): bad token [redacted]"), "{message}");
    drop(directory);
    assert!(matches!(cloud.launch(&launch("a", 0)).await, Err(Error::NotDone(_))));
}

#[tokio::test]
async fn long_output_keeps_the_id_but_fails_a_list() {
    let (_directory, cloud) = provider("seq 50000 >&2; seq 50000");
    assert_eq!(cloud.launch(&launch("a", 0)).await, Ok("50000".to_owned()));
    let (_directory, cloud) = provider("head -c 17000000 /dev/zero; echo '[]'");
    assert!(cloud.list(&Scope::default(), &[], &[]).await.unwrap_err().to_string().contains("larger than 16 MiB"));
}

#[tokio::test]
async fn timeout_kills_child_processes_that_ignore_sigterm() {
    let commands = "sh -c 'trap \"\" TERM; echo $$ > child; exec sleep 300' & wait";
    let (directory, cloud) = provider(commands);
    let request = launch("a", 0);
    let (result, child) = tokio::join!(cloud.launch(&request), async {
        let child = child(&directory).await;
        tokio::time::pause();
        tokio::time::advance(TIMEOUT).await;
        tokio::time::resume();
        child
    });
    assert!(matches!(&result, Err(Error::Uncertain(message)) if message.ends_with("killed after 600s")), "{result:?}");
    eventually("the child exits", Duration::ZERO, async || !is_running(child)).await;
}

#[tokio::test]
async fn cancellation_kills_child_processes() {
    let (directory, cloud) = provider("sleep 300 & echo $! > child; wait");
    let request = launch("a", 0);
    let child = tokio::select! {
        result = cloud.launch(&request) => panic!("{result:?}"),
        child = child(&directory) => child,
    };
    eventually("the child exits", Duration::ZERO, async || !is_running(child)).await;
}

#[tokio::test]
async fn background_process_outlives_a_successful_script() {
    // The child holds the script's output open until the test lets it continue.
    let (directory, cloud) =
        provider("(while [ -e script ] && [ ! -e go ]; do sleep 0.1; done; echo $$ > child) & echo id");
    assert_eq!(cloud.launch(&launch("a", 0)).await, Ok("id".to_owned()));
    std::fs::write(directory.path().join("go"), "").unwrap();
    child(&directory).await;
}

#[tokio::test]
async fn list_script_prints_objects_or_arrays() {
    let (_directory, cloud) = provider(
        r#"cat <<END
{"id": 1, "name": "a-1", "group": "a", "owner": "$ROOMPIN_OWNER"}
[{"id": "2", "name": "b-1", "group": "b", "owner": "other", "state": "Stopped", "zone": 4},
 {"id": "3", "name": "a-2", "group": "a", "state": "terminated"}, {"id": "4", "name": "db", "group": null}]
END"#,
    );
    let machine = |id: &str, group: &str, ours, power| {
        let name = format!("{group}-1");
        Machine { id: id.to_owned(), name, group: Some(group.to_owned()), ours, power }
    };
    let expected = vec![machine("1", "a", true, Power::Running), machine("2", "b", false, Power::Stopped)];
    assert_eq!(cloud.list(&Scope::default(), &[], &[]).await, Ok(expected));
    let (_directory, cloud) = provider("echo '[]'; exit 1");
    assert!(matches!(cloud.list(&Scope::default(), &[], &[]).await, Err(Error::NotDone(_))));
}

#[test]
fn any_invalid_entry_fails_the_list() {
    assert_eq!(parse_list(b"[]\r\n", "prod"), Ok(Vec::new()));
    for (output, expected) in [
        (" \n", "print []"),
        ("[]\nError: expired", "line 2"),
        (r#"[{"id": 1, "name": "a", "group": "a"}"#, "invalid JSON"),
        (r#"{"id": 1, "name": "a", "group": "a"} {"name": "b"}"#, "machine 2: id"),
        ("null", "machine 1: id"),
        (r#"{"id": 1, "group": "a"}"#, "machine 1: name"),
        (r#"{"id": 1, "name": "a", "groupName": "a"}"#, "machine 1: group"),
        (r#"{"id": 1, "name": "a", "group": ["a"]}"#, "machine 1: group"),
        (r#"{"id": 1, "name": "a", "group": "a", "state": "up"}"#, "machine 1: state"),
    ] {
        let error = parse_list(output.as_bytes(), "prod").unwrap_err();
        assert!(error.contains(expected), "{output}: {error}");
    }
}

#[tokio::test]
async fn scripts_receive_the_image_and_the_regions() {
    let (directory, cloud) =
        provider(r#"printf %s "$ROOMPIN_INSTANCE_CONFIGURATION_ID$ROOMPIN_REGIONS" > seen; echo '[]'"#);
    cloud.launch(&launch("a", 0)).await.unwrap();
    assert_eq!(read(&directory, "seen"), target("a").instance_configuration_id);
    cloud.list(&Scope::default(), &[], &["eu".to_owned(), "us".to_owned()]).await.unwrap();
    assert_eq!(read(&directory, "seen"), "eu\nus");
}

#[tokio::test]
async fn list_script_of_the_autoscaler_runs_for_each_group() {
    let entries =
        r#"[{"instanceId": "1", "cloudStatus": "running"}, {"instanceId": "2", "cloudStatus": "TERMINATED"}]"#;
    let (_directory, mut cloud) = provider(&format!(r#"[ "$1" = '--groupName a' ] || echo '{entries}'"#));
    cloud.scripts.lists_one_group = true;
    let expected =
        Machine { id: "1".into(), name: "1".into(), group: Some("b".into()), ours: false, power: Power::Running };
    assert_eq!(cloud.list(&Scope::default(), &["a".to_owned(), "b".to_owned()], &[]).await, Ok(vec![expected]));
}
