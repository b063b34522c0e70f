//! Frames sent before a link is closed are still delivered.

use bytes::Bytes;
use proxy_routing::replicas::mesh::{Direction, Sent};
use router_core::cluster::Lane;
use tokio::net::TcpStream;

use super::replica::{eventually, linked_pair};
use crate::support::until;

#[tokio::test]
async fn frames_sent_before_shutdown_are_delivered() {
    let (a, mut b) = linked_pair().await;
    // Leave `a` with unread data at shutdown. Simply dropping such a socket resets the connection and discards data
    // that was already written.
    for _ in 0..200 {
        b.send(&a, "unread");
    }
    let counters = a.counters();
    eventually("more frames arrive than are consumed", || counters.frames(Lane::Urgent, Direction::In) > 60).await;
    for _ in 0..100 {
        b.send(&a, "unread");
        a.send(&b, "work");
    }
    a.send(&b, "goodbye");
    a.handle.shutdown().await;
    for _ in 0..100 {
        assert_eq!(b.frame().await.1, "work");
    }
    assert_eq!(b.frame().await.1, "goodbye");
    b.linked(&[]).await;
    assert_eq!(a.handle.links(), []);
    // A child that another test is spawning holds a copy of the listener until it calls exec.
    until("the listener is closed", async || TcpStream::connect(a.address).await.is_err()).await;
}

#[tokio::test]
async fn closed_link_is_reported_on_both_sides() {
    let (mut a, mut b) = linked_pair().await;
    a.send(&b, "last word");
    a.handle.close(b.id);
    assert_eq!(a.handle.send(b.id, Lane::Urgent, Bytes::new()), Sent::NoLink);
    assert_eq!(b.frame().await.1, "last word");
    b.until(|b| b.up_events == 2).await;
    a.until(|a| a.up_events == 2).await;
}
