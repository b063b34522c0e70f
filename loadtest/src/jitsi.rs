//! Stubs of Jicofo and the bridge for the shard images of `make e2e`.
//!
//! They read the variables of the official images, serve the REST routes that the controller and the pods' hooks use,
//! and find each other in Prosody's brewery room. Their signalling is a small substitute for Colibri and Jingle:
//!
//! | from | to | element |
//! |---|---|---|
//! | participant | Jicofo | `<conference room>` |
//! | Jicofo | bridge | `<allocate endpoint>`, `<expire endpoint>` |
//! | bridge | Jicofo | `<allocated endpoint ufrag candidates>`, `<refused endpoint>`, and `<stats>` in its presence |
//! | Jicofo | participant | `<invite shard tag bridge ufrag candidates>` |
//!
//! An endpoint is identified by the participant's occupant JID, `room@service/nickname`.

pub(crate) mod bridge;
pub(crate) mod jicofo;

use std::time::Duration;

use clap::Args;
use testkit::xmpp::{self, Stream};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The shard's Prosody and its brewery room.
#[derive(Args, Debug)]
struct Brewery {
    #[arg(long, env = "XMPP_SERVER")]
    server: String,
    #[arg(long, env = "XMPP_AUTH_DOMAIN")]
    auth_domain: String,
    #[arg(long, env = "XMPP_INTERNAL_MUC_DOMAIN")]
    muc_domain: String,
    #[arg(long, env = "JVB_BREWERY_MUC")]
    room: String,
}

impl Brewery {
    fn jid(&self) -> String {
        format!("{}@{}", self.room, self.muc_domain)
    }

    /// Logs in and joins the room, retrying until that succeeds.
    async fn join(&self, user: &str, password: &str, nickname: &str) -> Stream<TcpStream> {
        let attempt = async || {
            // The image's Prosody serves WebSockets on the client port, so that one client implementation suffices.
            let address = format!("{}:5222", self.server);
            let url = format!("ws://{address}/xmpp-websocket");
            let connection = TcpStream::connect(address).await?;
            let mut stream = Stream::login(connection, &url, user, &self.auth_domain, password).await?;
            stream.bind(nickname).await?;
            stream.send(&xmpp::join(&format!("{}/{nickname}", self.jid()))).await?;
            anyhow::Ok(stream)
        };
        loop {
            match timeout(LOGIN_TIMEOUT, attempt()).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(stream) => return stream,
                Err(error) => tracing::warn!("XMPP login failed, retrying: {error:#}"),
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Splits an occupant JID into the room's JID and the nickname.
fn split(occupant: &str) -> (&str, &str) {
    occupant.split_once('/').unwrap_or((occupant, ""))
}
