//! Uploads to a route's server.

use std::{fs, future::pending, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader, copy_buf, sink},
    process::Command,
    time::{sleep, timeout},
};

use super::{Body, Client, Path};
use crate::support::{
    RawShard, require,
    wire::{Wire, fields},
};

const PROTOCOLS: [&str; 2] = ["--http1.1", "--http2"];

async fn start(server: &RawShard) -> Client {
    let routes =
        format!("routes: [{{path: /limited, to: '{0}', max_body: 1MiB}}, {{path: /dav, to: '{0}'}}]\n", server.addr);
    Client::start(Path::Http1, &[("s1", server.addr)], &routes).await
}

/// Uploads `size` bytes, and returns the status and the length of the response.
async fn upload(client: &Client, protocol: &str, target: &str, size: u64) -> String {
    let proxy = &client.secure.proxy;
    fs::File::create(proxy.file("upload")).unwrap().set_len(size).unwrap();
    let mut curl = Command::new(require("curl", "curl"));
    curl.args([protocol, "-ksS", "--noproxy", "*", "--max-time", "600", "-H", "Expect:", "-o", "/dev/null"]);
    curl.args(["--write-out", "%{http_code} %{size_download}", "--upload-file"]).arg(proxy.file("upload"));
    let output = curl.arg(format!("https://{}{target}", proxy.front())).output().await.unwrap();
    assert!(output.status.success(), "{protocol} {target}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
#[ignore = "needs curl: make test-all"]
async fn upload_of_1_gib_passes_in_constant_memory() {
    let server = RawShard::start(|wire, head| async move {
        let (mut tcp, early) = wire.into_parts();
        let rest = fields(&head, "content-length")[0].parse::<u64>().unwrap() - early.len() as u64;
        assert_eq!(
            copy_buf(&mut BufReader::with_capacity(1 << 18, &mut tcp).take(rest), &mut sink()).await.unwrap(),
            rest
        );
        tcp.write_all(b"HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").await.unwrap();
    })
    .await;
    let client = start(&server).await;
    let peak_kib = || testkit::memory_kib(client.secure.proxy.process.id(), "VmHWM").unwrap();
    for protocol in PROTOCOLS {
        upload(&client, protocol, "/dav/a", 1 << 20).await;
        let before = peak_kib();
        assert_eq!(upload(&client, protocol, "/dav/a", 1 << 30).await, "201 0");
        assert!(peak_kib() < before + 16 * 1024, "{protocol}: from {before} to {} KiB", peak_kib());
    }
}

/// The server sends as much as it receives, and the amount exceeds all buffers on the way.
#[tokio::test]
#[ignore = "needs curl: make test-all"]
async fn response_flows_during_its_upload() {
    let server = RawShard::start(|mut wire, head| async move {
        wire.send(format!(
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
            fields(&head, "content-length")[0]
        ))
        .await;
        let (mut tcp, early) = wire.into_parts();
        let (reader, mut writer) = tcp.split();
        let _ = tokio::io::copy(&mut early.as_slice().chain(reader), &mut writer).await;
    })
    .await;
    let client = start(&server).await;
    for protocol in PROTOCOLS {
        assert_eq!(upload(&client, protocol, "/dav/a", 50_000_000).await, "200 50000000", "{protocol}");
    }
}

#[tokio::test]
#[ignore = "needs curl: make test-all"]
async fn client_sees_a_413_that_precedes_the_end_of_its_upload() {
    let server = RawShard::start(|mut wire, head| async move {
        if head.contains("late") {
            // The proxy's writes are blocked by now.
            sleep(Duration::from_millis(500)).await;
        }
        wire.send("HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nbig").await;
        if !head.contains("closes") {
            pending::<()>().await;
        }
    })
    .await;
    let client = start(&server).await;
    for protocol in PROTOCOLS {
        for target in ["/dav/a", "/dav/closes", "/dav/late", "/dav/late-closes", "/shard"] {
            assert_eq!(upload(&client, protocol, target, 100 << 20).await, "413 3", "{protocol} {target}");
        }
        assert_eq!(upload(&client, protocol, "/limited/a", 100 << 20).await, "413 30");
    }
}

#[tokio::test]
async fn blocked_upload_keeps_its_buffers() {
    let server = RawShard::start(|wire, _| async move {
        let _unread = wire;
        pending::<()>().await;
    })
    .await;
    let client = start(&server).await;
    let mut wire = Wire::connect(client.secure.plain).await;
    wire.send("PUT /dav/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\n\r\n").await;

    while timeout(Duration::from_secs(4), wire.tcp.write_all(&[0; 65_536])).await.is_ok_and(|sent| sent.is_ok()) {}
    assert!(client.secure.proxy.metric(r#"roompin_budget_used_ratio{budget="buffers"}"#).await > 0.0);
}

/// The server closes a pooled connection on receiving the second request, whose body has not been sent yet.
#[tokio::test]
async fn upload_that_waits_for_continue_is_retried_on_a_closing_connection() {
    let server = RawShard::start(|mut wire, head| async move {
        if head.starts_with("PUT") {
            wire.send("HTTP/1.1 100 Continue\r\n\r\n").await;
        }
        let body = wire.body(&head).await;
        wire.respond_ok(&body, "").await;
        wire.head().await;
    })
    .await;
    let client = start(&server).await;
    assert_eq!(client.send("POST", "/dav/a", Body::WithLength("a")).await.0, 200);

    let mut wire = Wire::connect(client.secure.plain).await;
    wire.send("PUT /dav/a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n").await;
    assert!(wire.head().await.unwrap().starts_with("HTTP/1.1 100 "));
    assert_eq!(wire.request("ok").await.text(), "ok");
}
