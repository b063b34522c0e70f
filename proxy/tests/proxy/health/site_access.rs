//! Working sites that the meeting check cannot enter or understand without help.

use std::fs;

use super::{
    run,
    shard::{OPEN, SITE, Shard, Shards, TOKEN},
    until_status,
};
use crate::support::proxy::TestProxy;

/// Serves Jitsi below `/meet/`, and another site at the root.
const BELOW_PATH: &str = "root .;
    location = /index.html { return 200 other; }
    location ~ ^/(config.js|http-bind|xmpp-websocket) { return 404; }
    location = /meet/index.html { return 200 page; }
    location = /meet/config.js { try_files /config.js =404; }
    location /meet/ {
        proxy_pass http://PROSODY/;
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection $connection_upgrade;
    }";

async fn shards_with(login: &str, a: &str, b: &str) -> Shards {
    let (a, b) = tokio::join!(Shard::with_site("a", login, a), Shard::with_site("b", login, b));
    Shards(a, b)
}

/// Returns a configuration whose only health check fails unless it reaches Prosody.
fn with_strict_check(configuration: &str) -> String {
    configuration.replace("probes: {}", "probes: {http: {path: /http-bind, expect: 200, interval: 1s, fall: 1}}")
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn site_with_a_password_is_checked_only_with_credentials() {
    let directory = tempfile::tempdir().unwrap();
    let [users, credentials] = ["users", "credentials"].map(|name| directory.path().join(name));
    fs::write(&users, "family:{PLAIN}sesame").unwrap();
    let site = format!("auth_basic private; auth_basic_user_file {}; {SITE}", users.display());
    let shards = shards_with(TOKEN, &site, &site).await;

    let proxy = shards.proxy("", false).await;
    until_status(&proxy, 0, "a, b: the WebSocket is not checked: the web server responds").await;

    fs::write(&credentials, "family:wrong").unwrap();
    let fields = format!("credentials_file: {}", credentials.display());
    assert!(proxy.reload(&shards.configuration(&fields, true)).await);
    until_status(&proxy, 1, "a, b: the shard module does not get the proxy's requests").await;

    fs::write(&credentials, "family:sesame\n").unwrap();
    let configuration = with_strict_check(&shards.configuration(&format!("{fields}, login: jwt"), true));
    assert!(proxy.reload(&configuration).await);
    until_status(&proxy, 0, "Healthy").await;
    assert_eq!(proxy.get("/http-bind?room=board").await.status, 401, "clients need their own credentials");

    let restarted = TestProxy::start(&with_strict_check(&shards.configuration(&fields, false))).await;
    until_status(&restarted, 0, "not checked  jwt  ").await;

    let output = run(&proxy, "ctl status").await.1 + &proxy.process.log();
    assert!(!output.contains("sesame") && !output.contains("ZmFtaWx5"), "{output}");
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn site_below_a_path_is_checked_only_with_that_path() {
    let shards = shards_with(OPEN, BELOW_PATH, BELOW_PATH).await;
    for shard in [&shards.0, &shards.1] {
        shard.append_to_config_js("config.websocket = `wss://${location.host}/meet/xmpp-websocket`;");
    }

    let proxy = shards.proxy("", false).await;
    until_status(&proxy, 1, "a, b: the WebSocket is not checked: the web server has neither").await;

    assert!(proxy.reload(&shards.configuration("path: /meet/", true)).await);
    until_status(&proxy, 0, "config.js computes settings that are therefore not checked: websocket").await;

    shards.0.set_fault("jicofo-stopped");
    until_status(&proxy, 1, "a: Jicofo does not respond").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn shard_that_hides_the_site_gets_no_new_rooms_if_another_serves_it() {
    let shards = shards_with(OPEN, "return 302 https://login.example/;", SITE).await;
    let proxy = shards.proxy("", false).await;

    until_status(&proxy, 1, "a: the XMPP WebSocket's handshake gets status 302").await;
    proxy.until_state("a", "draining").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn guesses_about_config_js_drain_no_shard() {
    let shards = Shards::start(OPEN, OPEN).await;
    shards.0.append_to_config_js("var alias = config; alias.p2p = {};");
    let proxy = shards.proxy("", false).await;
    until_status(&proxy, 0, "a: the WebSocket is not checked: the XMPP domain").await;

    // Nobody responds at the usual address of Jicofo, which `config.js` may have changed.
    shards.0.set_fault("jicofo-stopped");
    assert!(proxy.reload(&shards.configuration("xmpp_domain: meet.test", false)).await);
    until_status(&proxy, 0, "a: Jicofo and the bridges are not checked").await;
    let (_, status) = run(&proxy, "ctl status").await;
    assert!(!status.contains("the WebSocket is not checked"), "{status}");
    assert!(!proxy.process.log().contains("the meeting check fails"), "{}", proxy.process.log());
}
