//! Jigasi joins rooms through the proxies, with a password that all shards share.

use serde_json::json;
use testkit::MERGE;

use crate::support::{MINUTE, TestController};

#[tokio::test(start_paused = true)]
async fn jigasi_password_is_kept_while_an_old_shard_needs_it() {
    let kit = TestController::start().await.with_leader().await;
    let path = "v1/secrets/jitsi-sample-jigasi-password";
    kit.create_jitsi(json!({"jigasi": {"enabled": true}, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(1).await;

    let variables = kit.api().get("v1/configmaps/jitsi-sample-0-env").await.ok()["data"].clone();
    assert_eq!(
        variables["BOSH_URL_PATTERN"],
        "http://jitsi-sample-proxy{subdomain}/http-bind?room={roomName}&roompin=gateway"
    );

    // A restored Secret can have another password than the generated one.
    let restored = kit.api().patch(path, MERGE, &json!({"stringData": {"JIGASI_XMPP_PASSWORD": "old"}})).await.ok();
    tokio::time::sleep(6 * MINUTE).await;

    kit.set_conferences("jitsi-sample-0", 1);
    kit.patch_sample(json!({"spec": {"jigasi": {"enabled": false}}})).await;
    tokio::time::sleep(MINUTE).await;
    assert_eq!(kit.api().get(path).await.ok()["data"], restored["data"]);
}
