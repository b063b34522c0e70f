//! A stub of Jicofo: joins conference rooms, assigns their participants to bridges, and serves `/stats`.
//!
//! Unlike Jicofo, it does not invite participants again when their bridge is lost, so a dropped call stays silent.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc};

use axum::{Json, Router, routing::get};
use clap::Args;
use serde_json::{Value, json};
use testkit::xmpp::{self, Stream, signal, xml::Element};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Mutex,
};

use super::{Brewery, split};

const FOCUS: &str = "focus";

#[derive(Args, Debug)]
pub(crate) struct Options {
    #[command(flatten)]
    brewery: Brewery,
    #[arg(long, env = "JICOFO_AUTH_PASSWORD")]
    password: String,
    #[arg(long, env = "DEPLOYMENTINFO_SHARD")]
    shard: String,
    /// The tag of the image, which is reported to participants
    #[arg(long, env = "IMAGE_TAG")]
    tag: String,
}

/// The status in a bridge's last presence.
#[derive(Clone, Copy)]
struct Bridge {
    drain: bool,
    graceful_shutdown: bool,
    shutting_down: bool,
}

#[derive(Default)]
struct State {
    /// Bridges by occupant JID.
    bridges: BTreeMap<String, Bridge>,
    /// For each room, its endpoints and the bridges that they are assigned to.
    conferences: BTreeMap<String, BTreeMap<String, Option<String>>>,
}

/// Runs until the HTTP server fails.
pub(crate) async fn run(options: Options) -> anyhow::Result<bool> {
    let state = Arc::new(Mutex::new(State::default()));
    let shared = state.clone();
    let routes = Router::new().route("/stats", get(move || async move { Json(shared.lock().await.stats()) }));
    let server = axum::serve(TcpListener::bind("0.0.0.0:8888").await?, routes);
    let signalling = async {
        loop {
            let stream = options.brewery.join(FOCUS, &options.password, FOCUS).await;
            let Err(error) = session(stream, &options, &state).await;
            tracing::warn!("XMPP connection lost: {error:#}");
            *state.lock().await = State::default();
        }
    };
    tokio::select! {
        result = server => Ok(result.map(|()| false)?),
        never = signalling => never,
    }
}

async fn session(mut stream: Stream<TcpStream>, options: &Options, state: &Mutex<State>) -> anyhow::Result<Infallible> {
    loop {
        let stanza = stream.receive().await?;
        let mut output = Vec::new();
        let mut state = state.lock().await;
        match (stanza.name.as_str(), stanza.attribute("type")) {
            (_, Some("error")) => tracing::warn!("received an error: {stanza:?}"),
            ("presence", _) => state.on_presence(&stanza, options, &mut output),
            ("message", _) => state.on_message(&stanza, options, &mut output),
            _ => {}
        }
        state.allocate(&mut output);
        drop(state);
        for stanza in output {
            stream.send(&stanza).await?;
        }
    }
}

impl State {
    fn stats(&self) -> Value {
        json!({
            "conferences": self.conferences.len(),
            "participants": self.conferences.values().map(BTreeMap::len).sum::<usize>(),
            "bridge_selector": {
                "bridge_count": self.bridges.len(),
                "operational_bridge_count": self.bridges.len(),
                "in_shutdown_bridge_count": self.bridges.values().filter(|bridge| bridge.graceful_shutdown).count(),
            },
        })
    }

    fn on_presence(&mut self, stanza: &Element, options: &Options, output: &mut Vec<String>) {
        let from = stanza.attribute("from").unwrap_or_default();
        let (room, nickname) = split(from);
        let left = stanza.attribute("type") == Some("unavailable");
        if room == options.brewery.jid() {
            if left {
                self.bridges.remove(from);
            } else if let Some(stats) = stanza.child("stats") {
                let [drain, graceful_shutdown, shutting_down] =
                    ["drain", "graceful_shutdown", "shutting_down"].map(|name| stats.attribute(name) == Some("true"));
                self.bridges.insert(from.to_owned(), Bridge { drain, graceful_shutdown, shutting_down });
            }
        } else if let Some(endpoints) = self.conferences.get_mut(room)
            && nickname != FOCUS
        {
            if !left {
                endpoints.entry(from.to_owned()).or_default();
            } else if let Some(Some(bridge)) = endpoints.remove(from) {
                output.push(xmpp::message(&bridge, "chat", &signal("expire", &[("endpoint", from)])));
            }
            if endpoints.is_empty() {
                self.conferences.remove(room);
                output.push(xmpp::leave(&format!("{room}/{FOCUS}")));
            }
        }
    }

    fn on_message(&mut self, stanza: &Element, options: &Options, output: &mut Vec<String>) {
        let (Some(from), Some(payload)) = (stanza.attribute("from"), stanza.children.first()) else { return };
        let attribute = |name| payload.attribute(name).unwrap_or_default();
        let (room, endpoint) = (attribute("room"), attribute("endpoint"));
        match payload.name.as_str() {
            "conference" if !self.conferences.contains_key(room) => {
                self.conferences.insert(room.to_owned(), BTreeMap::new());
                output.push(xmpp::join(&format!("{room}/{FOCUS}")));
            }
            "allocated" => {
                let invite = [
                    ("shard", options.shard.as_str()),
                    ("tag", &options.tag),
                    ("bridge", split(from).1),
                    ("ufrag", attribute("ufrag")),
                    ("candidates", attribute("candidates")),
                ];
                output.push(xmpp::message(endpoint, "chat", &signal("invite", &invite)));
            }
            "refused" => {
                if let Some(bridge) = self.bridges.get_mut(from) {
                    bridge.graceful_shutdown = true;
                }
                if let Some(bridge) = self.conferences.get_mut(split(endpoint).0).and_then(|all| all.get_mut(endpoint))
                {
                    *bridge = None;
                }
            }
            _ => {}
        }
    }

    /// Assigns a bridge to each endpoint that has none. Like Jicofo with Octo, it uses a bridge that is draining or
    /// shutting down only if there is no other, and otherwise prefers a bridge that already hosts the conference.
    fn allocate(&mut self, output: &mut Vec<String>) {
        for endpoints in self.conferences.values_mut() {
            let in_use = |jid: &String| endpoints.values().flatten().any(|used| used == jid);
            let usable = |(jid, bridge): &(&String, &Bridge)| {
                !bridge.shutting_down && (!bridge.graceful_shutdown || in_use(jid))
            };
            let best = self
                .bridges
                .iter()
                .filter(usable)
                .min_by_key(|(jid, bridge)| (bridge.graceful_shutdown, bridge.drain, !in_use(jid)));
            let Some((jid, _)) = best else { continue };
            for (endpoint, bridge) in endpoints.iter_mut().filter(|(_, bridge)| bridge.is_none()) {
                *bridge = Some(jid.clone());
                output.push(xmpp::message(jid, "chat", &signal("allocate", &[("endpoint", endpoint)])));
            }
        }
    }
}
