//! A deliberately broken proxy that sends each connection to a random shard. Tests use it to show that split rooms are
//! detected.
//!
//! It takes the same arguments and configuration as Roompin: `roompin-loadtest random-proxy run --config FILE`.

use std::{fs, io, net::SocketAddr, path::Path};

use axum::{Router, routing::get};
use serde::Deserialize;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

/// The subset of Roompin's configuration that this proxy reads.
#[derive(Deserialize)]
struct Config {
    listen: Vec<SocketAddr>,
    shards: Shards,
    admin: Endpoint,
}

#[derive(Deserialize)]
struct Shards {
    #[serde(rename = "static")]
    fixed: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    address: SocketAddr,
}

/// Serves until the process is killed.
pub(crate) async fn serve(file: &Path) -> anyhow::Result<()> {
    let config: Config = serde_saphyr::from_str(&fs::read_to_string(file)?)?;
    let listener = TcpListener::bind(config.listen[0]).await?;
    let admin = TcpListener::bind(config.admin.address).await?;
    tokio::spawn(axum::serve(admin, Router::new().route("/readyz", get("ready"))).into_future());

    let shards = config.shards.fixed;
    loop {
        let (client, _) = listener.accept().await?;
        // Errors are ignored, because the client and the shard already see them.
        tokio::spawn(forward(client, shards[rand::random_range(0..shards.len())].address));
    }
}

async fn forward(mut client: TcpStream, shard: SocketAddr) -> io::Result<()> {
    copy_bidirectional(&mut client, &mut TcpStream::connect(shard).await?).await?;
    Ok(())
}
