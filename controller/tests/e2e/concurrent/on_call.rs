//! On-call staff with the Role in `deploy/helm/examples/on-call.yaml` read the status, and cannot change it.

use std::{path::Path, process::Stdio};

use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::exposure;
use crate::{cluster, site::Site};

const ON_CALL: &str = "--as=alice --as-group=on-call";

/// Returns a command's output, followed by its exit code.
async fn attempt(site: &Site, command: &str) -> String {
    site.run(&format!("{command} 2>&1 && echo exit 0 || echo exit $?")).await
}

async fn check_proxy(site: &Site, pod: &str, shard: &str) {
    let mut forward = tokio::process::Command::from(cluster::command("kubectl"));
    forward.args(ON_CALL.split(' ')).args(["-n", &site.namespace, "port-forward", "--address=127.0.0.1", pod, ":9090"]);
    let mut forward = forward.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(forward.stdout.take().unwrap()).lines();
    let first = lines.next_line().await.unwrap().expect("kubectl to forward the port");
    let address = first.strip_prefix("Forwarding from ").unwrap().split_once(' ').unwrap().0;

    let program = Path::new(env!("CARGO_BIN_EXE_roompin-controller")).with_file_name("roompin-proxy");
    let ctl = format!("'{}' ctl --address {address}", program.display());
    for command in ["status", "explain standup"] {
        let command = format!("{ctl} {command}");
        site.wait_until("the shard to be shown", async || attempt(site, &command).await.contains(shard)).await;
    }
    assert!(site.run(&format!("curl --fail --silent --noproxy '*' http://{address}/")).await.contains(shard));

    for change in ["drain", "down", "evacuate", "move standup"] {
        let output = attempt(site, &format!("{ctl} {change} {shard}")).await;
        assert!(output.contains("changes need a token") && output.ends_with("exit 77\n"), "{output}");
    }
}

#[tokio::test]
async fn on_call_staff_read_the_status_and_change_nothing() {
    let site = Site::install("on-call", exposure("nodePort", 10_075)).await;
    let namespace = &site.namespace;
    let shards = json!([{ "name": "inner", "address": format!("meet-proxy.{namespace}.svc.cluster.local:80") }]);
    let query = "kubectl -n default get endpointslice kubernetes -o 'jsonpath={.endpoints[0].addresses[0]}'";
    let api_servers = json!([{ "ipBlock": { "cidr": format!("{}/32", site.run(query).await) } }]);
    site.run(&format!(
        "helm -n {namespace} upgrade roompin deploy/helm/roompin --reuse-values --wait \
         --set proxy.enabled=true --set-json 'proxy.config.shards.static={shards}' \
         --set-json 'networkPolicy.metricsFrom={api_servers}'"
    ))
    .await;
    site.kubectl("apply -f deploy/helm/examples/on-call.yaml").await;

    check_proxy(&site, "meet-proxy-0", "meet-0").await;
    check_proxy(&site, "roompin-proxy-0", "inner").await;

    let page = format!("/api/v1/namespaces/{namespace}/services/roompin-controller:http/proxy/");
    assert!(site.kubectl(&format!("{ON_CALL} get --raw {page}")).await.contains("Roompin controller"));
    let kubectl = format!("kubectl -n {namespace} {ON_CALL}");
    let stream = attempt(&site, &format!("timeout 15 {kubectl} get --raw {page}v1/stream")).await;
    assert!(stream.contains("meet-0"), "{stream}");

    for command in ["exec meet-proxy-0 -- roompin-proxy ctl down meet-0", "get secret meet-proxy-admin"] {
        let output = attempt(&site, &format!("{kubectl} {command}")).await;
        assert!(output.contains("is forbidden"), "{output}");
    }
}
