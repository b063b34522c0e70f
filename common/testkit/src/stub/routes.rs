//! The stub's HTTP routes.

use std::{sync::LazyLock, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, upgrade::OnUpgrade};
use tokio::sync::mpsc;

use super::{
    application,
    feed::{self, FEED_HEADER},
    protocol::{HOLD_PARAM, JITSI_HEADER, MAX_RESPONSE_BYTES, RESPONSE_SIZE_PARAM, SHARD_HEADER},
    response::{Body, plain, typed},
    state::State,
    tunnel,
};

/// Maximum size of a request body. XMPP stanzas over BOSH are much smaller.
const MAX_BODY: usize = 1 << 20;

/// Shared buffer from which large response bodies are sliced, to avoid allocations. It is never written, so it maps to
/// the kernel's zero page and is cheap to send.
static ZEROS: LazyLock<Bytes> = LazyLock::new(|| vec![0; MAX_RESPONSE_BYTES].into());

/// Handles one request. An accepted WebSocket upgrade is passed to `tunnels`.
pub(super) async fn respond(
    request: Request<Incoming>,
    state: &State,
    tunnels: &mpsc::Sender<OnUpgrade>,
) -> Response<Body> {
    state.record_request(parameter(request.uri().query().unwrap_or_default(), "room"));
    let (delay, failure, prosody, jitsi_header) = {
        let settings = state.settings();
        (settings.delay, settings.failure, settings.prosody, settings.jitsi_header)
    };
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    let mut response = match failure {
        Some(status) => plain(status, format!("{}: simulated failure\n", state.name)),
        None if !prosody && is_prosody_path(request.uri().path()) => {
            plain(StatusCode::BAD_GATEWAY, "Prosody is down\n")
        }
        None => route(request, state, tunnels).await,
    };
    response.headers_mut().insert(SHARD_HEADER, state.header.clone());
    if jitsi_header {
        response.headers_mut().insert(JITSI_HEADER, state.header.clone());
    }
    response
}

async fn route(request: Request<Incoming>, state: &State, tunnels: &mpsc::Sender<OnUpgrade>) -> Response<Body> {
    let path = request.uri().path().to_owned();
    let name = &state.name;
    // Route by the last path segment, because a tenant may precede the endpoint.
    match path.rsplit('/').next().unwrap_or_default() {
        "xmpp-websocket" => tunnel::accept(request, tunnels).unwrap_or_else(|refusal| *refusal),
        _ if path.starts_with("/colibri-ws/") => tunnel::accept(request, tunnels).unwrap_or_else(|refusal| *refusal),
        "http-bind" if request.headers().contains_key(FEED_HEADER) && state.settings().feed => {
            feed::respond(request, name).await
        }
        "http-bind" => bosh(request, state).await,
        "config.js" => {
            typed("application/javascript", format!("var config = {{ deploymentInfo: {{ shard: '{name}' }} }};\n"))
        }
        _ if matches!(path.as_str(), "/about/health" | "/_health") => plain(StatusCode::OK, "OK"),
        "_unlock" => {
            let bytes = parameter(request.uri().query().unwrap_or_default(), RESPONSE_SIZE_PARAM);
            let bytes = bytes.and_then(|bytes| bytes.parse::<usize>().ok()).filter(|&bytes| bytes <= ZEROS.len());
            plain(StatusCode::OK, bytes.map_or_else(|| "OK".into(), |bytes| ZEROS.slice(..bytes)))
        }
        "v1" if path.ends_with("/conference-request/v1") => {
            typed("application/json", format!("{{\"ready\":true,\"shard\":\"{name}\"}}\n"))
        }
        "_head" => plain(StatusCode::OK, head(&request)),
        _ if !matches!(*request.method(), Method::GET | Method::HEAD) => {
            plain(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are allowed\n")
        }
        _ if state.settings().application => application::respond(&request),
        _ => page(name, &path),
    }
}

/// Returns whether a real shard's web server would forward this path to Prosody.
fn is_prosody_path(path: &str) -> bool {
    ["/http-bind", "/xmpp-websocket", "/conference-request/v1"].iter().any(|end| path.ends_with(end))
}

/// Formats the request head as received, so that tests can check what the proxy forwarded.
fn head(request: &Request<Incoming>) -> String {
    let mut text = format!("{} {}\n", request.method(), request.uri());
    for (name, value) in request.headers() {
        text.push_str(&format!("{name}: {}\n", String::from_utf8_lossy(value.as_bytes())));
    }
    text
}

fn page(name: &str, path: &str) -> Response<Body> {
    let path = path.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    typed(
        "text/html; charset=utf-8",
        format!(
            "<!doctype html>\n<html lang=\"en\"><title>{name}</title>\n<h1>{name}</h1>\n<p>A stub shard served <code>{path}</code>.</p>\n</html>\n"
        ),
    )
}

/// Handles a minimal subset of BOSH. A session belongs to the shard that opened it, and any other shard responds with
/// `item-not-found`, like Prosody. Unlike Prosody, the stub holds a request open only on demand.
async fn bosh(request: Request<Incoming>, state: &State) -> Response<Body> {
    if let Some(Ok(seconds)) = parameter(request.uri().query().unwrap_or_default(), HOLD_PARAM).map(str::parse) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }
    let name = &state.name;
    if request.method() != Method::POST {
        return typed("text/html; charset=utf-8", format!("<p>BOSH of the stub shard {name}: POST here.</p>\n"));
    }
    let body = match Limited::new(request.into_body(), MAX_BODY).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return plain(StatusCode::BAD_REQUEST, format!("{error}\n")),
    };
    let body = String::from_utf8_lossy(&body);
    let attributes = match attribute(&body, "sid") {
        None => format!("sid='{}' wait='60' hold='1'", state.new_session()),
        Some(sid) if !state.knows_session(sid) => "type='terminate' condition='item-not-found'".to_owned(),
        Some(_) if attribute(&body, "type") == Some("terminate") => "type='terminate'".to_owned(),
        Some(sid) => format!("sid='{sid}'"),
    };
    typed(
        "text/xml; charset=utf-8",
        format!("<body xmlns='http://jabber.org/protocol/httpbind' from='{name}' {attributes}/>"),
    )
}

/// Returns the first value of a query parameter, without decoding it.
fn parameter<'q>(query: &'q str, name: &str) -> Option<&'q str> {
    query.split('&').find_map(|pair| pair.split_once('=').filter(|(key, _)| *key == name).map(|(_, value)| value))
}

/// Returns an attribute of the root element. This is not a full XML parser, but suffices for this crate's BOSH bodies.
pub(crate) fn attribute<'b>(body: &'b str, name: &str) -> Option<&'b str> {
    let element = &body[..body.find('>')?];
    element.split_ascii_whitespace().find_map(|word| {
        let value = word.strip_prefix(name)?.strip_prefix('=')?.trim_end_matches('/');
        let quote = value.chars().next().filter(|c| matches!(c, '\'' | '"'))?;
        value[1..].strip_suffix(quote)
    })
}
