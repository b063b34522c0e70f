//! Fuzz target for shard responses on the fast path.

use bytes::BytesMut;

use crate::{
    forward::response::{ResponseOptions, find},
    http1::{head::has_token, response_body::ResponseBody, upstream_head::SHARD_HEADER},
};

/// Checks that the client gets exactly one response head, which names the shard and keeps the shard's framing, and that
/// the body ends at the same offset however the input is split.
pub fn answer(data: &[u8]) {
    let options =
        ResponseOptions { head_only: false, close_connection: data.len().is_multiple_of(2), shard: Some("shard-1") };
    let mut rest = BytesMut::from(data);
    let Ok(Some(answer)) = find(&mut rest, options) else { return };
    assert!(answer.status >= 200 && data.ends_with(&rest));
    let mut fields = [httparse::EMPTY_HEADER; 300];
    let mut reparsed = httparse::Response::new(&mut fields);
    let parsed = reparsed.parse(&answer.head).expect("the forwarded head is valid HTTP");
    assert_eq!(parsed, httparse::Status::Complete(answer.head.len()), "the output must be exactly one response head");
    assert_eq!(reparsed.code, Some(answer.status));
    let values = |name: &str| {
        let all = reparsed.headers.iter().filter(|field| field.name.eq_ignore_ascii_case(name));
        all.map(|field| field.value).collect::<Vec<_>>()
    };
    assert!(!values(SHARD_HEADER).is_empty() || answer.status >= 400);
    let closes = values("connection").iter().any(|value| has_token(value, "close"));
    assert!(closes || !(options.close_connection || answer.body == ResponseBody::UntilClose));
    let (lengths, codings) = (values("content-length"), values("transfer-encoding"));
    match answer.body {
        ResponseBody::Chunked(_) => assert!(lengths.is_empty() && codings.len() == 1),
        ResponseBody::UntilClose => assert!(lengths.is_empty() && codings.is_empty() && !answer.reusable),
        ResponseBody::Length(_) => assert!(codings.is_empty() || matches!(answer.status, 204 | 304)),
    }

    let mut whole = answer.body;
    let body_len = whole.take(&rest);
    let (mut decoding, mut decoded) = (answer.body, rest.clone());
    assert_eq!(decoding.decode(&mut decoded), body_len, "decoding must find the same end of the body");
    let (mut pieces, mut sum) = (answer.body, 0);
    for piece in rest.chunks(1 + data.len() % 7) {
        match pieces.take(piece) {
            Ok(part) => sum += part,
            Err(_) => return assert!(body_len.is_err(), "the body was rejected only when split into pieces"),
        }
        if pieces.is_complete() {
            break;
        }
    }
    assert_eq!((body_len.ok(), whole), (Some(sum), pieces));
}
