//! Starts the TURN server behind the proxies under test.

use std::{net::SocketAddr, path::Path};

use anyhow::ensure;
use tempfile::TempDir;
use testkit::{Port, Process};
use tokio::{net::TcpStream, process::Command};

use super::READY_TIMEOUT;

/// Options that confine coturn to loopback. Authentication is disabled, because it does not involve the proxy.
const OPTIONS: [&str; 16] = [
    "-n",
    "--listening-ip=127.0.0.1",
    "--relay-ip=127.0.0.1",
    "--allow-loopback-peers",
    "--denied-peer-ip=0.0.0.0-255.255.255.255",
    "--allowed-peer-ip=127.0.0.1",
    "--no-auth",
    "--no-udp",
    "--no-tls",
    "--no-dtls",
    "--no-tcp-relay",
    "--no-cli",
    "--relay-threads=1",
    "--log-file=stdout",
    "--pidfile=pid",
    "--db=db",
];

/// A running coturn. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Coturn {
    /// The TCP address, which expects a PROXY header.
    pub(crate) address: SocketAddr,
    _process: Process,
    _dir: TempDir,
    _port: Port,
}

impl Coturn {
    /// Fails with advice if `binary` cannot be run.
    pub(crate) async fn ensure_installed(binary: &Path) -> anyhow::Result<()> {
        ensure!(
            Command::new(binary).arg("--help").output().await.is_ok(),
            "cannot run {}: the TURN rows need coturn (install it, set --coturn, or select other rows with --rows)",
            binary.display()
        );
        Ok(())
    }

    /// Starts coturn and waits until it accepts connections.
    pub(crate) async fn start(binary: &Path) -> anyhow::Result<Self> {
        let (port, dir) = (Port::reserve(), tempfile::tempdir()?);
        let address = port.address();
        // A relative path must not be resolved in the temporary directory.
        let mut command = Command::new(binary.canonicalize().as_deref().unwrap_or(binary));
        command.current_dir(dir.path()).args(OPTIONS).arg(format!("--tcp-proxy-port={}", address.port()));
        let mut process = Process::spawn("coturn", command.into_std())?;
        process.poll(READY_TIMEOUT, async |_| TcpStream::connect(address).await.ok()).await?;
        Ok(Self { address, _process: process, _dir: dir, _port: port })
    }
}
