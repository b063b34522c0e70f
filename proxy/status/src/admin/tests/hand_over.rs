//! Tests of handing the admin port over: in-flight requests finish, and changes that would be lost are refused.

use super::*;

/// Opens a raw connection, so that no client library buffers data.
async fn connect(admin: &Admin) -> TcpStream {
    TcpStream::connect(admin.address).await.unwrap()
}

async fn read_until_closed(mut stream: TcpStream) -> String {
    let mut received = Vec::new();
    let end = tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut received)).await;
    end.expect("connection closes in time").expect("connection closes cleanly");
    String::from_utf8(received).unwrap()
}

#[tokio::test]
async fn hand_over_finishes_requests_and_stops_accepting() {
    let admin = start().await;
    // Four connections: one with a partly sent request, one streaming the status page, one idle, and one that has sent
    // nothing yet.
    let mut partial = connect(&admin).await;
    let body = "{\"shard\":\"b\"}";
    let head = format!(
        "PUT /v1/rooms/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    partial.write_all(format!("{head}{}", &body[..5]).as_bytes()).await.unwrap();
    let mut viewer = connect(&admin).await;
    viewer.write_all(b"GET /v1/stream HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut first_update = [0; 400];
    viewer.read_exact(&mut first_update).await.unwrap();
    let mut idle = connect(&admin).await;
    idle.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut healthy = [0; 12];
    idle.read_exact(&mut healthy).await.unwrap();
    assert_eq!(&healthy, b"HTTP/1.1 200");
    let mut silent = connect(&admin).await;
    // Connections are accepted in order, so this response proves that the earlier ones were accepted.
    assert_eq!(admin.get("/healthz").await.0, 200);

    admin.handed_over.send_replace(true);
    assert!(read_until_closed(idle).await.ends_with("alive\n"));
    assert!(read_until_closed(viewer).await.ends_with("\r\n0\r\n\r\n"), "the stream ends with a final chunk");
    silent.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    assert!(read_until_closed(silent).await.starts_with("HTTP/1.1 200"), "a request in transit is served");
    assert!(TcpStream::connect(admin.address).await.is_err(), "new connections are refused");
    partial.write_all(&body.as_bytes()[5..]).await.unwrap();
    let received = read_until_closed(partial).await;
    assert!(received.starts_with("HTTP/1.1 200") && received.contains("\"outcome\":\"made\""), "{received}");
}

#[tokio::test]
async fn changes_are_refused_during_hand_over() {
    let admin = start().await;
    admin.pin("", "standup", "a");
    admin.decider.pause();
    assert_error(&admin.put("/v1/rooms/standup", "{\"shard\":\"b\"}").await, 503, "taking over");
    assert_error(&admin.delete("/v1/rooms/standup").await, 503, "taking over");
    assert_error(&admin.post("/v1/shards/a/drain").await, 503, "taking over");
    assert_eq!(admin.get("/v1/rooms/standup").await.1["shard"], "a", "reads still work");
    assert_eq!(admin.router.shards().by_name("a").unwrap().state, ShardState::Ready);
}
