//! Sends the same requests to HAProxy and to Roompin with the imported configuration, and compares the results.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;

use super::{
    Imported,
    mock::{NAME_HEADER, test_headers},
    site::{Listener, Site, without_lines},
};
use crate::{
    support::{
        TestProxy, haproxy,
        tunnel::TunnelTransport,
        wire::{RawResponse, Wire},
    },
    tls::client::Tls,
};

/// The last bytes of the clients' loopback addresses.
const CLIENTS: [u8; 3] = [1, 2, 130];
/// Headers that describe the connection, or that Roompin adds to every response.
const IGNORED_HEADERS: [&str; 6] =
    ["access-control-expose-headers", "connection", "keep-alive", "date", "x-jitsi-shard", "x-request-id"];

/// What a comparison has shown.
#[derive(Debug)]
pub(super) struct Agreement {
    /// The number of lines that need a decision.
    pub(super) decisions: usize,
    /// Whether the results agreed although all these lines were in effect in HAProxy.
    pub(super) is_exact: bool,
    /// The distinct statuses and backends among the results that agreed.
    pub(super) outcomes: BTreeSet<String>,
}

/// Asserts that both proxies give the same results, or that the decisions explain every difference: the results must
/// agree once the lines that need a decision are removed.
pub(super) async fn assert_agreement(site: &mut Site, original: &str) -> Agreement {
    let requests = Requests::for_configuration(original);
    let (mut text, mut first) = (original.to_owned(), None);
    loop {
        let (theirs, ours) = (site.adapt(&text).await, site.adapt(&text).await);
        let imported = Imported::of(&ours.text, site.directory(), &[]);
        // Listeners that the import has omitted, or has turned into the admin port, serve no clients.
        let is_imported = |listener: &Listener| imported.yaml.contains(&format!("  - \"{}\"\n", listener.address));
        let decisions = imported.decisions();
        let _haproxy = haproxy("haproxy", theirs.listeners[0].address, |_| theirs.text.clone()).await;
        let admin = imported.yaml.find("admin:\n").map(|at| imported.yaml[at..].lines().nth(1).unwrap());
        let yaml =
            admin.map_or_else(|| imported.yaml.clone(), |line| imported.yaml.replace(line, "  address: \"@ADMIN@\""));
        // A site that the import has closed is compared as it is once the operator has opened it.
        let yaml: String = yaml.split_inclusive('\n').filter(|line| !line.ends_with("# closed by import\n")).collect();
        // The other replicas do not exist here.
        let yaml = yaml.split("# Replicas that share pins").next().unwrap();
        let _proxy = TestProxy::start(yaml).await;
        let (mut difference, mut outcomes) = (None, BTreeSet::new());
        for (their_listener, our_listener) in theirs.listeners.iter().zip(&ours.listeners) {
            if !is_imported(our_listener) {
                let is_admin = admin.is_some_and(|line| line.contains(&our_listener.address.to_string()));
                difference = difference.or((!is_admin).then(|| format!("{our_listener:?} is missing")));
                continue;
            }
            let (expected, actual) = tokio::join!(requests.send(*their_listener), requests.send(*our_listener));
            for ((request, expected), (_, actual)) in expected.iter().zip(&actual) {
                outcomes
                    .insert(expected.header(NAME_HEADER).map_or_else(|| expected.status.to_string(), str::to_owned));
                let (expected, actual) = (summary(expected, expected), summary(actual, expected));
                let describe = || format!("{request} on {their_listener:?}\nHAProxy: {expected}\nRoompin: {actual}");
                difference = difference.or_else(|| (expected != actual).then(describe));
            }
            if their_listener.tls
                && requests.certificates(their_listener).await != requests.certificates(our_listener).await
            {
                difference = difference.or(Some(format!("the certificates of {their_listener:?} differ")));
            }
        }
        let (count, is_exact) = *first.get_or_insert((decisions.len(), difference.is_none()));
        let Some(difference) = difference else { return Agreement { decisions: count, is_exact, outcomes } };
        // Without its servers or its only listener, a configuration has nothing left to compare.
        let keyword = |number: &usize| text.lines().nth(number - 1).unwrap().split_whitespace().next().unwrap();
        let removable = |number: &usize| {
            !keyword(number).starts_with("server") && (keyword(number) != "bind" || !is_first_http_bind(&text, *number))
        };
        let removed: Vec<usize> = decisions.into_iter().filter(removable).collect();
        assert!(
            !removed.is_empty(),
            "no decision explains: {difference}\n\n{text}\n{}\n{}",
            imported.yaml,
            imported.report
        );
        text = without_lines(&text, &removed);
    }
}

/// Whether a line binds port 80, which every compared configuration keeps.
fn is_first_http_bind(text: &str, number: usize) -> bool {
    text.lines().position(|line| line.trim().starts_with("bind *:80")) == Some(number - 1)
}

/// The parts of a response that must agree. HAProxy's response determines which they are, because each proxy has its own
/// error pages.
fn summary(response: &RawResponse, reference: &RawResponse) -> String {
    let body = response.text();
    if reference.header(NAME_HEADER).is_some() {
        let headers = response.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value.trim()));
        let headers: BTreeSet<_> = headers.filter(|(name, _)| !IGNORED_HEADERS.contains(&name.as_str())).collect();
        return format!("{} {headers:?} {body}", response.status);
    }
    let is_configured = reference.header("content-type").is_some_and(|kind| kind != "text/html");
    let content = is_configured.then(|| (response.header("content-type"), body));
    let headers = test_headers(&response.head);
    format!(
        "{} {:?} {:?} {headers:?} {content:?}",
        response.status,
        response.header(NAME_HEADER),
        response.header("location")
    )
}

/// Requests for the hosts and paths that a configuration mentions, and for their neighbours.
struct Requests {
    hosts: BTreeSet<&'static str>,
    targets: BTreeSet<String>,
    clients: &'static [u8],
    /// Messages that each need a connection of their own.
    messages: Vec<String>,
}

impl Requests {
    fn for_configuration(text: &str) -> Self {
        let mut hosts = BTreeSet::from(["meet.example.org", "pad.example.org", "wiki.example.org"]);
        let mut targets: BTreeSet<String> = ["/", "/http-bind?room=standup"].map(String::from).into();
        let rules = text
            .lines()
            .filter(|line| ["path", "host", "monitor-uri", "ssl_sni"].iter().any(|word| line.contains(word)));
        for word in rules.flat_map(str::split_whitespace) {
            if word.starts_with('/') && !word.contains(['(', '\\', '%']) {
                // A readiness route also matches with a query, whereas `monitor-uri` does not.
                let query = if text.contains(&format!("monitor-uri {word}\n")) { "" } else { "?a=1" };
                targets.extend([format!("{word}{query}"), format!("{word}x")]);
                if text.contains("-path ") {
                    targets.insert(format!("{}/y%20z/?to=/a%2Fb", word.trim_end_matches('/')));
                }
            } else if word.ends_with(".example.org") && !word.contains('/') {
                hosts.insert(if word.starts_with('.') { format!("a.b{word}") } else { word.to_owned() }.leak());
            }
        }
        let mut messages = Vec::new();
        if text.contains("(content-length) gt 100 ") {
            let head = "POST /upload HTTP/1.1\r\nHost: meet.example.org\r\nContent-Length";
            messages.extend([100, 101].map(|length| format!("{head}: {length}\r\n\r\n{}", "x".repeat(length))));
        }
        if text.contains("payload(") {
            // This starts like a TURN request, and ends so that a mock responds.
            messages.push("\0\x03\0\0\r\n\r\n".into());
        }
        Self { hosts, targets, messages, clients: if text.contains(" src ") { &CLIENTS } else { &CLIENTS[..1] } }
    }

    /// Sends every request, and returns a description of each with its response.
    async fn send(&self, listener: Listener) -> Vec<(String, RawResponse)> {
        let mut results = Vec::new();
        for (client, host) in self.clients.iter().flat_map(|client| self.hosts.iter().map(move |host| (*client, *host)))
        {
            let mut open = None;
            for (target, method) in self.targets.iter().zip(["GET", "GET", "POST"].into_iter().cycle()) {
                let headers = format!("Host: {host}\r\nX-Test-Client: 1\r\nContent-Length: 0");
                let request = format!("{method} {target} HTTP/1.1\r\n{headers}\r\n\r\n");
                let mut wire = match open.take() {
                    Some(wire) => wire,
                    None => Wire::new(connect(&listener, client, host).await.0),
                };
                let response = wire.request(&request).await;
                open = response.header("connection").is_none_or(|value| value != "close").then_some(wire);
                results.push((format!("{method} {host}{target} from 127.0.0.{client}"), response));
            }
        }
        for message in &self.messages {
            let mut wire = Wire::new(connect(&listener, 1, "meet.example.org").await.0);
            results.push((format!("{message:?}"), wire.request(message).await));
        }
        results
    }

    async fn certificates(&self, listener: &Listener) -> Vec<Option<CertificateDer<'static>>> {
        let mut certificates = Vec::new();
        for host in &self.hosts {
            certificates.push(connect(listener, 1, host).await.1);
        }
        certificates
    }
}

/// Connects from 127.0.0.`client`, and returns the server's certificate if the listener uses TLS.
async fn connect(
    listener: &Listener,
    client: u8,
    host: &'static str,
) -> (Box<dyn TunnelTransport>, Option<CertificateDer<'static>>) {
    let mut wire = Wire::connect_from(client, listener.address).await;
    if listener.accept_proxy {
        wire.send(format!("PROXY TCP4 127.0.0.{client} 127.0.0.1 50000 {}\r\n", listener.address.port())).await;
    }
    let tcp = wire.into_parts().0;
    if !listener.tls {
        return (Box::new(tcp), None);
    }
    let tls = Tls::new().host(host).handshake(tcp).await.expect("the handshake failed");
    let certificate = tls.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned();
    (Box::new(tls), Some(certificate))
}
