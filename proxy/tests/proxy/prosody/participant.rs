//! A simulated conference participant that joins a MUC, tracks its occupants, and reconnects when the connection
//! breaks.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::bail;
use tokio::{
    sync::{Barrier, mpsc, watch},
    task::JoinHandle,
    time::sleep,
};

use super::{
    address::{Spelling, backend_safe, service_url},
    session::{Session, Transport},
    xml::{Element, escape},
};
use crate::support::CONFERENCE;

/// The room that a participant joins, and how it connects.
#[derive(Clone)]
pub(crate) struct ParticipantConfig {
    /// Base URL of the proxy.
    pub(crate) base: String,
    /// The room name as a user types it.
    pub(crate) room: String,
    /// Nickname, unique within the room.
    pub(crate) nick: String,
    /// WebSocket or BOSH.
    pub(crate) transport: Transport,
    /// Encoding of the room name in the URL. `None` omits the room, which has the same effect as a broken pin.
    pub(crate) spelling: Option<Spelling>,
    /// Barrier that the first connection waits on after the TCP handshake and before sending its request.
    pub(crate) start: Option<Arc<Barrier>>,
}

/// A participant's view of its session and room.
#[derive(Clone, Debug, Default)]
pub(crate) struct ParticipantState {
    /// Shard of the current session.
    pub(crate) shard: Option<String>,
    /// `X-Jitsi-Shard` values of the current session.
    pub(crate) shard_headers: Vec<String>,
    /// Whether the MUC has confirmed the join (status 110).
    pub(crate) joined: bool,
    /// Nicknames in the room, including the participant's own.
    pub(crate) occupants: BTreeSet<String>,
    /// Group messages of all sessions, in order.
    pub(crate) messages: Vec<String>,
    /// Number of successful logins. A value of 1 means that the participant has never reconnected.
    pub(crate) sessions: usize,
    /// The most recent connection error, for test failure messages.
    pub(crate) failure: Option<String>,
}

/// A running participant. Dropping it disconnects without leaving the MUC.
pub(crate) struct Participant {
    /// Nick in the room.
    pub(crate) nick: String,
    state: watch::Receiver<ParticipantState>,
    say: mpsc::UnboundedSender<String>,
    task: JoinHandle<()>,
}

impl Participant {
    /// Spawns a participant that joins in the background.
    pub(crate) fn join(config: ParticipantConfig) -> Self {
        let (publish, state) = watch::channel(ParticipantState::default());
        let (say, outgoing) = mpsc::unbounded_channel();
        let nick = config.nick.clone();
        Self { nick, state, say, task: tokio::spawn(run(config, publish, outgoing)) }
    }

    /// Returns the participant's current state.
    pub(crate) fn state(&self) -> ParticipantState {
        self.state.borrow().clone()
    }

    /// Sends a message to the room.
    pub(crate) fn say(&self, text: &str) {
        self.say.send(text.to_owned()).expect("the participant's task runs until it is dropped");
    }
}

impl Drop for Participant {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(
    mut config: ParticipantConfig,
    publish: watch::Sender<ParticipantState>,
    mut outgoing: mpsc::UnboundedReceiver<String>,
) {
    for attempt in 0..u64::MAX {
        let error = match run_session(&mut config, &publish, &mut outgoing).await {
            Ok(never) => match never {},
            Err(error) => error,
        };
        publish.send_modify(|state| {
            state.failure = Some(format!("{error:#}"));
            state.shard = None;
            state.joined = false;
            state.occupants.clear();
        });
        // Reconnect sooner than lib-jitsi-meet, which waits 1.5 s, and without jitter. This puts more stress on the
        // proxy and keeps the test fast.
        sleep(Duration::from_millis(50 + 50 * attempt.min(9))).await;
    }
}

/// Runs one session from connection to disconnection.
async fn run_session(
    config: &mut ParticipantConfig,
    publish: &watch::Sender<ParticipantState>,
    outgoing: &mut mpsc::UnboundedReceiver<String>,
) -> anyhow::Result<std::convert::Infallible> {
    let start = config.start.take();
    let start = async {
        if let Some(barrier) = start {
            barrier.wait().await;
        }
    };
    let room = config.spelling.map(|spelling| (config.room.as_str(), spelling));
    let url = service_url(&config.base, config.transport.endpoint(), room);
    let mut session = Session::connect(config.transport, &url, None, start).await?;
    session.bind().await?;
    let shard = session.shard().await?;
    publish.send_modify(|state| {
        state.sessions += 1;
        state.shard = Some(shard);
        state.shard_headers = session.shard_headers();
    });
    let jid = format!("{}@{CONFERENCE}", backend_safe(&config.room));
    let to = escape(&format!("{jid}/{}", config.nick));
    session
        .send(&format!(
            "<presence xmlns='jabber:client' to='{to}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        ))
        .await?;
    loop {
        tokio::select! {
            Some(text) = outgoing.recv() => {
                let (to, text) = (escape(&jid), escape(&text));
                session
                    .send(&format!("<message xmlns='jabber:client' type='groupchat' to='{to}'><body>{text}</body></message>"))
                    .await?;
            }
            element = session.receive() => {
                let element = element?;
                if element.name == "presence" && element.attribute("type") == Some("error") {
                    bail!("the MUC refused the join: {element:?}");
                }
                let headers = session.shard_headers();
                publish.send_modify(|state| {
                    state.shard_headers = headers;
                    apply_stanza(state, &jid, &element);
                });
            }
        }
    }
}

/// Applies one stanza from the room to the participant's state.
fn apply_stanza(state: &mut ParticipantState, jid: &str, element: &Element) {
    let from = element.attribute("from").unwrap_or_default();
    let Some(nick) = from.strip_prefix(jid).and_then(|rest| rest.strip_prefix('/')) else {
        return;
    };
    match element.name.as_str() {
        "presence" if element.attribute("type") == Some("unavailable") => {
            state.occupants.remove(nick);
        }
        "presence" => {
            state.occupants.insert(nick.to_owned());
            let own = element
                .children
                .iter()
                .flat_map(|child| &child.children)
                .any(|status| status.name == "status" && status.attribute("code") == Some("110"));
            state.joined |= own;
        }
        "message" => state.messages.extend(element.child("body").map(|body| body.text.clone())),
        _ => {}
    }
}
