//! Connections to a real nginx in the configurations that are found on Debian shards, and the diagnosis of settings
//! that do not match them.

use std::{collections::BTreeMap, fs, net::SocketAddr, process::Command};

use futures_util::future::join_all;
use serde_json::Value;
use testkit::stub::StubShard;
use tokio::net::TcpStream;

use crate::{
    operators::ctl::ctl_text,
    support::{
        Port, Process, TestProxy, poll_until, require, stub, until,
        wire::{Wire, chunked, upgrade},
    },
    tls::certificates::directory_with_certificate,
};

const FINE: &str = "no problem found";
/// A configured health check that names Jitsi's domain. Without `probes`, the default checks run.
const WITH_HOST: &str = "probes: {http: {host: meet.test, path: /http-bind}}\n";

/// nginx in front of a stub shard, and coturn for the ports that nginx shares with TURN.
struct Shard {
    nginx: Process,
    /// The ports in `nginx.conf`, by the name of their placeholder.
    ports: BTreeMap<&'static str, Port>,
    _coturn: Process,
    _stub: StubShard,
}

impl Shard {
    async fn start() -> Self {
        let (stub, directory) = (stub("s1").await, directory_with_certificate("meet.test"));
        let (certificate, key) = (directory.path().join("tls.crt"), directory.path().join("tls.key"));
        let template = include_str!("nginx.conf");
        let mut ports = BTreeMap::new();
        let mut configuration = template.replace("@stub@", &stub.addr.to_string());
        for name in template.split('@').skip(1).step_by(2).filter(|name| *name != "stub") {
            let port = ports.entry(name).or_insert_with(Port::reserve);
            configuration = configuration.replace(&format!("@{name}@"), &port.address().to_string());
        }
        fs::write(directory.path().join("nginx.conf"), configuration).unwrap();
        let mut command = Command::new(require("nginx", "nginx"));
        command.arg("-p").arg(directory.path()).args(["-e", "stderr", "-c", "nginx.conf"]);
        let mut nginx = Process::start("nginx", directory, command);

        let mut command = Command::new(require("turnserver", "coturn"));
        command.args("-n -L 127.0.0.1 -E 127.0.0.1 --no-udp --no-dtls --no-tcp --no-cli --no-rfc5780 -m 1".split(' '));
        command.args(
            "--use-auth-secret --static-auth-secret=unused -r meet.test -l stdout --pidfile pid -b db".split(' '),
        );
        command.arg(format!("--tls-listening-port={}", ports["turn"].address().port()));
        command.arg("--cert").arg(certificate).arg("--pkey").arg(key);
        let mut coturn = Process::start("coturn", tempfile::tempdir().unwrap(), command);
        coturn.ready(async || TcpStream::connect(ports["turn"].address()).await.is_ok()).await;
        nginx.ready(async || TcpStream::connect(ports["sni"].address()).await.is_ok()).await;
        Self { nginx, ports, _coturn: coturn, _stub: stub }
    }

    fn address(&self, port: &str) -> SocketAddr {
        self.ports[port].address()
    }

    /// Returns a configuration for one port, with further fields for the `shards` section.
    fn configuration(&self, port: &str, fields: &str, probes: &str) -> String {
        format!(
            "threads: 1\nshards: {{static: [{{name: s1, address: \"{}\"}}], {fields}}}\n{probes}",
            self.address(port)
        )
    }

    fn access_log(&self) -> String {
        fs::read_to_string(self.nginx.directory().join("access.log")).unwrap()
    }
}

fn why(shard: &Value) -> &str {
    shard["why"].as_str().unwrap_or_default()
}

/// Returns the status of a browser's request that has passed a load balancer with TLS.
async fn status(proxy: &TestProxy) -> u16 {
    let request = "GET /http-bind?room=a HTTP/1.1\r\nHost: meet.test\r\nX-Forwarded-Proto: https\r\n\r\n";
    proxy.send_raw(request).await.status
}

async fn until_fine(proxy: &TestProxy) {
    proxy.until_shard("s1", FINE, |shard| shard["state"] == "ready" && why(shard) == FINE).await;
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn mismatches_are_reported_with_the_setting_that_corrects_them() {
    const TLS: &str = "tls: {verify: false}";
    const TLS_PROXY: &str = "tls: {verify: false}, send_proxy: v1";
    const ALPN: &str = "tls: {verify: false, alpn: [http/1.1]}";
    const SNI: &str = "tls: {verify: false, sni: meet.test}";
    const LOOP: &str = "redirect loop: the shard redirects to https, so use the shard's port 443 and set shards.tls";
    let shard = Shard::start().await;
    // The wrong port and fields, the health checks, the resulting state and advice, and the corrected port and fields.
    let cases = [
        (("redirect", ""), "", "ready", LOOP, ("tls", TLS)),
        (("redirect", ""), "probes: {http: {}}", "ready", LOOP, ("tls", TLS)),
        (("redirect", ""), "probes: {http: {expect: 200}}", "down", LOOP, ("tls", TLS)),
        (("default_site", ""), WITH_HOST, "ready", LOOP, ("tls", TLS)),
        (("default_site", ""), "", "ready", "use port 443 and set shards.tls", ("tls", TLS)),
        (("tls", ""), "", "down", "the port expects TLS: set shards.tls", ("tls", TLS)),
        (("tls", ""), WITH_HOST, "down", "status 400; the port expects TLS: set shards.tls", ("tls", TLS)),
        (("plain", TLS), "", "down", "or remove shards.tls", ("plain", "")),
        (("plain", TLS), "probes: {http: off, tcp: {}}", "down", "or remove shards.tls", ("plain", "")),
        (("plain_proxy", ""), "", "down", "set shards.send_proxy: v1", ("plain_proxy", "send_proxy: v1")),
        (("tls_proxy", TLS), "", "down", "set shards.send_proxy: v1", ("tls_proxy", TLS_PROXY)),
        (("tls_proxy", ""), "", "down", "send_proxy: v1; the port expects TLS", ("tls_proxy", TLS_PROXY)),
        (("plain", "send_proxy: v2"), "", "down", "remove shards.send_proxy", ("plain", "")),
        (("tls", TLS_PROXY), "", "down", "remove shards.send_proxy", ("tls", TLS)),
        (("alpn", TLS), "", "down", "set shards.tls.alpn: [http/1.1]", ("alpn", ALPN)),
        (("sni", TLS), WITH_HOST, "down", "set shards.tls.sni: meet.test", ("sni", SNI)),
        // Without a host name to try, the cause is not certain.
        (("sni", TLS), "", "ready", "set shards.tls.sni if the port is shared with TURN", ("sni", SNI)),
        (("tls", "tls: {name: meet.test}"), "", "down", "shards.tls.ca", ("tls", TLS)),
    ];
    for batch in cases.chunks(6) {
        join_all(batch.iter().map(async |&(wrong, probes, state, advice, corrected)| {
            let proxy = TestProxy::start(&shard.configuration(wrong.0, wrong.1, probes)).await;
            let case = format!("{wrong:?} {probes}: {state}, {advice}");
            proxy.until_shard("s1", &case, |shard| shard["state"] == state && why(shard).contains(advice)).await;
            assert_ne!(status(&proxy).await, 200, "{case}");
            proxy.until_logged(&["WARN", "s1", advice.trim_start_matches("status 400; ")]).await;
            assert!(ctl_text(proxy.admin(), &["shards"]).contains(advice), "{case}");
            let page = proxy.admin_request("GET", "/").await.body;
            assert!(page.contains(advice.rsplit('\'').next().unwrap()), "{case}\n{page}");

            assert!(proxy.reload(&shard.configuration(corrected.0, corrected.1, probes)).await);
            until_fine(&proxy).await;
            assert_eq!(status(&proxy).await, 200, "{case}");
        }))
        .await;
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn redirect_loop_for_the_domain_of_the_site_is_critical() {
    let shard = Shard::start().await;
    let proxy = TestProxy::start(&shard.configuration("redirect", "", "jitsi: {domain: meet.test}")).await;

    let status = async || proxy.admin_request("GET", "/v1/status").await.body;
    poll_until("only the loop is reported", status, |it| {
        it.contains("redirect loop") && !it.contains("credentials_file")
    })
    .await;
    until("the site is reported as down", async || proxy.get("/roompin:health").await.status == 503).await;
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn shards_that_reject_only_the_health_check_stay_up() {
    let shard = Shard::start().await;
    let cases = [
        ("forwarded_proto", "", None),
        ("canonical_host", "", None),
        ("default_redirects", "", Some("if it redirects only the host s1, set probes.http.host")),
        ("default_closes", "", Some("closes the connection for the host s1")),
        ("tls_default_closes", "tls: {verify: false}", Some("closes the connection for the host s1")),
    ];
    join_all(cases.map(async |(port, fields, advice)| {
        let proxy = TestProxy::start(&shard.configuration(port, fields, "")).await;
        match advice {
            Some(advice) => _ = proxy.until_shard("s1", port, |shard| why(shard).contains(advice)).await,
            None => {
                // The diagnosis ends with a request that succeeds. Two later checks give its result time to arrive.
                let line = format!("{} 200 roompin-probe", shard.address(port).port());
                until("the diagnosis", async || shard.access_log().contains(&line)).await;
                let checks = || shard.access_log().matches(&line.replace(" 200 ", " 301 ")).count();
                let before = checks();
                until("two more checks", async || checks() >= before + 2).await;
                assert_eq!(why(&proxy.shard("s1").await), FINE, "{port}");
            }
        }
        // This many failed checks would mark the shard as down.
        let prefix = format!("{} ", shard.address(port).port());
        let is_check = |line: &&str| line.starts_with(&prefix) && line.contains("roompin-probe");
        let checks = || shard.access_log().lines().filter(is_check).count();
        let before = checks();
        until("four more checks", async || checks() >= before + 4).await;

        assert_eq!(proxy.shard("s1").await["state"], "ready", "{port}");
        assert_eq!(status(&proxy).await, 200, "{port}");
        assert!(proxy.reload(&shard.configuration(port, fields, WITH_HOST)).await);
        until_fine(&proxy).await;
    }))
    .await;
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn proxy_header_names_the_client_of_each_request() {
    let shard = Shard::start().await;
    for (port, fields) in [("plain_proxy", "send_proxy: v1"), ("tls_proxy", "send_proxy: v2, tls: {verify: false}")] {
        let proxy = TestProxy::start(&shard.configuration(port, fields, WITH_HOST)).await;
        let target = format!("/http-bind?room={port}");
        let simple = format!("GET {target} HTTP/1.1\r\nHost: meet.test\r\n\r\n");
        let upgrade = upgrade(port, "");
        // Each kind of request takes another forwarding path. The second round would reuse pooled connections.
        let requests = [simple, chunked(&target, &["<body/>"]), upgrade];
        for request in requests.iter().chain(&requests) {
            let tcp = TcpStream::connect(proxy.front()).await.unwrap();
            let addresses = format!("from {} to {}", tcp.local_addr().unwrap(), proxy.front());
            let status = Wire::new(tcp).request(request).await.status;
            assert!(matches!(status, 200 | 101), "{port}: {status}");
            poll_until(&addresses, async || shard.access_log(), |log| log.contains(&addresses)).await;
        }
        let check = format!("{} 200 roompin-probe from -:-", shard.address(port).port());
        poll_until(&check, async || shard.access_log(), |log| log.contains(&check)).await;
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn tls_settings_of_init_work_with_ports_that_are_shared_with_turn() {
    let shard = Shard::start().await;
    let [by_sni, by_alpn] = ["sni", "alpn"].map(|port| shard.address(port));
    let proxy = TestProxy::start(&format!(
        "jitsi: {{domain: meet.test}}
shards:
  static: [{{name: shard-1, address: '{by_sni}'}}, {{name: shard-2, address: '{by_alpn}'}}]
  tls: {{verify: false, sni: meet.test, alpn: [http/1.1]}}\n"
    ))
    .await;

    for name in ["shard-1", "shard-2"] {
        assert_eq!(proxy.put(name, name).await.status, 200);
        assert_eq!(proxy.get(&format!("/http-bind?room={name}")).await.status, 200);
        let shard = proxy.until_shard(name, "a check", |shard| !shard["last_check"].is_null()).await;
        assert_eq!((&shard["last_check"]["ok"], why(&shard)), (&Value::Bool(true), FINE));
    }
}
