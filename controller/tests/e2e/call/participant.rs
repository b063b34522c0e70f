//! A simulated participant that joins a room, sends numbered messages, checks the other participants' messages, and
//! starts sending media when Jicofo invites it.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, anyhow, ensure};
use futures_util::future::BoxFuture;
use testkit::xmpp::{self, xml::Element};
use tokio::{
    sync::{oneshot, watch},
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep_until},
};

use super::{media, session::Session};
use crate::{ingress::Ingress, site::Fault};

const MESSAGE_INTERVAL: Duration = Duration::from_millis(500);
/// Time without incoming data after which a connection is considered broken. A working connection delivers at least the
/// echoes of the participant's own messages.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(15);

/// Jicofo's invitation to a bridge.
#[derive(Clone, Debug)]
pub(crate) struct Invite {
    pub(crate) shard: String,
    /// The tag of Jicofo's image.
    pub(crate) tag: String,
    /// The name of the bridge's pod.
    pub(crate) bridge: String,
    pub(super) ufrag: String,
    pub(super) candidates: String,
}

#[derive(Clone, Default)]
pub(super) struct Status {
    pub(super) invite: Option<Invite>,
    /// The number of the last message sent.
    pub(super) sent: u64,
    /// The number of the last message received from each sender.
    pub(super) received: BTreeMap<String, u64>,
    pub(super) resumptions: u32,
    pub(super) media: media::Statistics,
}

/// A simulated participant. Dropping it disconnects without leaving the room.
pub(super) struct Participant {
    pub(super) name: String,
    status: watch::Receiver<Status>,
    leave: oneshot::Sender<()>,
    signalling: JoinSet<()>,
    media: JoinSet<()>,
}

impl Participant {
    pub(super) fn join(ingress: &Ingress, room: &str, name: String, fault: &Fault) -> Self {
        let (sender, status) = watch::channel(Status::default());
        let (leave, left) = oneshot::channel();
        // Media and signalling run in separate tasks, because media continues while signalling reconnects and after
        // signalling has failed.
        let spawn = |work: BoxFuture<'static, anyhow::Result<()>>| {
            let (fault, subject) = (fault.clone(), format!("{name} in {room}"));
            JoinSet::from_iter([async move {
                if let Err(error) = work.await {
                    fault.get_or_init(|| format!("{subject}: {error:#}"));
                }
            }])
        };
        let signalling =
            spawn(Box::pin(run_signalling(ingress.clone(), room.to_owned(), name.clone(), sender.clone(), left)));
        let media = spawn(Box::pin(media::run(sender)));
        Self { name, status, leave, signalling, media }
    }

    pub(super) fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    pub(super) async fn leave(mut self) {
        self.media.shutdown().await;
        let _ = self.leave.send(());
        self.signalling.join_all().await;
    }
}

async fn run_signalling(
    ingress: Ingress,
    room: String,
    name: String,
    status: watch::Sender<Status>,
    mut leave: oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    let (room_jid, focus) = (format!("{room}@muc.{}", ingress.domain), format!("focus@auth.{}/focus", ingress.domain));
    let mut session = Session::open(ingress, room, name.clone()).await?;
    let occupant = format!("{room_jid}/{name}");
    session.send(xmpp::join(&occupant)).await;
    session.send(xmpp::message(&focus, "chat", &xmpp::signal("conference", &[("room", &room_jid)]))).await;
    let mut ticks = interval(MESSAGE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_received = Instant::now();
    // Like Jitsi Meet, send nothing to the room before it has confirmed the join, which the shard module may delay.
    let mut has_joined = false;
    loop {
        let received = tokio::select! {
            received = session.receive() => received,
            () = sleep_until(last_received + RECEIVE_TIMEOUT) => Err(anyhow!("the connection is silent")),
            _ = ticks.tick(), if has_joined => {
                status.send_modify(|status| status.sent += 1);
                let body = format!("<body>{}</body>", status.borrow().sent);
                session.send(xmpp::message(&room_jid, "groupchat", &body)).await;
                continue;
            }
            _ = &mut leave => break,
        };
        match received {
            Ok(element) if element.name == "r" => session.acknowledge().await,
            Ok(element) => {
                has_joined |= element.name == "presence" && element.attribute("from") == Some(occupant.as_str());
                record(&element, &status)?;
            }
            Err(cause) => {
                session.resume(cause).await?;
                status.send_modify(|status| status.resumptions += 1);
            }
        }
        last_received = Instant::now();
    }
    session.close().await;
    Ok(())
}

fn record(stanza: &Element, status: &watch::Sender<Status>) -> anyhow::Result<()> {
    ensure!(stanza.attribute("type") != Some("error"), "received an error: {stanza:?}");
    if let Some(invite) = stanza.child("invite") {
        let [shard, tag, bridge, ufrag, candidates] =
            ["shard", "tag", "bridge", "ufrag", "candidates"].map(|name| invite.attribute(name).unwrap().to_owned());
        status.send_modify(|status| status.invite = Some(Invite { shard, tag, bridge, ufrag, candidates }));
    } else if let Some(body) = stanza.child("body") {
        let (_, sender) = stanza.attribute("from").and_then(|from| from.split_once('/')).context("no sender")?;
        let number = body.text.parse()?;
        let last = status.borrow().received.get(sender).copied();
        ensure!(last.is_none_or(|last| number == last + 1), "message {number} of {sender} followed message {last:?}");
        status.send_modify(|status| _ = status.received.insert(sender.to_owned(), number));
    }
    Ok(())
}
