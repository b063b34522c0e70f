//! Discovery of bridges by polling DNS or `roompin-controller machines`.

use std::{
    collections::BTreeMap,
    error::Error,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use proxy_config::{DnsSource, MachinesSource, loops_back_to};
use proxy_routing::shards::discovery::{
    DiscoveryError, DiscoveryEvent, DiscoveryEvents, ProblemLog, Resolved, Targets,
};
use router_core::media::BridgeName;
use serde::Deserialize;
use tokio::{sync::mpsc, time::sleep};

use super::known::Candidates;

/// Timeout for a request to `roompin-controller machines`, from connecting to the end of the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response. A bridge takes about 250 bytes.
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// Maximum number of bridges used from one response.
const MAX_BRIDGES: usize = 4096;
/// Maximum number of characters of a bridge's name that an error message quotes.
const MAX_QUOTED_LENGTH: usize = 80;

/// Handle through which a discovery source sends its bridges and errors to the media router.
#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) name: Arc<str>,
    pub(super) number: usize,
    /// The address on which the media router listens. A bridge at this address is rejected.
    pub(super) listen: SocketAddr,
    pub(super) events: DiscoveryEvents,
    pub(super) outbox: mpsc::Sender<(usize, Candidates)>,
}

impl Reporter {
    /// Sends the bridges of a response to the media router, and reports any problems. After a failed lookup no list is
    /// sent, so the router keeps the source's previous bridges.
    async fn report(&self, log: &mut ProblemLog, result: Result<Resolved, DiscoveryError>) {
        let problems = match result {
            Ok(Resolved { targets, negative, mut problems }) => {
                let count = targets.len();
                let candidates = candidates(targets, self.listen, &mut problems);
                if !negative {
                    (self.events)(DiscoveryEvent::Answered { source: Arc::clone(&self.name), shards: count });
                }
                let _ = self.outbox.send((self.number, candidates)).await;
                problems
            }
            Err(error) => vec![error],
        };

        log.report(problems.iter().map(ToString::to_string).collect(), &self.name);
        for error in problems {
            (self.events)(DiscoveryEvent::Failed { source: Arc::clone(&self.name), error });
        }
    }
}

/// Polls a DNS SRV name. Each record yields one bridge, whose name is the first DNS label of the record's target.
pub(super) async fn dns(source: DnsSource, reporter: Reporter) {
    let mut targets = Targets::new(source);
    let mut log = ProblemLog::default();

    loop {
        let (mut result, wait) = targets.resolve().await;
        for (name, _) in result.iter_mut().flat_map(|resolved| &mut resolved.targets) {
            name.truncate(name.find('.').unwrap_or(name.len()));
        }

        reporter.report(&mut log, result).await;
        sleep(wait).await;
    }
}

/// Polls the `GET /v1/bridges` endpoint of `roompin-controller machines`.
pub(super) async fn machines(source: MachinesSource, reporter: Reporter) {
    let url = format!("http://{}/v1/bridges", source.address);
    let mut log = ProblemLog::default();
    let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    let client = match client.timeout(REQUEST_TIMEOUT).build() {
        Ok(client) => client,
        Err(error) => {
            return reporter.report(&mut log, Err(DiscoveryError::Setup { name: url, why: error.to_string() })).await;
        }
    };

    loop {
        let result = fetch(&client, &url).await.and_then(|body| {
            parse(&body, &source).map_err(|error| {
                // Report only the line number, because the JSON error's message could quote the whole response.
                let why = format!("the response is not a list of bridges (line {})", error.line());
                DiscoveryError::Transport { query: url.clone(), why }
            })
        });
        reporter.report(&mut log, result).await;
        sleep(source.interval).await;
    }
}

async fn fetch(client: &reqwest::Client, url: &str) -> Result<Vec<u8>, DiscoveryError> {
    let failed = |why| DiscoveryError::Transport { query: url.to_owned(), why };
    let request_failed = |error: reqwest::Error| {
        if error.is_timeout() {
            return DiscoveryError::Timeout { query: url.to_owned() };
        }
        let cause = std::iter::successors(error.source(), |&cause| cause.source()).last();
        failed(cause.map_or_else(|| error.to_string(), ToString::to_string))
    };

    let mut response = client.get(url).send().await.map_err(request_failed)?;
    if !response.status().is_success() {
        let status = response.status().as_u16();
        return Err(failed(format!("status {status}; expected the status port of roompin-controller machines")));
    }

    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(request_failed)? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(failed(format!("the response is larger than {}MiB", MAX_RESPONSE_BYTES >> 20)));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Parses a response to `GET /v1/bridges`. Draining bridges are included, because they still have conferences.
fn parse(body: &[u8], source: &MachinesSource) -> serde_json::Result<Resolved> {
    #[derive(Deserialize)]
    struct List {
        bridges: Vec<Bridge>,
    }
    #[derive(Deserialize)]
    struct Bridge {
        name: String,
        group: String,
        address: Option<IpAddr>,
    }

    let targets = (serde_json::from_slice::<List>(body)?.bridges.into_iter())
        .filter(|bridge| source.groups.is_empty() || source.groups.contains(&bridge.group))
        .map(|bridge| (bridge.name, Vec::from_iter(bridge.address.map(|ip| SocketAddr::new(ip, source.port)))));
    Ok(Resolved { targets: targets.collect(), ..Resolved::default() })
}

/// Validates the names and addresses of a response, and reports the targets that cannot be used.
fn candidates(
    mut targets: Vec<(String, Vec<SocketAddr>)>,
    listen: SocketAddr,
    problems: &mut Vec<DiscoveryError>,
) -> Candidates {
    if targets.len() > MAX_BRIDGES {
        problems.push(DiscoveryError::TooMany { found: targets.len(), taken: MAX_BRIDGES });
        targets.truncate(MAX_BRIDGES);
    }

    let mut candidates = Candidates::new();
    let mut names = BTreeMap::new();
    for (name, mut addresses) in targets {
        let target: String = name.chars().take(MAX_QUOTED_LENGTH).collect();
        // Drop addresses that could lead back to this router. A packet forwarded to one would loop, and create a new
        // flow on each pass.
        addresses.retain(|address| {
            !address.ip().is_unspecified() && !address.ip().is_multicast() && !loops_back_to(*address, listen)
        });

        match BridgeName::try_from(name) {
            Err(why) => problems.push(DiscoveryError::Name { target, why: format!("the name {why}") }),
            Ok(_) if addresses.is_empty() => problems.push(DiscoveryError::NoAddress { target }),
            Ok(name) => {
                if let Some(other) = names.insert(name.clone(), target.clone()) {
                    let why = format!("has the same ufrag prefix as {other}, so only one of them is reachable");
                    problems.push(DiscoveryError::Name { target, why });
                }
                candidates.extend(addresses.into_iter().map(|address| (name.clone(), address)));
            }
        }
    }

    candidates
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The controller's tests compare its response with the same file.
    const RESPONSE: &str = include_str!("../../../../controller/tests/data/bridges.json");

    /// Returns the candidates and the kinds of the problems.
    fn read(body: &str, groups: &[&str]) -> (Vec<String>, Vec<&'static str>) {
        let (groups, interval) = (groups.iter().map(ToString::to_string).collect(), Duration::ZERO);
        let source = MachinesSource { address: String::new(), groups, port: 10_000, interval, hold_down: interval };
        let (targets, mut problems) = (parse(body.as_bytes(), &source).unwrap().targets, Vec::new());
        let candidates = candidates(targets, "[::]:10000".parse().unwrap(), &mut problems);
        let candidates = candidates.iter().map(|(name, address)| format!("{} {address}", name.as_str()));
        (candidates.collect(), problems.iter().map(DiscoveryError::kind).collect())
    }

    #[test]
    fn response_of_the_controller_is_filtered_by_group() {
        let bridges = vec!["jvb-1 10.0.0.21:10000".to_owned(), "jvb-2 [fd00::22]:10000".to_owned()];
        assert_eq!(read(RESPONSE, &[]), (bridges.clone(), vec!["address"]));
        assert_eq!(read(RESPONSE, &["eu", "asia"]), (bridges, vec![]));
    }

    #[test]
    fn unusable_bridges_do_not_affect_the_others() {
        let bridges =
            [("a b", "10.0.0.1"), ("own", "127.0.0.1"), ("any", "0.0.0.0"), ("j-1", "10.0.0.2"), ("j1", "10.0.0.3")];
        let bridges = bridges.map(|(name, address)| json!({"name": name, "group": "g", "address": address}));
        let (candidates, problems) = read(&json!({"bridges": bridges}).to_string(), &[]);
        assert_eq!(candidates, ["j-1 10.0.0.2:10000", "j1 10.0.0.3:10000"]);
        assert_eq!(problems, ["name", "address", "address", "name"]);
    }
}
