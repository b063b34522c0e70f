//! Injected faults, operator actions and scheduled checks.

use std::time::Duration;

use rand::RngExt;
use router_core::{cluster::Input, registry::ShardInput, shard::ShardState};

use super::{
    clients::key,
    replica::{HOLD_DOWN, shard_name},
    world::{Event, Host, MS, Micros, SECOND, World, trace},
};

#[derive(Clone, Debug)]
pub(crate) enum Fault {
    // Starts a process. With `restored`, it loads the snapshot of the previous process on the host.
    Start { host: Host, restored: bool },
    // Until the given time, a process that starts on the host cannot look up its peers.
    LookupsFail { host: Host, until: Micros },
    // One of two sources that list the same name responds to the host for the first time.
    SourceResponds { host: Host, source: usize },
    // Kills the process. With `silent`, the host fails too, so its connections are not reset.
    Crash { host: Host, silent: bool },
    // Starts draining, as SIGTERM does.
    Leave { host: Host },
    // Exits the process gracefully.
    Quit { host: Host },
    // Blocks traffic in the given directions. With `reset`, both ends notice immediately.
    Block { paths: Vec<(Host, Host)>, reset: bool },
    // Unblocks all traffic.
    Unblock,
    // Like `Unblock`, but also starts the deadlines for convergence.
    Heal,
    // Fills a connection's urgent queue for a while, so that new messages are dropped.
    Overflow { host: Host, other: Host, duration: Micros },
    // Ends an overflow: the queue accepts messages again.
    Drained { slot: usize, to: usize },
    Slow { paths: Vec<(Host, Host)>, extra: Micros },
    ShardDown { shard: usize },
    ShardUp { shard: usize },
    // One host cannot reach a healthy shard.
    ShardUnreachable { host: Host, shard: usize },
    ShardReachable { host: Host, shard: usize },
    Override { host: Host, shard: usize, state: Option<ShardState> },
    // One host's discovery stops or resumes listing a shard that still exists.
    Listed { host: Host, shard: usize, is_listed: bool },
    // An operator removes a shard from one host's configuration.
    Remove { host: Host, shard: usize },
    // An operator pins a room to a shard, or unpins it.
    OperatorPin { host: Host, room: usize, shard: Option<usize> },
    // Restarts all stopped hosts and restores all shards.
    Recover,
    // Checks that all replicas agree.
    CheckAgreement,
    // Checks that every tunnel is on the agreed shard.
    CheckTunnels,
    // Closes the connections of a replica that has exited.
    CloseConnections { slot: usize },
}

impl World {
    pub(crate) fn fault(&mut self, fault: Fault) {
        trace!(self, "*** {fault:?}");
        match fault {
            Fault::Start { host, restored } => {
                if self.hosts[host].is_none() {
                    let pins = self.clients.snapshots.get(&host).filter(|_| restored).cloned();
                    self.start(host, pins.unwrap_or_default());
                }
            }
            Fault::LookupsFail { host, until } => _ = self.net.lookups_fail_until.insert(host, until),
            Fault::SourceResponds { host, source } => self.source_responds(host, source),
            Fault::Crash { host, silent } => self.crash(host, silent),
            Fault::Leave { host } => {
                if let Some(slot) = self.hosts[host] {
                    self.replicas[slot].leaving = true;
                    self.input(slot, Input::Leave);
                    self.disconnect_clients(50 * MS..500 * MS, |(at, _)| at == slot);
                }
            }
            Fault::Quit { host } => self.quit(host),
            Fault::CloseConnections { slot } => {
                for conn in self.conns_of(slot) {
                    let notice = [self.rng.random_range(0..2 * MS), self.rng.random_range(0..2 * MS)];
                    self.kill(conn, notice);
                }
            }
            Fault::Block { paths, reset } => {
                self.net.blocked.extend(paths.iter().copied());
                if reset {
                    self.reset(&paths);
                }
            }
            Fault::Unblock => self.release(),
            Fault::Heal => {
                self.release();
                self.healed();
            }
            Fault::Overflow { host, other, duration } => {
                if let (Some(slot), Some(to)) = (self.hosts[host], self.hosts[other]) {
                    self.net.full.insert((slot, to));
                    self.after(duration, Event::Fault(Fault::Drained { slot, to }));
                }
            }
            Fault::Drained { slot, to } => {
                self.net.full.remove(&(slot, to));
                if self.replicas[slot].alive && self.replicas[to].alive {
                    let id = self.replicas[to].node.id;
                    self.input(slot, Input::Overflowed(id));
                }
            }
            Fault::Slow { paths, extra } => self.net.slow.extend(paths.into_iter().map(|way| (way, 0..=extra))),
            Fault::ShardDown { shard } => {
                self.shards[shard].down = true;
                self.shards[shard].lost_until = Some(Micros::MAX);
                self.probe_all(shard);
                self.disconnect_clients(200 * MS..SECOND, |(_, at)| at == shard);
            }
            Fault::ShardUp { shard } => self.shard_up(shard),
            Fault::ShardUnreachable { host, shard } => {
                self.shards[shard].unreachable_from.push(host);
                let slot = self.hosts[host];
                self.disconnect_clients(200 * MS..SECOND, |(through, at)| Some(through) == slot && at == shard);
                self.probe_soon(host, shard);
            }
            Fault::ShardReachable { host, shard } => {
                self.shards[shard].unreachable_from.retain(|other| *other != host);
                self.shards[shard].reachable_since.insert(host, self.now);
                self.probe_soon(host, shard);
            }
            Fault::Override { host, shard, state } => {
                if let Some(slot) = self.hosts[host] {
                    self.shards[shard].last_override = Some((self.now, state));
                    self.input(slot, Input::Override(ShardInput::Operator { shard: shard_name(shard), state }));
                }
            }
            Fault::Listed { host, shard, is_listed } => {
                let omitted_on = &mut self.shards[shard].omitted_on;
                _ = if is_listed { omitted_on.remove(&host) } else { omitted_on.insert(host) };

                self.discover(host, HOLD_DOWN);
                self.probe_soon(host, shard);
            }
            Fault::Remove { host, shard } => {
                self.shards[shard].removed_on.insert(host);
                self.discover(host, Duration::ZERO);
            }
            Fault::OperatorPin { host, room, shard } => self.operator_pin(host, room, shard),
            Fault::Recover => self.recover(),
            Fault::CheckAgreement => self.check_agreement(),
            Fault::CheckTunnels => self.check_tunnel_shards(),
        }
    }

    fn operator_pin(&mut self, host: Host, room: usize, shard: Option<usize>) {
        let Some(slot) = self.hosts[host] else { return };
        let key = key(self.plan.seed, room);
        let router = &self.replicas[slot].router;

        let is_applied = match shard {
            Some(shard) => router.pin(key, &shard_name(shard), self.clock(slot)).is_ok(),
            None => router.end(key, self.clock(slot)).is_some(),
        };
        if is_applied {
            self.check.operator_pins.insert((room, shard));
            self.input(slot, Input::Changed { key });
            self.close_tunnels(slot, key, shard);
        }
    }

    fn crash(&mut self, host: Host, silent: bool) {
        let Some(slot) = self.hosts[host].take() else { return };
        let pins = self.pins_of(slot);
        self.clients.snapshots.insert(host, pins);
        self.replicas[slot].alive = false;
        for conn in self.conns_of(slot) {
            let end = usize::from(self.net.conns[conn].ends[1] == slot);
            if silent {
                // Messages already sent still arrive, and then the connection goes silent.
                let link = &mut self.net.conns[conn];
                (link.up[end], link.silent, link.watched) = (false, true, true);
                let timeout = self.rng.random_range(self.plan.keep_alive_timeout.clone());
                self.after(timeout, Event::KeepAlive { conn });
            } else {
                let notice = self.rng.random_range(0..3 * MS);
                self.kill(conn, [notice, notice]);
            }
        }
        self.on_replica_stopped(slot);
    }

    fn quit(&mut self, host: Host) {
        let Some(slot) = self.hosts[host].take() else { return };
        let pins = self.pins_of(slot);
        self.clients.snapshots.insert(host, pins);
        self.input(slot, Input::Quit);
        self.replicas[slot].alive = false;
        // Close the connections later, so that its last messages still arrive.
        self.after(7 * MS, Event::Fault(Fault::CloseConnections { slot }));
        self.on_replica_stopped(slot);
    }

    fn reset(&mut self, paths: &[(Host, Host)]) {
        for &(a, b) in paths {
            let (Some(a), Some(b)) = (self.hosts[a], self.hosts[b]) else { continue };
            if let Some(conn) = self.conn_between(a, b) {
                let notice = [self.rng.random_range(0..3 * MS), self.rng.random_range(0..3 * MS)];
                self.kill(conn, notice);
            }
        }
    }

    fn shard_up(&mut self, shard: usize) {
        if std::mem::take(&mut self.shards[shard].down) {
            self.shards[shard].lost_until = Some(self.now + 4 * SECOND);
            self.probe_all(shard);
        }
    }

    fn probe_all(&mut self, shard: usize) {
        for host in 0..self.hosts.len() {
            self.probe_soon(host, shard);
        }
    }

    /// Schedules three health checks, which is enough to change the shard's state.
    pub(crate) fn probe_soon(&mut self, host: Host, shard: usize) {
        let first = self.rng.random_range(0..300 * MS);
        for n in 0..3 {
            self.after(first + n * 300 * MS, Event::Probe { host, shard });
        }
    }

    fn recover(&mut self) {
        self.net.slow.clear();
        for host in 0..self.hosts.len() {
            if self.hosts[host].is_some_and(|slot| self.replicas[slot].leaving) {
                self.quit(host);
            }
            if self.hosts[host].is_none() {
                self.start(host, Vec::new());
            }
        }
        for shard in 0..self.shards.len() {
            self.shard_up(shard);
            for host in std::mem::take(&mut self.shards[shard].unreachable_from) {
                self.fault(Fault::ShardReachable { host, shard });
            }
        }
    }
}
