//! The trait that combines the clients of all components.

use controller_plan::{drain::ProxyShard, report::Report, shard::JicofoStats, verdict::ProxyView};
use futures_util::future::BoxFuture;

use super::{
    bridge::BridgeClient,
    http::HttpPodClient,
    jicofo::{self, JicofoClient},
    jigasi::JigasiClient,
    proxy, recorder,
};

/// Client for the HTTP APIs of Jitsi's pods and the proxies. Tests use a fake implementation.
pub trait PodClient: BridgeClient + JigasiClient + JicofoClient + Send + Sync {
    /// Fetches conference and bridge counts from the Jicofo at `ip`.
    fn focus<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<JicofoStats, String>>;

    /// Fetches a shard's state from the proxy at `ip`. Returns `None` if the proxy does not know the shard.
    fn shard<'a>(
        &'a self,
        ip: &'a str,
        token: &'a str,
        shard: &'a str,
    ) -> BoxFuture<'a, Result<Option<ProxyShard>, String>>;

    /// Fetches the shards and the findings of the proxy at `ip`. Returns `None` if this client does not support that, in
    /// which case a shard serves as soon as its components are ready.
    fn proxy_view<'a>(&'a self, _ip: &'a str, _token: &'a str) -> Option<BoxFuture<'a, Result<ProxyView, String>>> {
        None
    }

    /// Asks the proxy at `ip` to move a shard's rooms at `rate` participants per second. Returns `false` if the proxy
    /// cannot do that.
    fn evacuate<'a>(
        &'a self,
        _ip: &'a str,
        _token: &'a str,
        _shard: &'a str,
        _rate: u64,
    ) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async { Ok(false) })
    }

    /// Fetches the status of the recorder at `ip`. `port` is the port of Jibri's external API.
    fn recorder<'a>(&'a self, ip: &'a str, port: u16) -> BoxFuture<'a, Result<Report, String>>;
}

impl PodClient for HttpPodClient {
    fn focus<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<JicofoStats, String>> {
        Box::pin(jicofo::fetch_stats(self, ip))
    }

    fn shard<'a>(
        &'a self,
        ip: &'a str,
        token: &'a str,
        shard: &'a str,
    ) -> BoxFuture<'a, Result<Option<ProxyShard>, String>> {
        Box::pin(proxy::fetch_shard(self, ip, token, shard))
    }

    fn proxy_view<'a>(&'a self, ip: &'a str, token: &'a str) -> Option<BoxFuture<'a, Result<ProxyView, String>>> {
        Some(Box::pin(proxy::fetch_view(self, ip, token)))
    }

    fn evacuate<'a>(
        &'a self,
        ip: &'a str,
        token: &'a str,
        shard: &'a str,
        rate: u64,
    ) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(proxy::evacuate(self, ip, token, shard, rate))
    }

    fn recorder<'a>(&'a self, ip: &'a str, port: u16) -> BoxFuture<'a, Result<Report, String>> {
        Box::pin(recorder::fetch_health(self, ip, port))
    }
}
