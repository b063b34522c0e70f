use std::{future::poll_fn, sync::Arc, time::Duration};

use proxy_base::stream::SCRATCH_SIZE as BUFFER;
use proxy_routing::{
    fixtures::sockets,
    tunnel_registry::{HealthChange, Tunnels},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use router_core::shard::ShardId;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
    task::JoinHandle,
    time::timeout,
};

use super::{close::CLOSE_TIMEOUT, *};
use crate::{
    meetings::LostSession,
    tunnel::frames::{STREAM_ERROR, close_frame, text_frame},
};

/// Simulated state of a tunnel's XMPP session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Xmpp {
    Resumable,
    Lost,
    Rejoins,
}

const SEND_TIMEOUT: Duration = Duration::from_secs(65);

impl SessionStatus for watch::Receiver<Xmpp> {
    fn send_timeout(&self) -> Duration {
        SEND_TIMEOUT
    }

    fn end_if_lost(&mut self, _: &Tunnel) -> Option<LostSession> {
        let rejoin_frames = match *self.borrow() {
            Xmpp::Resumable => return None,
            Xmpp::Lost => Vec::new(),
            Xmpp::Rejoins => text_frame("rejoin"),
        };
        Some(LostSession { rejoin_frames, is_leaving: false, client_at_boundary: true })
    }
}

async fn run(relay: &mut Relay<TcpStream>) -> TunnelEnd {
    let mut session_status = watch::channel(Xmpp::Resumable).1;
    poll_fn(|cx| relay.poll(cx, &mut session_status)).await
}

/// A running relay, with the client's and the shard's sockets for the test to use.
struct RelayFixture {
    client: TcpStream,
    shard: TcpStream,
    tunnels: Arc<Tunnels>,
    xmpp: watch::Sender<Xmpp>,
    relay: JoinHandle<(TunnelEnd, ByteCounts)>,
}

async fn start_relay(from_client: &[u8], from_shard: &[u8], buffer_max: usize) -> RelayFixture {
    let ((client, client_far), (shard, shard_far)) = (sockets().await, sockets().await);
    let tunnels = Arc::new(Tunnels::default());
    tunnels.set_buffer_max(buffer_max);
    let mut relay = Relay::new(client_far, shard_far, from_client, from_shard, tunnels.register(None, ShardId(0)));
    let (xmpp, mut session_status) = watch::channel(Xmpp::Resumable);
    let relay = tokio::spawn(async move {
        let end = poll_fn(|cx| relay.poll(cx, &mut session_status)).await;
        (end, relay.byte_counts())
    });
    RelayFixture { client, shard, tunnels, xmpp, relay }
}

/// Writes in pieces of random size, with occasional pauses that let the relay catch up.
fn write_all(mut rng: StdRng, mut to: tokio::net::tcp::OwnedWriteHalf, bytes: Vec<u8>) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let max_len = if rng.random_bool(0.5) { 20 } else { 150_000 };
            let (piece, later) = rest.split_at(rng.random_range(1..=max_len).min(rest.len()));
            to.write_all(piece).await.unwrap();
            rest = later;
            if rng.random_bool(0.1) {
                tokio::time::sleep(Duration::from_millis(rng.random_range(0..3))).await;
            }
        }
        to.shutdown().await.unwrap();
    })
}

/// Reads in pieces of random size, with occasional pauses.
fn read_all(mut rng: StdRng, mut from: tokio::net::tcp::OwnedReadHalf) -> JoinHandle<Vec<u8>> {
    tokio::spawn(async move {
        let mut all = Vec::new();
        loop {
            let mut piece = vec![0; rng.random_range(1..200_000)];
            match from.read(&mut piece).await.unwrap() {
                0 => return all,
                read => all.extend_from_slice(&piece[..read]),
            }
            if rng.random_bool(0.1) {
                tokio::time::sleep(Duration::from_millis(rng.random_range(0..5))).await;
            }
        }
    })
}

#[tokio::test]
async fn relay_preserves_data_in_both_directions() {
    for seed in 0..24 {
        let mut rng = StdRng::seed_from_u64(seed);
        let [up, down] = [(); 2].map(|()| {
            // An unoptimised `rand` would take most of the test's time.
            let mut data = vec![0; rng.random_range(0..3_000_000)];
            blake3::Hasher::new_keyed(&rng.random()).finalize_xof().fill(&mut data);
            data
        });
        let from_client = rng.random_range(0..=up.len().min(16_000));
        let from_shard = rng.random_range(0..=down.len().min(16_000));
        let buffer_max = [1, 4096, BUFFER, 1 << 20][rng.random_range(0..4)];
        // A one-byte buffer is slow, so use less data with it.
        let (up, down) =
            if buffer_max == 1 { (up[..from_client].to_vec(), down[..from_shard].to_vec()) } else { (up, down) };
        let all = start_relay(&up[..from_client], &down[..from_shard], buffer_max).await;
        let ((client_in, client_out), (shard_in, shard_out)) = (all.client.into_split(), all.shard.into_split());
        let mut fork = || StdRng::seed_from_u64(rng.random());
        let writing = [
            write_all(fork(), client_out, up[from_client..].to_vec()),
            write_all(fork(), shard_out, down[from_shard..].to_vec()),
        ];
        let (to_shard, to_client) = (read_all(fork(), shard_in), read_all(fork(), client_in));
        assert!(to_shard.await.unwrap() == up, "seed {seed}: up");
        assert!(to_client.await.unwrap() == down, "seed {seed}: down");
        for written in writing {
            written.await.unwrap();
        }
        let (end, moved) = all.relay.await.unwrap();
        assert!(matches!(end, TunnelEnd::Client | TunnelEnd::Shard), "seed {seed}: {end:?}");
        assert_eq!((moved.up, moved.down), (up.len() as u64, down.len() as u64), "seed {seed}");
    }
}

#[tokio::test]
async fn shard_disconnect_without_close_frame_is_detected() {
    let text = [0x81, 2, 0x88, 0x88];
    for (last, died) in [(&text[..], true), (&close_frame(1000)[..], false)] {
        let ((client, client_far), (shard, shard_far)) = (sockets().await, sockets().await);
        let registered = Arc::new(Tunnels::default()).register(None, ShardId(0));
        let mut relay = Relay::new(client_far, shard_far, &[], last, registered);
        drop((client, shard));
        let end = run(&mut relay).await;
        assert_eq!(relay.dropped_by_shard(), died && end == TunnelEnd::Shard, "{last:?}: {end:?}");
    }
}

#[tokio::test]
async fn stream_error_precedes_the_close_frame_only_if_the_session_is_lost() {
    for (session, error) in [(Xmpp::Lost, STREAM_ERROR), (Xmpp::Resumable, &[])] {
        let RelayFixture { mut client, shard: _shard, tunnels, xmpp, .. } = start_relay(&[], &[], BUFFER).await;
        xmpp.send_replace(session);
        tunnels.drain(Duration::ZERO).await;
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, [error, &close_frame(1012)].concat(), "{session:?}");
    }
}

/// With keepalive enabled, the kernel closes the connection if the shard does not respond, and leaves a working
/// connection open.
#[tokio::test]
async fn tcp_keepalive_is_enabled_while_shard_is_down() {
    let ((_client, client_far), (_shard, shard_far)) = (sockets().await, sockets().await);
    let shard_socket = std::os::fd::AsFd::as_fd(&shard_far).try_clone_to_owned().unwrap();
    let tunnels = Arc::new(Tunnels::default());
    let mut relay = Relay::new(client_far, shard_far, &[], &[], tunnels.register(None, ShardId(7)));
    tokio::spawn(async move { run(&mut relay).await });
    let socket = socket2::SockRef::from(&shard_socket);
    tunnels.notify_health(&[(ShardId(8), HealthChange::Down)].into());
    for (health_change, keepalive_enabled) in [(HealthChange::Down, true), (HealthChange::Recovered, false)] {
        tunnels.notify_health(&[(ShardId(7), health_change)].into());
        let applied = async {
            while socket.keepalive().unwrap() != keepalive_enabled {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(20), applied).await.unwrap();
        let user_timeout = socket.tcp_user_timeout().unwrap().unwrap();
        assert_eq!(user_timeout < SEND_TIMEOUT, keepalive_enabled, "{health_change:?}: {user_timeout:?}");
    }
}

/// Returns a frame header with a 16-bit extended length, followed by part of the payload.
fn started_frame() -> Vec<u8> {
    [&[0x82, 126, 0, 200][..], &[0x82; 150]].concat()
}

#[tokio::test]
async fn close_frame_is_sent_at_next_frame_boundary() {
    // The frame starts immediately after the shard's 101 response.
    let mut all = start_relay(&[], &started_frame(), BUFFER).await;
    let mut seen = vec![0; 154];
    all.client.read_exact(&mut seen).await.unwrap();
    all.tunnels.drain(Duration::ZERO).await;
    // Send the rest of the frame and the start of another frame in the same segment.
    all.shard.write_all(&[&[0x82; 50][..], &[0x81, 5, b'h']].concat()).await.unwrap();
    let mut rest = Vec::new();
    all.client.read_to_end(&mut rest).await.unwrap();
    assert_eq!(rest, [&[0x82; 50][..], &close_frame(1012)].concat());
    // The shard's connection closes immediately, while the client can still send its Close frame.
    assert_eq!(all.shard.read(&mut [0; 16]).await.unwrap_or(0), 0);
    all.client.write_all(&[0x88, 0x80, 0, 0, 0, 0]).await.unwrap();
    drop(all.client);
    assert_eq!(all.relay.await.unwrap().0, TunnelEnd::ClosedByProxy(CloseCause::Drain));
}

/// Random messages are fragmented, mixed with pings, and interrupted at a random byte. The client ignores the request.
#[tokio::test]
async fn rejoin_request_lands_between_messages_and_precedes_the_stream_error() {
    let cases = (0..100).map(async |seed| {
        let mut rng = StdRng::seed_from_u64(seed);
        let (mut bytes, mut boundaries) = (Vec::new(), vec![0]);
        for _ in 0..3 {
            let last = rng.random_range(0..3);
            for fragment in 0..=last {
                let mut frame = text_frame(&"x".repeat(rng.random_range(0..3) * rng.random_range(0..100)));
                frame[0] = u8::from(fragment == last) << 7 | u8::from(fragment == 0);
                bytes.extend(frame);
                if fragment < last && rng.random() {
                    bytes.extend([0x89, 0]);
                }
            }
            boundaries.push(bytes.len());
        }
        let cut = rng.random_range(0..=bytes.len());
        let mut all = start_relay(&[], &bytes[..cut], BUFFER).await;
        all.xmpp.send_replace(Xmpp::Rejoins);
        all.tunnels.drain(Duration::ZERO).await;
        all.shard.write_all(&bytes[cut..]).await.unwrap();
        let mut received = Vec::new();
        all.client.read_to_end(&mut received).await.unwrap();
        let end = boundaries.into_iter().find(|end| *end >= cut).unwrap();
        assert!(
            received == [&bytes[..end], &text_frame("rejoin"), STREAM_ERROR, &close_frame(1012)].concat(),
            "seed {seed}"
        );
    });
    futures_util::future::join_all(cases).await;
}

/// The close timeout applies both to a client that never closes and to a shard that never completes its frame.
#[tokio::test]
async fn graceful_close_times_out() {
    let mut stuck = start_relay(&[], &[], BUFFER).await;
    stuck.shard.write_all(&started_frame()).await.unwrap();
    let mut seen = vec![0; 154];
    stuck.client.read_exact(&mut seen).await.unwrap();
    let silent = start_relay(&[], &[], BUFFER).await;
    tokio::task::yield_now().await;
    for all in [stuck, silent] {
        all.tunnels.drain(Duration::ZERO).await;
        let ended = timeout(CLOSE_TIMEOUT * 5, all.relay).await.expect("the tunnel closes within the timeout");
        assert_eq!(ended.unwrap().0, TunnelEnd::ClosedByProxy(CloseCause::Drain));
        assert_eq!(all.tunnels.open(), 0);
        drop((all.client, all.shard));
    }
}

/// A backlog for a client that does not read must not keep a closing tunnel open.
#[tokio::test]
async fn graceful_close_times_out_if_client_does_not_read() {
    let all = start_relay(&[], &[], BUFFER).await;
    let (shard_in, mut shard_out) = all.shard.into_split();
    let flooding = tokio::spawn(async move { while shard_out.write_all(&[0; 65_536]).await.is_ok() {} });
    tokio::time::sleep(Duration::from_millis(200)).await;
    all.tunnels.drain(Duration::ZERO).await;
    let ended = timeout(CLOSE_TIMEOUT * 5, all.relay).await.expect("the tunnel closes within the timeout");
    assert_eq!(ended.unwrap().0, TunnelEnd::ClosedByProxy(CloseCause::Drain));
    flooding.await.unwrap();
    drop((shard_in, all.client));
}
