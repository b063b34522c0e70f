//! Tests of the one-link-per-pair rules, including every interleaving of two simultaneous dials.

use router_core::time::Timestamp;

use super::*;

fn node(id: u64) -> Node {
    Node { id: ReplicaId(id), address: SocketAddr::from(([10, 0, 0, 1], 7946)), started: Timestamp(0) }
}

fn hello(id: u64, lost: u64) -> Hello {
    Hello { versions: 1..=1, node: node(id), room_key: 0, lost }
}

fn table() -> Arc<Table> {
    Arc::new(Table::new(Arc::default(), LaneBounds::default()))
}

fn tag(table: &Table, id: u64) -> Option<u64> {
    table.lock().links.get(&ReplicaId(id)).map(|link| link.tag)
}

/// One of the two test replicas (IDs 1 and 2), with the state of its dial to the other replica.
struct Replica {
    id: u64,
    table: Arc<Table>,
    claim: Option<DialClaim>,
}

impl Replica {
    fn new(id: u64) -> Self {
        Self { id, table: table(), claim: None }
    }

    fn other(&self) -> u64 {
        3 - self.id
    }
}

/// Progress of a dial.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    Authenticated,
    HelloSent,
    Waiting,
    Accepted,
    Done,
}

/// Advances the dial from replica `from` by one step. Returns false if it is blocked or finished.
fn step(pair: &mut [Replica; 2], from: usize, stage: &mut [Stage; 2]) -> bool {
    let tag = 100 + from as u64;
    let to = 1 - from;
    match stage[from] {
        Stage::Authenticated => {
            let other = pair[from].other();
            pair[from].claim = pair[from].table.claim(ReplicaId(other)).ok();
            stage[from] = if pair[from].claim.is_some() { Stage::HelloSent } else { Stage::Done };
        }
        Stage::HelloSent | Stage::Waiting => {
            let (me, other) = (ReplicaId(pair[to].id), hello(pair[from].id, 0));
            match pair[to].table.admit(me, &other, 1, tag) {
                Admission::Link(_) => stage[from] = Stage::Accepted,
                Admission::Wait => {
                    let again = stage[from] == Stage::Waiting;
                    stage[from] = Stage::Waiting;
                    return !again;
                }
                Admission::Duplicate(_) => {
                    assert!(tag_of(pair, to).is_some(), "rejected as a duplicate before a link exists");
                    pair[from].claim = None;
                    stage[from] = Stage::Done;
                }
                Admission::Rejected(why) => panic!("{why:?}"),
            }
        }
        Stage::Accepted => {
            let other = pair[from].other();
            let claim = pair[from].claim.take().expect("claimed");
            claim.succeed(node(other), 1, tag).expect("the table has capacity");
            stage[from] = Stage::Done;
        }
        Stage::Done => return false,
    }
    true
}

fn tag_of(pair: &[Replica; 2], n: usize) -> Option<u64> {
    tag(&pair[n].table, pair[n].other())
}

#[test]
fn two_simultaneous_dials_leave_one_link_in_every_order() {
    // Each bit selects which of the two dials advances in one step. Ten steps are enough for both dials to finish.
    for order in 0_u32..1 << 10 {
        let mut pair = [Replica::new(1), Replica::new(2)];
        let mut stage = [Stage::Authenticated; 2];
        for turn in 0..10 {
            step(&mut pair, usize::from(order & 1 << turn != 0), &mut stage);
        }
        while step(&mut pair, 0, &mut stage) || step(&mut pair, 1, &mut stage) {}
        assert_eq!(stage, [Stage::Done; 2], "{order:b}");
        let tags = (tag_of(&pair, 0), tag_of(&pair, 1));
        assert!(tags.0.is_some() && tags.0 == tags.1, "{order:b}: {tags:?}");
        assert!(pair.iter().all(|replica| replica.table.lock().claims.is_empty()));
    }
}

#[test]
fn smaller_id_wins_when_both_have_claimed() {
    let mut pair = [Replica::new(1), Replica::new(2)];
    let mut stage = [Stage::Authenticated; 2];
    step(&mut pair, 0, &mut stage);
    step(&mut pair, 1, &mut stage);
    step(&mut pair, 1, &mut stage);
    assert_eq!(stage[1], Stage::Waiting);
    while step(&mut pair, 0, &mut stage) || step(&mut pair, 1, &mut stage) {}
    assert_eq!((tag_of(&pair, 0), tag_of(&pair, 1)), (Some(100), Some(100)));
}

#[test]
fn other_dial_becomes_link_when_smaller_id_fails() {
    let table = table();
    let claim = table.claim(ReplicaId(2)).unwrap();
    assert!(matches!(table.admit(ReplicaId(1), &hello(2, 0), 1, 7), Admission::Wait));
    let mut changes = table.changes();
    changes.borrow_and_update();
    drop(claim);
    assert!(changes.has_changed().unwrap(), "waiting acceptors are woken");
    assert!(matches!(table.admit(ReplicaId(1), &hello(2, 0), 1, 7), Admission::Link(_)));
}

#[test]
fn link_is_replaced_only_if_peer_reports_it_lost() {
    let table = table();
    let Admission::Link(first) = table.admit(ReplicaId(1), &hello(2, 0), 1, 7) else { panic!("no link") };
    assert!(matches!(table.admit(ReplicaId(1), &hello(2, 0), 1, 8), Admission::Duplicate(7)));
    assert!(matches!(table.admit(ReplicaId(1), &hello(2, 6), 1, 8), Admission::Duplicate(7)));
    let Admission::Link(mut second) = table.admit(ReplicaId(1), &hello(2, 7), 1, 8) else { panic!("no link") };
    assert_eq!(first.lanes.push(router_core::cluster::Lane::Urgent, bytes::Bytes::new()), super::super::Sent::NoLink);
    // Events of the first link end before those of the second begin.
    let before = second.replaced.as_mut().expect("the replaced link");
    assert!(before.try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Empty));
    drop(first.ended);
    assert!(before.try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Closed));
    table.remove(ReplicaId(2), 7);
    assert_eq!(tag(&table, 2), Some(8), "removing the old link keeps the new one");
    table.remove(ReplicaId(2), 8);
    assert!(table.is_empty());
}

#[test]
fn new_links_are_rejected_when_full_or_leaving() {
    let table = table();
    let max = MAX_LINKS as u64;
    for id in 2..2 + max {
        assert!(matches!(table.admit(ReplicaId(1), &hello(id, 0), 1, id), Admission::Link(_)));
    }
    assert_eq!(table.counters.links(), max);
    assert!(matches!(table.admit(ReplicaId(1), &hello(999, 0), 1, 1), Admission::Rejected(LinkOutcome::Full)));
    assert_eq!(table.claim(ReplicaId(999)).unwrap().succeed(node(999), 1, 1).unwrap_err(), LinkOutcome::Full);
    assert!(table.lock().claims.is_empty());
    let claim = table.claim(ReplicaId(999)).unwrap();
    table.leave();
    assert!(matches!(table.admit(ReplicaId(1), &hello(2, 2), 1, 1), Admission::Rejected(LinkOutcome::Leaving)));
    assert_eq!(claim.succeed(node(999), 1, 1).unwrap_err(), LinkOutcome::Leaving);
    assert_eq!(table.claim(ReplicaId(2)).unwrap_err(), LinkOutcome::Leaving);
}
