use std::sync::Arc;

use proxy_config::{ProxyVersion, ShardTls, certificate, shard_tls::ClientTls};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use super::*;

const LONG: Duration = Duration::from_secs(60);

/// Creates a pool and `N` connected socket pairs (proxy side, shard side) for one key.
async fn pool_with_sockets<const N: usize>() -> (Pool, PoolKey, [(TcpStream, TcpStream); N]) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let key = (ShardId(0), listener.local_addr().unwrap(), None);
    let mut pairs = Vec::new();
    for _ in 0..N {
        let ours = TcpStream::connect(key.1).await.unwrap();
        pairs.push((ours, listener.accept().await.unwrap().0));
    }
    (Pool::new(1), key, pairs.try_into().unwrap())
}

/// Takes a connection from the pool and returns its local port.
fn take_port(pool: &Pool, (shard, address, owner): PoolKey, idle_timeout: Duration) -> Option<u16> {
    let plain = Connector::default();
    assert!(
        pool.take(&plain, (ShardId(shard.0 + 1), owner), &[address], idle_timeout).is_none(),
        "got another shard's connection"
    );
    Some(pool.take(&plain, (shard, owner), &[address], idle_timeout)?.stream.tcp().local_addr().unwrap().port())
}

#[tokio::test]
async fn pool_is_lifo_and_skips_dead_connections() {
    let (pool, key, [first, second, closed, mut chatty]) = pool_with_sockets().await;
    assert_eq!(take_port(&pool, key, LONG), None);
    let second_port = second.0.local_addr().unwrap().port();
    drop(closed.1);
    closed.0.readable().await.unwrap();
    chatty.1.write_all(b"HTTP/1.1 408 Too slow\r\n\r\n").await.unwrap();
    chatty.0.readable().await.unwrap();
    for ours in [first.0, second.0, closed.0, chatty.0] {
        pool.keep(&Connector::default(), (key.0, key.2), Connection::new(ShardStream::Plain(ours), key.1), 9);
    }
    assert_eq!(take_port(&pool, key, LONG), Some(second_port));
    assert!(take_port(&pool, key, LONG).is_some());
    assert_eq!(take_port(&pool, key, LONG), None);
    assert_eq!(pool.count(), 0);
}

#[tokio::test]
async fn excess_and_expired_connections_are_closed() {
    let (pool, key, [first, second, third, fourth]) = pool_with_sockets().await;
    for ours in [first.0, second.0, third.0] {
        pool.keep(&Connector::default(), (key.0, key.2), Connection::new(ShardStream::Plain(ours), key.1), 2);
    }
    assert_eq!(pool.count(), 2);
    assert_eq!(take_port(&pool, key, Duration::ZERO), None, "all connections have expired");
    assert_eq!(pool.count(), 0);
    pool.keep(&Connector::default(), (key.0, key.2), Connection::new(ShardStream::Plain(fourth.0), key.1), 2);
    pool.sweep(LONG);
    assert_eq!(pool.count(), 1);
    pool.sweep(Duration::ZERO);
    assert_eq!((pool.count(), pool.0[0].lock().len()), (0, 0));
}

fn unverified_tls() -> Option<ClientTls> {
    Some(ClientTls::new(&ShardTls { verify: false, ca: None, name: None, sni: None, alpn: Vec::new() }).unwrap())
}

#[tokio::test]
async fn plain_connection_is_neither_kept_nor_taken_once_tls_or_a_proxy_header_is_required() {
    let (tls, with_header) = (Connector::default(), Connector::default());
    tls.set(unverified_tls());
    with_header.set_send_proxy(Some(ProxyVersion::V1));
    for changed in [tls, with_header] {
        let (pool, key, [before, after]) = pool_with_sockets().await;
        pool.keep(&Connector::default(), (key.0, key.2), Connection::new(ShardStream::Plain(before.0), key.1), 9);
        pool.keep(&changed, (key.0, key.2), Connection::new(ShardStream::Plain(after.0), key.1), 9);
        assert_eq!(pool.count(), 1);
        assert!(pool.take(&changed, (key.0, None), &[key.1], LONG).is_none());
    }
}

/// Neither condition is visible on the TCP socket.
#[tokio::test]
async fn sweep_closes_tls_connections_with_unread_data_or_replaced_settings() {
    let issued = rcgen::generate_simple_self_signed(["meet.example".into()]).unwrap();
    let private_key = PrivateKeyDer::try_from(issued.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(certificate::provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(config.with_single_cert(vec![issued.cert.into()], private_key).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (pool, connector, key) =
        (Pool::new(1), Connector::default(), (ShardId(0), listener.local_addr().unwrap(), None));
    connector.set(unverified_tls());
    let mut shard_ends = Vec::new();
    for data in ["a", "a and more"] {
        let accept = async { acceptor.accept(listener.accept().await.unwrap().0).await };
        let (mut ours, mut theirs) = tokio::try_join!(connector.connect_for(key.1, None), accept).unwrap();
        theirs.write_all(data.as_bytes()).await.unwrap();
        theirs.flush().await.unwrap();
        assert_eq!(ours.read_u8().await.unwrap(), b'a');
        pool.keep(&connector, (key.0, key.2), Connection::new(ours, key.1), 9);
        shard_ends.push(theirs);
    }
    pool.sweep(LONG);
    assert_eq!(pool.count(), 1);
    connector.set(unverified_tls());
    pool.sweep(LONG);
    assert_eq!(pool.count(), 0);
}
