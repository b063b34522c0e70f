//! In-place upgrade. The new process inherits the listening sockets, so that no connection is refused, and the pin
//! table, so that no room moves. The old process keeps its tunnels until they close or the upgrade window ends.
//!
//! ```text
//! old                                      new
//!  │ ◄──────────── Hello ─────────────────  │  same configuration, same user
//!  │ ─ Welcome, Sockets, Orders, pins ────► │
//!  │ ─ early sections, Table ─────────────► │  discovers and checks its shards
//!  │ ◄──────────── Ready ─────────────────  │
//!  │ ─ sections ──────────────────────────► │  up to here, the old process serves normally
//!  │   stops placing, leaves the cluster    │
//!  │ ─ changed pins, Yours ───────────────► │  joins the cluster
//!  │ ◄──────────── Serving ───────────────  │  up to here, the old process can roll back
//!  │ ───────────── Accept ────────────────► │  accepts only now, so an earlier crash drops no client
//!  │   stops accepting                      │
//!  │ ◄═ link: tunnel counts, queries, ═════►│  until the old process's last connection closes
//!  │    replies, close commands             │
//! ```
//!
//! For the few milliseconds between `Yours` and `Accept`, the old process delays requests for unknown rooms only.
//! Afterwards it queries the new process for every room, so that a single process places rooms
//! (`routing::decider`). After several upgrades in a row, all old processes are linked to the serving process. When
//! that process hands over, it closes those links, and they reconnect to its successor at the same Unix socket.

pub(crate) mod hand_over;
pub(crate) mod link;
pub(crate) mod new_process;
pub(crate) mod operator;
mod pins;
mod predecessor;
pub(crate) mod socket;
pub(crate) mod sockets;
pub(crate) mod state;
pub(crate) mod takeover;
pub(crate) mod wire;
