//! Calls whose participants continuously exchange chat messages and media. Any loss is recorded in `Site::fault` and
//! fails the scenario.

mod media;
mod participant;
mod session;

use std::{
    cell::Cell,
    net::SocketAddr,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use tokio::time::{sleep, timeout};

use self::participant::{Invite, Participant};
use crate::{
    ingress::Ingress,
    site::{Fault, Site},
};

const NEW_ROOM_TIMEOUT: Duration = Duration::from_secs(15);

/// A room with two participants.
pub(crate) struct Call<'a> {
    /// The shard, image tag and bridge that the call started on.
    pub(crate) invite: Invite,
    /// The address that media is sent to.
    pub(crate) media_address: SocketAddr,
    site: &'a Site,
    ingress: Ingress,
    room: String,
    participants: [Participant; 2],
}

fn unique(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("{prefix}{}", NEXT.fetch_add(1, Relaxed))
}

impl<'a> Call<'a> {
    /// Starts a call in a new room, and waits until messages and media flow.
    pub(crate) async fn start(site: &'a Site) -> Self {
        let (ingress, room) = (site.ingress().await, unique("room"));
        let participants = [(); 2].map(|()| Participant::join(&ingress, &room, unique("user"), &site.fault));
        exchange(site, &room, &participants.each_ref()).await;
        let status = participants[0].status();
        let (invite, media_address) = (status.invite.unwrap(), status.media.address.unwrap());
        site.log(&format!("{room} is on {} and {}, with media at {media_address}", invite.shard, invite.bridge));
        Self { invite, media_address, site, ingress, room, participants }
    }

    /// Starts calls until one is placed on `shard`, and ends the others.
    pub(crate) async fn start_on(site: &'a Site, shard: &str) -> Self {
        Self::start_until(site, &format!("a call on {shard}"), |invite| invite.shard == shard).await
    }

    /// Starts calls until one is placed on a bridge other than `bridge`. Jicofo keeps using a draining bridge until
    /// another bridge has joined the brewery room, which can be seconds after the new bridge's pod is ready.
    pub(crate) async fn start_avoiding(site: &'a Site, bridge: &str) -> Self {
        Self::start_until(site, &format!("a call on a bridge other than {bridge}"), |invite| invite.bridge != bridge)
            .await
    }

    async fn start_until(site: &'a Site, what: &str, accept: impl Fn(&Invite) -> bool) -> Self {
        site.wait_for(what, async || {
            let call = Self::start(site).await;
            if accept(&call.invite) {
                return Some(call);
            }
            call.end().await;
            None
        })
        .await
    }

    /// Asserts that no messages or media were lost so far, and that a new participant meets the others, which shows
    /// that the room is not split.
    pub(crate) async fn verify(&self) {
        let guest = Participant::join(&self.ingress, &self.room, unique("guest"), &self.site.fault);
        let [first, second] = &self.participants;
        exchange(self.site, &self.room, &[first, second, &guest]).await;
        guest.leave().await;
    }

    /// Returns how many times each participant has resumed its session.
    pub(crate) fn resumptions(&self) -> [u32; 2] {
        self.participants.each_ref().map(|participant| participant.status().resumptions)
    }

    /// Stays in the room until `is_over`, and rejoins as a reloaded page does whenever its session or media fail.
    /// Returns the invitation of each stay.
    pub(crate) async fn follow_moves(self, is_over: &Cell<bool>) -> Vec<Invite> {
        let (ingress, room) = (self.ingress.clone(), self.room.clone());
        let mut original = Some(self);
        let mut invites = Vec::new();

        loop {
            let fault = Fault::default();
            let participant = Participant::join(&ingress, &room, unique("user"), &fault);
            if let Some(call) = original.take() {
                call.end().await;
            }

            let is_done = || is_over.get() && participant.status().media.last_echo.is_some();
            while fault.get().is_none() && !is_done() {
                sleep(Duration::from_millis(100)).await;
            }
            invites.push(participant.status().invite.unwrap_or_else(|| panic!("no invitation: {fault:?}")));
            if fault.get().is_none() {
                participant.leave().await;
                return invites;
            }
        }
    }

    /// Leaves the room, after a last check that nothing was lost.
    pub(crate) async fn end(self) {
        exchange(self.site, &self.room, &self.participants.each_ref()).await;
        for participant in self.participants {
            let status = participant.status();
            self.site.log(&format!(
                "{} leaves after {} messages and {} resumptions; {}",
                participant.name, status.sent, status.resumptions, status.media
            ));
            participant.leave().await;
        }
    }
}

/// Opens a new room every second while `work` runs. Each must be entered at the first attempt, and get a bridge.
pub(crate) async fn with_new_rooms(site: &Site, work: impl Future<Output = ()>) {
    let ingress = site.ingress().await;
    let open_room = async || {
        let room = unique("new");
        let user = unique("user");
        ingress.login(&room, &user).await.unwrap_or_else(|error| panic!("cannot open {room}: {error:#}"));

        let participant = Participant::join(&ingress, &room, user, &site.fault);
        while participant.status().invite.is_none() {
            sleep(Duration::from_millis(100)).await;
        }
        participant.leave().await;
    };
    let open_rooms = async {
        loop {
            let (opened, ()) = tokio::join!(timeout(NEW_ROOM_TIMEOUT, open_room()), sleep(Duration::from_secs(1)));
            assert!(opened.is_ok(), "a new room got no bridge: {:?}", site.fault.get());
        }
    };

    tokio::select! {
        () = work => {}
        () = open_rooms => {}
    }
}

/// Waits until every participant has received new media and a new message from every participant.
async fn exchange(site: &Site, room: &str, participants: &[&Participant]) {
    let statuses = || participants.iter().map(|participant| participant.status()).collect::<Vec<_>>();
    let before = statuses();
    site.wait_until(&format!("messages and media in {room}"), async || {
        let now = statuses();
        let mut shards: Vec<_> = now.iter().filter_map(|status| Some(&status.invite.as_ref()?.shard)).collect();
        shards.dedup();
        assert!(shards.len() <= 1, "{room} is split over {shards:?}");
        now.iter().zip(&before).all(|(now, earlier)| {
            let mut senders = participants.iter().zip(&before);
            now.media.last_echo > earlier.media.last_echo
                && senders
                    .all(|(sender, earlier)| now.received.get(&sender.name).is_some_and(|last| *last > earlier.sent))
        })
    })
    .await;
}
