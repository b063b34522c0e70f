//! Visits one shard as a browser would, up to the point where a browser asks for a conference.

mod jicofo;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use http::Method;
use memchr::memmem;
use proxy_config::{Jitsi, Login, defaults::BOSH_PATH};
use proxy_routing::shards::http::FEED_HEADER;
use router_core::{registry::MAX_SILENCE, shard::ShardName};
use tokio::sync::Semaphore;

use super::{
    application::{self, Watcher},
    audit::OpenLogin,
    client::{InspectionFailure, MAX_FILE_BYTES, TIMEOUT, Target, Web, Xmpp},
    fault::Fault,
    module_pairing,
    observation::{Access, Observation},
    site_config::{self, SiteConfig},
};

/// Mean interval between inspections of a healthy shard. Each inspection opens a new XMPP session, because an existing
/// one keeps working after nginx has reloaded a faulty configuration.
const INTERVAL: Duration = Duration::from_secs(30);
/// Minimum interval between inspections that are triggered by clients' failed joins. An inconclusive inspection is also
/// repeated after this time.
const SHORT_INTERVAL: Duration = Duration::from_millis(1500);
/// Interval between inspections while a shard is slow or rate limited, or has a fault that does not suggest a restart.
const FAULT_INTERVAL: Duration = Duration::from_secs(8);
/// Interval between inspections while a shard's fault suggests that nginx or Prosody is restarting. It is also the
/// minimum interval between inspections that an operator requests.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Time for which a timeout is remembered. A shard that stalls regularly passes each inspection that begins shortly
/// before a stall ends, so one such inspection does not show that it is fast.
const TIMEOUT_TTL: Duration = FAULT_INTERVAL;
/// Interval between tests of the login. It is long because Prosody logs each refused login. That is safe because the
/// login method only changes when Prosody restarts, which ends the XMPP session and triggers a new test.
const LOGIN_INTERVAL: Duration = Duration::from_secs(300);

/// The path at which `roompin-shard setup` publishes the name that it has given to the bridge.
const BRIDGE_ID_PATH: &str = "/colibri-ws/server-id";
/// Operators often replace this file, and the page includes most others that they edit.
const LOGO_PATH: &str = "/images/watermark.svg";
/// Client address that is sent in forwarding headers to test whether Prosody sees it. It is from a range reserved for
/// documentation (RFC 5737).
const CLIENT: &str = "192.0.2.1";

/// Limits the number of shards that are inspected at the same time, and thus the number of connections being opened.
static INSPECTIONS: Semaphore = Semaphore::const_new(64);

pub(super) struct Inspector {
    pub(super) seen: Observation,
    addresses: Vec<SocketAddr>,
    web: Web,
    application: Watcher,
    session: Option<Xmpp>,
    due: Option<Instant>,
    failed_joins: u64,
    /// The time at which a step of an inspection, or a ping, last timed out.
    timed_out: Option<Instant>,
    login_tested: Option<Instant>,
    /// The domain that admits a client without credentials.
    open_domain: Option<String>,
    /// Number of consecutive responses to `LOGOUT` which indicated that Jicofo requires no login. `None` if the request
    /// need not be sent.
    login_denials: Option<u32>,
    /// The value of `seen.inspected` when Jicofo was last queried over HTTP. Without `has_http_api`, it is queried only
    /// once per inspection.
    http_tried: Option<Instant>,
}

impl Inspector {
    /// Creates an inspector that continues from `seen`. Anything that must outlast an in-place upgrade belongs there.
    pub(super) fn new(seen: Observation) -> Self {
        Self {
            application: Watcher::new(seen.application, &seen.version),
            timed_out: seen.is_slow().then(Instant::now),
            seen,
            addresses: Vec::new(),
            web: Web::default(),
            session: None,
            due: None,
            failed_joins: 0,
            login_tested: None,
            open_domain: None,
            login_denials: None,
            http_tried: None,
        }
    }

    /// Inspects the shard if the interval has passed, if an operator has requested it, or if a client has failed to
    /// join since the last inspection.
    pub(super) async fn inspect_if_due(&mut self, target: Target<'_>, requested: Option<Instant>, failed_joins: u64) {
        if self.addresses != target.addresses {
            self.addresses = target.addresses.to_vec();
            self.web = Web::default();
            self.end_session();
        }

        let started = Instant::now();
        let age = self.seen.inspected.map_or(Duration::MAX, |inspected| started - inspected);
        let is_requested = requested > self.seen.inspected && age >= MIN_INTERVAL;
        let has_new_join_failures = failed_joins != self.failed_joins && age >= SHORT_INTERVAL;
        let is_due = self.due.is_none_or(|due| started >= due);
        if !is_requested && !has_new_join_failures && !is_due {
            return;
        }

        self.failed_joins = failed_joins;
        if is_requested || self.login_tested.is_some_and(|tested| tested.elapsed() > LOGIN_INTERVAL) {
            self.login_tested = None;
        }

        // Clients may be waiting for the login to be verified, so a slow shard gets as much time as they would give it.
        let is_patient = self.seen.is_slow() && self.session.is_none();
        let target = Target { timeout: if is_patient { MAX_SILENCE } else { TIMEOUT }, ..target };

        let _permit = INSPECTIONS.acquire().await;
        let mut result = Box::pin(self.inspect(target)).await;
        let has_stalled_again = self.record_timeout(&result);
        if result.is_err() && !has_stalled_again {
            tokio::time::sleep(RETRY_DELAY).await;
            result = Box::pin(self.inspect(target)).await;
            self.record_timeout(&result);
        }
        if let Some(session) = &mut self.session {
            session.timeout = TIMEOUT;
        }

        // A shard is no longer slow once it passes with the usual timeout, and has not timed out lately.
        let may_still_be_slow = self.seen.is_slow() && (is_patient || self.has_timed_out_lately());

        self.due = Some(started + SHORT_INTERVAL);
        self.seen.connection_fault = match result {
            Ok(()) if may_still_be_slow => self.seen.connection_fault.take(),
            Ok(()) => None,
            Err(InspectionFailure::Fault(fault)) => Some(fault),
            Err(InspectionFailure::Inconclusive) => return,
        };

        self.seen.inspected = Some(started);
        let interval = match self.seen.faults().next() {
            Some(Fault::WebServer(_) | Fault::Stream(_) | Fault::Handshake(500..)) => MIN_INTERVAL,
            None if self.seen.is_slow() && (is_patient || self.session.is_none()) => MIN_INTERVAL,
            None if self.seen.is_conclusive() && !self.seen.is_behind() => {
                INTERVAL.mul_f64(rand::random_range(0.75..1.25))
            }
            _ => FAULT_INTERVAL,
        };
        self.due = Some(started + interval);
    }

    /// Records the time if `result` is a timeout. Returns whether it is one that closely follows another.
    fn record_timeout<T>(&mut self, result: &Result<T, InspectionFailure>) -> bool {
        if !matches!(result, Err(InspectionFailure::Fault(Fault::Timeout(_)))) {
            return false;
        }

        let is_repeated = self.has_timed_out_lately();
        self.timed_out = Some(Instant::now());
        is_repeated
    }

    fn has_timed_out_lately(&self) -> bool {
        self.timed_out.is_some_and(|time| time.elapsed() < TIMEOUT_TTL)
    }

    pub(super) fn open_login(&self, jitsi: &Jitsi) -> Option<OpenLogin> {
        Some(OpenLogin { path: self.seen.site.websocket_path(jitsi), domain: self.open_domain.clone()? })
    }

    /// Updates the observation with what the shard's web application can do.
    pub(super) fn watch_application(&mut self, target: Target<'_>) {
        if self.seen.has_served_site {
            self.seen.application = self.application.poll(target, &self.seen.version);
        }
    }

    /// Waits until the shard ends the XMPP session, and then discards the session. Waits forever if there is none.
    pub(super) async fn until_session_ends(&mut self) {
        match &mut self.session {
            Some(session) => session.closed().await,
            None => std::future::pending().await,
        }

        self.end_session();
    }

    fn end_session(&mut self) {
        self.session = None;
        self.due = None;
        self.seen.is_access_stale = true;
    }

    async fn inspect(&mut self, target: Target<'_>) -> Result<(), InspectionFailure> {
        self.read_site(target).await?;

        self.until_session_ends().now_or_never();
        if self.login_tested.is_none() || self.session.is_none() {
            self.seen.access = Some(self.test_login(target).await?);
            self.login_tested = Some(Instant::now());
        }

        let site = Arc::clone(&self.seen.site);
        let domain = self.open_domain.as_deref().unwrap_or(site.xmpp_domain(target.jitsi));
        let session = self.session.insert(Xmpp::open(target, &site.websocket_path(target.jitsi), domain).await?);
        self.seen.is_access_stale = false;
        if self.open_domain.is_none() || !session.log_in().await? {
            return Ok(());
        }

        self.login_denials.get_or_insert(0);
        let Some(muc) = site.get("hosts.muc") else { return Ok(()) };
        let is_unknown =
            session.ping(muc).await?.is_some_and(|it| it.has("not-allowed") || it.has("remote-server-not-found"));
        if is_unknown { Err(Fault::UnknownDomain(muc.into()).into()) } else { Ok(()) }
    }

    async fn read_site(&mut self, target: Target<'_>) -> Result<(), InspectionFailure> {
        let web = &mut self.web;
        let (config_status, config) = web.fetch(target, Method::GET, "/config.js").await?;
        let (page_status, page) = web.fetch(target, Method::GET, "/index.html").await?;
        self.seen.file_statuses = [config_status, page_status];
        self.seen.has_served_site |= self.seen.file_statuses.contains(&200);
        if page_status == 200 && !page.is_empty() {
            self.seen.version = application::version_in(&page);
        }

        // Test whether Prosody sees the forwarded client address. The shard module answers this request with the
        // address that Prosody sees.
        if target.has_module && !target.connector.sends_proxy() {
            let request = target
                .request(Method::GET, BOSH_PATH)
                .header(FEED_HEADER, "1")
                .header("x-forwarded-for", CLIENT)
                .header("x-real-ip", CLIENT);
            let (status, address) = match web.send(target, &request, MAX_FILE_BYTES).await {
                Err(timeout @ InspectionFailure::Fault(Fault::Timeout(_))) => return Err(timeout),
                result => result.unwrap_or_default(),
            };

            let is_address = String::from_utf8_lossy(&address).parse::<IpAddr>().is_ok();
            self.seen.sees_clients = is_address.then(|| address == CLIENT.as_bytes());
            self.seen.refuses_clients = status == 403;
        }

        if target.has_module
            && let Ok((_, body)) = web.fetch(target, Method::GET, BRIDGE_ID_PATH).await
        {
            let name =
                body.strip_prefix(b"server-id=").and_then(|name| ShardName::new(str::from_utf8(name).ok()?).ok());
            self.seen.bridge_id = name.map(|name| name.to_string());
        }

        module_pairing::update(&mut self.seen.pairing, web, target).await;

        let interface_comma = match web.fetch(target, Method::GET, "/interface_config.js").await {
            Ok((200, source)) => site_config::missing_interface_comma(&String::from_utf8_lossy(&source)),
            Ok((400..=404, _)) => None,
            // The error may be temporary, so the previous result stays.
            _ => match self.seen.page_fault {
                Some(Fault::MissingInterfaceComma(line)) => Some(line),
                _ => None,
            },
        };

        let (logo_status, logo) = web.fetch(target, Method::GET, LOGO_PATH).await.unwrap_or_default();
        let files =
            [("config.js", config_status, &config), ("the page", page_status, &page), ("the logo", logo_status, &logo)];
        for (name, _, content) in files.into_iter().filter(|(_, status, _)| *status == 200) {
            self.seen.files.insert(name.into(), format!("{:.16}", blake3::hash(content).to_hex()));
        }

        // If `config.js` could not be fetched, keep the previous settings, because the error may be temporary.
        if config_status == 200 {
            let site = SiteConfig::parse(&String::from_utf8_lossy(&config));
            if site != *self.seen.site {
                self.login_tested = None;
            }
            if site.focus(target.jitsi) != self.seen.site.focus(target.jitsi) {
                self.seen.has_found_jicofo = false;
            }
            self.seen.site = Arc::new(site);
        }
        self.seen.guessed_domain = self.seen.site.guessed_domain(target.jitsi).map(String::from);

        // A missing file is a fault only if the other file is served. If both fail, the shard may deliberately serve
        // no files, or require a login for them.
        let has_directive = memmem::find(&page, b"<!--#include virtual=\"/config.js").is_some();
        self.seen.page_fault = match (config_status, page_status) {
            (403 | 404 | 500, 200) => Some(Fault::MissingFile("/config.js".into(), config_status)),
            (200, 404 | 500) => Some(Fault::MissingFile("/index.html".into(), page_status)),
            (_, 200) if has_directive => Some(Fault::NoIncludes),
            _ => self
                .seen
                .site
                .missing_comma
                .map(Fault::MissingComma)
                .or(interface_comma.map(Fault::MissingInterfaceComma)),
        };

        Ok(())
    }

    /// Determines the shard's login method and guest access by trying to log in. The offered SASL mechanisms are not
    /// enough, because open sites and sites that require a token both offer `ANONYMOUS`.
    async fn test_login(&mut self, target: Target<'_>) -> Result<Access, InspectionFailure> {
        let site = Arc::clone(&self.seen.site);
        let path = &site.websocket_path(target.jitsi);
        let domain = site.xmpp_domain(target.jitsi);

        let mut member = Xmpp::open(target, path, domain).await?;
        let is_open = member.log_in().await?;
        let login = if member.offers_anonymous { Login::Jwt } else { Login::Password };

        let guest_domain = site.get("hosts.anonymousdomain").map_or_else(|| format!("guest.{domain}"), String::from);
        let is_required = site.get("hosts.anonymousdomain").is_some();
        let has_guests = match Xmpp::open(target, path, &guest_domain).await {
            Ok(mut guest) => guest.log_in().await?,
            Err(InspectionFailure::Fault(Fault::UnknownDomain(_) | Fault::NoMechanism(_))) if !is_required => false,
            // The guest domain has a fault, but the main domain admits everybody. Record that before returning the
            // fault, so that the missing login is still reported.
            Err(failure) if is_open => {
                self.seen.access = Some(Self::test_token(target, path, domain).await?);
                return Err(failure);
            }
            Err(failure @ InspectionFailure::Fault(Fault::UnknownDomain(_))) => {
                self.seen.access = Some(Access { login, guests: false });
                return Err(failure);
            }
            Err(failure) => return Err(failure),
        };

        self.seen.refuses_guests = is_required && !has_guests;
        self.seen.needs_guest_domain = has_guests && !is_open;

        if is_open {
            self.open_domain = Some(domain.into());
            return Self::test_token(target, path, domain).await;
        }

        self.open_domain = has_guests.then_some(guest_domain);
        Ok(Access { login, guests: has_guests })
    }

    /// Distinguishes an open site from one on which tokens are optional, by logging in with an invalid token. Only an
    /// open site accepts that login.
    async fn test_token(target: Target<'_>, path: &str, domain: &str) -> Result<Access, InspectionFailure> {
        let ignores_token = Xmpp::open(target, &format!("{path}?token=roompin-probe"), domain).await?.log_in().await?;
        Ok(Access { login: if ignores_token { Login::Open } else { Login::Jwt }, guests: true })
    }
}
