//! Traffic on a link: priority of urgent frames over bulk frames, and backpressure from slow readers.

use bytes::Bytes;
use proxy_routing::replicas::mesh::{Direction, LaneBounds, MAX_BULK_BYTES, Mesh, MeshConfig, MeshEvent, Sent};
use router_core::cluster::Lane;
use tokio::time::Instant;

use super::replica::{Replica, TEST_TIMEOUT, config, eventually, linked_pair, ping};

#[tokio::test]
async fn continuous_bulk_traffic_does_not_delay_urgent_frames() {
    let (a, mut b) = linked_pair().await;
    let counters = a.counters();
    let mut arrived = 0;
    for round in 0..200 {
        // The runtime is single-threaded, so nothing is sent before the next await.
        while a.handle.send(b.id, Lane::Bulk, vec![0; MAX_BULK_BYTES].into()) == Sent::Queued {}
        let written = counters.frames(Lane::Bulk, Direction::Out);
        let waiting = a.handle.links()[0].waiting.1 / MAX_BULK_BYTES;
        assert!(waiting >= 6, "round {round}: only {waiting} bulk frames are queued");
        a.send(&b, "urgent");
        while b.frame().await.1.len() == MAX_BULK_BYTES {
            arrived += 1;
        }
        // Only frames already in the kernel's buffer, and the one being written, may arrive before the urgent frame.
        assert!(arrived <= written + 1, "round {round}: {arrived} bulk frames arrived first, {written} were written");
    }
    assert!(arrived > 100, "too few bulk frames arrived: {arrived}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_peer_uses_bounded_memory_and_does_not_affect_other_links() {
    let mut a = Replica::start(1, config()).await;
    let mut slow = Replica::serve(2, Mesh::bind(config()).await.unwrap(), 1).await;
    let mut healthy = Replica::start(3, MeshConfig { peers: vec![a.peer()], ..config() }).await;
    a.handle.dial(slow.address);
    slow.linked(&[1]).await;
    healthy.linked(&[1]).await;
    a.linked(&[2, 3]).await;

    // `slow` stops consuming events and therefore stops reading. The kernel's buffers take some frames out of the send
    // queue, so it is filled again in each round.
    let body = Bytes::from(vec![1; 32 * 1024]);
    let mut queued = 0;
    for round in 1..=20 {
        while a.handle.send(slow.id, Lane::Urgent, body.clone()) == Sent::Queued {
            queued += 1;
            assert!(queued < 2_000, "the send queue never filled");
        }
        if round == 1 {
            while a.event().await != MeshEvent::Overflowed(slow.id) {}
        }

        let waiting = a.handle.links().iter().map(|link| link.waiting.0).max().unwrap();
        assert!(waiting <= LaneBounds::default().urgent, "{waiting} bytes are queued");
        assert_eq!(a.counters().dropped(Lane::Urgent), round);
        ping(&mut a, &mut healthy).await;
    }

    // The slow peer resumes reading and receives every frame that was not dropped, and no other.
    for _ in 0..queued {
        assert_eq!(slow.frame().await, (a.id, body.clone()));
    }
    ping(&mut a, &mut slow).await;
}

#[tokio::test]
async fn retained_frames_are_bounded_and_block_only_their_own_link() {
    const MAX_RETAINED_BYTES: usize = 128 * 1024;
    // Use a large event channel, so that reading stops because of the byte limit and not the number of events.
    let mut receiver = Replica::serve(1, Mesh::bind(config()).await.unwrap(), 4096).await;
    let mut flood = Replica::start(2, config()).await;
    let mut healthy = Replica::start(3, config()).await;
    flood.handle.dial(receiver.address);
    healthy.handle.dial(receiver.address);
    receiver.linked(&[2, 3]).await;
    flood.linked(&[1]).await;
    healthy.linked(&[1]).await;
    let body = Bytes::from(vec![1; 32 * 1024]);
    let deadline = Instant::now() + TEST_TIMEOUT;
    while flood.handle.send(receiver.id, Lane::Urgent, body.clone()) != Sent::Full {
        assert!(Instant::now() < deadline, "the send queue never filled");
        tokio::task::yield_now().await;
    }
    healthy.send(&receiver, "still here");
    let (mut kept, mut bytes) = (Vec::new(), 0);
    loop {
        let (from, frame) = receiver.frame().await;
        if from == healthy.id {
            break;
        }
        bytes += frame.len();
        kept.push(frame);
        assert!(bytes <= MAX_RETAINED_BYTES, "{bytes} bytes are retained");
    }
    // Releasing the retained frames resumes reading, and the queued frames arrive.
    drop(kept);
    let waiting = || flood.handle.links().iter().map(|link| link.waiting.0).max().unwrap();
    assert!(waiting() > LaneBounds::default().urgent / 2);
    eventually("the send queue is drained", || {
        while receiver.events.try_recv().is_ok() {}
        waiting() == 0
    })
    .await;
}
