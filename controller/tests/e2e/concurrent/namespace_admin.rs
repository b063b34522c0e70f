//! The administrator of one namespace follows docs/replace-haproxy-kubernetes.md.

use std::fs;

use serde_json::json;

use super::exposure;
use crate::{
    call::Call,
    site::{Site, quick_start, repository},
};

const DOMAIN: &str = "tenant.example.org";

/// Returns the guide's code block after `<!-- cluster: NAME -->`, changed to the scenario's names.
fn guide(site: &Site, name: &str) -> String {
    let page = fs::read_to_string(repository().join("docs/replace-haproxy-kubernetes.md")).unwrap();
    let (_, rest) = page.split_once(&format!("<!-- cluster: {name} -->\n```")).expect(name);
    let block = rest.split_once('\n').unwrap().1.split_once("\n```").unwrap().0;
    localised(site, block).replace("registry.example.org", "ghcr.io/roompin")
}

fn localised(site: &Site, text: &str) -> String {
    text.replace(" jitsi ", &format!(" {} ", site.namespace)).replace("meet.example.org", DOMAIN)
}

/// Runs a script as a user who has only the role `admin` in the namespace.
async fn as_admin(site: &Site, script: &str) -> String {
    site.run(&format!("export KUBECONFIG=$PWD/admin.kubeconfig; {script}")).await
}

/// Returns two shards that no controller manages. The Ingress leads to other proxies, which stand in for HAProxy.
async fn site_with_admin() -> Site {
    let mut spec = exposure("podIP", 10_000);
    spec["networkPolicy"] = json!({ "enabled": false });
    let site = Site::install("tenant", spec).await;
    site.kubectl("scale jitsi/meet --replicas=2").await;
    site.wait_until_ready(2).await;

    let namespace = &site.namespace;
    site.run(&format!(
        "helm -n {namespace} uninstall roompin --wait
        kubectl -n {namespace} create serviceaccount admin
        kubectl -n {namespace} create rolebinding admin --clusterrole admin --serviceaccount {namespace}:admin
        token=$(kubectl -n {namespace} create token admin)
        kubectl config view --minify --flatten -o json |
          jq --arg token $token '.users[0].user = {{$token}}' | install -m 600 /dev/stdin admin.kubeconfig"
    ))
    .await;
    as_admin(&site, "! kubectl auth can-i create customresourcedefinitions || exit 1").await;
    site
}

/// Upgrades the release with one more block of the guide.
async fn add_values(site: &Site, name: &str) {
    let upgrade = format!("helm -n {} upgrade roompin deploy/helm/roompin --wait", site.namespace);
    as_admin(site, &format!("{upgrade} --values values.yaml --values - <<'END'\n{}\nEND", guide(site, name))).await;
    site.kubectl("rollout status statefulset/roompin-proxy").await;
}

/// Repeats a command until it prints `expected`.
async fn wait_for_output(site: &Site, command: &str, expected: &str) {
    // A changed pod makes the kubelet update its volumes at once, instead of within two minutes.
    let prod = format!("kubectl -n {} annotate pod -l app.kubernetes.io/instance=roompin e2e=$RANDOM", site.namespace);
    let script = format!("{command} || true\n{prod} --overwrite >/dev/null; sleep 2");
    site.wait_until(expected, async || site.run(&script).await.contains(expected)).await;
}

#[tokio::test]
async fn replace_haproxy_as_administrator_of_one_namespace() {
    let site = site_with_admin().await;

    site.run(&format!("cat >values.yaml <<'END'\n{}\nEND", guide(&site, "proxy-values"))).await;
    let output = as_admin(&site, &guide(&site, "proxy-install")).await;
    assert!(output.contains("(2 of 2 shards ready, 2 replicas"), "{output}");
    let ingress = site.kubectl("get ingress -o name").await;
    as_admin(&site, &guide(&site, "proxy-switch").replace("ingress meet", ingress.trim())).await;

    site.kubectl("delete service meet-proxy").await;
    let ingress = site.ingress().await;
    site.wait_until("the Ingress to switch", async || ingress.login("probe", "probe").await.is_ok()).await;
    let call = Call::start(&site).await;
    call.verify().await;

    // curl exits with 7 or 28 if it cannot connect.
    let connects = async |port: u16| {
        let request = format!("curl -s -o /dev/null --connect-timeout 3 http://roompin-proxy-mesh:{port}/; echo -n $?");
        !["7", "28"].contains(&site.kubectl(&format!("exec meet-0-prosody-0 -- sh -c '{request}'")).await.as_str())
    };
    assert_eq!([connects(8080).await, connects(9090).await, connects(7946).await], [true, false, false]);
    site.kubectl("label pod meet-0-prosody-0 --overwrite app.kubernetes.io/name=prometheus").await;
    site.wait_until("Prometheus to be admitted", async || connects(9090).await).await;
    assert!(!connects(7946).await);
    call.end().await;

    terminate_tls(&site).await;
    mount_files(&site).await;
}

async fn terminate_tls(site: &Site) {
    add_values(site, "proxy-tls").await;
    let address = site.kubectl("get service roompin-proxy -o jsonpath='{.status.loadBalancer.ingress[0].ip}'").await;
    let curl = format!("curl -s --noproxy '*' --max-time 5 --connect-to ::{address}: --cacert tls.crt");
    let page = format!("{curl} https://{DOMAIN}/config.js");

    wait_for_output(site, &page, "var config").await;
    wait_for_output(site, &format!("{curl} -i http://{DOMAIN}/room"), &format!("https://{DOMAIN}/room")).await;

    // This replaces tls.crt, the only certificate that curl trusts.
    let renew = localised(site, &quick_start("certificate"));
    as_admin(site, &format!("{renew} --dry-run=client -o yaml | kubectl replace -n {} -f -", site.namespace)).await;
    wait_for_output(site, &page, "var config").await;
}

async fn mount_files(site: &Site) {
    add_values(site, "proxy-files").await;
    let request = |room: &str| {
        let curl = format!("curl -si --max-time 10 -H Host:{DOMAIN} http://roompin-proxy/http-bind?room={room}");
        format!("kubectl -n {} exec meet-0-prosody-0 -- {curl}", site.namespace)
    };
    wait_for_output(site, &request("spammer"), "HTTP/1.1 403").await;

    assert!(!site.run(&request("other")).await.contains("HTTP/1.1 403"));
    site.kubectl(r#"patch configmap roompin-files -p '{"data": {"banned.txt": "other"}}'"#).await;
    wait_for_output(site, &request("other"), "HTTP/1.1 403").await;

    site.kubectl("scale deployment/meet-0-web deployment/meet-1-web --replicas 0").await;
    wait_for_output(site, &request("third"), "We will be back soon").await;
}
