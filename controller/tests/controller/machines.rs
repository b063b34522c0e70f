//! Tests of `roompin-controller machines` with the script provider, in real time. Machines are processes that report as
//! sidecars; see `tests/data/machines/cloud.sh`.

mod benchmark;
mod crash;
pub(crate) mod kit;

use std::{fs, process::Command};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use testkit::repository::{read, released};

use self::kit::{Site, group, wait_until};

#[tokio::test]
async fn group_grows_under_load_and_shrinks_without_stopping_a_busy_machine_early() {
    const DEADLINE: SignedDuration = SignedDuration::from_secs(5);
    let site = Site::new(&[group("eu west", true, 1)]);
    site.set_stress(0.9);
    let mut command = site.command();
    command.env("STAYING", "2").args(["--drain-deadline", &DEADLINE.as_secs().to_string()]);
    let mut process = site.start(command);
    site.wait_for_metric(r#"group_machines{group="eu west",phase="active"} 3"#).await;

    let bridges: Value = serde_json::from_str(&site.get("/v1/bridges").await.unwrap()).unwrap();
    assert_eq!(bridges["bridges"][2]["address"], "10.0.0.3", "{bridges}");
    wait_until("the status page shows the machines", async || {
        let view = site.page_view().await?;
        let shown = (&view["machines"]["existing"], &view["groups"][0]["ready"], &view["instances"][2]["state"]);
        if shown == (&json!(3), &json!(3), &json!("active")) { Ok(()) } else { Err(view.to_string()) }
    })
    .await;

    site.set_stress(0.05);
    site.wait_for_metric("existing 1").await;
    assert_eq!((site.launched(), site.machines()), (3, vec!["3".to_owned()]), "the busiest machine stays");
    let stored = site.stored("eu%20west");
    let deleted = site.deleted();
    assert!(deleted.iter().any(|(id, busy, _)| id == "2" && *busy), "{deleted:?}");
    for (id, _, deleted_at) in deleted.iter().filter(|(_, busy, _)| *busy) {
        let is_retirement = |item: &&Value| item["what"] == "retired" && item["instances"] == json!([id]);
        let item = stored["audit"].as_array().unwrap().iter().find(is_retirement).unwrap();
        let retired_at: Timestamp = item["at"].as_str().unwrap().parse().unwrap();
        assert!(deleted_at.duration_since(retired_at) >= DEADLINE, "machine {id}: {retired_at}, {deleted_at}");
    }

    process.terminate().await;
}

#[tokio::test]
async fn invalid_input_is_refused_with_its_exit_code() {
    let site = Site::new(&[group("eu", false, 0)]);
    let refusal = |command: &mut Command| {
        let status = command.status().unwrap();
        (status.code().unwrap(), site.log().lines().last().unwrap_or_default().to_owned())
    };
    let valid = fs::read(site.path("groups.json")).unwrap();
    fs::write(site.path("groups.json"), "{\"groupEntries\": [\n{,}]}").unwrap();
    let (code, message) = refusal(&mut site.command());
    assert!(code == 78 && message.contains("groups.json") && message.contains("line 2"), "{code}: {message}");
    fs::write(site.path("groups.json"), valid).unwrap();

    let (code, message) = refusal(site.command().env("CLOUD_PROVIDER", "nomad"));
    assert!(code == 64 && message.contains("nomad"), "{code}: {message}");

    let _process = site.start(site.command());
    site.wait_for_metric("existing 0").await;
    let (code, _) = refusal(&mut site.command());
    assert!(code == 69 && site.log().contains("is in use by another process"), "{code}: {}", site.log());
}

#[tokio::test]
async fn variables_of_the_autoscaler_configure_a_dry_run_that_logs_no_credentials() {
    const TOKEN: &str = "dop_v1_0123456789abcdef";
    let mut misspelt = group("eu", false, 2);
    misspelt["enableAutoscale"] = true.into();
    let site = Site::new(&[misspelt]);
    fs::write(site.path("droplets.json"), r#"{"JVB": {"size": "s-1vcpu-1gb", "image": "debian-13-x64"}}"#).unwrap();
    let mut command = site.command();
    command.envs([
        ("DRY_RUN", "t"),
        ("ROOMPIN_MAX_MACHINE", "1"),
        ("LOG_LEVEL", "silly"),
        ("REDIS_PASSWORD", TOKEN),
        ("CLOUD_PROVIDERS", "custom,digitalocean"),
    ]);
    command
        .env("DIGITALOCEAN_CONFIGURATION_FILE_PATH", site.path("droplets.json"))
        .env("DIGITALOCEAN_API_TOKEN", TOKEN);
    command.envs([("SCHEDULED_SCALING_DEFAULT_TIMEZONE", ""), ("CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_TIMEOUT_MS", "0")]);
    // No group uses this provider. If it sent a request, it would go to the process's own port.
    command.env("ROOMPIN_DIGITALOCEAN_URL", format!("http://{}", site.http.address()));
    let _process = site.start(command);
    let has_planned = async || Some(site.log()).filter(|log| log.contains("would launch 2 machines")).ok_or(site.log());
    let log = wait_until("the launches are logged", has_planned).await;
    assert!(site.launched() == 0 && log.contains("REDIS_PASSWORD") && !log.contains(TOKEN), "{log}");
    assert!(log.contains("ROOMPIN_MAX_MACHINE") && log.contains("enableAutoscale"), "{log}");
}

#[tokio::test]
async fn state_of_an_earlier_release_keeps_its_group_and_machines() {
    for release in released("machines") {
        let site = Site::new(&[]);
        assert!(Command::new("cp").arg("-r").arg(release.join("state")).arg(site.path("")).status().unwrap().success());
        for line in read(release.join("listed.jsonl")).lines() {
            let machine: Value = serde_json::from_str(line).unwrap();
            fs::write(site.path("machines").join(machine["id"].as_str().unwrap()), line).unwrap();
        }
        let mut expected = site.stored("bridges")["state"]["machines"].take();
        let mut process = site.start(site.command());
        site.wait_for_metric("existing 2").await;
        let rest = format!("http://{}", site.rest.address());
        for id in site.machines() {
            let instance = json!({"instanceId": id, "instanceType": "JVB", "group": "bridges"});
            let report = json!({"instance": instance, "stats": {"participants": 1, "stress_level": 0.5}});
            site.client.post(format!("{rest}/sidecar/status")).json(&report).send().await.unwrap();
        }
        site.wait_for_metric(r#"group_machines{group="bridges",phase="active"} 2"#).await;
        let response: Value =
            site.client.get(format!("{rest}/groups/bridges")).send().await.unwrap().json().await.unwrap();
        assert_eq!(
            response["instanceGroup"],
            serde_json::from_str::<Value>(&read(release.join("group.json"))).unwrap()
        );
        process.terminate().await;

        // The machines count as launched with the current configuration, and so are not outdated.
        for record in expected.as_object_mut().unwrap().values_mut() {
            record["configuration"] = response["instanceGroup"]["instanceConfigurationId"].clone();
        }
        assert_eq!(site.stored("bridges")["state"]["machines"], expected);
        assert_eq!((site.launched(), site.machines().len()), (0, 2));
    }
}
