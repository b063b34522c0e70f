//! Checks that no room moves during a rolling restart of all replicas, or after `kill -9` of one replica (invariant 3).

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{sync::watch, task::JoinSet, time::Instant};

use crate::conferences::{
    CONFERENCES, PARTICIPANTS_PER_ROOM, Participant, Refused, assert_still_connected, fill_conferences, name,
    placements,
};
use crate::machine::alone;
use crate::support::{
    clients::{Placements, request_room},
    cluster::TestCluster,
    proxy::TEST_TIMEOUT,
    until,
};

/// Number of background clients that create new rooms and request existing ones during the test.
const BACKGROUND_CLIENTS: usize = 4;

/// Disconnection counters shared by all participants, and the signal that ends the test.
#[derive(Clone)]
struct Disconnects {
    over: watch::Receiver<bool>,
    /// Number of tunnels closed with a Close frame. `cut_off` counts the tunnels closed without one.
    closed_cleanly: Arc<AtomicUsize>,
    cut_off: Arc<AtomicUsize>,
    reconnected: Arc<AtomicUsize>,
    moved: Arc<AtomicUsize>,
}

/// Keeps a participant in its conference, reconnecting after every disconnection until the test ends.
async fn stay_connected(
    mut participant: Participant,
    fronts: Vec<SocketAddr>,
    refused: Refused,
    mut disconnects: Disconnects,
) -> Participant {
    loop {
        let code = tokio::select! {
            code = participant.tunnel.end() => code,
            _ = disconnects.over.wait_for(|over| *over) => return participant,
        };
        match code {
            None => disconnects.cut_off.fetch_add(1, Relaxed),
            Some(code) => {
                assert_eq!(code, 1012, "the close code asks the client to reconnect");
                disconnects.closed_cleanly.fetch_add(1, Relaxed)
            }
        };
        let shard = participant.shard.clone();
        participant = participant.rejoin(&fronts, &refused).await;
        disconnects.moved.fetch_add(usize::from(participant.shard != shard), Relaxed);
        disconnects.reconnected.fetch_add(1, Relaxed);
    }
}

/// Requests rooms until the test ends, with a new connection for each request, as behind a load balancer. A replica
/// that is stopping or starting may refuse a request, but at least one replica must accept it.
async fn visit(
    client_index: usize,
    fronts: Vec<SocketAddr>,
    placements: Placements,
    refused: Refused,
    disconnects: Disconnects,
) -> usize {
    let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).timeout(TEST_TIMEOUT).build().unwrap();
    for turn in 0.. {
        if *disconnects.over.borrow() {
            return turn;
        }
        // Alternate between existing rooms, which all clients share, and new rooms, each of which two clients request.
        let old = turn % 2 == 0;
        let room = if old {
            format!("old{}", (turn * 7 + client_index) % 100)
        } else {
            format!("n{}-{turn}", client_index / 2)
        };
        let mut errors = Vec::new();
        for attempt in 0..fronts.len() {
            match request_room(&http, fronts[(turn + client_index + attempt) % fronts.len()], &room).await {
                Ok(shard) => {
                    placements.record(&room, &shard);
                    errors.clear();
                    break;
                }
                Err(error) => errors.push(error),
            }
        }
        if !errors.is_empty() {
            refused.record(&room, &errors);
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    unreachable!("the loop has no upper bound")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_and_kill_move_none_of_1000_conferences() {
    let _machine = alone().await;
    let mut cluster = TestCluster::of(3, 3).await;
    let fronts = cluster.fronts();
    let participants = fill_conferences(&fronts).await;
    let before = placements(&participants);
    let (over, finished) = watch::channel(false);
    let disconnects = Disconnects {
        over: finished,
        closed_cleanly: Arc::default(),
        cut_off: Arc::default(),
        reconnected: Arc::default(),
        moved: Arc::default(),
    };
    let (refused, found) = (Refused::default(), Placements::default());
    let connected: JoinSet<_> = participants
        .into_iter()
        .map(|participant| stay_connected(participant, fronts.clone(), refused.clone(), disconnects.clone()))
        .collect();
    let visit = |client_index| visit(client_index, fronts.clone(), found.clone(), refused.clone(), disconnects.clone());
    let visiting: JoinSet<_> = (0..BACKGROUND_CLIENTS).map(visit).collect();
    let count =
        |disconnects: &Disconnects| (disconnects.closed_cleanly.load(Relaxed), disconnects.cut_off.load(Relaxed));
    let started = Instant::now();
    for n in 0..3 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        cluster.replicas[n].proxy.process.terminate().await;
        cluster.replicas[n].proxy.process.restart();
        cluster.ready().await;
    }
    println!("rolling restart took {:?}: {} tunnels were asked to reconnect", started.elapsed(), count(&disconnects).0);
    assert!(
        count(&disconnects).0 >= CONFERENCES * PARTICIPANTS_PER_ROOM && count(&disconnects).1 == 0,
        "{:?}",
        count(&disconnects)
    );

    // Wait for pending reconnections. A participant that is still joining has a tunnel but would not be counted as cut
    // off.
    until("all participants to reconnect", async || disconnects.reconnected.load(Relaxed) == count(&disconnects).0)
        .await;
    // The killed replica sends no Close frames, and restarts with an empty table because it has no snapshot on disk.
    let open_tunnels = cluster.proxy(0).metric("roompin_tunnels_open").await;
    let killed = Instant::now();
    cluster.replicas[0].proxy.process.kill();
    let tunnels_of = async |replica: usize| cluster.proxy(replica).metric("roompin_tunnels_open").await;
    let all_reconnected =
        async || tunnels_of(1).await + tunnels_of(2).await >= (CONFERENCES * PARTICIPANTS_PER_ROOM) as f64;
    until("all participants to reconnect", all_reconnected).await;
    println!("{open_tunnels} participants reconnected {:?} after kill -9", killed.elapsed());
    cluster.replicas[0].proxy.process.restart();
    cluster.ready().await;
    until("the background clients have visited 200 rooms", async || found.rooms() > 200).await;
    over.send_replace(true);
    let visits: usize = visiting.join_all().await.into_iter().sum();
    let participants = connected.join_all().await;
    println!("{visits} visits of {} rooms; {} refused by every replica", found.rooms(), refused.all().len());
    assert_eq!(refused.all(), Vec::<String>::new(), "refused by every replica");
    assert!(count(&disconnects).1 as f64 >= open_tunnels, "{:?}", count(&disconnects));
    assert_eq!((disconnects.moved.load(Relaxed), found.split()), (0, vec![]));
    assert_eq!(placements(&participants), before);
    assert_still_connected(participants).await;
    let names: Vec<_> = (0..CONFERENCES).map(name).collect();
    let seen = cluster.proxy(0).visit_all(&names).await;
    assert!(
        (0..CONFERENCES).all(|room| seen[&name(room)] == before[&room]),
        "the restarted replica routes a room to a different shard"
    );
    cluster.assert_no_conflicts_or_moves().await;
}
