//! A client for HAProxy's runtime API.

use std::{io, path::Path, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    time::timeout,
};

/// Timeout for one runtime API command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a runtime API response.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// Sends a command to HAProxy's runtime API and returns the response.
///
/// # Errors
/// Fails on a socket error or timeout.
pub async fn send_command(socket: &Path, command: &str) -> io::Result<String> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(format!("{command}\n").as_bytes()).await?;
        let mut response = String::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await?;
        Ok(response)
    };
    timeout(COMMAND_TIMEOUT, exchange).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
}
