//! A client that joins as Jitsi Meet does.

use std::{collections::BTreeSet, time::Duration};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::{
    prosody::{
        resumption::{PAGE_SCRIPT, ResumableClient},
        xml::Element,
    },
    support::{CONFERENCE, DOMAIN, prosody::token},
};

/// The results of [`Person::enter`].
pub(super) const MODERATOR: &str = "moderator";
pub(super) const PARTICIPANT: &str = "participant";
pub(super) const IN_LOBBY: &str = "registration-required";
pub(super) const NEEDS_PASSWORD: &str = "not-authorized";
pub(super) const NEEDS_HOST: &str = "waiting for a host";
/// The `app_secret` of a site with tokens.
pub(super) const SECRET: &str = "secret";
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which the real client gives up a request to Jicofo.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
const MAX_REQUESTS: usize = 5;
const MUC: &str = "http://jabber.org/protocol/muc";

#[derive(Clone)]
pub(super) struct Login {
    pub(super) domain: &'static str,
    pub(super) token: Option<String>,
}

impl Login {
    pub(super) const ACCOUNT: Self = Self { domain: DOMAIN, token: None };
    pub(super) const GUEST: Self = Self { domain: "guest.meet.test", token: None };

    pub(super) fn with_token(room: &str, context: &Value) -> Self {
        Self { domain: DOMAIN, token: Some(token(SECRET, room, &json!({"context": context}))) }
    }

    async fn connect(&self, base: &str, account: &str, room: &str) -> ResumableClient {
        let query = self.token.as_ref().map(|token| format!("&token={token}")).unwrap_or_default();
        let account = if self.token.is_some() && self.domain == DOMAIN { "" } else { account };

        ResumableClient::log_in_with(base, format!("{account}@{}", self.domain), room.into(), query).await.unwrap()
    }
}

/// A browser, whose machine ID is derived from its name. `ann.1` and `ann.2` are pages of the browser `ann`.
pub(super) struct Person {
    pub(super) client: ResumableClient,
    pub(super) base: String,
    pub(super) name: String,
    pub(super) login: Login,
    pub(super) has_display_name: bool,
    /// The JID of the room to enter.
    pub(super) room: String,
    /// Additional attributes of the request to Jicofo.
    pub(super) request: &'static str,
    /// The stanzas that were read since the last attempt to enter.
    pub(super) seen: Vec<Element>,
}

impl Person {
    pub(super) async fn log_in(base: String, name: &str, room: &str) -> Self {
        Self::log_in_as(base, name, room, Login::ACCOUNT).await
    }

    pub(super) async fn log_in_as(base: String, name: &str, room: &str, login: Login) -> Self {
        let client = login.connect(&base, name, room).await;
        let room = format!("{room}@{CONFERENCE}");

        Self { client, base, name: name.into(), login, has_display_name: true, room, request: "", seen: Vec::new() }
    }

    /// Returns whether Jicofo has opened the room. Like the real client, this asks again while the room is not ready.
    pub(super) async fn ask_jicofo(&mut self) -> bool {
        for _ in 0..MAX_REQUESTS {
            if let Some(is_open) = self.ask_jicofo_once().await {
                return is_open;
            }
            sleep(REQUEST_INTERVAL).await;
        }
        panic!("{} is not ready for {}", self.room, self.name);
    }

    /// Returns whether Jicofo has opened the room, or `None` if the client should ask again.
    pub(super) async fn ask_jicofo_once(&mut self) -> Option<bool> {
        let Self { room, name, request, .. } = self;
        let name = name.split('.').next().unwrap();
        let conference = format!(
            "<conference xmlns='http://jitsi.org/protocol/focus' room='{room}' machine-uid='{name:_<32}' {request}/>"
        );
        let response = self.client.session.send_iq("set", "focus.meet.test", &conference).await.unwrap();

        let ready = response.child("conference").and_then(|conference| conference.attribute("ready"));
        (ready != Some("false")).then(|| response.attribute("type") == Some("result"))
    }

    /// Controls the stand-in for Jicofo.
    pub(super) async fn tell_jicofo(&mut self, command: &str) {
        let request = format!("<{command} xmlns='test' room='{}'/>", self.room);
        self.client.session.send_iq("set", "focus.meet.test", &request).await.unwrap();
    }

    /// Makes Jicofo fail in a room whose clients cannot resume their sessions. They stay connected, and learn of it.
    pub(super) async fn announce_failure(&mut self, command: &str) {
        self.tell_jicofo("end-resumption").await;
        self.tell_jicofo(command).await;
    }

    /// Asks Jicofo for the room and joins it. Returns the role, or the reason for the refusal.
    pub(super) async fn enter(&mut self, password: &str) -> String {
        if !self.ask_jicofo().await {
            return NEEDS_HOST.into();
        }

        self.seen.clear();
        let result = self.join(&self.room.clone(), password).await;
        if result == IN_LOBBY {
            self.join(&self.room.replace("conference", "lobby"), "").await;
        }
        result
    }

    /// Joins a room without asking Jicofo.
    pub(super) async fn join(&mut self, room: &str, password: &str) -> String {
        self.send_join(room, password).await;
        self.join_result(room).await
    }

    /// The first half of [`Self::join`].
    pub(super) async fn send_join(&mut self, room: &str, password: &str) {
        let attributes = format!("to='{room}/{}'", self.name);
        let mut content = format!("<x xmlns='{MUC}'><password>{password}</password></x>{PAGE_SCRIPT}");
        if self.has_display_name {
            content += "<nick xmlns='http://jabber.org/protocol/nick'>Name</nick>";
        }

        self.send("presence", &attributes, &content).await;
    }

    /// The second half of [`Self::join`].
    pub(super) async fn join_result(&mut self, room: &str) -> String {
        let nick = format!("{room}/{}", self.name);
        let is_response = |stanza: &Element| stanza.name == "presence" && stanza.attribute("from") == Some(&nick);
        let presence = self.until("the room's response", is_response).await;
        match presence.child("error") {
            Some(error) => error.children[0].name.clone(),
            None => role(&presence).unwrap().into(),
        }
    }

    /// Returns whether the proxy asks for a rejoin, as opposed to a reload.
    pub(super) async fn is_asked_to_rejoin(&mut self) -> bool {
        self.client.await_rejoin_request(&self.base).await.is_ok()
    }

    /// Starts a new session with a new JID, as after a rejoin or a reload, and enters without a password.
    pub(super) async fn come_back(&mut self) -> String {
        self.reconnect().await;
        self.enter("").await
    }

    /// The first half of [`Self::come_back`].
    pub(super) async fn reconnect(&mut self) {
        let user = format!("anonymous{}", rand::random::<u64>());
        self.client = self.login.connect(&self.base, &user, &self.client.room).await;
        self.seen.clear();
    }

    pub(super) async fn leave(&mut self, status: &str) {
        let nick = self.nick();
        self.send("presence", &format!("to='{nick}' type='unavailable'"), &format!("<status>{status}</status>")).await;
        self.until_left(&nick).await;
    }

    pub(super) async fn until_left(&mut self, nick: &str) {
        let has_left = |stanza: &Element| {
            stanza.attribute("from") == Some(nick) && stanza.attribute("type") == Some("unavailable")
        };
        self.until("a departure", has_left).await;
    }

    /// Returns the occupant JID.
    pub(super) fn nick(&self) -> String {
        format!("{}/{}", self.room, self.name)
    }

    /// Reads everything that the shard has sent so far. Nagle's algorithm can delay it beyond the feed.
    pub(super) async fn catch_up(&mut self) {
        self.client.occupants().await.unwrap();
    }

    /// Changes a role or an affiliation, and returns whether that was allowed.
    pub(super) async fn administer(&mut self, item: &str) -> bool {
        let query = format!("<query xmlns='{MUC}#admin'><item {item}/></query>");
        self.client.session.send_iq("set", &self.room, &query).await.unwrap().attribute("type") == Some("result")
    }

    /// Gives another participant an affiliation, and returns whether that was allowed.
    pub(super) async fn affiliate(&mut self, other: &Self, affiliation: &str) -> bool {
        let (account, _) = other.client.jid.split_once('/').unwrap();
        self.administer(&format!("jid='{account}' affiliation='{affiliation}'")).await
    }

    /// Returns the names of the room's moderators, without Jicofo. Only a moderator can request them.
    pub(super) async fn moderators(&mut self) -> BTreeSet<String> {
        let query = format!("<query xmlns='{MUC}#admin'><item role='moderator'/></query>");
        let response = self.client.session.send_iq("get", &self.room, &query).await.unwrap();

        let items = &response.child("query").unwrap_or_else(|| panic!("{} is no moderator", self.name)).children;
        items.iter().filter_map(|item| item.attribute("nick")).filter(|nick| *nick != "focus").map(Into::into).collect()
    }

    /// Sends a command to Jitsi's moderation.
    pub(super) async fn moderate(&mut self, attributes: &str) {
        self.send("message", "to='moderation.meet.test'", &format!("<av_moderation {attributes}/>")).await;
    }

    pub(super) async fn send(&mut self, name: &str, attributes: &str, content: &str) {
        self.client
            .session
            .send(&format!("<{name} xmlns='jabber:client' {attributes}>{content}</{name}>"))
            .await
            .unwrap();
    }

    pub(super) async fn until_moderator(&mut self) {
        let nick = self.nick();
        self.until("the role", |stanza| stanza.attribute("from") == Some(&nick) && role(stanza) == Some(MODERATOR))
            .await;
    }

    /// Waits until the module has published this client's seat in the room, or knows that it waits.
    pub(super) async fn until_announced(&mut self) {
        self.until("the rules", |stanza| stanza.child("rules").is_some()).await;
    }

    /// Returns an attribute of the module's latest announcement, encoded for a URL.
    pub(super) async fn announced(&mut self, name: &str) -> String {
        self.until_announced().await;
        self.has_received("").await;

        let rules = self.seen.iter().rev().find_map(|stanza| stanza.child("rules")).unwrap();
        utf8_percent_encode(rules.attribute(name).unwrap(), NON_ALPHANUMERIC).to_string()
    }

    /// Returns whether the shard has sent `text` by now. Unlike [`Self::has_seen`], this reads what is under way.
    pub(super) async fn has_received(&mut self, text: &str) -> bool {
        let id = rand::random::<u64>().to_string();
        self.send("iq", &format!("type='get' id='{id}' to='{DOMAIN}'"), "<ping xmlns='urn:xmpp:ping'/>").await;
        self.until("the response to a ping", |stanza| stanza.attribute("id") == Some(&id)).await;
        self.has_seen(text)
    }

    pub(super) fn has_seen(&self, text: &str) -> bool {
        format!("{:?}", self.seen).contains(text)
    }

    pub(super) async fn until(&mut self, what: &str, matches: impl Fn(&Element) -> bool) -> Element {
        loop {
            if let Some(stanza) = self.seen.iter().find(|stanza| matches(stanza)) {
                return stanza.clone();
            }

            let stanza = timeout(STEP_TIMEOUT, self.client.session.receive()).await;
            self.seen.push(stanza.unwrap_or_else(|_| panic!("{} waits for {what}", self.name)).unwrap());
        }
    }
}

fn role(presence: &Element) -> Option<&str> {
    presence.children.iter().find_map(|x| x.child("item")?.attribute("role"))
}
