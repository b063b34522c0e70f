//! Test fixture: a proxy with one TLS listener and one plain listener.

use std::net::SocketAddr;

use testkit::stub::StubShard;

use super::{
    certificates::Certificates,
    client::{Endpoint, Tls},
};
use crate::support::{Port, TestProxy, proxy::config_for_shards, stub};

/// A running proxy with both listeners, and its certificates.
pub(crate) struct TlsProxy {
    /// The proxy, whose `front()` address is the TLS listener.
    pub(crate) proxy: TestProxy,
    pub(crate) plain: SocketAddr,
    pub(crate) certificates: Certificates,
    /// Configuration template, in which `@TLS@` stands for additional fields of the `tls` section.
    body: String,
    _port: Port,
}

impl TlsProxy {
    /// Starts a proxy with one certificate, `meet`, for `meet.example`. `tls` adds fields to the `tls` section, and
    /// `more` adds sections.
    pub(crate) async fn start(shards: &[(&str, SocketAddr)], tls: &str, more: &str) -> Self {
        let certificates = Certificates::new();
        certificates.issue("meet", "meet.example");
        Self::with(certificates, &["meet"], shards, tls, more).await
    }

    /// Like `start`, with one stub shard named `s1`.
    pub(crate) async fn with_stub(tls: &str, more: &str) -> (Self, StubShard) {
        let stub = stub("s1").await;
        (Self::start(&[("s1", stub.addr)], tls, more).await, stub)
    }

    /// Starts a proxy with these certificates. The first is the default for unknown server names.
    pub(crate) async fn with(
        certificates: Certificates,
        names: &[&str],
        shards: &[(&str, SocketAddr)],
        tls: &str,
        more: &str,
    ) -> Self {
        let (port, at) = (Port::reserve(), certificates.path().display());
        let plain = port.address();
        let list = names.iter().map(|name| format!("{{chain: {at}/{name}/tls.crt, key: {at}/{name}/tls.key}}"));
        let more = format!(
            "listen: [\"@LISTEN@\", \"{plain}\"]\ntls: {{listen: \"@LISTEN@\", certificates: [{}]@TLS@}}\n\
             log: {{level: \"info,proxy=debug\", access: all}}\n{more}",
            list.collect::<Vec<_>>().join(", ")
        );
        let body = config_for_shards(shards, &more);
        let proxy = TestProxy::start(&body.replace("@TLS@", tls)).await;
        Self { proxy, plain, certificates, body, _port: port }
    }

    /// Reloads with other fields in the `tls` section, and returns whether the reload succeeded.
    pub(crate) async fn reload(&self, tls: &str) -> bool {
        self.proxy.reload(&self.body.replace("@TLS@", tls)).await
    }

    /// Returns the plain and the TLS endpoint.
    pub(crate) fn endpoints(&self) -> [Endpoint; 2] {
        [Endpoint(self.plain, None), Endpoint(self.proxy.front(), Some(Tls::new()))]
    }
}

/// Returns the values of a request header from a stub's `/_head` response.
pub(crate) fn echoed_header<'t>(text: &'t str, name: &str) -> Vec<&'t str> {
    text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect()
}
