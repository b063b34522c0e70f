use std::net::SocketAddr;

use hyper::StatusCode;

use super::*;
use crate::stub::StubShard;

const TRANSPORTS: [Transport; 4] = [Transport::Websocket, Transport::Bosh, Transport::Get, Transport::Post];

async fn stub(name: &str, address: SocketAddr) -> StubShard {
    StubShard::start(name, address).await.unwrap()
}

fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

async fn join(stub: &StubShard, by: Transport) -> Result<Session, SessionError> {
    Session::join(Connection::open(stub.addr).await?, by, "caf%25c3%25a9").await
}

#[tokio::test]
async fn every_transport_reports_shard_and_sends_room_unchanged() {
    let stub = stub("a", any_port()).await;
    for by in TRANSPORTS {
        let mut session = join(&stub, by).await.unwrap();
        assert_eq!(session.shard, "a");
        for _ in 0..2 {
            assert_eq!(session.confirm().await.unwrap(), "a");
        }
        session.idle_until(Instant::now()).await.unwrap();
        assert_eq!(
            session.leave().await.is_some(),
            by != Transport::Websocket,
            "{by:?}: connections are reusable, except tunnels"
        );
    }
    assert_eq!(stub.rooms_seen().into_keys().collect::<Vec<_>>(), ["caf%25c3%25a9"]);
}

#[tokio::test]
async fn failure_kinds_are_distinguished() {
    let a = stub("a", any_port()).await;
    a.set_failure(Some(StatusCode::SERVICE_UNAVAILABLE));
    for by in TRANSPORTS {
        assert_eq!(join(&a, by).await.unwrap_err().status, Some(503), "{by:?}");
    }
    a.set_failure(None);
    let (mut tunnel, mut bosh) =
        (join(&a, Transport::Websocket).await.unwrap(), join(&a, Transport::Bosh).await.unwrap());
    let address = a.addr;
    a.stop().await;
    let lost = tunnel.idle_until(Instant::now() + Duration::from_secs(60)).await.unwrap_err();
    assert!(lost.status.is_none() && !bosh.connection.is_open(), "{lost}");
    assert!(Connection::open(address).await.unwrap_err().to_string().starts_with("connect: "));
    // A different shard at the same address does not know the session.
    let _b = stub("b", address).await;
    bosh.connection = Connection::open(address).await.unwrap();
    assert_eq!(bosh.confirm().await.unwrap_err().to_string(), "BOSH: session ended (item-not-found)");
}
