//! HAProxy's agent check protocol against a stub agent, and its effect on `/v1/shards`.

use testkit::stub::{StubOptions, StubShard};

use crate::support::{TestProxy, proxy::rooms, stub};

#[tokio::test]
async fn agent_state_applies_until_the_agent_changes_it() {
    let any = "127.0.0.1:0".parse().unwrap();
    let options = StubOptions { agent: Some(any), ..StubOptions::default() };
    let (a, b) = (StubShard::start_with("a", any, options).await.unwrap(), stub("b").await);
    let proxy = TestProxy::start(&format!(
        "shards: {{static: [{{name: a, address: \"{}\", agent_port: {}, weight: 50}}, {{name: b, address: \"{}\"}}]}}\n\
         probes: {{http: off, tcp: {{}}, agent: {{interval: 100ms, timeout: 100ms, rise: 1, fall: 1}}}}\n",
        a.addr,
        a.agent_addr().unwrap().port(),
        b.addr
    ))
    .await;
    let shard = proxy.until_shard("a", "has an agent response", |shard| !shard["agent"].is_null()).await;
    assert_eq!((&shard["agent"]["weight"], &shard["agent"]["admin"]), (&"100%".into(), &"ready".into()), "{shard}");
    let placements = proxy.visit_all(&rooms("room", 30)).await;
    let (on_a, on_b): (Vec<_>, Vec<_>) = placements.keys().partition(|room| placements[*room] == "a");
    assert!(!on_a.is_empty() && !on_b.is_empty());

    a.set_agent("drain");
    let shard = proxy.until_state("a", "draining").await;
    assert_eq!(
        (&shard["why"], &shard["health"]),
        (&"its agent reports drain; it is a last resort for the rooms of failed shards".into(), &"ready".into()),
        "{shard}"
    );
    assert_eq!(proxy.visit(on_a[0]).await, "a", "its rooms stay");
    for placed_on in proxy.visit_all(&rooms("new", 15)).await.values() {
        assert_eq!(placed_on, "b", "new rooms go to the other shard");
    }

    a.set_agent("maint");
    let shard = proxy.until_state("a", "down").await;
    assert_eq!(shard["why"], "its agent reports maint", "{shard}");
    assert_eq!(proxy.visit(on_a[0]).await, "b", "its rooms move");

    a.set_agent("ready 50%");
    let shard = proxy.until_shard("a", "has half its weight", |shard| shard["weight"] == 2500).await;
    assert_eq!((&shard["state"], &shard["agent"]["weight"]), (&"ready".into(), &"50%".into()), "{shard}");
    a.set_agent("what?");
    proxy.metric_reaches(r#"roompin_probe_results_total{probe="agent",result="failed",shard="a"}"#, 1.0).await;
    assert_eq!(proxy.shard("a").await["weight"], 2500, "an invalid agent response changes nothing");
    let of_b = r#"probe="agent",result="ok",shard="b""#;
    assert_eq!(proxy.metrics().await.sum("roompin_probe_results_total", of_b), 0.0, "shard b has no agent");
}
