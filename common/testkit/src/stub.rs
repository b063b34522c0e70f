//! A stub shard that imitates the HTTP endpoints of a Jitsi shard's web server.
//!
//! Every response names the shard in [`SHARD_HEADER`], so a client can tell which shard it reached without trusting the
//! proxy. Used by `roompin-loadtest stub`, the demo, and the proxy's integration tests.

mod agent;
pub mod application;
mod echo;
mod feed;
pub mod ice;
pub mod presence;
mod protocol;
mod response;
mod routes;
mod serve;
mod state;
mod stop;
mod tunnel;

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Arc, LazyLock, atomic::Ordering::Relaxed},
    time::Duration,
};

use hyper::StatusCode;
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use self::state::State;
pub use self::{
    feed::FEED_KEY,
    protocol::{HOLD_PARAM, RESPONSE_SIZE_PARAM, SHARD_HEADER},
};
pub(crate) use self::{
    protocol::{JITSI_HEADER, WHO},
    routes::attribute,
};

/// Startup options of a stub.
#[derive(Clone, Debug)]
pub struct StubOptions {
    /// Whether to send `X-Jitsi-Shard` like a real shard (the default). Disable it to test that the proxy adds the
    /// header.
    pub jitsi_header: bool,
    /// Listen address for HAProxy's agent-check protocol. Disabled by default.
    pub agent: Option<SocketAddr>,
}

impl Default for StubOptions {
    fn default() -> Self {
        Self { jitsi_header: true, agent: None }
    }
}

/// A running stub shard. Dropping it closes all connections abruptly, as if the shard were killed.
#[derive(Debug)]
pub struct StubShard {
    /// The bound HTTP address.
    pub addr: SocketAddr,
    /// The shard's name.
    pub name: String,
    agent_addr: Option<SocketAddr>,
    state: Arc<State>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl StubShard {
    /// Starts a stub with [`StubOptions::default`]. Port 0 binds any free port; see [`StubShard::addr`].
    ///
    /// # Errors
    /// Fails if the address cannot be bound or the name is invalid.
    pub async fn start(name: &str, addr: SocketAddr) -> io::Result<Self> {
        Self::start_with(name, addr, StubOptions::default()).await
    }

    /// Starts a stub with the given options.
    ///
    /// # Errors
    /// Fails like [`StubShard::start`], and also if the agent address cannot be bound.
    pub async fn start_with(name: &str, addr: SocketAddr, options: StubOptions) -> io::Result<Self> {
        let state = Arc::new(State::new(name, options.jitsi_header)?);
        let listener = TcpListener::bind(addr).await?;
        let addr = listener.local_addr()?;
        let agent = match options.agent {
            Some(addr) => Some(TcpListener::bind(addr).await?),
            None => None,
        };
        let agent_addr = agent.as_ref().map(TcpListener::local_addr).transpose()?;

        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        if let Some(agent) = agent {
            tasks.spawn(agent::serve(agent, Arc::clone(&state), stopped.clone()));
        }
        tasks.spawn(serve::serve(listener, Arc::clone(&state), stopped));
        Ok(Self { addr, name: name.to_owned(), agent_addr, state, stop, tasks })
    }

    /// Returns the bound agent-check address, if the agent is enabled.
    pub fn agent_addr(&self) -> Option<SocketAddr> {
        self.agent_addr
    }

    /// Returns the number of requests received, including WebSocket handshakes.
    pub fn hits(&self) -> u64 {
        self.state.hits.load(Relaxed)
    }

    /// Returns the number of open tunnels.
    pub fn tunnels(&self) -> usize {
        self.state.tunnels.load(Relaxed)
    }

    /// Returns the request count for each value of the `room` query parameter, exactly as received (still encoded). At
    /// most 100,000 values are kept.
    pub fn rooms_seen(&self) -> BTreeMap<String, u64> {
        self.state.rooms()
    }

    /// Maximum size of a response body that a client can request.
    pub const MAX_ANSWER: usize = protocol::MAX_RESPONSE_BYTES;

    /// Delays all subsequent responses, including WebSocket handshakes.
    pub fn set_delay(&self, delay: Duration) {
        self.state.settings().delay = delay;
    }

    /// Responds to all subsequent requests with this status. `None` restores normal operation.
    pub fn set_failure(&self, status: Option<StatusCode>) {
        self.state.settings().failure = status;
    }

    /// Sets whether the simulated Prosody is up. While Prosody is down, the paths that would be forwarded to it return
    /// 502, as they do on a real web server. Pages are still served, and open tunnels stay open.
    pub fn set_prosody(&self, up: bool) {
        self.state.settings().prosody = up;
    }

    /// Sets the agent-check response, without the newline. It is initially `up ready 100%`.
    pub fn set_agent(&self, line: &str) {
        self.state.settings().agent = line.to_owned();
    }

    /// Sets whether `X-Jitsi-Shard` is sent.
    pub fn set_jitsi_header(&self, send: bool) {
        self.state.settings().jitsi_header = send;
    }

    /// Sets whether the stub serves the feed of the shard module.
    pub fn set_feed(&self, serve: bool) {
        self.state.settings().feed = serve;
    }

    /// Serves the [`application`] in place of the stub's own page. It is generated first, so that no request waits.
    pub fn serve_application(&self) {
        LazyLock::force(&application::FILES);
        self.state.settings().application = true;
    }

    /// Stops the stub and closes all connections abruptly, as if it were killed. The port is free when this returns.
    pub async fn stop(mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
    }
}
