//! A minimal client for TURN over TLS (RFC 8656), which can send to peers that a browser would never choose.

use std::{
    io::Write as _,
    net::{SocketAddr, SocketAddrV4},
    process::{Command, Stdio},
};

use aws_lc_rs::hmac;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::client::TlsStream;

use crate::{
    support::{proxy::TEST_TIMEOUT, require},
    tls::client::Tls,
};

const MAGIC_COOKIE: u32 = 0x2112_a442;

const ALLOCATE: u16 = 0x0003;
const CREATE_PERMISSION: u16 = 0x0008;
const SEND_INDICATION: u16 = 0x0016;

const USERNAME: u16 = 0x0006;
const MESSAGE_INTEGRITY: u16 = 0x0008;
const ERROR_CODE: u16 = 0x0009;
const XOR_PEER_ADDRESS: u16 = 0x0012;
const DATA: u16 = 0x0013;
const REALM: u16 = 0x0014;
const NONCE: u16 = 0x0015;
const REQUESTED_TRANSPORT: u16 = 0x0019;

type Attribute = (u16, Vec<u8>);

/// A connection with an allocation. Methods return the STUN error code if the server refuses a request.
pub(crate) struct TurnClient {
    stream: TlsStream<TcpStream>,
    /// The attributes that every authenticated request contains.
    credentials: Vec<Attribute>,
    key: hmac::Key,
}

impl TurnClient {
    pub(crate) async fn allocate(server: SocketAddr, username: &str, password: &str) -> Result<Self, u16> {
        let mut stream = Tls::new().connect(server).await;
        let udp = (REQUESTED_TRANSPORT, vec![17, 0, 0, 0]);
        let mut credentials = exchange(&mut stream, &encode(ALLOCATE, std::slice::from_ref(&udp), None)).await;
        credentials.retain(|(kind, _)| [REALM, NONCE].contains(kind));
        credentials.push((USERNAME, username.into()));
        let realm = String::from_utf8_lossy(find(&credentials, REALM).expect("a challenge"));
        let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &md5(&format!("{username}:{realm}:{password}")));
        let mut client = Self { stream, credentials, key };
        client.request(ALLOCATE, udp).await?;
        Ok(client)
    }

    /// Requests a permission for the peer, and sends the data even if the permission is refused. When this method
    /// returns, the server has either sent or dropped the packet.
    pub(crate) async fn send(&mut self, peer: SocketAddrV4, data: &[u8]) -> Result<(), u16> {
        let (port, ip) = (peer.port() ^ 0x2112, peer.ip().to_bits() ^ MAGIC_COOKIE);
        let address = (XOR_PEER_ADDRESS, [&[0, 1][..], &port.to_be_bytes(), &ip.to_be_bytes()].concat());
        let permission = self.request(CREATE_PERMISSION, address.clone()).await;
        let indication = encode(SEND_INDICATION, &[address.clone(), (DATA, data.into())], None);
        self.stream.write_all(&indication).await.unwrap();
        // Indications have no response, but the server handles the messages of a connection in order.
        assert_eq!(self.request(CREATE_PERMISSION, address).await, permission);
        permission
    }

    async fn request(&mut self, method: u16, attribute: Attribute) -> Result<(), u16> {
        let request = encode(method, &[&[attribute], &self.credentials[..]].concat(), Some(&self.key));
        let response = exchange(&mut self.stream, &request).await;
        find(&response, ERROR_CODE).map_or(Ok(()), |code| Err(u16::from(code[2]) * 100 + u16::from(code[3])))
    }
}

fn encode(kind: u16, attributes: &[Attribute], key: Option<&hmac::Key>) -> Vec<u8> {
    let append = |message: &mut Vec<u8>, kind: u16, value: &[u8]| {
        message.extend([kind, u16::try_from(value.len()).unwrap()].map(u16::to_be_bytes).as_flattened());
        message.extend(value);
        message.resize(message.len().next_multiple_of(4), 0);
    };
    let mut message =
        [&kind.to_be_bytes()[..], &[0, 0], &MAGIC_COOKIE.to_be_bytes(), &rand::random::<[u8; 12]>()].concat();
    for (kind, value) in attributes {
        append(&mut message, *kind, value);
    }
    // The signed header already counts the 24 bytes of MESSAGE-INTEGRITY.
    let length = u16::try_from(message.len() - 20 + key.map_or(0, |_| 24)).unwrap();
    message[2..4].copy_from_slice(&length.to_be_bytes());
    if let Some(signature) = key.map(|key| hmac::sign(key, &message)) {
        append(&mut message, MESSAGE_INTEGRITY, signature.as_ref());
    }
    message
}

/// Sends a request, and returns the attributes of its response.
async fn exchange(stream: &mut TlsStream<TcpStream>, request: &[u8]) -> Vec<Attribute> {
    let number = |bytes: &[u8]| u16::from_be_bytes([bytes[0], bytes[1]]);
    stream.write_all(request).await.unwrap();
    let mut header = [0; 20];
    timeout(TEST_TIMEOUT, stream.read_exact(&mut header)).await.expect("timed out waiting for TURN").unwrap();
    assert_eq!(header[4..], request[4..20], "transaction ID");
    let mut body = vec![0; number(&header[2..]).into()];
    stream.read_exact(&mut body).await.unwrap();
    let (mut rest, mut attributes) = (&body[..], Vec::new());
    while !rest.is_empty() {
        let end = 4 + usize::from(number(&rest[2..]));
        attributes.push((number(rest), rest[4..end].to_vec()));
        rest = &rest[end.next_multiple_of(4)..];
    }
    attributes
}

fn find(attributes: &[Attribute], kind: u16) -> Option<&[u8]> {
    attributes.iter().find(|attribute| attribute.0 == kind).map(|attribute| &attribute.1[..])
}

/// TURN derives its keys with MD5, which `aws-lc-rs` does not implement.
fn md5(text: &str) -> Vec<u8> {
    let mut command = Command::new(require("openssl", "openssl"));
    let mut child = command.args(["md5", "-binary"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    child.wait_with_output().unwrap().stdout
}
