//! Inspects a shard once, to find out what a configuration must say about it.

use std::{net::SocketAddr, time::Instant};

use super::{
    Application, Obstacle,
    assessment::{Access, Observation},
    client::{TIMEOUT, Target},
    inspector::Inspector,
};
use crate::{config::Jitsi, shards::connect::Connector};

/// What a shard has revealed about itself.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) access: Access,
    pub(crate) xmpp_domain: String,
    /// `hosts.muc`, if it can be read from `config.js`.
    pub(crate) muc_domain: Option<String>,
    pub(crate) application: Application,
}

/// The reason why a shard cannot be described.
#[derive(Clone, Debug)]
pub(crate) struct SurveyError {
    /// Whether Jitsi seems to be at the address, as opposed to another program or none.
    pub(crate) has_found_site: bool,
    pub(crate) cause: String,
    pub(crate) cure: &'static str,
}

impl Survey {
    pub(crate) async fn of(
        connector: &Connector,
        addresses: &[SocketAddr],
        jitsi: &Jitsi,
    ) -> Result<Self, SurveyError> {
        let target = Target { connector, addresses, jitsi, has_module: false, timeout: TIMEOUT };
        let mut inspector = Inspector::new(Observation::default());

        inspector.inspect_if_due(target, None, 0).await;
        if inspector.seen.has_served_site && inspector.seen.is_slow() {
            // The second inspection of a slow shard waits longer.
            inspector.inspect_if_due(target, Some(Instant::now()), 0).await;
        }

        let seen = &inspector.seen;
        check_host(seen, jitsi)?;
        if seen.is_refused() {
            return Err(explain(seen));
        }
        let access = seen.access.ok_or_else(|| explain(seen))?;

        Ok(Self {
            access,
            xmpp_domain: seen.site.xmpp_domain(jitsi).into(),
            muc_domain: seen.site.get("hosts.muc").map(String::from),
            application: Application::read(target).await.unwrap_or_default(),
        })
    }
}

/// Refuses a shard that belongs to another site. This is also how a mistyped domain shows.
fn check_host(seen: &Observation, jitsi: &Jitsi) -> Result<(), SurveyError> {
    let Some((host, _)) = seen.site.url("websocket").or_else(|| seen.site.url("bosh")) else { return Ok(()) };
    if host.eq_ignore_ascii_case(&jitsi.domain) {
        return Ok(());
    }

    Err(SurveyError {
        has_found_site: true,
        cause: format!("its config.js sends browsers to {host} instead of {}", jitsi.domain),
        cure: "Check the domain. All shards must be installed for the same one (PUBLIC_URL with Docker).",
    })
}

fn explain(seen: &Observation) -> SurveyError {
    let Some(fault) = &seen.connection_fault else {
        let cause = "this machine has failed to complete the inspection".into();
        return SurveyError { has_found_site: false, cause, cure: "Try again." };
    };

    let Some(obstacle) = seen.obstacle() else {
        return SurveyError { has_found_site: seen.has_served_site, cause: fault.to_string(), cure: fault.cure() };
    };

    if let Obstacle::Login(status @ 300..=399) = obstacle {
        let cause = format!("the web server redirects with status {status}, for example to HTTPS or to a login");
        return SurveyError { has_found_site: false, cause, cure: "" };
    }

    let (has_found_site, cure) = match obstacle {
        Obstacle::Login(401 | 403) => (true, "Admit this machine in nginx, or give the login with --credentials-file."),
        Obstacle::UnknownDomain => (true, "Name Prosody's main domain with --xmpp-domain."),
        Obstacle::UnknownPath(_) => (true, "Set websocket in config.js to a plain string."),
        Obstacle::Login(_) | Obstacle::NoSite => {
            (false, "Check the domain. If the site is below a path, append the path to the domain.")
        }
    };
    SurveyError { has_found_site, cause: obstacle.to_string(), cure }
}
