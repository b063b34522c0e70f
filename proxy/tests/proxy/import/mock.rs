//! A backend that reports how it was reached. It detects the PROXY protocol and TLS on each connection.

use std::{collections::BTreeSet, net::SocketAddr, path::Path, sync::Arc};

use rustls::DEFAULT_VERSIONS;
use tokio::{
    io::{self, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use crate::{support::wire::fields, tls::server::server_config};

/// The response header with the mock's name.
pub(super) const NAME_HEADER: &str = "x-backend";
const UNANSWERED: &str = "/slow/never?";
const TLS_HANDSHAKE: u8 = 0x16;

pub(super) struct Mock {
    pub(super) address: SocketAddr,
    _task: JoinSet<()>,
}

impl Mock {
    /// Starts a mock. `pem` holds its certificate and key.
    pub(super) async fn start(name: &str, pem: &Path) -> Self {
        let mut config = server_config(pem, pem, DEFAULT_VERSIONS);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let (acceptor, name) = (TlsAcceptor::from(Arc::new(config)), name.to_owned());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, mut task) = (listener.local_addr().unwrap(), JoinSet::new());
        task.spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                tokio::spawn(accept(tcp, acceptor.clone(), name.clone()));
            }
        });
        Self { address, _task: task }
    }
}

async fn accept(tcp: TcpStream, acceptor: TlsAcceptor, name: String) -> io::Result<()> {
    tcp.set_nodelay(true)?;
    let mut stream = BufReader::new(tcp);
    let proxy = proxy_header(&mut stream).await?;
    if stream.fill_buf().await?.first() != Some(&TLS_HANDSHAKE) {
        return serve(stream, &name, &proxy).await;
    }
    let tls = acceptor.accept(stream).await?;
    let session = tls.get_ref().1;
    let alpn = session.alpn_protocol().map(String::from_utf8_lossy);
    let connection = format!("{proxy}, SNI {:?}, ALPN {alpn:?}", session.server_name());
    serve(BufReader::new(tls), &name, &connection).await
}

/// Reads a PROXY header, if there is one, and returns its version and the client's IP address.
async fn proxy_header(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let start = stream.fill_buf().await?;
    if start.starts_with(b"PROXY") {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        return Ok(format!("PROXY v1 {:?}", line.split(' ').nth(2)));
    }
    if !start.starts_with(b"\r\n\r\n") {
        return Ok("no PROXY header".into());
    }
    stream.read_exact(&mut [0; 14]).await?;
    let mut addresses = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut addresses).await?;
    Ok(format!("PROXY v2 {:?}", addresses.get(..4)))
}

/// The headers of a message that the examples set or remove, in lower case.
pub(super) fn test_headers(head: &str) -> BTreeSet<String> {
    head.lines().map(str::to_ascii_lowercase).filter(|line| line.starts_with("x-test-")).collect()
}

/// Responds to all requests except those for `UNANSWERED`.
async fn serve(
    mut stream: BufReader<impl AsyncRead + AsyncWrite + Unpin>,
    name: &str,
    connection: &str,
) -> io::Result<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let request = head.lines().next().unwrap_or_default();
        let length = fields(&head, "content-length").first().map_or(0, |length| length.parse().unwrap());
        stream.read_exact(&mut vec![0; length]).await?;
        if request.split(' ').nth(1).is_some_and(|target| target.starts_with(UNANSWERED)) {
            continue;
        }
        let body = format!("{request}, Host {:?}, {:?}, {connection}", fields(&head, "host"), test_headers(&head));
        let length = body.len();
        let response = format!(
            "HTTP/1.1 200 OK\r\n{NAME_HEADER}: {name}\r\nServer: mock\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(response.as_bytes()).await?;
        stream.flush().await?;
    }
}
