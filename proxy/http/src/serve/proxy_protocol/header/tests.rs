use super::*;

/// Parses a complete header in pieces of `step` bytes. Returns the client's address and the number of unconsumed bytes.
fn parse_in_pieces(bytes: &[u8], step: usize) -> Result<(Option<SocketAddr>, usize), HeaderError> {
    let (mut have, mut rest) = (Vec::new(), bytes);
    while !rest.is_empty() {
        let count = header_bytes_in(&have, &rest[..rest.len().min(step)])?;
        have.extend_from_slice(&rest[..count]);
        rest = &rest[count..];
        if let Some(client) = parse(&have)? {
            return Ok((client, rest.len()));
        }
    }
    panic!("incomplete header: {:?}", bytes.escape_ascii().to_string());
}

fn client(bytes: &[u8]) -> Result<Option<SocketAddr>, HeaderError> {
    let whole = parse_in_pieces(bytes, bytes.len());
    for step in [1, 2, 7, 16] {
        assert_eq!(parse_in_pieces(bytes, step), whole, "in pieces of {step}");
    }
    whole.map(|(client, left)| {
        assert_eq!(left, 0);
        client
    })
}

fn v1(line: &str) -> Result<Option<SocketAddr>, HeaderError> {
    client(format!("PROXY {line}\r\n").as_bytes())
}

fn v2(command: u8, family: u8, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(payload.len()).unwrap().to_be_bytes();
    [V2, &[command, family], &length, payload].concat()
}

fn at(text: &str) -> Result<Option<SocketAddr>, HeaderError> {
    Ok(Some(text.parse().unwrap()))
}

const IPV4_PAYLOAD: [u8; 12] = [192, 0, 2, 1, 192, 0, 2, 2, 0x12, 0x34, 0, 80];

fn ipv6_payload() -> Vec<u8> {
    let address = |text: &str| text.parse::<Ipv6Addr>().unwrap().octets();
    [&address("2001:db8::1")[..], &address("2001:db8::2"), &[0x12, 0x34, 0, 80]].concat()
}

#[test]
fn version_1_yields_client_address() {
    assert_eq!(v1("TCP4 192.0.2.1 192.0.2.2 4660 80"), at("192.0.2.1:4660"));
    assert_eq!(v1("TCP4 255.255.255.255 255.255.255.255 65535 65535"), at("255.255.255.255:65535"));
    assert_eq!(v1("TCP6 2001:db8::1 2001:db8::2 0 80"), at("[2001:db8::1]:0"));
    let longest = "ffff:f...f:ffff ffff:f...f:ffff 65535 65535".replace("f...f", "ffff:ffff:ffff:ffff:ffff:ffff");
    assert_eq!(v1(&format!("TCP6 {longest}")), at("[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535"));
    assert_eq!(v1("UNKNOWN"), Ok(None));
    // The longest header that the protocol allows.
    let unknown = format!("UNKNOWN {longest}");
    assert_eq!("PROXY ".len() + unknown.len() + 2, MAX_V1);
    assert_eq!(v1(&unknown), Ok(None));
}

#[test]
fn version_1_is_read_strictly() {
    for line in [
        "TCP4 192.0.2.1 192.0.2.2 4660",
        "TCP4 192.0.2.1 192.0.2.2 4660 80 ",
        "TCP4 192.0.2.1 192.0.2.2 4660 80 90",
        "TCP4  192.0.2.1 192.0.2.2 4660 80",
        "TCP4 192.0.2.1 192.0.2.2 65536 80",
        "TCP4 192.0.2.1 192.0.2.2 04660 80",
        "TCP4 192.0.2.1 192.0.2.2 4660 +80",
        "TCP4 192.0.2.1 192.0.2.2  80",
        "TCP4 192.0.2.01 192.0.2.2 4660 80",
        "TCP4 2001:db8::1 2001:db8::2 4660 80",
        "TCP6 192.0.2.1 192.0.2.2 4660 80",
        "TCP4 192.0.2.1 2001:db8::2 4660 80",
    ] {
        assert_eq!(v1(line), Err(HeaderError::Syntax), "{line}");
    }
    assert_eq!(v1("TCP5 192.0.2.1 192.0.2.2 4660 80"), Err(HeaderError::Unknown));
    assert_eq!(v1("tcp4 192.0.2.1 192.0.2.2 4660 80"), Err(HeaderError::Unknown));
    assert_eq!(client(b"PROXY UNKNOWN\n"), Err(HeaderError::Syntax));
    assert_eq!(client(b"PROXY TCP4 \xff\r\n"), Err(HeaderError::Syntax));
    for extra in [0, 1, 500] {
        let endless = format!("PROXY UNKNOWN {}", "x".repeat(MAX_V1 - 14 + extra));
        assert_eq!(client(endless.as_bytes()), Err(HeaderError::TooLong));
    }
}

#[test]
fn version_2_yields_client_address_and_ignores_options() {
    let options = [&[4, 0, 5, 1, 2, 3, 4, 5][..], &[0xee; 700]].concat();
    for more in [&[][..], &options] {
        assert_eq!(client(&v2(0x21, 0x11, &[&IPV4_PAYLOAD[..], more].concat())), at("192.0.2.1:4660"));
        assert_eq!(client(&v2(0x21, 0x21, &[&ipv6_payload(), more].concat())), at("[2001:db8::1]:4660"));
    }
    assert_eq!(
        client(&v2(0x21, 0x11, &[&IPV4_PAYLOAD[..], &vec![0; MAX_V2_PAYLOAD - 12]].concat())),
        at("192.0.2.1:4660")
    );
    let more = v2(0x21, 0x11, &[&IPV4_PAYLOAD[..], &vec![0; MAX_V2_PAYLOAD - 11]].concat());
    assert_eq!(client(&more), Err(HeaderError::PayloadTooLong));
}

#[test]
fn version_2_without_a_client() {
    // The LOCAL command ignores the family and the payload.
    for (family, payload) in [(0x00, &[][..]), (0x11, &IPV4_PAYLOAD[..]), (0xff, &[1, 2, 3][..])] {
        assert_eq!(client(&v2(0x20, family, payload)), Ok(None));
    }
    // Families without a client address: unspecified (with and without options), datagram and Unix socket.
    for (family, length) in [(0x00, 0), (0x00, 40), (0x12, 12), (0x22, 36), (0x31, 216), (0x32, 216)] {
        assert_eq!(client(&v2(0x21, family, &vec![9; length])), Ok(None));
    }
}

#[test]
fn version_2_is_read_strictly() {
    assert_eq!(client(&v2(0x21, 0x11, &IPV4_PAYLOAD[..11])), Err(HeaderError::Syntax));
    assert_eq!(client(&v2(0x21, 0x21, &ipv6_payload()[..35])), Err(HeaderError::Syntax));
    for (command, family) in [(0x22, 0x11), (0x11, 0x11), (0x31, 0x11), (0x21, 0x13), (0x21, 0x41), (0x21, 0xf1)] {
        assert_eq!(client(&v2(command, family, &IPV4_PAYLOAD)), Err(HeaderError::Unknown), "{command:x} {family:x}");
    }
}

#[test]
fn missing_header_is_detected_immediately() {
    for other in
        [&b"GET / HTTP/1.1\r\n"[..], b"POST /", b"P ", b"PROXX", b"\x16\x03\x01", b"\r\n\r\n\0\r\nQUIT\r", b" PROXY"]
    {
        assert_eq!(parse_in_pieces(other, other.len()), Err(HeaderError::Missing));
    }
}
