//! Test shards: stubs that report their own name, and raw shards whose behaviour the test scripts.

use std::{
    borrow::Borrow,
    fmt::Write as _,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use testkit::stub::StubShard;
use tokio::{io::AsyncWriteExt, net::TcpListener, task::JoinSet};

use super::wire::Wire;

/// Starts a stub shard on a free port.
pub(crate) async fn stub(name: &str) -> StubShard {
    StubShard::start(name, "127.0.0.1:0".parse().unwrap()).await.expect("start a stub shard")
}

/// Renders the `shards:` section for the given stubs.
pub(crate) fn fixed<S: Borrow<StubShard>>(stubs: impl IntoIterator<Item = S>) -> String {
    fixed_with(stubs, |_| String::new())
}

/// Like [`fixed`], with additional fields per shard. `more` receives the shard's index and returns the fields with a
/// leading comma.
pub(crate) fn fixed_with<S: Borrow<StubShard>>(
    stubs: impl IntoIterator<Item = S>,
    more: impl Fn(usize) -> String,
) -> String {
    let mut text = "shards:\n  static:\n".to_owned();
    for (n, stub) in stubs.into_iter().enumerate() {
        let StubShard { name, addr, .. } = stub.borrow();
        writeln!(text, "    - {{name: {name}, address: \"{addr}\"{}}}", more(n)).unwrap();
    }
    text
}

/// Renders the `shards:` section for the given names and addresses.
pub(crate) fn named(shards: &[(&str, SocketAddr)]) -> String {
    let lines = shards.iter().map(|(name, address)| format!("    - {{name: {name}, address: \"{address}\"}}\n"));
    lines.fold("shards:\n  static:\n".to_owned(), |text, line| text + &line)
}

/// Canned `101 Switching Protocols` response that a [`RawShard`] can send without validating the request.
pub(crate) const SWITCHING_PROTOCOLS: &str = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
     Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n";

/// A shard that passes each connection to a handler supplied by the test.
#[derive(Debug)]
pub(crate) struct RawShard {
    pub(crate) addr: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
    open: Arc<AtomicUsize>,
    task: JoinSet<()>,
}

impl RawShard {
    /// Starts the shard. `serve` is called with each connection and its first request head.
    pub(crate) async fn start<F>(serve: impl Fn(Wire, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a shard");
        let addr = listener.local_addr().expect("the listener's address");
        let (heads, open, serve) = (Arc::<Mutex<Vec<_>>>::default(), Arc::<AtomicUsize>::default(), Arc::new(serve));
        let (all, counter, mut task) = (Arc::clone(&heads), Arc::clone(&open), JoinSet::new());
        task.spawn(async move {
            loop {
                let Ok((tcp, _)) = listener.accept().await else { continue };
                let (all, open, serve) = (Arc::clone(&all), Arc::clone(&counter), Arc::clone(&serve));
                tokio::spawn(async move {
                    let mut wire = Wire::new(tcp);
                    // A TCP health check closes the connection without sending a request.
                    let Some(head) = wire.head().await else { return };
                    all.lock().expect("the lock is not poisoned").push(head.clone());
                    open.fetch_add(1, Ordering::SeqCst);
                    serve(wire, head).await;
                    open.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        Self { addr, heads, open, task }
    }

    /// Refuses new connections, and keeps the existing ones.
    pub(crate) fn stop_listening(&mut self) {
        self.task.abort_all();
    }

    /// Starts a shard that sends `text` on each connection and then closes it.
    pub(crate) async fn responding_with(text: &'static str) -> Self {
        Self::start(move |mut wire, _| async move { wire.send(text).await }).await
    }

    /// Starts a shard that accepts connections and never responds.
    pub(crate) async fn unresponsive() -> Self {
        Self::start(|mut wire, _| async move { drop(wire.read_to_eof().await) }).await
    }

    /// Starts a shard that responds to the first request on each connection with that request's head as the body.
    pub(crate) async fn mirror() -> Self {
        Self::start(|mut wire, head| async move { wire.respond_ok(head.as_bytes(), "Connection: close\r\n").await })
            .await
    }

    /// Starts a shard that echoes each request body. A chunked request gets a chunked response.
    pub(crate) async fn echo_bodies() -> Self {
        Self::start(|mut wire, mut head| async move {
            loop {
                let body = if head.starts_with("POST") { wire.body(&head).await } else { Vec::new() };
                if head.to_ascii_lowercase().contains("transfer-encoding") {
                    wire.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").await;
                    for part in body.chunks(70_001) {
                        wire.send([format!("{:x}\r\n", part.len()).as_bytes(), part, b"\r\n"].concat()).await;
                    }
                    wire.send("0\r\n\r\n").await;
                } else {
                    wire.respond_ok(&body, "").await;
                }
                let Some(next) = wire.head().await else { return };
                head = next;
            }
        })
        .await
    }

    /// Starts a shard that accepts every upgrade and echoes the tunnel's bytes.
    pub(crate) async fn echo() -> Self {
        Self::start(|mut wire, _| async move {
            wire.send(SWITCHING_PROTOCOLS).await;
            let (mut tcp, early) = wire.into_parts();
            let (mut from, mut to) = tcp.split();
            to.write_all(&early).await.expect("echo");
            let _ = tokio::io::copy(&mut from, &mut to).await;
            let _ = to.shutdown().await;
        })
        .await
    }

    /// Returns the first request head of every connection so far.
    pub(crate) fn heads(&self) -> Vec<String> {
        self.heads.lock().expect("the lock is not poisoned").clone()
    }

    /// Returns the number of connections being served.
    pub(crate) fn open(&self) -> usize {
        self.open.load(Ordering::SeqCst)
    }
}
