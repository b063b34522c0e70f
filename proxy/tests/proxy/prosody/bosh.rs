//! XMPP over BOSH (XEP-0124, XEP-0206). At most two POST requests are in flight, one of which the server holds open.

use std::{collections::VecDeque, time::Duration};

use anyhow::{Context as _, bail};
use tokio::task::JoinHandle;

use super::xml::{Element, escape};
use crate::support::DOMAIN;

/// Maximum time for which the server may hold an empty poll, in seconds.
const WAIT_SECONDS: u32 = 10;

/// Maximum number of requests in flight; the usual value in XEP-0124.
const MAX_IN_FLIGHT: usize = 2;

/// Namespace attributes of every `<body/>` element.
const BODY_ATTRIBUTES: &str = "xmlns='http://jabber.org/protocol/httpbind' xmlns:xmpp='urn:xmpp:xbosh'";

/// An open BOSH session. Its client keeps connections alive, as browsers do.
pub(crate) struct Bosh {
    http: reqwest::Client,
    url: String,
    sid: String,
    rid: u64,
    in_flight: VecDeque<JoinHandle<anyhow::Result<BoshResponse>>>,
    inbox: VecDeque<Element>,
    /// Values of `X-Jitsi-Shard` received so far, in order and without consecutive duplicates.
    pub(crate) shard_headers: Vec<String>,
}

struct BoshResponse {
    shard: Option<String>,
    body: Element,
}

impl Bosh {
    /// Creates a session; `start` is awaited before the first request.
    pub(crate) async fn open(url: &str, start: impl Future<Output = ()>) -> anyhow::Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .connect_timeout(Duration::from_secs(5))
            .timeout(Duration::from_secs(u64::from(WAIT_SECONDS) + 10))
            .build()?;
        start.await;
        let mut bosh = Self {
            http,
            url: url.to_owned(),
            sid: String::new(),
            rid: 1_000,
            in_flight: VecDeque::new(),
            inbox: VecDeque::new(),
            shard_headers: Vec::new(),
        };
        bosh.post(&format!(
            "<body rid='{}' to='{DOMAIN}' wait='{WAIT_SECONDS}' hold='1' ver='1.11' xmpp:version='1.0' {BODY_ATTRIBUTES}/>",
            bosh.rid
        ));
        let created = bosh.read_oldest_response().await.context("create a BOSH session")?;
        created.attribute("sid").context("no sid in the response")?.clone_into(&mut bosh.sid);
        Ok(bosh)
    }

    /// Restarts the XMPP stream after authentication.
    pub(crate) async fn restart(&mut self) -> anyhow::Result<()> {
        self.request("xmpp:restart='true'", "").await
    }

    /// Ends the session with a last payload, as a page does when it is closed.
    pub(crate) async fn terminate(&mut self, xml: &str) -> anyhow::Result<()> {
        self.request("type='terminate'", xml).await
    }

    /// Sends one element.
    pub(crate) async fn send(&mut self, xml: &str) -> anyhow::Result<()> {
        self.request("", xml).await
    }

    /// Returns the next element, or an error if the session has ended. Cancel safe.
    pub(crate) async fn receive(&mut self) -> anyhow::Result<Element> {
        loop {
            if let Some(element) = self.inbox.pop_front() {
                return Ok(element);
            }
            self.poll().await?;
        }
    }

    /// Waits for the next response, and returns the number of its elements.
    pub(crate) async fn poll(&mut self) -> anyhow::Result<usize> {
        if self.in_flight.is_empty() {
            self.request("", "").await?;
        }
        Ok(self.read_oldest_response().await?.children.len())
    }

    async fn request(&mut self, attributes: &str, payload: &str) -> anyhow::Result<()> {
        while self.in_flight.len() >= MAX_IN_FLIGHT {
            self.read_oldest_response().await?;
        }
        self.rid += 1;
        self.post(&format!(
            "<body rid='{}' sid='{}' {attributes} {BODY_ATTRIBUTES}>{payload}</body>",
            self.rid,
            escape(&self.sid)
        ));
        Ok(())
    }

    fn post(&mut self, body: &str) {
        let request = self.http.post(&self.url).header("Content-Type", "text/xml; charset=utf-8").body(body.to_owned());
        self.in_flight.push_back(tokio::spawn(async move {
            let response = request.send().await?.error_for_status()?;
            let shard =
                response.headers().get("x-jitsi-shard").and_then(|value| value.to_str().ok()).map(str::to_owned);
            let body = Element::parse(&response.text().await?)?;
            Ok(BoshResponse { shard, body })
        }));
    }

    /// Waits for the response to the oldest request, queues its elements in the inbox, and returns its body.
    async fn read_oldest_response(&mut self) -> anyhow::Result<Element> {
        let oldest = self.in_flight.front_mut().context("no request in flight")?;
        let response = oldest.await;
        self.in_flight.pop_front();
        let BoshResponse { shard, body } = response??;
        if let Some(shard) = shard
            && self.shard_headers.last() != Some(&shard)
        {
            self.shard_headers.push(shard);
        }
        if body.attribute("type") == Some("terminate") {
            bail!("session ended: {}", body.attribute("condition").unwrap_or("no condition"));
        }
        self.inbox.extend(body.children.iter().cloned());
        Ok(body)
    }
}

impl Drop for Bosh {
    fn drop(&mut self) {
        for request in &self.in_flight {
            request.abort();
        }
    }
}
