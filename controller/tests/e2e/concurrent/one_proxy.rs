//! Sites with one proxy, whose pins must survive the replacement of its pod.

use futures_util::future::join_all;
use serde_json::json;

use super::{exposure, restart};
use crate::{
    call::Call,
    site::{Site, name},
};

const PROXIES: &str = "app.kubernetes.io/component=proxy";

/// Starts calls and adds a shard, on which some of them would be placed without their pins.
async fn start_calls(site: &Site) -> Vec<Call<'_>> {
    let calls = join_all([(); 4].map(|()| Call::start(site))).await;
    site.kubectl("scale jitsi/meet --replicas=2").await;
    site.wait_until_ready(2).await;
    calls
}

/// Runs `change`, waits until one new proxy is left, and checks that the rooms have stayed.
async fn replace_proxy(site: &Site, calls: &[Call<'_>], change: impl AsyncFnOnce(&str)) {
    let only_pod = async || <[_; 1]>::try_from(site.pods(PROXIES).await).ok();
    let [old] = site.wait_for("one proxy", only_pod).await;

    change(name(&old)).await;
    site.wait_until_deleted(&old).await;
    site.wait_for("one proxy", only_pod).await;
    site.kubectl(&format!("wait --for condition=Ready --timeout 2m pod --selector {PROXIES}")).await;
    join_all(calls.iter().map(Call::verify)).await;
}

#[tokio::test]
async fn replace_only_proxy_of_the_controller() {
    let mut spec = exposure("podIP", 10_000);
    spec["proxy"] = json!({ "replicas": 1 });
    let site = Site::install("one-proxy", spec).await;
    let calls = start_calls(&site).await;

    let patch = r#"patch jitsi meet --type=merge -p '{"spec":{"proxy":{"drainWindow":"30s"}}}'"#;
    replace_proxy(&site, &calls, async |_| drop(site.kubectl(patch).await)).await;
    replace_proxy(&site, &calls, async |pod| site.try_to_evict(pod).await).await;
    join_all(calls.into_iter().map(Call::end)).await;
}

/// The shards' web pods share one Service, as in other charts.
#[tokio::test]
async fn replace_only_proxy_of_the_chart() {
    let mut spec = exposure("podIP", 10_000);
    spec["networkPolicy"] = json!({ "enabled": false });
    let site = Site::install("chart", spec).await;
    let patch = json!({ "spec": { "proxy": { "enabled": false }, "ingress": { "enabled": false } } });
    site.kubectl(&format!("patch jitsi meet --type=merge -p '{patch}'")).await;
    site.wait_until("the controller's proxies to stop", async || site.pods(PROXIES).await.is_empty()).await;

    site.kubectl("create service clusterip web --tcp 80:8000").await;
    site.kubectl("set selector service web app.kubernetes.io/component=web").await;
    let values = json!({
        "controller": { "enabled": false },
        "proxy": {
            "enabled": true,
            "replicas": 1,
            "existingShardKeySecret": "meet-shard-key",
            "config": { "shards": { "kubernetes": [{ "selector": "app=web", "pod_label": "apps.jit.si/shard" }] } },
            "ingress": { "enabled": true, "host": "chart.example.org", "tlsSecretName": "chart.example.org-tls" },
        },
    });
    let install = format!("helm install front deploy/helm/roompin -n {} --wait", site.namespace);
    site.run(&format!("{install} --values - <<<'{values}'")).await;
    let calls = start_calls(&site).await;

    restart(&site, "deployment/meet-0-web").await;
    replace_proxy(&site, &calls, async |_| restart(&site, "deployment/front-proxy").await).await;
    replace_proxy(&site, &calls, async |pod| site.try_to_evict(pod).await).await;
    join_all(calls.into_iter().map(Call::end)).await;
}
