use super::*;
use crate::info::Framing;

fn parsed(text: &str) -> Result<RequestInfo<'static>, HeadError> {
    parse(text.to_owned().leak().as_bytes())
}

fn get(fields: &str) -> Result<RequestInfo<'static>, HeadError> {
    parsed(&format!("GET /a?room=b HTTP/1.1\r\nHost: x\r\n{fields}\r\n"))
}

#[test]
fn finds_path_and_query() {
    for (target, path, query) in [
        ("/ten/http-bind?room=x&token=y", "/ten/http-bind", Some("room=x&token=y")),
        ("/", "/", None),
        ("/?", "/", Some("")),
        ("http://x/room?x=1", "/room", Some("x=1")),
        ("https://x", "", None),
        ("*", "*", None),
        ("/r%C3%B6om?room=r\u{f6}om", "/r%C3%B6om", Some("room=r\u{f6}om")),
        ("/a?b?c#d", "/a", Some("b?c")),
    ] {
        let text = format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n");
        let head = parsed(&text).unwrap_or_else(|error| panic!("{target}: {error}"));
        assert_eq!(str::from_utf8(head.url.path), Ok(path), "{target}");
        assert_eq!(head.url.query, query.map(str::as_bytes), "{target}");
    }
}

#[test]
fn url_must_agree_with_host() {
    for target in ["http://other/", "http://user@x/", "http://x:81/"] {
        let text = format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n");
        assert_eq!(parsed(&text).err(), Some(HeadError::AmbiguousTarget), "{target}");
    }
}

#[test]
fn detects_body_framing() {
    assert_eq!(get("").map(|head| head.framing), Ok(Framing::Length(0)));
    assert_eq!(get("content-LENGTH: 12\r\n").map(|head| head.framing), Ok(Framing::Length(12)));
    assert_eq!(get("Transfer-Encoding: Chunked\r\n").map(|head| head.framing), Ok(Framing::Chunked));
}

#[test]
fn detects_websocket_upgrade() {
    let upgrade = "Connection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\n";
    assert_eq!(get(upgrade).map(|head| head.is_websocket), Ok(true));
    assert_eq!(get("Upgrade: websocket\r\n").map(|head| head.is_websocket), Ok(false));
    assert_eq!(get("Connection: upgrade\r\nUpgrade: h2c\r\n").map(|head| head.is_websocket), Ok(false));
    assert_eq!(get(&format!("{upgrade}Content-Length: 0\r\n")).map(|head| head.is_websocket), Ok(true));
    assert_eq!(get(&format!("{upgrade}Content-Length: 1\r\n")).err(), Some(HeadError::UpgradeWithBody));
    assert_eq!(get(&format!("{upgrade}Transfer-Encoding: chunked\r\n")).err(), Some(HeadError::UpgradeWithBody));
    let post = format!("POST / HTTP/1.1\r\nHost: x\r\n{upgrade}\r\n");
    assert_eq!(parsed(&post).err(), Some(HeadError::UpgradeWithBody));
}

#[test]
fn finds_end_of_head_split_at_any_offset() {
    let text = b"GET / HTTP/1.1\r\nHost: x\r\n\r\nbody\nbody";
    for split in 0..text.len() {
        let first = find_end(&text[..split], 0).expect("a well-formed head");
        let end = first.or_else(|| find_end(text, split).expect("a well-formed head"));
        assert_eq!(end, Some(27), "split at {split}");
    }
}

#[test]
fn rejects_bare_line_endings_immediately() {
    for text in ["GET / HTTP/1.1\n", "GET / HTTP/1.1\r\nA: b\rc", "GET /\0", "\n", "GET / HTTP/1.1\r\r\n"] {
        for split in 0..=text.len() {
            let caught = find_end(&text.as_bytes()[..split], 0).and_then(|_| find_end(text.as_bytes(), split));
            assert_eq!(caught, Err(HeadError::LineEnding), "{text:?} cut at {split}");
        }
    }
}

#[test]
fn drops_empty_lines_before_a_request() {
    assert_eq!(leading_empty_lines(b"\r\n\r\nGET /"), 4);
    assert_eq!(leading_empty_lines(b"\r\n\r"), 2);
    assert_eq!(leading_empty_lines(b"GET /"), 0);
    assert_eq!(parsed("\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n").err(), Some(HeadError::Syntax), "leading empty line");
}
