//! A stub of the bridge: responds to ICE checks, echoes media, and drains and shuts down like jitsi-videobridge.
//!
//! Like the real bridge, it exits at once on SIGTERM, even if it has active calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    env, fs,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use axum::{
    Json, Router, extract,
    routing::{get, post},
};
use clap::Args;
use serde_json::{Value, json};
use testkit::{
    stub::ice,
    xmpp::{self, Stream, signal, xml::Element},
};
use tokio::{
    net::{TcpListener, TcpStream, UdpSocket},
    sync::Mutex,
    time::{Instant, interval, sleep},
};

use super::{Brewery, split};

/// Interval at which the real bridge sends its XMPP presence. Jicofo's view of a bridge lags by up to this time.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum time after which the real bridge expires an endpoint that sends no packets.
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between the last endpoint leaving during a graceful shutdown and the process exit, like the real bridge's
/// `shutting-down-delay`.
const EXIT_DELAY: Duration = Duration::from_secs(60);

#[derive(Args, Debug)]
pub(crate) struct Options {
    #[command(flatten)]
    brewery: Brewery,
    #[arg(long, env = "JVB_AUTH_PASSWORD")]
    password: String,
    #[arg(long, env = "JVB_MUC_NICKNAME")]
    nickname: String,
    #[arg(long, env = "JVB_PORT")]
    port: u16,
    #[arg(long, default_value_t = 8080)]
    rest_port: u16,
    /// Addresses advertised to participants, each with `#port` if the port differs from the local one
    #[arg(long, env = "JVB_ADVERTISE_IPS", value_delimiter = ',')]
    advertise: Vec<String>,
    /// JVM options, of which only the ufrag prefix is used
    #[arg(long, env = "JDK_JAVA_OPTIONS", default_value = "")]
    java_options: String,
}

impl Options {
    /// Returns the ICE candidates. They contain only the advertised addresses, so that a test cannot pass by reaching
    /// the pod directly.
    fn candidates(&self) -> String {
        let with_port = |address: &String| match address.split_once('#') {
            Some((ip, port)) => format!("{ip}:{port}"),
            None => format!("{address}:{}", self.port),
        };
        self.advertise.iter().map(with_port).collect::<Vec<_>>().join(",")
    }

    fn new_ufrag(&self) -> String {
        let prefix =
            self.java_options.split(' ').find_map(|option| option.strip_prefix("-Dvideobridge.ice.ufrag-prefix="));
        format!("{}{:08x}", prefix.unwrap_or_default(), rand::random::<u32>())
    }
}

struct Endpoint {
    ufrag: String,
    /// Source addresses of binding requests with this ufrag.
    checked: BTreeSet<SocketAddr>,
    /// The first source address that responded to a connectivity check. It never changes, because the real bridge does
    /// not follow a client to another address either.
    selected: Option<SocketAddr>,
    last_packet: Instant,
}

#[derive(Default)]
struct State {
    endpoints: BTreeMap<String, Endpoint>,
    xmpp_connected: bool,
    drain: bool,
    graceful_shutdown: bool,
    shutting_down: bool,
}

type Shared = Arc<Mutex<State>>;

/// Runs until a shutdown is complete.
pub(crate) async fn run(options: Options) -> anyhow::Result<bool> {
    let state = Shared::default();
    let socket = UdpSocket::bind(("0.0.0.0", options.port)).await?;
    let server = axum::serve(TcpListener::bind(("0.0.0.0", options.rest_port)).await?, routes(state.clone()));
    let signalling = async {
        loop {
            let stream = options.brewery.join("jvb", &options.password, &options.nickname).await;
            state.lock().await.xmpp_connected = true;
            let Err(error) = session(stream, &options, &state).await;
            state.lock().await.xmpp_connected = false;
            tracing::warn!("XMPP connection lost: {error:#}");
        }
    };
    tokio::select! {
        result = server => Ok(result.map(|()| false)?),
        Err(error) = media(&socket, &state) => Err(error),
        never = signalling => never,
        () = lifetime(&state) => Ok(true),
    }
}

fn routes(state: Shared) -> Router {
    type Extracted = extract::State<Shared>;
    let shutdown = async |state: Extracted, Json(body): Json<Value>| {
        let mut state = state.lock().await;
        if body["graceful-shutdown"] == true || body["graceful-shutdown"] == "true" {
            state.graceful_shutdown = true;
            state.shutting_down |= state.endpoints.is_empty();
        } else {
            state.shutting_down = true;
        }
    };
    Router::new()
        .route("/about/health", get(async || ()))
        .route("/about/version", get(async || Json(json!({ "name": "stub" }))))
        .route("/colibri/stats", get(async |state: Extracted| Json(state.lock().await.stats())))
        .route("/colibri/drain/enable", post(async |state: Extracted| state.lock().await.drain = true))
        .route("/colibri/drain/disable", post(async |state: Extracted| state.lock().await.drain = false))
        .route("/colibri/shutdown", post(shutdown))
        .with_state(state)
}

/// Expires idle endpoints, and returns when the process is due to exit.
async fn lifetime(state: &Shared) {
    let mut ticks = interval(Duration::from_secs(1));
    while !state.lock().await.shutting_down {
        ticks.tick().await;
        let mut state = state.lock().await;
        state.endpoints.retain(|_, endpoint| endpoint.last_packet.elapsed() < ENDPOINT_TIMEOUT);
        state.shutting_down |= state.graceful_shutdown && state.endpoints.is_empty();
    }
    sleep(EXIT_DELAY).await;
}

async fn session(mut stream: Stream<TcpStream>, options: &Options, state: &Shared) -> anyhow::Result<Infallible> {
    let occupant = format!("{}/{}", options.brewery.jid(), options.nickname);
    let mut ticks = interval(PRESENCE_INTERVAL);
    loop {
        let output = tokio::select! {
            _ = ticks.tick() => Some(xmpp::presence(&occupant, &state.lock().await.status())),
            stanza = stream.receive() => {
                let stanza = stanza?;
                state.lock().await.on_stanza(&stanza, options)
            }
        };
        if let Some(stanza) = output {
            stream.send(&stanza).await?;
        }
    }
}

async fn media(socket: &UdpSocket, state: &Shared) -> anyhow::Result<Infallible> {
    let mut buffer = [0; 2048];
    loop {
        let (length, source) = socket.recv_from(&mut buffer).await?;
        let output = state.lock().await.on_packet(&buffer[..length], source);
        for packet in output {
            if let Err(error) = socket.send_to(&packet, source).await {
                tracing::warn!(%source, %error, "sending a packet failed");
            }
        }
    }
}

/// With `STUB_NODE_LOAD`, returns the load of the whole machine, as a bridge does unless it measures its packet rate.
fn node_load() -> Option<f64> {
    env::var_os("STUB_NODE_LOAD")?;
    if env::var("_JAVA_OPTIONS").is_ok_and(|options| options.contains("load-measurement=packet-rate")) {
        return None;
    }

    fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse::<f64>().ok().map(|load| load.min(1.1))
}

impl State {
    fn conferences(&self) -> BTreeSet<&str> {
        self.endpoints.keys().map(|endpoint| split(endpoint).0).collect()
    }

    fn stats(&self) -> Value {
        let endpoints = self.endpoints.len();
        json!({
            "conferences": self.conferences().len(),
            "participants": endpoints,
            "endpoints": endpoints,
            "local_endpoints": endpoints,
            "stress_level": node_load().unwrap_or(endpoints as f64 / 100.0),
            "drain": self.drain,
            "graceful_shutdown": self.graceful_shutdown,
            "shutting_down": self.shutting_down,
            "muc_clients_connected": u8::from(self.xmpp_connected),
            "healthy": true,
        })
    }

    /// Returns the payload of the bridge's presence stanza.
    fn status(&self) -> String {
        let flags = [
            ("drain", self.drain),
            ("graceful_shutdown", self.graceful_shutdown),
            ("shutting_down", self.shutting_down),
        ];
        signal("stats", &flags.map(|(name, set)| (name, if set { "true" } else { "false" })))
    }

    /// Handles a request from Jicofo, and returns the response.
    fn on_stanza(&mut self, stanza: &Element, options: &Options) -> Option<String> {
        if stanza.attribute("type") != Some("chat") {
            return None;
        }

        let request = stanza.children.first()?;
        let id = request.attribute("endpoint")?;
        let response = match request.name.as_str() {
            "allocate" if self.graceful_shutdown && !self.conferences().contains(split(id).0) => {
                signal("refused", &[("endpoint", id)])
            }
            "allocate" => {
                let (ufrag, candidates) = (options.new_ufrag(), options.candidates());
                let response = signal("allocated", &[("endpoint", id), ("ufrag", &ufrag), ("candidates", &candidates)]);
                let endpoint =
                    Endpoint { ufrag, checked: BTreeSet::new(), selected: None, last_packet: Instant::now() };
                self.endpoints.insert(id.to_owned(), endpoint);
                response
            }
            "expire" => {
                self.endpoints.remove(id);
                return None;
            }
            _ => return None,
        };
        Some(xmpp::message(stanza.attribute("from")?, "chat", &response))
    }

    /// Handles a datagram, and returns the datagrams to send back to its source.
    fn on_packet(&mut self, packet: &[u8], source: SocketAddr) -> Vec<Vec<u8>> {
        let check = ice::username(packet).and_then(|username| username.split_once(':'));
        let endpoint = self.endpoints.values_mut().find(|endpoint| match check {
            Some((ufrag, _)) => endpoint.ufrag == ufrag,
            None => endpoint.checked.contains(&source),
        });
        let Some(endpoint) = endpoint.filter(|endpoint| endpoint.selected.is_none_or(|selected| selected == source))
        else {
            return Vec::new();
        };
        endpoint.last_packet = Instant::now();
        if let Some((local, remote)) = check {
            endpoint.checked.insert(source);
            vec![ice::success(packet), ice::request(&format!("{remote}:{local}"))]
        } else if ice::is_success(packet) {
            endpoint.selected = Some(source);
            Vec::new()
        } else {
            endpoint.selected.map(|_| packet.to_vec()).into_iter().collect()
        }
    }
}
