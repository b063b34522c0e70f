use super::*;
use crate::fixtures::sockets;

#[tokio::test]
async fn body_is_read_in_each_framing_and_only_a_clean_connection_is_reused() {
    let long_header = format!("X: {}\r\nContent-Length: 2\r\n\r\nok", "x".repeat(16_000));

    for (method, response, closes, expected, is_reused) in [
        (Method::GET, "Content-Length: 2\r\n\r\nok", false, Some("ok"), true),
        (Method::GET, &long_header, false, Some("ok"), true),
        (Method::GET, "Transfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n", false, Some("ok"), true),
        (Method::HEAD, "Content-Length: 2\r\n\r\n", false, Some(""), true),
        (Method::GET, "Connection: Close\r\nContent-Length: 2\r\n\r\nok", false, Some("ok"), false),
        (Method::GET, "Content-Length: 2\r\n\r\nokay", false, Some("ok"), false),
        (Method::GET, "\r\nok", true, Some("ok"), false),
        (Method::GET, "Content-Length: 3\r\n\r\nok", true, None, false),
        (Method::GET, "Content-Length: 99\r\n\r\nabove the limit", false, None, false),
    ] {
        let (ours, mut theirs) = sockets().await;
        theirs.write_all(format!("HTTP/1.1 200 OK\r\n{response}").as_bytes()).await.unwrap();
        if closes {
            theirs.shutdown().await.unwrap();
        }

        let mut connection = Connection::new(ShardStream::Plain(ours));
        connection.send(&Request::new(method, "/", None, "a")).await.unwrap();
        assert_eq!(connection.body(10).await.ok(), expected.map(Vec::from), "{response}");
        assert_eq!(connection.is_reusable(), is_reused, "{response}");
    }
}
