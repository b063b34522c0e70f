//! A TLS shard for which the test chooses the certificate, the protocol version and how connections are closed.

use std::{fs, path::Path, process::Command, time::Duration};

use rustls::SupportedProtocolVersion;
use tokio::io::AsyncWriteExt;

use super::server::{Accepted, TlsServer, server_config};
use crate::support::{SWITCHING_PROTOCOLS, require};

/// The body of every response.
pub(super) const BODY: &str = "payload";

/// `openssl req` options for each key type.
pub(super) const RSA: &str = "-newkey rsa:2048";
pub(super) const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
pub(super) const P384: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-384";

/// Writes `NAME.key` and a self-signed X.509 version 1 certificate `NAME.crt`.
pub(super) fn issue_version_1(directory: &Path, name: &str, key_type: &str) {
    let openssl = |arguments: String| {
        let mut command = Command::new(require("openssl", "openssl"));
        let output = command.args(arguments.split(' ')).current_dir(directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
    };
    // OpenSSL 3.2 and later create version 1 only with `req -x509v1`, which earlier releases lack.
    let request = format!("req -new {key_type} -nodes -subj /CN={name} -keyout {name}.key");
    if openssl("req -help".into()).contains("-x509v1") {
        fs::write(directory.join("empty.cnf"), "").unwrap();
        openssl(format!("{request} -config empty.cnf -x509v1 -out {name}.crt"));
    } else {
        openssl(format!("{request} -out {name}.csr"));
        openssl(format!("x509 -req -in {name}.csr -signkey {name}.key -out {name}.crt"));
    }
    assert!(openssl(format!("x509 -in {name}.crt -noout -text")).contains("Version: 1 "));
}

/// A shard that serves one request per connection. Keywords in the request target select the behavior:
///
/// - `length` or `chunks` frames the body. Otherwise it ends with the connection.
/// - `fin` closes without `close_notify`, and `reset` with a TCP reset.
/// - `xmpp-websocket` accepts the upgrade and sends the body through the tunnel.
pub(super) struct ScriptedShard(TlsServer);

impl ScriptedShard {
    /// Presents `NAME.crt` and signs with `KEY.key`, which need not match.
    pub(super) async fn start(
        directory: &Path,
        name: &str,
        key: &str,
        version: &'static SupportedProtocolVersion,
    ) -> Self {
        let (chain, key) = (directory.join(format!("{name}.crt")), directory.join(format!("{key}.key")));
        let config = server_config(&chain, &key, &[version]);
        Self(TlsServer::start(config, serve).await)
    }

    /// The proxy's `shards` section, with this value of `shards.tls`.
    pub(super) fn section(&self, tls: &str) -> String {
        format!("shards: {{static: [{{name: s1, address: \"{}\"}}], tls: {tls}}}\n", self.0.address)
    }
}

async fn serve(mut wire: Accepted) {
    let Some(head) = wire.head().await else { return };
    if head.starts_with("POST") {
        wire.body(&head).await;
    }
    let target = head.split(' ').nth(1).unwrap();
    let ok = "HTTP/1.1 200 OK\r\nConnection: close\r\n";
    let response = if target.contains("xmpp-websocket") {
        format!("{SWITCHING_PROTOCOLS}{BODY}")
    } else if target.contains("length") {
        format!("{ok}Content-Length: {}\r\n\r\n{BODY}", BODY.len())
    } else if target.contains("chunks") {
        format!("{ok}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{BODY}\r\n0\r\n\r\n", BODY.len())
    } else {
        format!("{ok}\r\n{BODY}")
    };
    wire.send(response).await;
    let (mut tls, _) = wire.into_parts();
    tls.flush().await.unwrap();
    if target.contains("reset") {
        socket2::SockRef::from(tls.get_ref().0).set_linger(Some(Duration::ZERO)).unwrap();
    } else if !target.contains("fin") {
        // Ignore errors, because the peer may be a health check that has already disconnected.
        let _ = tls.shutdown().await;
    }
}
