//! Derives a shard's faults and fitness from what the inspector and the shard module have observed. Performs no I/O.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    sync::Arc,
};

use proxy_config::{Jitsi, Login};
use router_core::shard_set::{Fitness, Protection, ProtectionRange};
use serde::{Deserialize, Serialize};

use super::{
    fault::Fault,
    observation::{Access, Observation},
    obstacle::Obstacle,
};
use crate::shard_module::{Health, ShardReport};

/// Number of assessments for which an earlier fault of Jicofo or the bridges is still reported while their state is
/// unknown, for example while nginx or Prosody restarts.
const MAX_STALE_ASSESSMENTS: u32 = 40;

/// The result of the meeting check for one shard. A field that is `None` was not checked.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Assessment {
    pub seen: Arc<Observation>,
    pub faults: Vec<Fault>,
    pub websocket: Option<bool>,
    pub jicofo: Option<bool>,
    /// The number of bridges that accept conferences.
    pub bridges: Option<u32>,
    pub access: Option<Access>,
    /// Whether a guest can start a meeting although the shard has a login.
    pub guests_can_start: Option<bool>,
    /// How well the login restricts access.
    pub protection: Option<ProtectionRange>,
    /// How the shard is known to admit more clients than `jitsi.login` and `jitsi.guests` allow, if it is.
    pub exposure: Option<String>,
    /// Like `exposure`, but inferred from the shard's configuration. A plugin that we do not know may close the gap.
    pub suspicion: Option<String>,
    /// A mistake in the setup that spoils meetings, although the shard passes the check.
    pub(super) mistake: Option<String>,
    /// Whether `jitsi.login` requires a login, but the shard's current login could not be verified.
    pub is_unverified: bool,
    /// Whether the shard has ever been without a fault.
    pub has_passed: bool,
    /// A hash of the login and of the settings that the module reports for it, as they were last seen.
    login_hash: Option<u64>,
    /// Whether `login_hash` differs from that of a shard in service, or has not been compared with any.
    pub has_other_login: bool,
    /// A hash of those settings alone, which outlasts the connection to the module.
    settings_hash: Option<u64>,
    stale_assessments: u32,
    /// Whether Jicofo responds to the check or to the module. A busy Jicofo responds to each of them only now and then.
    is_jicofo_alive: bool,
    /// Whether all connected bridges are unhealthy. Jicofo takes the running conferences off such a bridge.
    are_bridges_unhealthy: bool,
}

impl Assessment {
    /// Assesses a shard. If the state of Jicofo or the bridges is unknown, their faults are carried over from
    /// `previous`, for up to `MAX_STALE_ASSESSMENTS` assessments.
    pub(super) fn new(
        jitsi: &Jitsi,
        seen: Arc<Observation>,
        report: Option<&ShardReport>,
        previous: Option<&Self>,
    ) -> Self {
        let health = report.and_then(|report| report.health.as_ref());
        let mut this = Self {
            faults: seen.faults().cloned().collect(),
            websocket: seen.is_websocket_checked().then_some(seen.connection_fault.is_none()),
            mistake: health
                .filter(|health| health.has("jicofo_not_admin"))
                .map(|_| "Jicofo is not an admin of the MUC component".into()),
            seen,
            ..Self::default()
        };

        this.assess_jicofo(health);
        this.assess_bridges(health);
        this.assess_login(jitsi, health, previous);
        this.assess_protection(health);
        if let Some(previous) = previous {
            this.keep_unseen_faults(previous);
        }

        this.has_passed = this.faults.is_empty() || previous.is_some_and(|previous| previous.has_passed);
        this
    }

    fn assess_jicofo(&mut self, health: Option<&Health>) {
        let pings = [self.seen.jicofo, health.and_then(|health| health.jicofo)];
        self.jicofo = pings.into_iter().flatten().min();
        self.is_jicofo_alive = pings.contains(&Some(true));

        if self.jicofo == Some(false) {
            self.faults.push(if self.seen.jicofo_http.is_some() { Fault::JicofoHttp } else { Fault::Jicofo });
        }
    }

    fn assess_bridges(&mut self, health: Option<&Health>) {
        let Some(states) = health.and_then(|health| health.bridges.as_ref()) else { return };
        self.bridges = Some(states.get("working").copied().unwrap_or(0));
        if self.bridges > Some(0) {
            return;
        }

        let connected = states.iter().filter(|(state, _)| *state != "lost");
        self.are_bridges_unhealthy = connected.clone().all(|(state, _)| state == "unhealthy");

        let counts: Vec<_> = connected.map(|(state, count)| format!("{count} {state:.20}")).take(8).collect();
        self.faults.push(if counts.is_empty() {
            Fault::NoBridge
        } else {
            Fault::BridgesUnavailable(counts.join(", "))
        });
    }

    fn keep_unseen_faults(&mut self, previous: &Self) {
        if previous.stale_assessments >= MAX_STALE_ASSESSMENTS {
            return;
        }
        self.are_bridges_unhealthy |= self.bridges.is_none() && previous.are_bridges_unhealthy;

        for fault in &previous.faults {
            let is_unseen = match fault {
                Fault::Jicofo | Fault::JicofoHttp => self.jicofo.is_none(),
                Fault::NoBridge | Fault::BridgesUnavailable(_) => self.bridges.is_none(),
                _ => false,
            };
            if is_unseen {
                self.faults.push(fault.clone());
                self.stale_assessments = previous.stale_assessments + 1;
            }
        }
    }

    fn assess_login(&mut self, jitsi: &Jitsi, health: Option<&Health>, previous: Option<&Self>) {
        let seen = &self.seen;

        // If a connection fault prevents testing the login, use the login that the shard module reports.
        let reported = if seen.connection_fault.is_some() { health.and_then(Access::reported) } else { None };
        let reported = reported.map(|it| seen.access.filter(|tested| tested.login == it.login).unwrap_or(it));
        let current = if seen.is_access_stale { reported } else { seen.access.or(reported) };
        let access = current.or(seen.access).or_else(|| previous?.access);

        let has_guests = access.is_some_and(|access| access.guests && access.login != Login::Open);
        let guests_can_start = match (has_guests, seen.jicofo_has_login, health) {
            (false, ..) | (_, Some(true), _) => Some(false),
            (.., Some(health)) if health.has("waits_for_host") => Some(false),
            (_, Some(false), Some(_)) => Some(true),
            _ => previous.and_then(|previous| previous.guests_can_start).filter(|can_start| *can_start),
        };

        let relies_on_jicofo = has_guests && health.is_some_and(|health| !health.has("waits_for_host"));
        let guests_may_start = guests_can_start == Some(true) || relies_on_jicofo && seen.jicofo_denies_login;

        // The module only guesses that there are guests. If clients use the WebSocket, the check will soon know.
        let has_untested_guests = seen.is_access_stale && health.is_some_and(|health| health.has("guests"));
        let can_be_tested = !seen.site.is_unset("websocket") && seen.obstacle().is_none();
        let awaits_test = current.is_none() || jitsi.guests == Some(false) && has_untested_guests && can_be_tested;
        let has_admitted_guest = access == seen.access && access.is_some_and(|access| access.guests);

        self.access = access;
        self.guests_can_start = guests_can_start;
        self.exposure = access.and_then(|access| exposure(jitsi, access.login, has_admitted_guest));
        self.suspicion = suspicion(jitsi, has_guests || has_untested_guests, guests_may_start);
        self.is_unverified = jitsi.requires_login() && awaits_test;

        self.settings_hash = health.map(hash_login_settings).or_else(|| previous?.settings_hash);
        self.login_hash = access.map(|access| hash((access.login.as_str(), access.guests, self.settings_hash)));
        let has_changed = self.login_hash != previous.and_then(|previous| previous.login_hash);
        self.has_other_login = has_changed || previous.is_some_and(|previous| previous.has_other_login);
    }

    /// Evidence that the shard is more open counts at once. Evidence that it is stricter counts only while its
    /// WebSocket and its guest domain work, because a fault also keeps guests out.
    fn assess_protection(&mut self, health: Option<&Health>) {
        let Some(access) = self.access else { return };

        let (current, possible) = match (access.login, access.guests) {
            (Login::Open, _) => (Protection::Open, Protection::Open),
            (_, false) => (Protection::NoGuests, Protection::NoGuests),
            _ => self.protection_from_guests(health),
        };
        let is_broken = self.websocket == Some(false) || self.seen.refuses_guests;
        let proven = if is_broken { Protection::Open } else { current };
        self.protection = Some(ProtectionRange { proven, possible });
    }

    /// Keeps what was proven earlier, as far as it is still possible, so that it lasts through the shard's failure.
    pub(super) fn keep_protection(&mut self, earlier: Option<ProtectionRange>) {
        let Some(earlier) = earlier else { return };
        let range = self.protection.get_or_insert(earlier);
        range.proven = range.proven.max(earlier.proven.min(range.possible));
    }

    /// Returns the least and the most protection that a shard with a login and guests may have.
    fn protection_from_guests(&self, health: Option<&Health>) -> (Protection, Protection) {
        use Protection::{GuestsStart, HostByJicofo, HostByPlugin};

        if self.seen.jicofo_has_login == Some(true) {
            return (HostByJicofo, HostByJicofo);
        }
        if self.guests_can_start == Some(true) {
            return (GuestsStart, GuestsStart);
        }

        match (health.map(|health| health.has("waits_for_host")), self.seen.jicofo_denies_login) {
            (Some(true), _) => (HostByPlugin, HostByJicofo),
            (_, false) => (GuestsStart, HostByJicofo),
            (None, true) => (GuestsStart, HostByPlugin),
            (Some(false), true) => (GuestsStart, GuestsStart),
        }
    }

    /// Returns the login with which other shards are compared, unless it is itself in doubt.
    pub(super) fn trusted_login(&self) -> Option<u64> {
        if self.exposure.is_some() || self.suspicion.is_some() { None } else { self.login_hash }
    }

    /// Compares the login with those of the shards in service. The last result still applies when they are all gone.
    pub(super) fn compare_login(&mut self, in_service: &BTreeSet<u64>) {
        if !in_service.is_empty() {
            self.has_other_login = in_service.iter().any(|login| Some(*login) != self.login_hash);
        }
    }

    pub fn describe_faults(&self) -> String {
        self.faults.iter().map(Fault::to_string).collect::<Vec<_>>().join("; ")
    }

    /// Returns whether a fault also stops the meetings that are in progress.
    pub fn stops_meetings(&self) -> bool {
        let lacks_bridge = self.faults.contains(&Fault::NoBridge) || self.are_bridges_unhealthy;
        lacks_bridge || self.faults.contains(&Fault::Jicofo) && !self.is_jicofo_alive
    }

    pub(super) fn fitness(&self) -> Fitness {
        if let Some(exposure) = &self.exposure {
            return Fitness::Exposed(exposure.clone());
        }

        if !self.faults.is_empty() {
            // While Prosody is slow, missing responses of Jicofo and the bridges prove nothing.
            let ends_calls = self.stops_meetings() && !self.seen.is_slow();
            return Fitness::Failing { why: self.describe_faults(), ends_calls, is_unverified: self.is_unverified };
        }

        // Its old accounts would work in the rooms that are still pinned to it, so those must move.
        if self.seen.pairing.as_ref().is_some_and(|pairing| pairing.is_restored) {
            let why = "it has returned to an earlier state of the site's accounts and settings".into();
            return Fitness::Failing { why, ends_calls: true, is_unverified: self.is_unverified };
        }

        if self.is_unverified {
            return Fitness::Unverified;
        }
        if let Some(suspicion) = &self.suspicion {
            return Fitness::Suspect(suspicion.clone());
        }
        if self.seen.is_behind() {
            return Fitness::Suspect("it may lack the other machine's latest accounts".into());
        }

        match &self.seen.connection_fault {
            Some(fault @ Fault::Timeout(_)) if !self.seen.site.is_unset("websocket") => {
                Fitness::Slow(format!("meeting check: {fault}"))
            }
            _ => self.mistake.clone().map_or(Fitness::Fit, Fitness::Suspect),
        }
    }

    /// Takes into account that another shard passes the check. The path and the credentials are then right, so a shard
    /// that does not serve the site is at fault.
    pub(super) fn expect_site(&mut self) {
        if self.seen.obstacle().is_some_and(Obstacle::hides_site) {
            self.faults.extend(self.seen.connection_fault.clone());
            self.websocket = Some(false);
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

fn hash_login_settings(health: &Health) -> u64 {
    let flags = ["token_verification", "tokens_without_room", "waits_for_host"].map(|flag| health.has(flag));
    hash((&health.authentication, &health.settings, flags))
}

/// Returns the protection that `jitsi.login` demands beyond a login. A password is only ever requested from a host, so
/// it protects nothing if guests need none. Tokens can also serve just to identify moderators.
pub(super) fn floor(jitsi: &Jitsi) -> Protection {
    if jitsi.login == Some(Login::Password) { Protection::HostByPlugin } else { Protection::Open }
}

/// Returns the value of `jitsi.login`, unless the site may be open.
fn required_login(jitsi: &Jitsi) -> Option<&'static str> {
    if jitsi.requires_login() { jitsi.login.map(Login::as_str) } else { None }
}

fn exposure(jitsi: &Jitsi, login: Login, has_admitted_guest: bool) -> Option<String> {
    let stated = required_login(jitsi)?;

    if login == Login::Open {
        Some(format!("Prosody requires no login, although jitsi.login is {stated}"))
    } else if has_admitted_guest && jitsi.guests == Some(false) {
        Some(
            "Prosody admits guests, through a guest domain or allow_empty_token, although jitsi.guests is false".into(),
        )
    } else {
        None
    }
}

fn suspicion(jitsi: &Jitsi, has_guests: bool, guests_may_start: bool) -> Option<String> {
    let stated = required_login(jitsi)?;

    if has_guests && jitsi.guests == Some(false) {
        Some("Prosody seems to admit guests, although jitsi.guests is false".into())
    } else if guests_may_start {
        Some(format!("guests seem able to start meetings, although jitsi.login is {stated}"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::meeting_check::SiteConfig;

    fn assess(login: Option<Login>, guests: Option<bool>, seen: Observation, health: Value) -> Assessment {
        let jitsi = Jitsi { domain: "meet.test".into(), login, guests, ..Jitsi::default() };
        let report = ShardReport {
            misrouted_rooms: 0,
            rooms_without_bridge: 0,
            missing_internals: [].into(),
            boot: String::new(),
            version: String::new(),
            proxies: 1,
            operational_since: None,
            health: serde_json::from_value(health).unwrap(),
        };
        Assessment::new(&jitsi, Arc::new(seen), Some(&report), None)
    }

    #[test]
    fn calls_end_with_jicofo_or_the_last_healthy_bridge_unless_prosody_is_slow() {
        let ends_calls = |shard: Assessment| matches!(shard.fitness(), Fitness::Failing { ends_calls: true, .. });
        let slow = Observation { connection_fault: Some(Fault::Timeout("a ping".into())), ..Observation::default() };

        for (health, expected) in [
            (json!({"jicofo": false}), true),
            (json!({"bridges": {}}), true),
            (json!({"bridges": {"lost": 1}}), true),
            (json!({"bridges": {"lost": 1, "unhealthy": 1}}), true),
            (json!({"bridges": {"stopping": 1, "unhealthy": 1}}), false),
            (json!({"bridges": {"recovering": 1}}), false),
            (json!({"bridges": {"lost": 1, "working": 1}}), false),
        ] {
            assert_eq!(ends_calls(assess(None, None, Observation::default(), health.clone())), expected, "{health}");
            assert!(!ends_calls(assess(None, None, slow.clone(), health)));
        }
    }

    #[test]
    fn login_is_doubtful_until_it_has_matched_that_of_a_shard_in_service() {
        let jitsi = Jitsi { login: Some(Login::Jwt), ..Jitsi::default() };
        let next = |login, previous: Option<&Assessment>, in_service: Option<&Assessment>| {
            let seen = Observation { access: Some(Access { login, guests: false }), ..Observation::default() };
            let mut shard = Assessment::new(&jitsi, Arc::new(seen), None, previous);
            shard.compare_login(&in_service.and_then(Assessment::trusted_login).into_iter().collect());
            shard
        };

        let alone = next(Login::Jwt, None, None);
        let matched = next(Login::Jwt, None, Some(&alone));
        let beside_exposed = next(Login::Jwt, Some(&matched), Some(&next(Login::Open, None, None)));
        let changed = next(Login::Password, Some(&matched), None);
        assert_eq!([alone, matched, beside_exposed, changed].map(|it| it.has_other_login), [true, false, false, true]);
    }

    #[test]
    fn protection_is_proven_by_a_working_login_and_outlasts_a_failure() {
        use Protection::{NoGuests, Open};
        let mut earlier = None;

        for (login, connection_fault, expected) in [
            (Login::Password, Some(Fault::UnknownDomain("guest.meet.test".into())), Open),
            (Login::Password, None, NoGuests),
            (Login::Password, Some(Fault::Handshake(502)), NoGuests),
            (Login::Open, Some(Fault::Handshake(502)), Open),
        ] {
            let access = Some(Access { login, guests: login == Login::Open });
            let seen = Observation { access, connection_fault, ..Observation::default() };
            let mut shard = Assessment::new(&Jitsi::default(), Arc::new(seen), None, None);
            shard.keep_protection(earlier);

            assert_eq!(shard.protection.unwrap().proven, expected, "{shard:?}");
            earlier = shard.protection;
        }
    }

    #[test]
    fn guest_domain_that_refuses_guests_proves_no_protection() {
        let access = Some(Access { login: Login::Password, guests: false });
        let shard =
            assess(None, None, Observation { access, refuses_guests: true, ..Observation::default() }, json!({}));

        assert_eq!(shard.protection.unwrap().proven, Protection::Open);
    }

    #[test]
    fn shard_whose_jicofo_is_no_admin_yields_to_others() {
        let shard = assess(None, None, Observation::default(), json!({"flags": {"jicofo_not_admin": true}}));
        assert!(matches!(shard.fitness(), Fitness::Suspect(_)), "{shard:?}");
    }

    #[test]
    fn jicofo_that_responds_to_either_ping_keeps_its_meetings() {
        for (to_check, to_module) in [(true, false), (false, true)] {
            let seen = Observation { jicofo: Some(to_check), ..Observation::default() };
            let shard = assess(None, None, seen, json!({"jicofo": to_module}));
            assert_eq!((shard.stops_meetings(), shard.faults), (false, vec![Fault::Jicofo]));
        }
    }

    #[test]
    fn refused_handshake_ends_no_call_and_a_rate_limit_is_no_fault() {
        for status in [502, 503] {
            let seen = Observation { connection_fault: Some(Fault::Handshake(status)), ..Observation::default() };
            let fitness = assess(None, None, seen, Value::Null).fitness();
            assert!(matches!(
                (status, fitness),
                (502, Fitness::Failing { ends_calls: false, .. }) | (503, Fitness::Fit)
            ));
        }
    }

    #[test]
    fn shard_is_exposed_only_if_it_is_known_to_be_more_open_than_stated() {
        use Login::{Jwt, Open, Password};
        let waits = json!({"flags": {"waits_for_host": true}});

        for (stated, allows_guests, actual, guests, health, expected) in [
            (Some(Jwt), None, Open, true, Value::Null, "Exposed"),
            (None, None, Open, true, json!({}), "Fit"),
            (Some(Jwt), None, Password, false, json!({}), "Fit"),
            (Some(Jwt), Some(false), Jwt, true, waits.clone(), "Exposed"),
            (Some(Jwt), None, Jwt, true, waits, "Fit"),
            (Some(Password), None, Password, true, json!({}), "Suspect"),
            (Some(Password), None, Password, true, Value::Null, "Fit"),
        ] {
            let access = Some(Access { login: actual, guests });
            let seen = Observation { access, jicofo_has_login: Some(false), ..Observation::default() };
            let shard = assess(stated, allows_guests, seen, health);
            let fitness = shard.fitness();
            assert!(format!("{fitness:?}").starts_with(expected), "{shard:?}");
        }
    }

    #[test]
    fn guests_that_appear_in_a_restart_are_tested_before_clients_are_sent() {
        let restarted = |source: &str| Observation {
            site: Arc::new(SiteConfig::parse(source)),
            connection_fault: Some(Fault::Handshake(502)),
            access: Some(Access { login: Login::Jwt, guests: false }),
            is_access_stale: true,
            ..Observation::default()
        };
        let health = json!({"authentication": "token", "flags": {"guests": true}});

        for (source, expected) in [
            ("var config = { websocket: 'wss://meet.test/ws' };", "is_unverified: true"),
            ("var config = { bosh: '/http-bind' };", "Suspect"),
        ] {
            let shard = assess(Some(Login::Jwt), Some(false), restarted(source), health.clone());
            let fitness = shard.fitness();
            assert!(format!("{fitness:?}").contains(expected), "{shard:?}");
        }
    }

    #[test]
    fn site_without_websockets_passes_and_needs_the_module_to_verify_its_login() {
        let site = Arc::new(SiteConfig::parse("var config = { bosh: '/http-bind' };"));
        let seen = Observation { site, connection_fault: Some(Fault::Handshake(200)), ..Observation::default() };

        for (health, expected) in
            [(Value::Null, Fitness::Unverified), (json!({"authentication": "token"}), Fitness::Fit)]
        {
            let shard = assess(Some(Login::Jwt), None, seen.clone(), health);
            assert_eq!(shard.fitness(), expected);
        }
    }
}
