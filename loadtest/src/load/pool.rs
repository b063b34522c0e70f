//! A pool of connections to one address. Each connection has at most one tunnel message or request in flight.

use std::{
    error::Error,
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::anyhow;
use rustls::ClientConfig;
use testkit::{
    frame::EchoMessage,
    http::{Reader, ShardId, Shards},
};

use super::{
    Watch,
    reactor::{Reactor, Ready, Socket, scratch},
};

/// Interval between checks for timeouts and closed connections.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// Number of errors after which a run is aborted if nothing has succeeded yet.
const MAX_INITIAL_ERRORS: u64 = 100;

/// An event on a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum PoolEvent {
    /// The connection is ready for the next message or request.
    Free { id: usize },
    /// The message or request in flight has failed.
    Lost,
    /// The echo or response has arrived.
    Completed { room: usize, shard: ShardId, scheduled: Instant, at: Instant },
}

/// The connections of one load generator.
pub(super) struct Pool {
    target: SocketAddr,
    timeout: Duration,
    /// The message to send through tunnels, or `None` if the pool sends requests.
    message: Option<EchoMessage>,
    /// Function that builds the WebSocket handshake for a given tunnel index, or the request for a given room index.
    request: Box<dyn Fn(usize) -> Vec<u8>>,
    reactor: Reactor,
    ready: Vec<Ready>,
    scratch: Box<[u8]>,
    shards: Shards,
    connections: Vec<Option<Connection>>,
    /// Number of connections that are being established.
    opening: usize,
    events: Vec<PoolEvent>,
    any_completed: bool,
    pub(super) errors: u64,
    last_error: String,
    next_sweep: Instant,
}

struct Connection {
    socket: Socket,
    reader: Reader,
    state: State,
    since: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connecting,
    Handshake,
    Free,
    Busy { room: usize, scheduled: Instant, received: usize },
}

impl Pool {
    /// Creates an empty pool. Connections use TLS if `tls` is set.
    pub(super) fn new(
        target: SocketAddr,
        timeout: Duration,
        tls: Option<Arc<ClientConfig>>,
        message: Option<EchoMessage>,
        request: impl Fn(usize) -> Vec<u8> + 'static,
    ) -> io::Result<Self> {
        Ok(Self {
            target,
            timeout,
            message,
            request: Box::new(request),
            reactor: Reactor::new(tls)?,
            ready: Vec::new(),
            scratch: scratch(),
            shards: Shards::default(),
            connections: Vec::new(),
            opening: 0,
            events: Vec::new(),
            any_completed: false,
            errors: 0,
            last_error: "no connection was attempted".to_owned(),
            next_sweep: Instant::now(),
        })
    }

    /// Opens `count` more connections, at most `at_once` at a time because listen backlogs are short. Returns an error
    /// if more than a tenth of the connections fail.
    pub(super) fn open(&mut self, count: usize, at_once: usize, watch: &Watch) -> anyhow::Result<()> {
        let (end, max_errors) = (self.connections.len() + count, self.errors + count as u64 / 10);
        while !watch.stopped() && (self.opening > 0 || self.connections.len() < end) {
            for _ in 0..at_once.saturating_sub(self.opening).min(end - self.connections.len()) {
                self.connections.push(None);
                self.connect(self.connections.len() - 1);
            }
            self.poll(Instant::now() + SWEEP_INTERVAL, &mut Vec::new())?;
            if self.errors > max_errors {
                return Err(self.failed());
            }
            watch.set_opened((self.connections.len() - self.opening) as u64);
        }
        if self.open_count() == 0 && !watch.stopped() { Err(self.failed()) } else { Ok(()) }
    }

    fn connect(&mut self, id: usize) {
        self.connections[id] = None;
        match self.reactor.connect(self.target, id) {
            Ok(socket) => {
                let (reader, state, since) = (Reader::default(), State::Connecting, Instant::now());
                self.connections[id] = Some(Connection { socket, reader, state, since });
                self.opening += 1;
            }
            Err(error) => {
                self.errors += 1;
                self.last_error = error.to_string();
            }
        }
    }

    /// Returns the number of established connections.
    pub(super) fn open_count(&self) -> usize {
        self.connections.iter().flatten().count() - self.opening
    }

    /// Returns whether all tunnels have broken. Tunnels are not reopened.
    pub(super) fn all_closed(&self) -> bool {
        self.message.is_some() && self.connections.iter().all(Option::is_none)
    }

    pub(super) fn free(&self) -> impl Iterator<Item = usize> {
        (0..self.connections.len()).filter(|id| self.is_free(*id))
    }

    pub(super) fn is_free(&self, id: usize) -> bool {
        matches!(self.connections[id], Some(Connection { state: State::Free, .. }))
    }

    /// Returns the scheduled send times of all messages or requests in flight.
    pub(super) fn in_flight(&self) -> impl Iterator<Item = Instant> {
        self.connections.iter().flatten().filter_map(|connection| match connection.state {
            State::Busy { scheduled, .. } => Some(scheduled),
            _ => None,
        })
    }

    pub(super) fn failed(&self) -> anyhow::Error {
        anyhow!("{}: {}", self.target, self.last_error)
    }

    /// Sends the tunnel message, or the request for `room`, on an idle connection.
    pub(super) fn send(&mut self, id: usize, room: usize, scheduled: Instant) {
        let Some(connection) = self.connections[id].as_mut() else { return };
        (connection.state, connection.since) = (State::Busy { room, scheduled, received: 0 }, Instant::now());
        let sent = match &self.message {
            Some(message) => connection.socket.send(&message.masked_frame),
            None => connection.socket.send(&(self.request)(room)),
        };
        if let Err(error) = sent {
            self.fail(id, &error.to_string());
        }
    }

    /// Waits for I/O, at most up to the deadline `until`, and appends the resulting events to `events`.
    pub(super) fn poll(&mut self, until: Instant, events: &mut Vec<PoolEvent>) -> anyhow::Result<()> {
        let mut ready = std::mem::take(&mut self.ready);
        self.reactor.wait(until, &mut ready)?;
        for ready in &ready {
            match self.handle(*ready) {
                Ok(true) => {}
                // The server closed a keep-alive connection with nothing in flight. This is not an error.
                Ok(false) => self.connect(ready.id),
                Err(reason) => self.fail(ready.id, &reason.to_string()),
            }
        }
        self.ready = ready;
        self.sweep();
        events.append(&mut self.events);
        if !self.any_completed && self.errors > MAX_INITIAL_ERRORS { Err(self.failed()) } else { Ok(()) }
    }

    /// Handles a readiness event, and returns whether the connection stays open.
    fn handle(&mut self, ready: Ready) -> Result<bool, Box<dyn Error>> {
        let id = ready.id;
        let Some(connection) = self.connections.get_mut(id).and_then(Option::as_mut) else { return Ok(true) };
        let mut opened = false;
        if ready.writable {
            if connection.state == State::Connecting && connection.socket.connected()? {
                if self.message.is_some() {
                    connection.state = State::Handshake;
                    connection.socket.send(&(self.request)(id))?;
                } else {
                    opened = true;
                }
            }
            connection.socket.flush()?;
        }
        while ready.readable
            && let Some(n) = connection.socket.receive(&mut self.scratch)?
        {
            let bytes = &self.scratch[..n];
            if let (Some(message), State::Busy { room, scheduled, received }) = (&self.message, connection.state) {
                if n == 0 || !message.expected[received..].starts_with(bytes) {
                    return Err("tunnel closed or echo did not match".into());
                }
                connection.state = State::Busy { room, scheduled, received: received + n };
                if received + n == message.expected.len() {
                    connection.state = State::Free;
                    self.any_completed = true;
                    self.events.push(PoolEvent::Completed { room, shard: 0, scheduled, at: Instant::now() });
                    self.events.push(PoolEvent::Free { id });
                }
            } else if let Some(response) = connection.reader.feed(bytes, &mut self.shards)? {
                match connection.state {
                    State::Handshake if response.shard_if_tunnel().is_some() => opened = true,
                    State::Handshake => {
                        return Err(format!(
                            "expected a WebSocket upgrade from a stub shard, got status {}",
                            response.status
                        )
                        .into());
                    }
                    State::Busy { room, scheduled, .. } => {
                        connection.state = State::Free;
                        if let Some(shard) = response.shard_if_ok() {
                            self.any_completed = true;
                            self.events.push(PoolEvent::Completed { room, shard, scheduled, at: Instant::now() });
                        } else {
                            self.errors += 1;
                            self.last_error =
                                format!("expected a 2xx response from a stub shard, got status {}", response.status);
                            self.events.push(PoolEvent::Lost);
                        }
                        if !response.keep_alive || n == 0 {
                            return Ok(false);
                        }
                        self.events.push(PoolEvent::Free { id });
                    }
                    State::Connecting | State::Free => return Err("received a response without a request".into()),
                }
            } else if n == 0 {
                let closed_idle =
                    self.message.is_none() && connection.state == State::Free && connection.reader.is_idle();
                return if closed_idle { Ok(false) } else { Err("connection closed unexpectedly".into()) };
            }
            if n < self.scratch.len() && !ready.ended && connection.socket.tls.is_none() {
                break;
            }
        }
        if opened {
            connection.state = State::Free;
            self.opening -= 1;
            self.events.push(PoolEvent::Free { id });
        }
        Ok(true)
    }

    /// Periodically closes connections that have timed out and reopens broken ones, except tunnels. Reopening only at
    /// intervals avoids flooding a target that refuses connections.
    fn sweep(&mut self) {
        let now = Instant::now();
        if now < self.next_sweep {
            return;
        }
        self.next_sweep = now + SWEEP_INTERVAL;
        for id in 0..self.connections.len() {
            match &self.connections[id] {
                Some(connection) if connection.state != State::Free && now > connection.since + self.timeout => {
                    self.fail(id, &format!("no response within {} s", self.timeout.as_secs()));
                }
                None if self.message.is_none() => self.connect(id),
                _ => {}
            }
        }
    }

    fn fail(&mut self, id: usize, reason: &str) {
        let Some(connection) = self.connections[id].take() else { return };
        self.errors += 1;
        match connection.state {
            State::Connecting | State::Handshake => self.opening -= 1,
            State::Busy { .. } => self.events.push(PoolEvent::Lost),
            State::Free => {}
        }
        reason.clone_into(&mut self.last_error);
        tracing::debug!(target = %self.target, id, reason, "connection failed");
    }
}
