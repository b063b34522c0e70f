//! Tests of the single-port media router (docs/media.md). The tests consider a packet dropped if the next packet
//! arrives and the packet itself has not.

mod firefox;
mod lifecycle;
pub(crate) mod namespace;
mod packets;
mod peers;
mod sources;
pub(crate) mod turn;

use std::{net::SocketAddr, time::Duration};

use testkit::stub::ice::{MEDIA, Peer};

use crate::support::{Port, TestProxy};

/// A proxy process that only routes media, with the bridges `first` (IPv4) and `second` (IPv6).
struct Router {
    proxy: TestProxy,
    port: Port,
    bridges: [Peer; 2],
    config: String,
}

/// A client with an open flow.
struct Call {
    client: Peer,
    outer: SocketAddr,
    inner: SocketAddr,
    bridge: usize,
}

impl Router {
    /// Starts the router, with `more` appended to the `media` section.
    async fn start(host: &str, more: &str) -> Self {
        let (port, bridges) = (Port::reserve(), ["127.0.0.1:0", "[::1]:0"].map(|address| Peer::bind(address).unwrap()));
        let (number, first, second) = (port.address().port(), bridges[0].address, bridges[1].address);
        let config = format!(
            "threads: 3\nshutdown: {{drain_delay: 0}}\nmedia:\n  listen: '{host}:{number}'\n  \
             bridges: {{static: [{{name: first, address: '{first}'}}, {{name: second, address: '{second}'}}]}}\n  {more}\n"
        );
        Self { proxy: TestProxy::start(&config).await, port, bridges, config }
    }

    async fn call(&self, from: &str, to: &str, bridge: usize) -> Call {
        let (client, outer) =
            (Peer::bind(from).unwrap(), SocketAddr::new(to.parse().unwrap(), self.port.address().port()));
        let inner = client.connect(outer, &self.bridges[bridge], ["first+1f9c", "second+1f9c"][bridge]).unwrap();
        tokio::time::sleep(Duration::from_millis(60)).await;
        let call = Call { client, outer, inner, bridge };
        self.assert_media_flows(&call);
        call
    }

    /// Asserts that media passes in both directions, from the address that each side expects.
    #[track_caller]
    fn assert_media_flows(&self, Call { client, outer, inner, bridge }: &Call) {
        assert_eq!(client.reach(&self.bridges[*bridge], *outer, MEDIA).unwrap(), *inner);
        assert_eq!(self.bridges[*bridge].reach(client, *inner, MEDIA).unwrap(), *outer);
    }

    async fn dropped(&self, reason: &str, count: u32) {
        self.proxy.metric_reaches(&format!("roompin_media_drops_total{{reason=\"{reason}\"}}"), count.into()).await;
    }

    async fn until_flows(&self, state: &str, count: u32) {
        self.proxy.until_metrics(state, |metrics| metrics.sum("roompin_media_flows", state) == f64::from(count)).await;
    }
}
