//! Scenarios that affect the whole cluster, and therefore run one at a time.

mod drain;
mod nodes;
mod surge;

use serde_json::json;

use crate::{
    call::Call,
    site::{Site, quick_start, repository},
};

/// Runs the quick start's commands unchanged, except for the names of Jitsi's images.
#[tokio::test]
async fn install_quick_start_and_uninstall() {
    let site = Site::new("jitsi", "meet.example.org", repository()).await;
    site.run(&quick_start("kustomize")).await;
    site.run(&quick_start("certificate")).await;
    let tag = format!("tag: {}", controller_objects::validate::Defaults::default().tag);
    site.run(&quick_start("jitsi").replace(&tag, "registry: stubs.invalid, tag: '1'")).await;
    site.wait_until_ready(2).await;
    let call = Call::start(&site).await;
    call.verify().await;

    // curl exits with 7 or 28 if it cannot connect.
    let connects = async |from: &str, to: &str| {
        let request = format!("curl -s -o /dev/null --connect-timeout 3 http://{to}/; echo -n $?");
        !["7", "28"].contains(&site.kubectl(&format!("exec {from} -- sh -c '{request}'")).await.as_str())
    };
    let (prosody, web) = ("statefulset/meet-0-prosody", "deployment/meet-0-web");
    for (from, to, is_admitted) in [
        (prosody, "meet-0-jicofo:8888", true),
        (web, "meet-0-jicofo:8888", false),
        (prosody, "meet-proxy:80", true),
        (prosody, "meet-proxy-mesh:9090", false),
        (prosody, "meet-proxy-mesh:7946", false),
        (prosody, "meet-0-web:80", false),
        (prosody, "meet-1-web:80", false),
    ] {
        assert_eq!(connects(from, to).await, is_admitted, "from {from} to {to}");
    }

    let peer = json!({ "podSelector": { "matchLabels": { "app.kubernetes.io/component": "prosody" } } });
    let patch = json!({ "spec": { "networkPolicy": { "webFrom": [peer] } } });
    site.kubectl(&format!("patch jitsi meet --type=merge -p '{patch}'")).await;
    site.wait_until("webFrom to admit Prosody", async || connects(prosody, "meet-1-web:80").await).await;
    assert!(!connects(web, "meet-1-web:80").await);
    call.verify().await;

    // Uninstall in the documented order, but without waiting for the call to end.
    site.kubectl("delete jitsi meet").await;
    site.wait_until("the shards to be deleted", async || site.shards().await.is_empty()).await;
    site.delete_namespace_with(&quick_start("kustomize").replace("apply --server-side", "delete")).await;
}
