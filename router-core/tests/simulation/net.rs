//! The simulated network: one connection per pair of replicas, with two ordered lanes in each direction.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use rand::RngExt;
use router_core::cluster::{Input, Lane, message::Message};

use super::world::{Event, Host, MS, Micros, Slot, World, trace};

/// A connection between two replicas. Each array has one element for each end of the connection.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(crate) ends: [Slot; 2],
    /// Whether each end currently considers the connection open.
    pub(crate) up: [bool; 2],
    pub(crate) up_at: [Micros; 2],
    /// Whether the connection is broken and delivers no more messages.
    pub(crate) dead: bool,
    /// Arrival time of the last message, by sender and lane.
    last: [[Micros; 2]; 2],
    /// Number of bulk messages in flight, by sender.
    bulk: [u32; 2],
    /// Messages held until the path is unblocked, by sender.
    held: [Vec<(Lane, Vec<u8>)>; 2],
    /// Whether a keep-alive check is scheduled.
    pub(crate) watched: bool,
    /// Whether one end died without closing the connection. The other end notices this at the keep-alive timeout.
    pub(crate) silent: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Net {
    pub(crate) conns: Vec<Conn>,
    /// The latest connection of each pair of replicas, keyed with the lower slot first.
    pub(crate) pairs: BTreeMap<(Slot, Slot), usize>,
    /// Blocked paths, as source and destination host.
    pub(crate) blocked: BTreeSet<(Host, Host)>,
    /// Time until which a host's lookups of its peers fail.
    pub(crate) lookups_fail_until: BTreeMap<Host, Micros>,
    /// Time at which paths were last unblocked.
    pub(crate) released: Micros,
    /// Connections whose urgent queue is full, as pairs of sending and receiving replica.
    pub(crate) full: BTreeSet<(Slot, Slot)>,
    /// Extra latency, by source and destination host.
    pub(crate) slow: BTreeMap<(Host, Host), RangeInclusive<Micros>>,
}

fn pair(a: Slot, b: Slot) -> (Slot, Slot) {
    (a.min(b), a.max(b))
}

impl World {
    fn host_of(&self, conn: usize, end: usize) -> Host {
        self.replicas[self.net.conns[conn].ends[end]].host
    }

    fn is_blocked(&self, from: Host, to: Host) -> bool {
        !self.net.blocked.is_empty() && self.net.blocked.contains(&(from, to))
    }

    pub(crate) fn connect(&mut self, a: Slot, b: Slot) {
        if !self.replicas[a].alive || !self.replicas[b].alive {
            return;
        }
        if let Some(&old) = self.net.pairs.get(&pair(a, b)) {
            let old = &self.net.conns[old];
            if !old.dead || old.up != [false, false] {
                return;
            }
        }
        let (x, y) = (self.replicas[a].host, self.replicas[b].host);
        if self.is_blocked(x, y) || self.is_blocked(y, x) {
            let retry_delay = self.rng.random_range(50 * MS..400 * MS);
            return self.after(retry_delay, Event::Connect(a, b));
        }
        let (first, second) = (self.rng.random_range(200..3 * MS), self.rng.random_range(200..3 * MS));
        let mut up_at = [self.now + first, self.now + first + second];
        if !self.chance(50) {
            up_at.reverse();
        }
        let conn = self.net.conns.len();
        let (a, b) = pair(a, b);
        self.net.conns.push(Conn {
            ends: [a, b],
            up: [false, false],
            up_at,
            dead: false,
            last: [[0; 2]; 2],
            bulk: [0; 2],
            held: [Vec::new(), Vec::new()],
            watched: false,
            silent: false,
        });
        self.net.pairs.insert((a, b), conn);
        for (end, at) in up_at.into_iter().enumerate() {
            self.at(at, Event::Up { conn, end });
        }
    }

    pub(crate) fn link_is_up(&mut self, conn: usize, end: usize) {
        let link = &mut self.net.conns[conn];
        if link.dead || !self.replicas[link.ends[end]].alive {
            return;
        }
        link.up[end] = true;
        let (slot, peer) = (link.ends[end], link.ends[1 - end]);
        let node = self.replicas[peer].node;
        self.report_bindings(slot);
        self.report_bindings(peer);
        self.input(slot, Input::LinkUp(node));
        self.links_changed();
    }

    pub(crate) fn link_is_down(&mut self, conn: usize, end: usize) {
        let link = &mut self.net.conns[conn];
        let (slot, peer) = (link.ends[end], link.ends[1 - end]);
        let was_up = std::mem::take(&mut link.up[end]);
        let closed = link.up == [false, false];
        self.check.broken |= self.check.healing;
        if was_up && self.replicas[slot].alive {
            let id = self.replicas[peer].node.id;
            self.input(slot, Input::LinkDown(id));
        }
        if closed {
            let backoff = self.rng.random_range(20 * MS..600 * MS);
            self.after(backoff, Event::Connect(slot, peer));
        }
    }

    /// Breaks a connection and drops its messages in flight. Each end notices after its delay in `notice`.
    pub(crate) fn kill(&mut self, conn: usize, notice: [Micros; 2]) {
        let link = &mut self.net.conns[conn];
        if link.dead {
            return;
        }
        link.dead = true;
        link.held = [Vec::new(), Vec::new()];
        let up_at = link.up_at;
        for (end, notice) in notice.into_iter().enumerate() {
            // An end that is dead, or has not seen the connection open yet, gets no `LinkDown`.
            if !self.replicas[self.net.conns[conn].ends[end]].alive || up_at[end] > self.now {
                self.net.conns[conn].up[end] = false;
            }
            self.after(notice, Event::Down { conn, end });
        }
    }

    /// Returns the unbroken connections of a replica.
    pub(crate) fn conns_of(&self, slot: Slot) -> Vec<usize> {
        let of = |(pair, _): &(&(Slot, Slot), &usize)| pair.0 == slot || pair.1 == slot;
        self.net.pairs.iter().filter(of).map(|(_, &conn)| conn).filter(|&conn| !self.net.conns[conn].dead).collect()
    }

    pub(crate) fn conn_between(&self, a: Slot, b: Slot) -> Option<usize> {
        let conn = *self.net.pairs.get(&pair(a, b))?;
        (!self.net.conns[conn].dead).then_some(conn)
    }

    pub(crate) fn send(&mut self, from: Slot, to: Slot, lane: Lane, message: &Message) {
        let Some(conn) = self.conn_between(from, to) else { return };
        if lane == Lane::Urgent && !self.net.full.is_empty() && self.net.full.contains(&(from, to)) {
            return;
        }
        let bytes = message.encode();
        self.count("messages");
        self.replicas[from].bytes[0] += bytes.len() as u64;
        self.replicas[to].bytes[1] += bytes.len() as u64;
        let end = usize::from(self.net.conns[conn].ends[1] == from);
        if !self.net.conns[conn].up[end] {
            return;
        }
        let slow = self.net.slow.get(&(self.replicas[from].host, self.replicas[to].host)).cloned().unwrap_or(0..=0);
        let max_delay = if lane == Lane::Urgent { 3 * MS } else { 6 * MS };
        let delay = self.rng.random_range(200..max_delay) + self.rng.random_range(slow);
        let link = &mut self.net.conns[conn];
        let last = &mut link.last[end][lane as usize];
        let at = (*last).max(self.now + delay).max(link.up_at[1 - end]);
        *last = at;
        if lane == Lane::Bulk {
            link.bulk[end] += 1;
        }
        self.at(at, Event::Deliver { conn, from: end, lane, bytes });
    }

    pub(crate) fn arrived(&mut self, conn: usize, from: usize, lane: Lane, bytes: Vec<u8>) {
        let to = 1 - from;
        if self.net.conns[conn].dead {
            return;
        }
        if self.is_blocked(self.host_of(conn, from), self.host_of(conn, to)) {
            self.net.conns[conn].held[from].push((lane, bytes));
            if !std::mem::replace(&mut self.net.conns[conn].watched, true) {
                let timeout = self.rng.random_range(self.plan.keep_alive_timeout.clone());
                self.after(timeout, Event::KeepAlive { conn });
            }
            return;
        }
        self.deliver(conn, from, lane, &bytes);
    }

    fn deliver(&mut self, conn: usize, from: usize, lane: Lane, bytes: &[u8]) {
        let link = &mut self.net.conns[conn];
        let (sender, receiver) = (link.ends[from], link.ends[1 - from]);
        let mut drained = false;
        if lane == Lane::Bulk {
            link.bulk[from] -= 1;
            drained = link.bulk[from] == 0 && link.up[from];
        }
        if link.up[1 - from] && self.replicas[receiver].alive {
            match Message::decode(bytes) {
                Ok(message) => {
                    let from = self.replicas[sender].node.id;
                    self.input(receiver, Input::Received { from, message });
                }
                Err(error) => self.fail(&format!("a message of replica {sender} does not decode: {error}")),
            }
        }
        if drained && self.replicas[sender].alive {
            let id = self.replicas[receiver].node.id;
            self.input(sender, Input::BulkDrained(id));
        }
    }

    /// Handles a keep-alive timeout: closes the connection if it is still silent.
    pub(crate) fn keep_alive(&mut self, conn: usize) {
        self.net.conns[conn].watched = false;
        if self.net.conns[conn].silent || self.net.conns[conn].held.iter().any(|held| !held.is_empty()) {
            trace!(self, "connection between replicas {:?} timed out", self.net.conns[conn].ends);
            let other = self.rng.random_range(0..500 * MS);
            let notice = if self.chance(50) { [0, other] } else { [other, 0] };
            self.kill(conn, notice);
        }
    }

    /// Unblocks all paths and delivers the held messages.
    pub(crate) fn release(&mut self) {
        self.net.blocked.clear();
        self.net.released = self.now;
        for conn in 0..self.net.conns.len() {
            for from in 0..2 {
                for (lane, bytes) in std::mem::take(&mut self.net.conns[conn].held[from]) {
                    self.deliver(conn, from, lane, &bytes);
                }
            }
        }
    }

    /// Returns whether every pair of running replicas has a connection that both ends consider open.
    pub(crate) fn all_linked(&self) -> bool {
        let living = self.living();
        living.iter().enumerate().all(|(n, &a)| {
            living[n + 1..].iter().all(|&b| {
                let up = self.conn_between(a, b).map(|conn| self.net.conns[conn].up);
                up == Some([true, true])
            })
        })
    }
}
