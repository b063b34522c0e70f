//! Shards that accept only TLS, like those installed from Debian packages. The tests use a real nginx, with a
//! certificate like the one that Jitsi's installer creates.

use std::{fs, path::Path, process::Command};

use testkit::stub::StubShard;

use crate::support::{Port, Process, TestProxy, nginx, require, stub, wire::chunked};

/// A stub shard behind an nginx that terminates TLS.
struct TlsShard {
    nginx: Process,
    port: Port,
    _stub: StubShard,
}

impl TlsShard {
    async fn start(name: &str) -> Self {
        let (stub, port) = (stub(name).await, Port::reserve());
        let directory = tempfile::tempdir().unwrap();
        let output = Command::new(require("openssl", "openssl"))
            .args(["req", "-new", "-newkey", "rsa:2048", "-days", "365", "-nodes", "-x509", "-subj"])
            .args(["/O=test/CN=meet.example.org", "-keyout", "tls.key", "-out", "tls.crt"])
            .args(["-addext", "subjectAltName=DNS:meet.example.org"])
            .current_dir(&directory)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let nginx = nginx(directory, port.address(), stub.addr, true).await;
        Self { nginx, port, _stub: stub }
    }

    fn certificate(&self) -> String {
        self.nginx.directory().join("tls.crt").display().to_string()
    }
}

fn shards(all: &[&TlsShard], tls: &str) -> String {
    let list: Vec<_> =
        (0..).zip(all).map(|(n, shard)| format!("{{name: s{n}, address: \"{}\"}}", shard.port.address())).collect();
    format!("shards: {{static: [{}], tls: {tls}}}\nupstream: {{connect_attempts: 1}}\n", list.join(", "))
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn all_forwarding_paths_use_tls_to_the_shard() {
    let (a, b) = (TlsShard::start("s0").await, TlsShard::start("s1").await);
    let both = a.nginx.directory().join("both.pem");
    fs::write(&both, fs::read_to_string(a.certificate()).unwrap() + &fs::read_to_string(b.certificate()).unwrap())
        .unwrap();
    let proxy = TestProxy::start(&shards(&[&a, &b], &format!("{{ca: \"{}\"}}", both.display()))).await;
    let mut seen = std::collections::BTreeSet::new();
    for n in 0..12 {
        let room = format!("room{n}");
        let at = proxy.visit(&room).await;
        let mut tunnel = proxy.tunnel(&room).await;
        assert_eq!(tunnel.shard_name().await, at);
        let long = "x".repeat(200_000);
        assert_eq!(tunnel.echo(&long).await, long);
        tunnel.leave().await;
        // Chunked requests are forwarded by pingora.
        let mut wire = proxy.connect().await;
        for _ in 0..2 {
            let response = wire.request(chunked(&format!("/http-bind?room={room}"), &["<body/>"])).await;
            assert_eq!((response.status, response.stub()), (200, at.as_str()));
        }
        seen.insert(at);
    }
    assert_eq!(seen.len(), 2);
    for shard in ["s0", "s1"] {
        proxy.until_state(shard, "ready").await;
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn rejected_certificate_marks_the_shard_down_with_the_reason() {
    let (a, other) = (TlsShard::start("s0").await, TlsShard::start("s1").await);
    let with = |tls: &str| {
        format!("{}probes: {{http: off, tcp: {{interval: 200ms, fall: 2, rise: 1}}}}\n", shards(&[&a], tls))
    };
    let proxy = TestProxy::start(&with(&format!("{{ca: \"{}\"}}", other.certificate()))).await;
    let down = proxy.until_state("s0", "down").await;
    assert!(down["why"].as_str().unwrap().contains("certificate"), "{down}");
    assert_eq!(proxy.get("/http-bind?room=a").await.status, 503);
    for tls in [format!("{{name: meet.example.org, ca: \"{}\"}}", a.certificate()), "{verify: false}".into()] {
        assert!(proxy.reload(&with(&tls)).await);
        proxy.until_state("s0", "ready").await;
        assert_eq!(proxy.get("/http-bind?room=a").await.status, 200, "{tls}");
    }
    // With TLS off, nginx rejects the plain HTTP request with 400, which the proxy passes on.
    assert!(proxy.reload(&with("off")).await);
    assert_eq!(proxy.get("/http-bind?room=a").await.status, 400);
    assert!(!proxy.reload(&with(&format!("{{ca: \"{}\"}}", Path::new("/nowhere.pem").display()))).await);
}
