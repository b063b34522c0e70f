//! A browser that loads a page with many files at once, as Jitsi Meet does.

use crate::{
    page::browser::Browser,
    support::{RawShard, wire::Wire},
    tls::secure::TlsProxy,
};

const FILES: usize = 150;

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_with_150_files_loads_on_an_idle_proxy_and_beside_a_greedy_source() {
    let shard = RawShard::start(|mut wire, head| async move {
        let script = |number| format!("<script async src='/libs/{number}.js'></script>");
        let (body, kind) = match head.starts_with("GET /libs/") {
            true => (format!("loaded++; // {}", "x".repeat(100_000)), "javascript"),
            false => {
                ("<script>var loaded = 0</script>".to_owned() + &(0..FILES).map(script).collect::<String>(), "html")
            }
        };
        wire.respond_ok(body.as_bytes(), &format!("Content-Type: text/{kind}\r\nConnection: close\r\n")).await;
    })
    .await;
    // With the smallest memory setting, one source's share of the buffers is less than the browser asks for.
    for greedy_connections in [0, 700] {
        let secure = TlsProxy::start(
            &[("s1", shard.addr)],
            "",
            "front: {memory: 64MiB, trusted_proxies: [], head_timeout: 5m}\n",
        )
        .await;
        let mut held = Vec::new();
        for _ in 0..greedy_connections {
            held.push(Wire::connect_from(66, secure.plain).await);
        }
        let browser = Browser::open(&format!("https://{}/standup", secure.proxy.front())).await;
        let result =
            browser.run("return [loaded, performance.getEntriesByType('navigation')[0].nextHopProtocol]").await;
        browser.close().await;
        assert_eq!(result, serde_json::json!([FILES, "h2"]));
        assert_eq!(secure.proxy.refused("overloaded").await > 0.0, greedy_connections > 0);
    }
}
