//! The copies of the web application's files.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::future::join_all;
use tokio::time::sleep;

use super::{Body, Client, PATHS, Path};
use crate::support::{
    Port, Process, RawShard, TestProxy,
    nginx::nginx_with,
    until,
    wire::{RawResponse, Wire, fields, text},
};

const SCRIPT: &str = "/libs/app.bundle.min.js";
const GZIP: &str = "Accept-Encoding: gzip\r\n";
/// nginx does not compress the response to such a request.
const THROUGH_PROXY: &str = "Accept-Encoding: gzip\r\nVia: 1.1 office\r\n";

/// An nginx that serves files as Jitsi's does. Each host name and each tenant has a directory of its own.
struct Site {
    root: PathBuf,
    port: Port,
    proxy: TestProxy,
    _nginx: Process,
}

impl Site {
    async fn start(rules: &str) -> Self {
        let (directory, port) = (tempfile::tempdir().unwrap(), Port::reserve());
        let root = directory.path().to_owned();
        fs::write(root.join("passwords"), "member:{PLAIN}secret\n").unwrap();

        let server = format!(
            "; access_log access.log; set_real_ip_from 127.0.0.1; real_ip_header X-Real-IP; {rules}
            types {{ application/javascript js; text/css css; text/html html; }}
            ssi on; ssi_types application/javascript; gzip on; gzip_types application/javascript text/css; gzip_vary on;
            location ~ \\.(js|css|html)$ {{ root $host; if ($arg_v) {{ expires 1y; }} }}"
        );
        let nginx = nginx_with(directory, port.address(), port.address(), &server).await;
        let site =
            Self { proxy: TestProxy::for_shards(&[("s1", port.address())], "").await, root, port, _nginx: nginx };
        site.install("meet.example", "1");
        site
    }

    fn write(&self, path: &str, content: &str) {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn install(&self, directory: &str, release: &str) {
        self.write(&format!("{directory}/index.html"), &format!("<script src=\"{}?v={release}\">", &SCRIPT[1..]));
        for file in [SCRIPT, "/css/all.css"] {
            self.write(&format!("{directory}{file}"), &format!("{directory} {release}\n{}", text(200_000)));
        }
    }

    async fn get_from(&self, host: &str, target: &str, fields: &str) -> RawResponse {
        self.proxy.send_raw(format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n{fields}\r\n")).await
    }

    async fn get(&self, target: &str, fields: &str) -> RawResponse {
        self.get_from("meet.example", target, fields).await
    }

    async fn first_line(&self, target: &str) -> String {
        self.get(target, "").await.text().lines().next().unwrap().into()
    }

    async fn downloads(&self, target: &str) -> usize {
        // nginx logs a request after it has sent the response, but before it reads another.
        Wire::connect(self.port.address()).await.request("GET /index.html HTTP/1.0\r\n\r\n").await;
        fs::read_to_string(self.root.join("access.log")).unwrap().matches(&format!("\"GET {target} ")).count()
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn crowd_gets_what_nginx_sends_from_one_download() {
    let site = Site::start("").await;
    site.install("other.example", "1");
    site.install("meet.example/acme", "1");

    for target in [format!("{SCRIPT}?v=1"), format!("/acme{SCRIPT}?v=1"), "/css/all.css".into()] {
        let hosts =
            if target.starts_with("/acme") { &["meet.example"][..] } else { &["meet.example", "other.example"] };
        for (host, encoding) in hosts.iter().flat_map(|host| [(host, THROUGH_PROXY), (host, GZIP)]) {
            let request = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n{encoding}\r\n");
            let direct = Wire::connect(site.port.address()).await.request(request).await;
            let before = site.downloads(&target).await;

            for response in join_all((0..30).map(|_| site.get_from(host, &target, encoding))).await {
                assert!(response.status == 200 && response.body == direct.body, "{host} {target} {encoding}");
                for name in ["content-type", "content-encoding", "cache-control", "etag", "vary"] {
                    assert_eq!(response.header(name), direct.header(name), "{name} of {target}");
                }
            }
            // The first copies of a script last only for seconds.
            let allowed = if target.contains("?v=") { 1..=4 } else { 1..=1 };
            assert!(allowed.contains(&(site.downloads(&target).await - before)), "{host} {target} {encoding}");
        }
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn stranger_gets_no_copy_from_behind_a_password_or_an_address_rule() {
    let (inside, outside) = ("X-Forwarded-For: 203.0.113.1\r\n", "X-Forwarded-For: 203.0.113.2\r\n");
    let member = "Authorization: Basic bWVtYmVyOnNlY3JldA==\r\n";
    let (addresses, password) = ("allow 203.0.113.1; deny all;", "auth_basic site; auth_basic_user_file passwords;");

    for (rules, admitted, refusal) in [
        (addresses.to_owned(), inside, 403),
        (password.to_owned(), member, 401),
        (format!("satisfy any; {addresses} {password}"), inside, 401),
    ] {
        let site = Site::start(&rules).await;
        for target in [&format!("{SCRIPT}?v=1"), "/css/all.css"] {
            for _ in 0..2 {
                assert_eq!(site.get(target, admitted).await.status, 200, "{rules}");
                let refused = site.get(target, outside).await;
                assert!(refused.status == refusal && refused.text().starts_with("<html>"), "{rules}");
            }
        }
        // The refusals are downloads too.
        assert_eq!(site.downloads("/css/all.css").await, if admitted == inside { 3 } else { 4 }, "{rules}");
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn new_release_appears_at_once_and_a_changed_script_within_a_minute() {
    let site = Site::start("").await;
    let targets = [format!("{SCRIPT}?v=2"), SCRIPT.into(), "/css/all.css".into()];
    for target in targets.iter().chain([&format!("{SCRIPT}?v=1")]) {
        assert_eq!(site.first_line(target).await, "meet.example 1");
    }

    // nginx derives an `ETag` from the size and from the time in seconds.
    sleep(Duration::from_secs(1)).await;
    site.install("meet.example", "2");
    for target in &targets {
        assert_eq!(site.first_line(target).await, "meet.example 2", "{target}");
    }

    // This upgrade replaces the page first, and a request arrives before the script follows.
    site.write("meet.example/index.html", &format!("{}?v=3", &SCRIPT[1..]));
    assert_eq!(site.first_line(&format!("{SCRIPT}?v=3")).await, "meet.example 2");
    site.install("meet.example", "3");
    sleep(Duration::from_secs(2)).await;
    assert_eq!(site.first_line(&format!("{SCRIPT}?v=3")).await, "meet.example 3");

    site.write(&format!("meet.example{SCRIPT}"), "patched");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(site.first_line(&format!("{SCRIPT}?v=3")).await, "patched");
}

/// Starts a shard whose files have an `ETag`, and the length and the body that `file` returns for a request head.
/// Also returns the heads of its `GET` requests.
async fn file_server(file: fn(&str) -> (usize, String)) -> (RawShard, Arc<Mutex<Vec<String>>>) {
    let downloads = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&downloads);
    let shard = RawShard::start(move |mut wire, head| {
        let log = Arc::clone(&log);
        async move {
            let (length, body) = file(&head);
            wire.send(format!("HTTP/1.1 200 OK\r\nETag: a\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"))
                .await;
            if head.starts_with("GET /libs/") {
                log.lock().unwrap().push(head);
                let _ = tokio::io::AsyncWriteExt::write_all(&mut wire.tcp, body.as_bytes()).await;
            }
        }
    });
    (shard.await, downloads)
}

#[tokio::test]
async fn copy_is_fetched_without_anything_personal() {
    for path in PATHS {
        let (shard, downloads) = file_server(|_| (300_000, text(300_000))).await;
        let mut client = Client::start(path, &[("s1", shard.addr)], "").await;
        client.headers = ["cookie", "x-user", "referer"].map(|name| (name, "personal".into())).into();

        for response in join_all((0..10).map(|_| client.get("/libs/a.wasm"))).await {
            assert!(response == (200, text(300_000)), "{path:?}");
        }
        let downloads = downloads.lock().unwrap();
        assert!(downloads.len() == 1 && !downloads[0].contains("personal"), "{path:?}: {downloads:?}");
        assert!(shard.heads().iter().all(|head| !head.starts_with("HEAD") || fields(head, "cookie") == ["personal"]));
    }
}

#[tokio::test]
async fn truncated_file_is_not_kept() {
    let (shard, _) = file_server(|head| (40_000, text(if head.contains("cookie") { 40_000 } else { 39_999 }))).await;
    let mut client = Client::start(Path::Http2, &[("s1", shard.addr)], "").await;
    client.headers = vec![("cookie", "whole".into())];

    for _ in 0..2 {
        assert!(client.get("/libs/a.wasm").await == (200, text(40_000)));
    }
}

#[tokio::test]
async fn copies_take_at_most_an_eighth_of_the_memory() {
    let (shard, downloads) = file_server(|head| (3 << 20, head[..14].to_owned() + &text((3 << 20) - 14))).await;
    let client = Client::start(Path::Http1, &[("s1", shard.addr)], "front: {memory: 256MiB}\n").await;
    let load_all = async || {
        for number in 0..12 {
            assert_eq!(client.get(&format!("/libs/{number:02}.wasm")).await.1.len(), 3 << 20);
        }
    };

    load_all().await;
    downloads.lock().unwrap().clear();
    load_all().await;
    assert_eq!(downloads.lock().unwrap().len(), 2, "ten files fit");

    let used = r#"roompin_budget_used_ratio{budget="memory"}"#;
    until("the copies to count", async || client.secure.proxy.metric(used).await >= 30.0 / 128.0).await;
}

#[tokio::test]
async fn many_urls_of_one_file_do_not_fill_the_memory() {
    let (shard, downloads) = file_server(|_| (3 << 20, text(3 << 20))).await;
    let client = Client::start(Path::Http1, &[("s1", shard.addr)], "front: {memory: 256MiB}\n").await;

    for version in (0..15).chain(0..15) {
        assert_eq!(client.get(&format!("/libs/a.wasm?v={version}")).await.1.len(), 3 << 20);
    }
    assert_eq!(downloads.lock().unwrap().len(), 15);
}

#[tokio::test]
async fn failed_fetch_is_repeated_by_the_next_request() {
    let (shard, downloads) = file_server(|head| (900, text(if head.contains("unlucky") { 0 } else { 900 }))).await;
    let mut client = Client::start(Path::Http2, &[("s1", shard.addr)], "").await;
    client.headers = vec![("user-agent", "unlucky".into())];
    assert!(!client.send_http2("GET", "/libs/a.wasm", Body::None).await.is_ok_and(|(status, _)| status == 200));

    client.headers.clear();
    downloads.lock().unwrap().clear();
    for _ in 0..3 {
        assert_eq!(client.get("/libs/a.wasm").await, (200, text(900)));
    }
    assert_eq!(downloads.lock().unwrap().len(), 1);
}
