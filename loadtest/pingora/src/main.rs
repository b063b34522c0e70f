//! A minimal pingora proxy on one thread, which `roompin-loadtest versus haproxy --pingora` starts.
//!
//! It hashes the room name and sets the same headers as the other proxies of the benchmark. It uses pingora's own
//! HTTP/2 server and connection pool, and Roompin's allocator and TLS library. It has no limits, logs or metrics.

use std::{
    env, fs,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use anyhow::Context as _;
use async_trait::async_trait;
use pingora::{
    apps::{HttpServerOptions, ServerApp},
    http::{RequestHeader, ResponseHeader},
    modules::http::HttpModules,
    prelude::{HttpPeer, ProxyHttp, Session},
    protocols::l4::{
        stream::Stream,
        virt::{VirtualSockOpt, VirtualSocket, VirtualSocketStream},
    },
    proxy::{HttpProxy, http_proxy},
    server::configuration::ServerConf,
};
use rustls::{
    ServerConfig,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use serde::Deserialize;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    sync::watch,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The content of the JSON file that the only argument names.
#[derive(Deserialize)]
struct Config {
    listen: SocketAddr,
    listen_tls: SocketAddr,
    /// PEM file with a certificate and its key.
    certificate: PathBuf,
    shards: Vec<(String, SocketAddr)>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let path = env::args_os().nth(1).context("usage: bare-pingora CONFIG")?;
    let config: Config = serde_json::from_slice(&fs::read(path)?)?;

    let plain = serve(config.listen, None, &config.shards);
    let secure = serve(config.listen_tls, Some(acceptor(&config.certificate)?), &config.shards);
    tokio::try_join!(plain, secure).map(drop)
}

fn acceptor(file: &Path) -> anyhow::Result<TlsAcceptor> {
    let chain = vec![CertificateDer::from_pem_file(file)?];
    let key = PrivateKeyDer::from_pem_file(file)?;

    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

async fn serve(address: SocketAddr, tls: Option<TlsAcceptor>, shards: &[(String, SocketAddr)]) -> anyhow::Result<()> {
    let hooks = Hooks { shards: shards.to_vec(), scheme: if tls.is_some() { "https" } else { "http" } };
    let mut proxy = http_proxy(&Arc::new(ServerConf::default()), hooks);

    // Pingora cannot see the result of ALPN, so it recognises HTTP/2 by its preface.
    let mut options = HttpServerOptions::default();
    options.h2c = tls.is_some();
    proxy.server_options = Some(options);

    let proxy = Arc::new(proxy);
    let listener = TcpListener::bind(address).await?;
    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(serve_client(Arc::clone(&proxy), client, tls.clone()));
    }
}

async fn serve_client(proxy: Arc<HttpProxy<Hooks>>, client: TcpStream, tls: Option<TlsAcceptor>) -> io::Result<()> {
    client.set_nodelay(true)?;
    let stream: Stream = match tls {
        Some(tls) => VirtualSocketStream::new(Box::new(TlsSocket(tls.accept(client).await?))).into(),
        None => client.into(),
    };

    let (_never_stops, shutdown) = watch::channel(false);
    proxy.process_new(Box::new(stream), &shutdown).await;
    Ok(())
}

struct Hooks {
    shards: Vec<(String, SocketAddr)>,
    scheme: &'static str,
}

#[async_trait]
impl ProxyHttp for Hooks {
    /// The index of the request's shard.
    type CTX = usize;

    fn new_ctx(&self) -> usize {
        0
    }

    fn init_downstream_modules(&self, _modules: &mut HttpModules) {}

    async fn upstream_peer(&self, session: &mut Session, shard: &mut usize) -> pingora::Result<Box<HttpPeer>> {
        let query = session.req_header().uri.query().unwrap_or_default();
        let room = query.split('&').find_map(|pair| pair.strip_prefix("room="));
        let [hash, ..] = BuildHasherDefault::<DefaultHasher>::new().hash_one(room).to_le_bytes();

        *shard = usize::from(hash) % self.shards.len();
        Ok(Box::new(HttpPeer::new(self.shards[*shard].1, false, String::new())))
    }

    async fn upstream_request_filter(
        &self,
        _session: &mut Session,
        request: &mut RequestHeader,
        _shard: &mut usize,
    ) -> pingora::Result<()> {
        // The benchmark's clients are local.
        request.insert_header("X-Forwarded-For", "127.0.0.1")?;
        request.insert_header("X-Real-IP", "127.0.0.1")?;
        request.insert_header("X-Forwarded-Proto", self.scheme)?;

        match request.headers.get("host").cloned() {
            Some(host) => request.insert_header("X-Forwarded-Host", host),
            None => Ok(()),
        }
    }

    async fn response_filter(
        &self,
        _session: &mut Session,
        response: &mut ResponseHeader,
        shard: &mut usize,
    ) -> pingora::Result<()> {
        response.insert_header("X-Jitsi-Shard", &self.shards[*shard].0)
    }
}

#[derive(Debug)]
struct TlsSocket(TlsStream<TcpStream>);

impl VirtualSocket for TlsSocket {
    fn set_socket_option(&self, _option: VirtualSockOpt) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for TlsSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for TlsSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
