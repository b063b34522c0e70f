//! Fuzz targets for the rules by which heads are forwarded.

use bytes::BytesMut;

use crate::{
    forwarded::Origin,
    http1::{body::RemainingBody, fuzzing::find_head, head},
    info::HeadError,
    rules::{
        request::{Outline, ServerRequest},
        response::{ClientResponse, Delimiter, ResponseHead, SHARD_HEADER},
    },
};

/// Checks that a forwarded request is exactly one head, with the target and the framing of the original.
pub fn upgrade(data: &[u8]) {
    let Ok(Some(bytes)) = find_head(data, data.len().max(1)) else { return };
    let Ok(request) = &head::parse(bytes) else { return };
    let trusted = ["127.0.0.0/8".parse().expect("valid CIDR")];

    for peer in [([203, 0, 113, 9], 1).into(), ([127, 0, 0, 1], 1).into()] {
        let outline = Outline { method: request.method, target: request.target, only: None };
        let origin = &Origin::new(peer, &trusted);
        let mut sent = Vec::new();
        ServerRequest { outline, request, origin, id: b"1", server: peer, forwards_expect: true, configured: &[] }
            .write_http1(&mut sent);

        assert_eq!(find_head(&sent, sent.len()), Ok(Some(&sent[..])), "the output must be exactly one request head");
        let reparsed = match head::parse(&sent) {
            // The added headers may exceed this proxy's header limit, but the shard has its own limit.
            Err(HeadError::TooManyHeaders) => continue,
            result => result.expect("the forwarded head must be valid"),
        };
        assert_eq!((reparsed.url.path, reparsed.url.query), (request.url.path, request.url.query));
        assert_eq!((reparsed.framing, reparsed.is_websocket), (request.framing, request.is_websocket));
    }
}

/// Checks that each kind of client gets exactly one response head, which names the shard and has unambiguous framing,
/// and that the body ends at the same offset however the input is split.
pub fn answer(data: &[u8]) {
    let Ok(Some((head, length))) = ResponseHead::parse(data, b"GET") else { return };

    for rest in ["1.0", "1.1\r\nHost: a", "1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket"] {
        let request = format!("GET / HTTP/{rest}\r\n\r\n");
        let request = &head::parse(request.as_bytes()).expect("valid request");
        let response =
            ClientResponse { head: &head, request, shard: Some("shard-1"), may_keep_connection: true, configured: &[] };
        let mut sent = Vec::new();
        response.write_http1(&mut sent);

        let mut fields = [httparse::EMPTY_HEADER; 300];
        let mut reparsed = httparse::Response::new(&mut fields);
        assert_eq!(reparsed.parse(&sent), Ok(httparse::Status::Complete(sent.len())), "exactly one valid head");
        assert_eq!(reparsed.code, Some(head.status));

        let count = |name| reparsed.headers.iter().filter(|field| field.name.eq_ignore_ascii_case(name)).count();
        assert!(count(SHARD_HEADER) > 0 || head.status >= 400);
        match (response.delimiter(), count("content-length"), count("transfer-encoding")) {
            (Delimiter::Implied, 1, 0) | (Delimiter::Chunks, 0, 1) => {}
            (Delimiter::Implied, 0, 0) => assert!(matches!(head.status, ..200 | 204 | 304)),
            (Delimiter::Close, 0, 0) => assert!(!response.keeps_connection()),
            framing => panic!("ambiguous framing: {framing:?}"),
        }
    }
    check_body(head.body, &data[length..], 1 + data.len() % 7);
}

fn check_body(body: RemainingBody, bytes: &[u8], step: usize) {
    let (mut whole, mut content) = (body, BytesMut::from(bytes));
    let length = whole.decode(&mut content);

    let (mut pieces, mut sum, mut joined) = (body, 0, BytesMut::new());
    for piece in bytes.chunks(step) {
        match pieces.decode_into(piece, &mut joined) {
            Ok(part) => sum += part,
            Err(_) => return assert!(length.is_err(), "the body was rejected only when split into pieces"),
        }
    }
    assert_eq!((length, whole, content), (Ok(sum), pieces, joined));
}
