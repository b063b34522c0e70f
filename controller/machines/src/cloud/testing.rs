//! A loopback HTTP server with scripted faults, which the providers' tests extend into small clouds.

use std::{
    collections::{BTreeMap, VecDeque},
    path::PathBuf,
    sync::Arc,
};

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::provider::{Launch, Target};

pub(super) const PRIVATE_KEY: &str = include_str!("../../../tests/data/jwt/signer.pem");
pub(super) const ORACLE_CONFIG: &str =
    "[DEFAULT]\nuser=ocid1.user.oc1..u\nfingerprint=12:34\ntenancy=ocid1.tenancy.oc1..t\nkey_file=test-key.pem\n";

#[derive(Clone, Debug)]
pub(super) struct Received {
    pub(super) method: String,
    /// Path and query.
    pub(super) target: String,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: Vec<u8>,
}

impl Received {
    pub(super) fn path(&self) -> &str {
        self.target.split('?').next().unwrap()
    }

    pub(super) fn query(&self, name: &str) -> Option<String> {
        let mut pairs = self.target.split_once('?')?.1.split('&').filter_map(|pair| pair.split_once('='));
        let value = pairs.find(|(key, _)| *key == name)?.1.replace('+', " ");
        Some(percent_decode_str(&value).decode_utf8().unwrap().into_owned())
    }

    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

#[derive(Clone)]
pub(super) struct Reply {
    status: u16,
    headers: String,
    body: String,
}

impl Reply {
    pub(super) fn empty(status: u16) -> Self {
        Self { status, headers: String::new(), body: String::new() }
    }

    pub(super) fn json(status: u16, body: &Value) -> Self {
        Self { body: body.to_string(), ..Self::empty(status) }
    }

    pub(super) fn header(mut self, name: &str, value: &str) -> Self {
        self.headers += &format!("{name}: {value}\r\n");
        self
    }
}

/// Treatment of one request.
#[derive(Clone)]
pub(super) enum Fault {
    None,
    /// Respond without handling the request.
    Reject(Reply),
    /// Handle the request, but send this response.
    Replace(Reply),
    /// Handle the request and close the connection.
    LoseResponse,
    /// Handle the request and never respond.
    Hang,
}

pub(super) struct Shared<S> {
    pub(super) state: S,
    /// Treatment of the next requests, in order.
    pub(super) faults: VecDeque<Fault>,
    pub(super) requests: Vec<Received>,
}

pub(super) struct Server<S> {
    pub(super) url: String,
    pub(super) shared: Arc<Mutex<Shared<S>>>,
}

impl<S: Send + 'static> Server<S> {
    pub(super) async fn start(state: S, handler: fn(&mut S, &Received) -> Reply) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let shared = Arc::new(Mutex::new(Shared { state, faults: VecDeque::new(), requests: Vec::new() }));
        let server = Self { url, shared: shared.clone() };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(BufReader::new(stream), shared.clone(), handler));
            }
        });
        server
    }

    pub(super) fn inject(&self, faults: impl IntoIterator<Item = Fault>) {
        self.shared.lock().faults.extend(faults);
    }

    /// Returns the requests received since the last call.
    pub(super) fn take_requests(&self) -> Vec<Received> {
        std::mem::take(&mut self.shared.lock().requests)
    }
}

async fn serve<S>(
    mut stream: BufReader<TcpStream>,
    shared: Arc<Mutex<Shared<S>>>,
    handler: fn(&mut S, &Received) -> Reply,
) -> Option<()> {
    let mut lines = (&mut stream).lines();
    let first = lines.next_line().await.ok()??;
    let mut headers = BTreeMap::new();
    while let Some((name, value)) = lines.next_line().await.ok()??.split_once(": ") {
        assert!(headers.insert(name.to_lowercase(), value.to_owned()).is_none(), "duplicate header {name}");
    }
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await.ok()?;
    let mut words = first.split(' ').map(str::to_owned);
    let request = Received { method: words.next()?, target: words.next()?, headers, body };

    let (fault, handled) = {
        let mut shared = shared.lock();
        let fault = shared.faults.pop_front().unwrap_or(Fault::None);
        let handled = (!matches!(fault, Fault::Reject(_))).then(|| handler(&mut shared.state, &request));
        shared.requests.push(request);
        (fault, handled)
    };
    let Reply { status, headers, body } = match fault {
        Fault::None => handled?,
        Fault::Reject(reply) | Fault::Replace(reply) => reply,
        Fault::LoseResponse => return None,
        Fault::Hang => std::future::pending().await,
    };
    let length = body.len();
    let response =
        format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}");
    stream.write_all(response.as_bytes()).await.ok()
}

pub(super) fn write(directory: &TempDir, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
    let path = directory.path().join(name);
    std::fs::write(&path, content).unwrap();
    path
}

/// Writes a shell script. Another process creates the executable file, because a test that forks while the file is
/// open for writing would make it unusable (`ETXTBSY`).
pub(super) fn script(directory: &TempDir, name: &str, commands: &str) -> PathBuf {
    let source = write(directory, "source", format!("#!/bin/sh\ncd \"${{0%/*}}\" || exit\n{commands}\n"));
    let path = directory.path().join(name);
    assert!(std::process::Command::new("install").args([&source, &path]).status().unwrap().success());
    path
}

pub(super) fn target(group: &str) -> Target {
    Target {
        group: group.to_owned(),
        instance_type: "JVB".to_owned(),
        region: "eu-frankfurt-1".to_owned(),
        compartment_id: "ocid1.compartment.oc1..c".to_owned(),
        instance_configuration_id: "ocid1.instanceconfiguration.oc1..i".to_owned(),
    }
}

pub(super) fn launch(group: &str, sequence: u64) -> Launch {
    Launch { target: target(group), name: format!("{group}-{sequence}"), token: format!("token-{sequence}"), sequence }
}
