//! Decides which clients can be asked to rejoin a moved room, from the configuration and from what the shards serve.

use std::collections::BTreeSet;

use proxy_config::Config;

use super::{Application, observation::Observation};

/// The setting `tunnels.rejoin`, completed with the results of the meeting check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RejoinPolicy {
    /// Whether `muc_domains` and `application` come from the shards.
    pub is_automatic: bool,
    /// The domains of main rooms, in lower case and without a tenant.
    pub muc_domains: BTreeSet<String>,
    /// Whether clients other than browsers are asked too.
    pub(crate) mobile_apps: bool,
    /// The least capable web application of all shards. A page can come from any shard, wherever its room is.
    application: Application,
}

impl RejoinPolicy {
    pub fn new(config: &Config) -> Self {
        let rejoin = &config.tunnels.rejoin;
        let listed = Self::listing(rejoin.muc_domains.iter().cloned(), rejoin.mobile_apps);

        Self { is_automatic: rejoin.is_automatic, ..listed }
    }

    /// Returns the policy for a list of domains, with which the operator vouches for the web application.
    pub(crate) fn listing(muc_domains: impl Iterator<Item = String>, mobile_apps: bool) -> Self {
        Self { is_automatic: false, muc_domains: muc_domains.collect(), mobile_apps, application: Application::Rejoins }
    }

    /// Returns the policy that results from the latest observations of all shards.
    pub(super) fn learn<'a>(&self, observations: impl Iterator<Item = &'a Observation>) -> Self {
        if !self.is_automatic {
            return self.clone();
        }

        let mut learned = Self { muc_domains: BTreeSet::new(), application: Application::Rejoins, ..*self };
        for seen in observations.filter(|seen| seen.has_served_site) {
            learned.muc_domains.extend(seen.site.get("hosts.muc").map(str::to_ascii_lowercase));
            learned.application = learned.application.min(seen.application);
        }
        learned
    }

    pub fn is_enabled(&self) -> bool {
        self.is_automatic || !self.muc_domains.is_empty()
    }

    /// Returns whether a client that connects now may be asked later. A page that was loaded while a shard was too old
    /// stays too old after that shard's upgrade or removal.
    pub(crate) fn may_ask_later(&self) -> bool {
        self.is_enabled() && self.application != Application::TooOld
    }

    pub(crate) fn asks_clients(&self) -> bool {
        !self.muc_domains.is_empty() && self.application == Application::Rejoins
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::meeting_check::SiteConfig;

    fn shard(muc: &str, application: Application) -> Observation {
        let site = Arc::new(SiteConfig::parse(&format!("var config = {{ hosts: {{ muc: '{muc}' }} }};")));
        Observation { site, application, has_served_site: true, ..Observation::default() }
    }

    #[test]
    fn clients_are_asked_only_if_every_shard_that_has_served_pages_can_rejoin() {
        let automatic = RejoinPolicy { is_automatic: true, ..RejoinPolicy::default() };
        let recent = shard("MUC.a.test", Application::Rejoins);
        assert!(automatic.may_ask_later() && !automatic.asks_clients());

        for (other, may_ask_later, asks_clients) in [
            (shard("muc.b.test", Application::Rejoins), true, true),
            (shard("muc.b.test", Application::Unknown), true, false),
            (shard("muc.b.test", Application::TooOld), false, false),
            (Observation::default(), true, true),
        ] {
            let policy = automatic.learn([&recent, &other].into_iter());

            assert_eq!((policy.may_ask_later(), policy.asks_clients()), (may_ask_later, asks_clients), "{other:?}");
            assert!(policy.muc_domains.contains("muc.a.test"));
        }
    }

    #[test]
    fn listed_domains_do_not_depend_on_the_shards() {
        let listed = RejoinPolicy::listing(["muc.test".into()].into_iter(), false);
        let policy = listed.learn([&shard("muc.a.test", Application::TooOld)].into_iter());

        assert!(policy == listed && policy.asks_clients());
    }
}
