//! Sends the history of moves to the other replicas: all of it over a new link, and then whatever is added.
//!
//! A link carries at most one small frame per call, and none while it is busy, so that the failure of a large shard
//! delays no claim. The messages have the frame type of status reports, because a replica skips a report that it cannot
//! read.

use std::collections::HashMap;

use router_core::cluster::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{
    mesh::{MAX_URGENT_BYTES, MeshEvent, MeshHandle},
    reports::FRAME_TYPE,
};
use crate::moves::{Move, Moves, Serial};

/// Maximum number of moves in a frame. They take about 11 KiB, and fit even if all shard names have the maximum length.
const MAX_MOVES_PER_FRAME: usize = 80;

#[derive(Deserialize, Serialize)]
enum Message<M> {
    Moves(Vec<M>),
}

/// The last move that was sent to each linked replica.
#[derive(Debug, Default)]
pub(super) struct HistoryExchange(HashMap<ReplicaId, Serial>);

impl HistoryExchange {
    /// Processes a mesh event. Returns true if it was one of these messages, which the caller need not handle further.
    pub(super) fn handle(&mut self, event: &MeshEvent, moves: &Moves) -> bool {
        match event {
            MeshEvent::Up(node) => _ = self.0.insert(node.id, 0),
            MeshEvent::Down(replica) => _ = self.0.remove(replica),
            MeshEvent::Frame { bytes, .. } => {
                if let Some(Ok(Message::Moves(list))) = bytes.strip_prefix(&[FRAME_TYPE]).map(serde_json::from_slice) {
                    moves.merge(Move::read_all(list));
                    return true;
                }
            }
            _ => {}
        }
        false
    }

    /// Sends the next frame over each link that is not busy.
    pub(super) fn send_next(&mut self, mesh: &MeshHandle, moves: &Moves) {
        let is_busy = |to| mesh.links().iter().any(|link| link.node.id == to && link.waiting.0 > MAX_URGENT_BYTES);

        for (&to, sent) in &mut self.0 {
            if let Some((last, next)) = moves.after(*sent, MAX_MOVES_PER_FRAME)
                && !is_busy(to)
            {
                mesh.send_json(to, FRAME_TYPE, &Message::Moves(next));
                *sent = last;
            }
        }
    }

    /// Sends everything that is left, because this replica is about to close its links.
    pub(super) fn send_rest(&mut self, mesh: &MeshHandle, moves: &Moves) {
        for (&to, sent) in &mut self.0 {
            while let Some((last, next)) = moves.after(*sent, MAX_MOVES_PER_FRAME) {
                mesh.send_json(to, FRAME_TYPE, &Message::Moves(next));
                *sent = last;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use router_core::{room::RoomKey, time::Timestamp};

    use super::*;
    use crate::{fixtures::name, moves::Cause};

    #[test]
    fn longest_moves_fit_into_a_frame() {
        let [from, to] = ["a", "b"].map(|letter| name(&letter.repeat(253)));
        let at = Timestamp(u64::MAX);
        let longest = Move { room: RoomKey(0), epoch: u32::MAX, at, from, to, cause: Cause::ShardFailing };

        let frame = serde_json::to_vec(&Message::Moves(vec![longest; MAX_MOVES_PER_FRAME])).unwrap();
        assert!(frame.len() < MAX_URGENT_BYTES);
    }
}
