//! Findings and health checks that need no Jitsi.

use std::{
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering::Relaxed},
    },
};

use tokio::io::AsyncReadExt;
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::{connect_async, tungstenite::client::IntoClientRequest};

use super::{run, until_status};
use crate::{
    support::{
        Port,
        proxy::TestProxy,
        shards::{fixed, stub},
    },
    tls::server::server_config,
};

/// Starts a server that responds with the returned status.
async fn server(port: &Port, status: u16) -> Arc<AtomicU16> {
    let status = Arc::new(AtomicU16::new(status));
    let current = Arc::clone(&status);
    let routes = axum::Router::new().fallback(async move || http::StatusCode::from_u16(current.load(Relaxed)).unwrap());

    let listener = tokio::net::TcpListener::bind(port.address()).await.unwrap();
    tokio::spawn(axum::serve(listener, routes).into_future());
    status
}

#[tokio::test]
async fn default_check_fails_from_the_start_on_a_5xx_status_but_not_on_404() {
    let port = Port::reserve();
    let status = server(&port, 502).await;
    let proxy = TestProxy::for_shards(&[("a", port.address())], "probes: {}\n").await;
    until_status(&proxy, 2, "a: the shard is down: HTTP probe: status 502").await;

    status.store(404, Relaxed);
    until_status(&proxy, 0, "has no /http-bind").await;

    for code in [502, 503] {
        status.store(code, Relaxed);
        until_status(&proxy, 2, &format!("a: the shard is down: HTTP probe: status {code}")).await;
    }
}

#[tokio::test]
async fn shard_that_leads_back_to_the_proxy_is_named_before_any_client_fails() {
    let port = Port::reserve();
    let listener = tokio::net::TcpListener::bind(port.address()).await.unwrap();
    let (probes, shard) = ("probes: {http: {path: /http-bind}}\n", stub("b").await);
    let proxy = TestProxy::for_shards(&[("a", port.address()), ("b", shard.addr)], probes).await;

    let front = proxy.front();
    tokio::spawn(async move {
        while let Ok((mut check, _)) = listener.accept().await {
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut check, &mut tokio::net::TcpStream::connect(front).await?).await
            });
        }
    });
    until_status(&proxy, 1, "address leads back to the proxy").await;
}

#[tokio::test]
async fn shard_that_drops_a_tls_connection_is_described_plainly() {
    let pem = testkit::tls::loopback_pem_file(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(server_config(pem.path(), pem.path(), rustls::DEFAULT_VERSIONS)));

    let port = Port::reserve();
    let listener = tokio::net::TcpListener::bind(port.address()).await.unwrap();
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            let handshake = acceptor.accept(tcp);
            tokio::spawn(async move { handshake.await?.read(&mut [0; 4096]).await });
        }
    });

    let shards = format!("shards: {{static: [{{name: a, address: '{}'}}], tls: {{verify: false}}}}\n", port.address());
    let proxy = TestProxy::start(&(shards + "probes: {}\n")).await;
    until_status(&proxy, 2, "the server has closed the connection").await;
    assert!(!proxy.process.log().contains("docs.rs"));
}

#[tokio::test]
async fn check_can_have_its_own_port() {
    let sidecar = Port::reserve();
    let status = server(&sidecar, 500).await;
    let probes = format!("probes: {{http: {{path: /about/health, port: {}}}}}\n", sidecar.address().port());
    let (proxy, _shard) = TestProxy::with_stub(&probes).await;
    until_status(&proxy, 2, "status 500").await;

    status.store(200, Relaxed);
    let (code, json) = run(&proxy, "ctl status --json --wait 30s").await;
    assert_eq!(code, 0);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["findings"][0]["kind"], "not_checked");
}

#[tokio::test]
async fn redirect_loop_behind_an_untrusted_ingress_is_reported() {
    let (proxy, _shard) = TestProxy::with_stub("front: {redirect_https: true, trusted_proxies: [192.0.2.1]}\n").await;
    for _ in 0..20 {
        proxy.send_raw("GET /room HTTP/1.1\r\nHost: meet.test\r\nX-Forwarded-Proto: https\r\n\r\n").await;
    }

    until_status(&proxy, 1, "add it to front.trusted_proxies").await;
}

#[tokio::test]
async fn reload_prints_warnings_and_pin_accepts_a_short_key() {
    let stubs = [stub("a").await, stub("b").await];
    let proxy = TestProxy::start(&fixed(&stubs)).await;

    proxy.write(&(fixed(&stubs) + "probes: {agent: on}\n"));
    let (code, output) = run(&proxy, &format!("reload {}", proxy.file("roompin.yaml").display())).await;
    assert!(code == 0 && output.contains("no shard has an agent_port"), "{output}");

    proxy.put("board", "a").await;
    let room = proxy.json("/v1/rooms/board").await;
    run(&proxy, &format!("ctl pin {:.8} b", room["key"].as_str().unwrap())).await;
    assert_eq!(proxy.visit("board").await, "b");
}

#[tokio::test]
async fn file_that_would_prevent_a_start_is_reported_without_a_reload() {
    let stubs = [stub("a").await];
    let proxy = TestProxy::start(&fixed(&stubs)).await;

    proxy.write(&(fixed(&stubs) + "probes: {agnet: on}\n"));
    until_status(&proxy, 1, "would not start with its configuration").await;
    until_status(&proxy, 1, "agnet").await;

    proxy.write(&fixed(&stubs));
    until_status(&proxy, 0, "No problem found").await;

    proxy.write(&(fixed(&stubs) + "rooms: {banned_file: banned.txt}\n"));
    until_status(&proxy, 1, "banned.txt").await;
    std::fs::write(proxy.file("banned.txt"), "spam\n").unwrap();
    until_status(&proxy, 0, "No problem found").await;
}

#[tokio::test]
async fn site_that_a_route_has_closed_is_not_healthy() {
    let (proxy, _stub) = TestProxy::with_stub("routes: [{path: /a, respond: 404}, {respond: 503}]\n").await;
    until_status(&proxy, 1, "routes[1] responds to every request").await;
}

#[tokio::test]
async fn refused_telephone_call_is_reported_and_counted() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    assert_eq!(run(&proxy, "ctl status").await.0, 0);

    let head = "POST /http-bind?room=new&roompin=gateway HTTP/1.1\r\nHost: meet.test\r\nContent-Length: 7";
    proxy.send_raw(format!("{head}\r\n\r\n<body/>")).await;

    until_status(&proxy, 1, "1 telephone call could not join").await;
    assert_eq!(proxy.metric("roompin_calls_refused_total").await, 1.0);
}

#[tokio::test]
async fn browsers_whose_websockets_name_no_room_are_reported() {
    let (proxy, _stub) = TestProxy::with_stub("").await;

    for user_agent in ["curl", "Mozilla/5.0 (compatible; monitor)", "Mozilla/5.0"].repeat(3) {
        let mut request = format!("ws://{}/xmpp-websocket", proxy.front()).into_client_request().unwrap();
        request.headers_mut().insert("user-agent", user_agent.parse().unwrap());
        connect_async(request).await.unwrap();
    }
    until_status(&proxy, 0, "named no room, which splits meetings unless they come from a monitor (3 in a row").await;
}

#[tokio::test]
async fn pages_without_tls_are_reported_unless_they_are_local() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    let load_application = async |page: &str| {
        proxy.send_raw(format!("GET /libs/app.bundle.min.js HTTP/1.1\r\nHost: a\r\nReferer: {page}/a\r\n\r\n")).await
    };

    load_application("http://meet.example").await;
    until_status(&proxy, 0, "came from pages at http://").await;

    for page in ["https://meet.example", "http://localhost:8000", "http://127.0.0.1", "http://[::1]"] {
        load_application(page).await;
        let (_, status) = run(&proxy, "ctl status").await;
        assert!(!status.contains("pages at http://"), "{page}: {status}");
    }
}

#[tokio::test]
async fn change_that_cannot_be_saved_takes_effect_but_fails_the_command() {
    let stubs = [stub("a").await, stub("b").await];
    let proxy = TestProxy::start(&(fixed(&stubs) + "snapshot: {path: pins}\n")).await;
    std::fs::create_dir(proxy.file("pins.overrides")).unwrap();

    for command in ["ctl evacuate a", "ctl weight a 5", "ctl drain a"] {
        let (code, output) = run(&proxy, command).await;
        assert!(code == 1 && output.contains("draining") && output.contains("a restart may lose it"), "{output}");
    }

    std::fs::remove_dir(proxy.file("pins.overrides")).unwrap();
    assert_eq!(run(&proxy, "ctl drain a").await.0, 0);
}

#[tokio::test]
async fn certificate_without_its_chain_is_reported_and_so_are_the_clients_that_reject_it() {
    let directory = tempfile::tempdir().unwrap();
    let openssl = |arguments: String| {
        let mut command = Command::new("openssl");
        command.args(arguments.split_whitespace()).current_dir(&directory).output().unwrap().status.success()
    };
    let create = |name, more| {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        assert!(openssl(format!("req -x509 {key} -subj /CN={name} -keyout {name}.key -out {name}.pem {more}")));
        std::fs::read(directory.path().join(format!("{name}.pem"))).unwrap()
    };
    let issuer = create("issuer", "");
    let leaf =
        create("leaf", "-CA issuer.pem -CAkey issuer.key -addext authorityInfoAccess=caIssuers;URI:http://ca.invalid");

    let (secure, path) = (Port::reserve(), directory.path().display());
    let tls =
        format!("{{listen: '{}', certificates: [{{chain: {path}/leaf.pem, key: {path}/leaf.key}}]}}", secure.address());
    let (admin, stubs) = (Port::reserve(), [stub("a").await]);
    let mut proxy = TestProxy::launch_at(secure.address(), admin.address(), &format!("{}tls: {tls}\n", fixed(&stubs)));
    proxy.ready().await;

    let (_, checked) = run(&proxy, &format!("check {}", proxy.file("roompin.yaml").display())).await;
    assert!(checked.contains("lacks the intermediate certificate"), "{checked}");
    until_status(&proxy, 1, "Use fullchain.pem").await;

    std::fs::write(directory.path().join("leaf.pem"), [leaf, issuer].concat()).unwrap();
    until_status(&proxy, 0, "No problem found").await;

    // A client that closes its socket with unread data resets the connection, which can discard its alert.
    for _ in 0..10 {
        assert!(!openssl(format!("s_client -verify_return_error -connect {}", secure.address())));
    }
    until_status(&proxy, 0, "because the clients rejected the certificate").await;
}
