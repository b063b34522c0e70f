//! Checks with a real Prosody which clients may read its metrics.

use std::{fs, process::Command, time::Duration};

use controller_api::JitsiShard;
use controller_objects::{
    build::{self, Kinds, Secrets, ShardInput},
    validate::{self, Defaults},
};
use rand::{SeedableRng, rngs::StdRng};
use serde_json::json;
use testkit::{Port, Process, eventually, require};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// Returns the network that the controller allows to read the metrics.
fn allowed_network() -> String {
    let shard = JitsiShard::new("alone", serde_json::from_value(json!({"domain": "m.org", "metrics": true})).unwrap());
    let model = validate::shard(&shard, &Defaults::default(), None).unwrap();
    let secrets = Secrets::generate(&mut StdRng::seed_from_u64(1));
    let input = ShardInput { model: &model, secrets: &secrets, state: None, in_use: false, kinds: Kinds::default() };
    let pod = build::shard(input).prosody.pod_template().unwrap().spec.clone().unwrap();
    let mut variables = pod.containers[0].env.iter().flatten();
    variables.find(|variable| variable.name == "PROSODY_METRICS_ALLOWED_CIDR").unwrap().value.clone().unwrap()
}

/// Returns the status codes for an IPv4 client and an IPv6 client. Their addresses are sent in `X-Forwarded-For`, so
/// that the test also runs on a machine without IPv6.
async fn status_codes(allowed: &str) -> Vec<String> {
    let (directory, port) = (tempfile::tempdir().unwrap(), Port::reserve());
    let (root, address) = (directory.path().display(), port.address());
    let configuration = format!(
        r#"run_as_root = true
        data_path = "{root}"
        modules_enabled = {{ "http_openmetrics" }}
        modules_disabled = {{ "c2s", "s2s" }}
        statistics = "internal"
        statistics_interval = "manual"
        openmetrics_allow_cidr = "{allowed}"
        http_interfaces = {{ "{}" }}
        http_ports = {{ {} }}
        https_ports = {{ }}
        log = {{ }}
        VirtualHost "m.org"
        "#,
        address.ip(),
        address.port()
    );
    let file = directory.path().join("prosody.cfg.lua");
    fs::write(&file, configuration).unwrap();
    let mut command = Command::new(require("prosody", "prosody"));
    command.args(["-F", "--config"]).arg(&file);
    let _prosody = Process::start("prosody", directory, command);
    let mut codes = Vec::new();
    for client in ["192.0.2.7", "2001:db8::7"] {
        let mut stream = eventually("Prosody listens", Duration::from_secs(60), || TcpStream::connect(address)).await;
        let request =
            format!("GET /metrics HTTP/1.1\r\nHost: m.org\r\nX-Forwarded-For: {client}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut start = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut start).await.unwrap();
        codes.push(String::from_utf8_lossy(&start["HTTP/1.1 ".len()..]).into_owned());
    }
    codes
}

#[tokio::test]
async fn prosody_serves_metrics_to_ipv4_and_ipv6_clients() {
    assert_eq!(status_codes(&allowed_network()).await, ["200", "200"]);
    assert_eq!(status_codes("192.0.2.0/24").await, ["200", "403"], "Prosody uses the forwarded address");
}
