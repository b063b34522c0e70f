//! The life of a recorder: the controller's scripts and hooks under a real kubelet, around a stub of Jibri.

use serde_json::{Value, json};

use crate::site::{Site, name, resources};

pub(crate) async fn exec(site: &Site, pod: &str, script: &str) -> String {
    site.kubectl(&format!("exec {pod} -- sh -c '{script}'")).await
}

pub(crate) async fn wait_for_event(site: &Site, reason: &str, text: &str) {
    site.wait_until(&format!("the event {reason} with '{text}'"), async || {
        let events = site.list("api/v1", &format!("events?fieldSelector=reason={reason}")).await;
        events.iter().any(|event| event["message"].as_str().unwrap().contains(text))
    })
    .await;
}

/// Starts a bucket that refuses uploads until its pod has `/tmp/open`, and returns the value for `jibri.bucket`.
pub(crate) async fn start_bucket(site: &Site) -> Value {
    let bucket = json!({"spec": {
        "securityContext": {"runAsUser": 1000}, "volumes": [{"name": "tmp", "emptyDir": {"medium": "Memory"}}],
        "containers": [{"name": "bucket", "image": "stubs.invalid/web:1", "command": ["bucket"], "resources": resources(),
            "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}]}],
    }});
    site.kubectl(&format!("run bucket --image unused --overrides '{bucket}'")).await;
    site.kubectl("expose pod bucket --port 9000").await;
    site.kubectl("create secret generic s3 --from-literal ACCESS_KEY=a --from-literal SECRET_KEY=b").await;

    json!({"host": "http://bucket:9000", "name": "talks", "secret": {"name": "s3"}})
}

#[tokio::test]
async fn record() {
    let site = Site::install("record", super::exposure("podIP", 10_000)).await;
    let bucket = start_bucket(&site).await;
    let patch = json!({"spec": {"disableGracefulUpgrade": true, "jibri": {
        "enabled": true, "replicas": 5, "maxReplicas": 5, "resources": resources(),
        "bucket": bucket,
        // Nothing listens here.
        "env": [{"name": "PUBLIC_URL", "value": "https://localhost:1"}],
    }}});
    site.kubectl(&format!("patch jitsi meet --type merge -p '{patch}'")).await;
    site.wait_until_ready(1).await;
    let pods: [Value; 5] =
        site.wait_for("five spares", async || site.pods("apps.jit.si/state=idle").await.try_into().ok()).await;
    let [normal, crashed, deleted, failed, idle] = pods.each_ref().map(name);
    for (pod, session) in [(normal, "normal"), (crashed, "crashed"), (deleted, "deleted")] {
        exec(&site, pod, &format!("curl -s localhost:2222/start/{session}")).await;
    }
    site.wait_until("three recordings", async || site.pods("apps.jit.si/state=busy").await.len() == 3).await;
    wait_for_event(&site, "SiteUnreachable", "hostAliases").await;

    site.kubectl(&format!("delete pod {deleted} {idle} --wait=false")).await;
    exec(&site, failed, "curl -s localhost:2222/fail").await;
    exec(&site, normal, "curl -s localhost:2222/stop").await;
    exec(&site, crashed, "until [ -e /run/roompin/captured ]; do sleep 1; done; pkill -KILL lua5.4").await;
    wait_for_event(&site, "RecordingFailed", "FailedToJoinCall").await;
    wait_for_event(&site, "RecordingWaits", crashed).await;
    site.wait_until_deleted(&pods[4]).await;
    assert_eq!(exec(&site, crashed, "pgrep -l \"ffmpeg|lua\" || true").await, "", "it neither captures nor takes work");

    // A restart of the kubelet kills the preStop hook like this.
    exec(&site, deleted, "pkill -KILL -of \"supervise.sh stop\" && sleep 5").await;

    exec(&site, "bucket", "touch /tmp/open").await;
    exec(&site, deleted, "curl -s localhost:2222/stop").await;
    for (pod, reason) in pods.iter().zip(["RecordingStored", "RecordingIncomplete", "RecordingStored"]) {
        wait_for_event(&site, reason, name(pod)).await;
        site.wait_until_deleted(pod).await;
    }
    assert_eq!(exec(&site, "bucket", "cat /tmp/talks/*/room.mp4").await, "frames\nindex\n".repeat(3));
    assert_eq!(site.list("api/v1", "events?fieldSelector=reason=RecordingLost").await, [Value::Null; 0]);
}
