//! Tests [`TlsStream`] against the rustls client over real sockets.

use std::sync::Arc;

use proptest::prelude::*;
use proxy_config::certificate;
use proxy_routing::fixtures::sockets;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustls::{
    AlertDescription, ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion,
    pki_types::{PrivateKeyDer, ServerName},
    version::{TLS12, TLS13},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client};

use super::*;

/// Returns a server configuration and a client configuration that trusts its certificate.
fn configs(version: &'static SupportedProtocolVersion) -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let params = rcgen::CertificateParams::new(vec!["meet.example".into()]).unwrap();
    let certificate = params.self_signed(&key).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).unwrap();
    let provider = Arc::new(certificate::provider());
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::try_from(key.serialize_der()).unwrap())
        .unwrap();
    let client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    (Arc::new(server), Arc::new(client))
}

fn connector(config: &Arc<ClientConfig>) -> (TlsConnector, ServerName<'static>) {
    (TlsConnector::from(Arc::clone(config)), ServerName::try_from("meet.example").unwrap())
}

/// Returns a connected client and server after the handshake.
async fn pair(version: &'static SupportedProtocolVersion) -> (client::TlsStream<TcpStream>, TlsStream) {
    let (server, client) = configs(version);
    let (near, far) = sockets().await;
    let (connector, name) = connector(&client);
    let mut stream = TlsStream::new(far, server).unwrap();
    let (near, far) = tokio::join!(connector.connect(name, near), stream.handshake());
    far.unwrap();
    (near.unwrap(), stream)
}

#[tokio::test]
async fn full_duplex_transfer_preserves_data() {
    for version in [&TLS12, &TLS13] {
        let (near, far) = pair(version).await;
        let mut rng = StdRng::seed_from_u64(7);
        let up: Vec<u8> = (0..3_000_000).map(|_| rng.random()).collect();
        let down: Vec<u8> = (0..3_000_000).map(|_| rng.random()).collect();
        let (mut near_read, mut near_write) = tokio::io::split(near);
        let (mut far_read, mut far_write) = tokio::io::split(far);
        let send_up = async {
            let mut rest = &up[..];
            while !rest.is_empty() {
                let (piece, later) = rest.split_at(rng.random_range(1..70_000).min(rest.len()));
                near_write.write_all(piece).await.unwrap();
                near_write.flush().await.unwrap();
                rest = later;
            }
            near_write.shutdown().await.unwrap();
        };
        let send_down = async {
            far_write.write_all(&down).await.unwrap();
            far_write.shutdown().await.unwrap();
        };
        let (mut got_up, mut got_down) = (Vec::new(), Vec::new());
        let (.., read_up, read_down) =
            tokio::join!(send_up, send_down, far_read.read_to_end(&mut got_up), near_read.read_to_end(&mut got_down));
        read_up.unwrap();
        // This would fail if the server closed without `close_notify`.
        read_down.unwrap();
        assert!(got_up == up && got_down == down, "{version:?}");
        let far = far_read.unsplit(far_write);
        assert_eq!(far.engine().allocated_bytes(), 0, "an idle stream must hold no buffers");
    }
}

#[tokio::test]
async fn fragmented_records_and_client_hello_are_reassembled() {
    for version in [&TLS12, &TLS13] {
        let (server, client) = configs(version);
        let (near, middle_near) = sockets().await;
        let (middle_far, far) = sockets().await;
        middle_far.set_nodelay(true).unwrap();
        let (mut from_client, mut to_client) = middle_near.into_split();
        let (mut from_server, mut to_server) = middle_far.into_split();
        let trickle = tokio::spawn(async move {
            let mut head = [0; 5];
            from_client.read_exact(&mut head).await.unwrap();
            let mut hello = vec![0; usize::from(u16::from_be_bytes([head[3], head[4]]))];
            from_client.read_exact(&mut hello).await.unwrap();
            for piece in hello.chunks(17) {
                to_server.write_all(&[22, 3, 1, 0, u8::try_from(piece.len()).unwrap()]).await.unwrap();
                to_server.write_all(piece).await.unwrap();
            }
            while let Ok(byte) = from_client.read_u8().await {
                to_server.write_u8(byte).await.unwrap();
            }
        });
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        let (connector, name) = connector(&client);
        let mut stream = TlsStream::new(far, server).unwrap();
        let (near, far) = tokio::join!(connector.connect(name, near), stream.handshake());
        far.unwrap();
        let mut near = near.unwrap();
        near.write_all(&[5; 20_000]).await.unwrap();
        near.shutdown().await.unwrap();
        let mut got = Vec::new();
        stream.read_to_end(&mut got).await.unwrap();
        assert_eq!(got, [5; 20_000]);
        drop(near);
        trickle.abort();
    }
}

#[tokio::test]
async fn handshake_errors_distinguish_non_tls_input() {
    let (server, _) = configs(&TLS13);
    for (input, plain_http) in [(&b"GET / HTTP/1.1\r\n\r\n"[..], true), (b"\x00\x01garbage", false)] {
        let (mut near, far) = sockets().await;
        let mut stream = TlsStream::new(far, Arc::clone(&server)).unwrap();
        near.write_all(input).await.unwrap();
        let error = stream.handshake().await.unwrap_err();
        assert_eq!(matches!(error, HandshakeError::PlainHttp), plain_http, "{error:?}");
        assert_eq!(matches!(error, HandshakeError::NotTls), !plain_http, "{error:?}");
    }
    let (near, far) = sockets().await;
    drop(near);
    let error = TlsStream::new(far, Arc::clone(&server)).unwrap().handshake().await.unwrap_err();
    assert!(matches!(error, HandshakeError::Closed), "{error:?}");
    // A handshake record with invalid content gets an alert (RFC 8446 §6).
    let (mut near, far) = sockets().await;
    near.write_all(&[22, 3, 1, 0, 4, 1, 0, 0, 0]).await.unwrap();
    let mut stream = TlsStream::new(far, server).unwrap();
    let error = stream.handshake().await.unwrap_err();
    assert!(matches!(error, HandshakeError::Failed(_)), "{error:?}");
    let mut alert = [0; 7];
    near.read_exact(&mut alert).await.unwrap();
    assert_eq!(alert[0], 21, "{alert:?}");
}

#[tokio::test]
async fn failed_handshake_sends_its_alert() {
    for (server_version, client_version, protocol, alert) in [
        (&TLS13, &TLS13, "gopher", AlertDescription::NoApplicationProtocol),
        (&TLS12, &TLS12, "gopher", AlertDescription::NoApplicationProtocol),
        (&TLS13, &TLS12, "h2", AlertDescription::ProtocolVersion),
    ] {
        let (mut server, mut client) = (configs(server_version).0, configs(client_version).1);
        Arc::make_mut(&mut server).alpn_protocols = vec![ALPN_H2.into()];
        Arc::make_mut(&mut client).alpn_protocols = vec![protocol.into()];
        let (near, far) = sockets().await;
        let (connector, name) = connector(&client);
        let accept = async move { TlsStream::new(far, server).unwrap().handshake().await };
        let (connected, accepted) = tokio::join!(connector.connect(name, near), accept);
        assert!(matches!(accepted, Err(HandshakeError::Failed(_))), "{accepted:?}");
        let error = connected.unwrap_err();
        let received = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
        assert_eq!(received, Some(&rustls::Error::AlertReceived(alert)), "{client_version:?}: {error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Arbitrary input causes no panic and uses bounded memory. The engine either fails or waits for more data.
    #[test]
    fn arbitrary_input_causes_no_panic_or_unbounded_memory(
        bytes in prop::collection::vec(any::<u8>(), 0..400),
        kind in prop::sample::select(vec![20_u8, 21, 22, 23]),
        cuts in prop::collection::vec(1usize..100, 1..8),
    ) {
        let (server, _) = configs(&TLS13);
        let mut engine = engine::Engine::new(server).unwrap();
        let length = u16::try_from(bytes.len()).unwrap().to_be_bytes();
        let record = [&[kind, 3, 1, length[0], length[1]][..], &bytes].concat();
        let mut rest = &record[..];
        for cut in cuts.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let (piece, later) = rest.split_at((*cut).min(rest.len()));
            let mut input = [engine.incoming(), piece].concat();
            if engine.receive(&mut input, &mut tokio::io::ReadBuf::new(&mut [])).is_err() {
                break;
            }
            prop_assert!(engine.allocated_bytes() <= record.len());
            rest = later;
        }
        prop_assert!(engine.encrypt(b"x", &mut [0; 100]).is_err(), "encryption must fail without a handshake");
    }
}
