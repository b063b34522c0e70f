//! An HTTPS server in front of pebble that adds faults, and the renewal information that Debian's pebble lacks.

use std::{net::SocketAddr, sync::Arc};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use rustls::DEFAULT_VERSIONS;
use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt, net::TcpListener, task::JoinSet};
use tokio_rustls::TlsAcceptor;

use crate::{
    support::{pebble::Pebble, wire::Wire},
    tls::{client::Tls, server::server_config},
};

#[derive(Default)]
pub(super) struct State {
    /// Each entry is a path prefix, with the status, headers and body for one request that does not reach pebble.
    pub(super) responses: Vec<(String, &'static str, Value)>,
    /// The `replaces` fields of the accepted orders. A certificate can be replaced only once.
    pub(super) replaced: Vec<Value>,
}

/// It has the same certificate as pebble.
pub(super) struct Gateway {
    pub(super) directory: String,
    pub(super) state: Arc<Mutex<State>>,
    _task: JoinSet<()>,
}

impl Gateway {
    pub(super) async fn start(pebble: &Pebble) -> Self {
        let config = server_config(&pebble.ca(), &pebble.ca().with_extension("key"), DEFAULT_VERSIONS);
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let origin = format!("https://{}", listener.local_addr().unwrap());
        let (directory, state, mut task) = (format!("{origin}/dir"), Arc::<Mutex<State>>::default(), JoinSet::new());
        let (shared, pebble) = (Arc::clone(&state), pebble.address());
        task.spawn(async move {
            loop {
                let tcp = listener.accept().await.unwrap().0;
                let _ = tcp.set_nodelay(true);
                let Ok(stream) = acceptor.accept(tcp).await else { continue };
                let mut wire = Wire::new(stream);
                let Some(head) = wire.head().await else { continue };
                let body = if head.starts_with("POST") { wire.body(&head).await } else { Vec::new() };
                let (head, body) = respond(&head, &body, &shared, pebble, &origin).await;
                let (length, mut stream) = (body.len(), wire.into_parts().0);
                let response =
                    format!("HTTP/1.1 {head}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
                let _ = stream.write_all(response.as_bytes()).await;
                let _ = stream.shutdown().await;
            }
        });
        Self { directory, state, _task: task }
    }

    /// Responds to the next request below `path` in pebble's place.
    pub(super) fn respond_once(&self, path: &str, head: &'static str, body: Value) {
        self.state.lock().responses.push((path.into(), head, body));
    }
}

pub(super) fn problem(kind: &str) -> Value {
    json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": "from the gateway"})
}

fn replaces(body: &[u8]) -> Option<Value> {
    let payload = URL_SAFE_NO_PAD.decode(serde_json::from_slice::<Value>(body).ok()?["payload"].as_str()?).ok()?;
    serde_json::from_slice::<Value>(&payload).ok()?.get("replaces").cloned()
}

async fn respond(head: &str, body: &[u8], state: &Mutex<State>, pebble: SocketAddr, origin: &str) -> (String, String) {
    let (path, replaces) = (head.split(' ').nth(1).unwrap(), replaces(body));
    {
        let mut state = state.lock();
        if let Some((_, head, body)) = state.responses.extract_if(.., |it| path.starts_with(&it.0)).next() {
            return (head.into(), body.to_string());
        }
        if replaces.as_ref().is_some_and(|identifier| state.replaced.contains(identifier)) {
            return ("409 Conflict".into(), problem("alreadyReplaced").to_string());
        }
        state.replaced.extend(replaces.clone());
    }
    let mut wire = Tls::new().wire(pebble).await;
    wire.send([head.trim_end().as_bytes(), b"\r\n\r\n", body].concat()).await;
    let response = wire.try_read_response(head.starts_with("HEAD")).await.unwrap();
    let mut head = format!("{} Forwarded", response.status);
    for name in ["location", "replay-nonce"] {
        head.extend(response.header(name).map(|value| format!("\r\n{name}: {value}")));
    }
    let (name, value) = match replaces {
        Some(identifier) => ("replaces", identifier),
        None if path == "/dir" => ("renewalInfo", json!(format!("{origin}/renewal-info"))),
        None => return (head, response.text()),
    };
    let mut document: Value = serde_json::from_str(&response.text()).unwrap();
    document[name] = value;
    (head, document.to_string())
}
