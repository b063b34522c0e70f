use super::*;
use crate::http1::head;

fn parse(text: &str, method: &str) -> Result<Option<ResponseHead>, ResponseError> {
    Ok(ResponseHead::parse(text.as_bytes(), method.as_bytes())?.map(|(head, _)| head))
}

fn head(text: &str) -> ResponseHead {
    parse(text, "GET").unwrap().unwrap()
}

/// Returns the head that the sender of `request` receives.
fn forwarded(request: &str, response: &str) -> String {
    let request = format!("GET / {request}\r\nHost: a\r\n\r\n");
    let (head, request) = (&head(response), &head::parse(request.as_bytes()).unwrap());
    let mut bytes = Vec::new();
    ClientResponse { head, request, shard: Some("s1"), may_keep_connection: true, configured: &[] }
        .write_http1(&mut bytes);
    String::from_utf8(bytes).unwrap()
}

#[test]
fn hop_by_hop_headers_are_removed_and_shard_header_is_added() {
    let response = "HTTP/1.1 200 Fine\r\nServer: nginx\r\nX-Hop: 1\r\nConnection: keep-alive, x-hop, content-length\r\n\
        Keep-Alive: timeout=60\r\nUpgrade: h2c\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi";
    assert_eq!(
        forwarded("HTTP/1.1", response),
        "HTTP/1.1 200 Fine\r\nServer: nginx\r\nContent-Length: 2\r\nX-Jitsi-Shard: s1\r\n\
         Access-Control-Expose-Headers: X-Jitsi-Shard\r\n\r\n"
    );

    for start in [
        "200 OK\r\nx-jitsi-shard: own\r\nContent-Length: 0",
        "502 Bad Gateway\r\nContent-Length: 0",
        "426 Upgrade Required\r\nContent-Length: 0\r\nUpgrade: websocket\r\nConnection: Upgrade",
    ] {
        let response = format!("HTTP/1.1 {start}\r\n\r\n");
        assert_eq!(forwarded("HTTP/1.1", &response), response);
    }
}

#[test]
fn client_gets_the_framing_of_its_version() {
    let keep_alive = "HTTP/1.0\r\nConnection: keep-alive";
    for (request, sent, received) in [
        ("HTTP/1.1", "", "Transfer-Encoding: chunked\r\n"),
        ("HTTP/1.1", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n", "Transfer-Encoding: chunked\r\n"),
        ("HTTP/1.1\r\nConnection: close", "Content-Length: 1\r\n", "Content-Length: 1\r\nConnection: close\r\n"),
        ("HTTP/1.0", "Content-Length: 1\r\n", "Content-Length: 1\r\nConnection: close\r\n"),
        (keep_alive, "Content-Length: 1\r\n", "Content-Length: 1\r\nConnection: keep-alive\r\n"),
        (keep_alive, "Transfer-Encoding: chunked\r\n", "Connection: close\r\n"),
    ] {
        let response = |fields| format!("HTTP/1.1 404 Not Found\r\n{fields}\r\n");
        assert_eq!(forwarded(request, &response(sent)), response(received), "{request}");
    }
}

#[test]
fn headers_determine_body_framing_and_connection_reuse() {
    let chunked = RemainingBody::Chunked(ChunkScanner::for_response());
    for (start, body, is_reusable) in [
        ("1 200 OK\r\nContent-Length: 7", RemainingBody::Length(7), true),
        ("1 200 OK\r\nContent-Length: 7\r\nConnection: close", RemainingBody::Length(7), false),
        ("1 200 OK\r\nTransfer-Encoding: Chunked", chunked, true),
        ("1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 7", chunked, false),
        ("1 200 OK", RemainingBody::UntilClose, false),
        ("0 200 OK\r\nContent-Length: 7", RemainingBody::Length(7), false),
        ("0 200 OK\r\nContent-Length: 7\r\nConnection: keep-alive", RemainingBody::Length(7), true),
        ("1 204 None", RemainingBody::Length(0), true),
        ("1 304 Same", RemainingBody::Length(0), true),
    ] {
        let head = head(&format!("HTTP/1.{start}\r\n\r\n"));
        assert_eq!((head.body, head.is_reusable), (body, is_reusable), "{start}");
    }
    assert!(parse("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n", "HEAD").unwrap().unwrap().body.is_complete());
}

#[test]
fn ambiguous_or_malformed_response_is_rejected() {
    for fields in [
        "Content-Length: 7\r\nContent-Length: 8\r\n",
        "Content-Length: +7\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
    ] {
        let result = parse(&format!("HTTP/1.1 200 OK\r\n{fields}\r\n"), "GET");
        assert!(matches!(result, Err(ResponseError::Framing)), "{fields}");
    }
    assert!(parse("SSH-2.0-OpenSSH\r\n", "GET").is_err());
    assert!(parse("HTTP/1.1 001 Nothing\r\n\r\n", "GET").is_err());
    assert!(parse("HTTP/1.1 200 OK\r\nX-More: a", "GET").unwrap().is_none());
    let endless = format!("HTTP/1.1 200 OK\r\nX-More: {}", "a".repeat(MAX_HEAD));
    assert!(matches!(parse(&endless, "GET"), Err(ResponseError::TooLarge)));
}
