//! `roompin-proxy link`: serves the ports of a Compose host on its private address.
//!
//! Docker cannot publish a port on an address that does not exist yet, such as that of a VPN, and does not try again.
//! The containers therefore publish their ports on the loopback address. This process runs in the host's network, and
//! passes on the connections of the other hosts.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    net::{IpAddr, SocketAddr},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use clap::Args;
use proxy_base::socket_options::reset_on_close;
use tokio::{
    net::{TcpListener, TcpStream},
    signal::unix::{SignalKind, signal},
};

use super::EXIT_UNAVAILABLE;
use crate::app;

/// Delay after a failed `accept`, which usually means that no file descriptor is left.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(super) struct Link {
    /// This host's private address, which need not exist yet.
    #[arg(long, value_name = "IP")]
    address: IpAddr,
    /// The host to which the connections are passed. A name is resolved for each of them.
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    target: Arc<str>,
    /// A host that may connect, and the port at which it may.
    #[arg(value_name = "IP:PORT", required = true)]
    clients: Vec<SocketAddr>,
}

/// Runs until SIGTERM.
pub(super) fn run(link: Link, err: &mut impl Write) -> ExitCode {
    app::raise_file_limit();

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let Err(error) = runtime.context("failed to start the async runtime").and_then(|it| it.block_on(serve(link)))
    else {
        return ExitCode::SUCCESS;
    };

    let _ = writeln!(err, "{error:#}");
    ExitCode::from(EXIT_UNAVAILABLE)
}

async fn serve(Link { address, target, clients }: Link) -> anyhow::Result<()> {
    let mut stop = signal(SignalKind::terminate())?;
    let clients: Arc<[SocketAddr]> = clients.into();

    for port in clients.iter().map(SocketAddr::port).collect::<BTreeSet<_>>() {
        let address = SocketAddr::new(address, port);
        let listener = common::net::listen_with(address, true).with_context(|| format!("binding {address}"))?;
        tokio::spawn(accept(listener, port, Arc::clone(&target), Arc::clone(&clients)));
    }

    stop.recv().await;
    Ok(())
}

async fn accept(listener: TcpListener, port: u16, target: Arc<str>, clients: Arc<[SocketAddr]>) {
    loop {
        match listener.accept().await {
            Ok((client, from)) if clients.contains(&SocketAddr::new(from.ip(), port)) => {
                tokio::spawn(pass_on(client, Arc::clone(&target), port));
            }
            Ok((stranger, _)) => reset_on_close(&stranger, true),
            Err(_) => tokio::time::sleep(ACCEPT_DELAY).await,
        }
    }
}

/// A failure resets both connections, so that neither end takes a part of a message for the whole.
async fn pass_on(mut client: TcpStream, target: Arc<str>, port: u16) {
    let Ok(mut server) = TcpStream::connect((&*target, port)).await else {
        return reset_on_close(&client, true);
    };

    if copy(&mut client, &mut server).await.is_err() {
        reset_on_close(&client, true);
        reset_on_close(&server, true);
    }
}

async fn copy(client: &mut TcpStream, server: &mut TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(client, server).await.map(drop)
}
