//! The `roompin-proxy upgrade` command, with which an operator or `systemctl reload` requests an upgrade and waits for
//! it.

use std::{io, path::Path, time::Duration};

use tokio::net::UnixStream;

use super::{
    wire,
    wire::{Intent, Message},
};

/// Timeout for the result, which exceeds the maximum duration of an upgrade.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);

/// Requests an upgrade from the process serving at `socket` and waits for it. Returns the PID of the new process, or
/// `None` if `if_needed` is set and a reload was enough.
///
/// # Errors
/// Returns the reason why the upgrade failed. The old process then keeps serving.
pub(crate) fn upgrade(socket: &Path, if_needed: bool) -> Result<Option<u32>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let response = runtime
        .and_then(|runtime| runtime.block_on(wire::within(RESPONSE_TIMEOUT, request_upgrade(socket, if_needed))));

    match response {
        Ok(Message::Done { pid }) => Ok(Some(pid)),
        Ok(Message::Reloaded) => Ok(None),
        Ok(Message::No(why)) => Err(why),
        Ok(_) => Err("unexpected response from the running process".into()),
        Err(error) => Err(format!("{}: {error}", socket.display())),
    }
}

async fn request_upgrade(socket: &Path, if_needed: bool) -> io::Result<Message> {
    let mut stream = UnixStream::connect(socket).await?;
    let version = env!("CARGO_PKG_VERSION").into();
    let request = Message::Hello {
        protocol: wire::PROTOCOL,
        version,
        wants: Intent::Upgrade,
        room_key: 0,
        if_needed,
        takes_sections: false,
    };

    wire::send(&mut stream, &request).await?;
    wire::receive_message(&mut stream).await
}
