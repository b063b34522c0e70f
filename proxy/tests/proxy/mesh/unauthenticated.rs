//! Unauthenticated connections receive no data, cannot lock out replicas, and do not affect existing links.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use proxy_routing::replicas::mesh::{Keys, Limits, LinkOutcome, MeshConfig, Side};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use super::replica::{Replica, TEST_TIMEOUT, config, eventually, key, linked_pair, linked_pair_with, ping};
use crate::support::raise_file_limit;

/// Sends `bytes` on a new connection and returns everything received until the mesh closes it.
async fn send_unauthenticated(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    // The mesh may close the connection before the write completes.
    let _ = stream.write_all(bytes).await;
    let mut response = Vec::new();
    let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut response)).await.expect("the peer closes the connection");
    response
}

/// Returns an approximation of a TLS ClientHello.
fn tls_hello() -> Vec<u8> {
    let mut hello = vec![0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3];
    hello.resize(205, 0xab);
    hello
}

#[tokio::test]
async fn unauthenticated_connections_get_no_data_and_are_counted() {
    let (mut a, mut b) = linked_pair().await;
    let counters = a.counters();
    let count = |outcome| counters.handshakes(Side::Accepted, outcome);
    let mut wrong = b"RPIN\x01".to_vec();
    wrong.resize(5 + 48, 0x55);
    let cases = [
        (tls_hello(), LinkOutcome::NotMesh),
        (b"GET / HTTP/1.1\r\nHost: mesh\r\n\r\n".to_vec(), LinkOutcome::NotMesh),
        (vec![0; 100_000], LinkOutcome::NotMesh),
        (b"RPIN\x02................".to_vec(), LinkOutcome::Version),
        (wrong, LinkOutcome::WrongKey),
    ];
    for (bytes, outcome) in cases {
        let before = count(outcome);
        assert_eq!(send_unauthenticated(a.address, &bytes).await, b"", "{outcome:?}");
        assert_eq!(count(outcome), before + 1, "{outcome:?}");
        ping(&mut a, &mut b).await;
    }
    let before = count(LinkOutcome::Closed);
    drop(TcpStream::connect(a.address).await.unwrap());
    eventually("counted", || count(LinkOutcome::Closed) == before + 1).await;
    let other = Keys { current: key(9), previous: Some(key(8)) };
    let other = Replica::start(3, MeshConfig { keys: other, peers: vec![a.peer()], ..config() }).await;
    let (before, dialler_counters) = (count(LinkOutcome::WrongKey), other.counters());
    eventually("both keys of the other replica are refused", || {
        // On the first attempt, the dialler cannot distinguish a wrong key from a connection that was simply closed.
        let outcomes = [LinkOutcome::Closed, LinkOutcome::WrongKey]
            .map(|result| dialler_counters.handshakes(Side::Dialled, result));
        count(LinkOutcome::WrongKey) >= before + 2 && outcomes[0] == 1 && outcomes[1] >= 1
    })
    .await;
    ping(&mut a, &mut b).await;
    assert_eq!((a.up_events, b.up_events), (1, 1));
}

#[tokio::test]
async fn replayed_handshake_creates_no_link() {
    let (mut a, mut b) = linked_pair().await;
    // Record a replica's first handshake message by posing as a peer.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    b.handle.dial(listener.local_addr().unwrap());
    let (mut stream, _) = timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap();
    let mut recorded = [0; 5 + 48];
    stream.read_exact(&mut recorded).await.unwrap();
    // After a reply that is not authenticated, the replica sends nothing more.
    stream.write_all(&[&[0, 56][..], &[7; 56]].concat()).await.unwrap();
    let mut more = Vec::new();
    let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut more)).await.expect("the peer closes the connection");
    assert_eq!(more, b"");
    // Replay the recorded message to a replica that has not seen it. The replica sends a short reply, and the handshake
    // then times out. Further replays are detected and get no reply.
    let (response, counters) = (send_unauthenticated(a.address, &recorded).await, a.counters());
    assert!(!response.is_empty() && response.len() < 200, "{}", response.len());
    assert_eq!(counters.handshakes(Side::Accepted, LinkOutcome::Timeout), 1);
    for n in 1..=20 {
        assert_eq!(send_unauthenticated(a.address, &recorded).await, b"");
        assert_eq!(counters.handshakes(Side::Accepted, LinkOutcome::Replayed), n);
    }
    ping(&mut a, &mut b).await;
    assert_eq!((a.up_events, b.up_events), (1, 1));
}

#[tokio::test]
async fn half_open_connections_do_not_lock_out_replicas() {
    raise_file_limit(4_000);
    // Use a long handshake timeout. The next test covers the timeout itself.
    let limits = Limits { handshake: TEST_TIMEOUT, ..config().limits };
    let (mut a, mut b) = linked_pair_with(MeshConfig { limits, ..config() }).await;
    let counters = a.counters();
    let count = |outcome| counters.handshakes(Side::Accepted, outcome);
    let mut idle = Vec::new();
    for n in 0..1_000 {
        let mut stream = TcpStream::connect(a.address).await.unwrap();
        // Some connections send nothing, and others send a valid prefix of the handshake.
        let begin = [&b""[..], b"RP", b"RPIN\x01\x07\x07"][n % 3];
        stream.write_all(begin).await.unwrap();
        idle.push(stream);
        if n % 100 == 0 {
            ping(&mut a, &mut b).await;
        }
    }
    // A real replica still connects immediately, because the oldest half-open connection is evicted.
    let mut c = Replica::start(3, MeshConfig { peers: vec![a.peer()], ..config() }).await;
    c.linked(&[1]).await;
    a.linked(&[2, 3]).await;
    ping(&mut a, &mut c).await;
    ping(&mut a, &mut b).await;
    let kept = Limits::default().half_open as u64;
    // The new replica's connection evicted one more half-open connection.
    assert_eq!(count(LinkOutcome::Evicted), 1_000 - kept + 1);
    for mut stream in idle.drain(..700) {
        let mut rest = Vec::new();
        let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut rest)).await.expect("the connection is closed");
        assert_eq!(rest, b"");
    }
    drop(idle);
    eventually("the remaining connections are closed", || count(LinkOutcome::Closed) == kept - 1).await;
    assert_eq!((a.up_events, b.up_events), (2, 1));
}

#[tokio::test]
async fn slow_handshake_times_out() {
    let limits = Limits { handshake: Duration::from_millis(300), ..config().limits };
    let (mut a, mut b) = linked_pair_with(MeshConfig { limits, ..config() }).await;
    // The short timeout may also have ended an earlier attempt to establish the link.
    let counters = a.counters();
    let before = counters.handshakes(Side::Accepted, LinkOutcome::Timeout);
    let mut stream = TcpStream::connect(a.address).await.unwrap();
    let handshake_bytes = [b"RPIN\x01".as_slice(), &[3; 48]].concat();
    let mut sent = 0;
    for byte in handshake_bytes {
        if stream.write_all(&[byte]).await.is_err() {
            break;
        }
        sent += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(sent > 1);
    assert_eq!(counters.handshakes(Side::Accepted, LinkOutcome::Timeout), before + 1, "{sent} bytes were accepted");
    // The timeout also applies when dialling a peer that never responds.
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    a.handle.dial(silent.local_addr().unwrap());
    eventually("the dial times out", || counters.handshakes(Side::Dialled, LinkOutcome::Timeout) >= 1).await;
    ping(&mut a, &mut b).await;
}
