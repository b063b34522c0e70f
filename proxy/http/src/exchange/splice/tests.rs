use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use super::{pipes::PIPE_SIZE, *};

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(50);

/// Returns the proxy's end and the peer's end of a connection.
async fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).await.unwrap(), listener.accept().await.unwrap().0)
}

/// Transfers `body`, which the shard follows with other data. Returns what the client received.
async fn transfer_whole(pipes: &Pipes, body: &[u8]) -> Vec<u8> {
    let ((mut shard, mut shard_peer), (client, mut client_peer)) = (connection().await, connection().await);
    let (mut remaining, mut sent, mut received) = (body.len() as u64, 0, Vec::new());
    let message = [body, b"next"].concat();
    let transfer = async {
        let client = client;
        let splice =
            Splice { reservation: None, shard: &shard, client: &client, read_timeout: LONG, write_timeout: LONG };
        splice.transfer_through(pipes, &mut remaining, &mut sent).await.unwrap();
        assert_eq!((remaining, sent), (0, body.len() as u64));
    };
    let (written, (), read) =
        tokio::join!(shard_peer.write_all(&message), transfer, client_peer.read_to_end(&mut received));
    written.and(read).unwrap();
    let mut next = [0; 4];
    shard.read_exact(&mut next).await.unwrap();
    assert_eq!(&next, b"next");
    received
}

#[tokio::test]
async fn transfer_stops_at_the_end_of_the_body() {
    let pipes = Pipes::new(1);
    for length in [1, PIPE_SIZE, 9 * PIPE_SIZE + 1] {
        let body: Vec<_> = (0..251).cycle().take(length).collect();
        assert!(transfer_whole(&pipes, &body).await == body, "{length} bytes");
    }
}

#[tokio::test]
async fn data_for_a_stalled_client_does_not_reach_the_next_client() {
    let pipes = Pipes::new(1);
    let ((shard, mut shard_peer), (client, _stalled)) = (connection().await, connection().await);
    tokio::spawn(async move { tokio::io::copy(&mut tokio::io::repeat(b's'), &mut shard_peer).await });
    let (mut remaining, mut sent) = (u64::MAX, 0);
    let splice = Splice { reservation: None, shard: &shard, client: &client, read_timeout: LONG, write_timeout: SHORT };
    let result = splice.transfer_through(&pipes, &mut remaining, &mut sent).await;
    assert!(matches!(result, Err(SpliceError::ClientTimeout)), "{result:?}");
    let left_in_pipe = u64::MAX - remaining - sent;
    assert!((1..=PIPE_SIZE as u64).contains(&left_in_pipe), "{left_in_pipe}");
    assert_eq!(transfer_whole(&pipes, b"body").await, b"body");
}

#[tokio::test]
async fn stalled_shard_times_out_and_holds_no_pipe() {
    let pipes = Pipes::new(1);
    let ((shard, mut shard_peer), (client, mut client_peer)) = (connection().await, connection().await);
    shard_peer.write_all(b"a").await.unwrap();
    let (mut remaining, mut sent) = (2, 0);
    let splice = Splice { reservation: None, shard: &shard, client: &client, read_timeout: LONG, write_timeout: LONG };
    tokio::select! {
        result = splice.transfer_through(&pipes, &mut remaining, &mut sent) => panic!("{result:?}"),
        () = async { client_peer.read_u8().await.unwrap(); assert!(pipes.take().is_some()) } => {}
    }
    let result = Splice { reservation: None, read_timeout: SHORT, ..splice }
        .transfer_through(&pipes, &mut remaining, &mut sent)
        .await;
    assert!(matches!(result, Err(SpliceError::ShardTimeout)), "{result:?}");
    assert_eq!((remaining, sent), (1, 1));
}

#[tokio::test]
async fn data_is_left_for_copying_if_no_pipe_is_available() {
    let (exhausted, rejected) = (Pipes::new(1), Pipes::new(1));
    let _in_use = exhausted.take().unwrap();
    rejected.take().unwrap().reject(&ErrorKind::PermissionDenied.into());
    for pipes in [&exhausted, &rejected] {
        let ((mut shard, mut shard_peer), (client, _client_peer)) = (connection().await, connection().await);
        shard_peer.write_all(b"a").await.unwrap();
        let (mut remaining, mut sent) = (1, 0);
        let splice =
            Splice { reservation: None, shard: &shard, client: &client, read_timeout: LONG, write_timeout: LONG };
        splice.transfer_through(pipes, &mut remaining, &mut sent).await.unwrap();
        assert_eq!((remaining, sent, shard.read_u8().await.unwrap()), (1, 0, b'a'));
    }
}
