//! Inspects a shard once, to find out what a configuration must say about it.

use std::{net::SocketAddr, time::Instant};

use http::Method;
use proxy_config::Jitsi;
use proxy_routing::shards::connect::Connector;

use super::{
    Application, Fault, Obstacle, SiteConfig,
    client::{TIMEOUT, Target, Web},
    inspector::Inspector,
    observation::{Access, Observation},
};

/// What a shard has revealed about itself.
#[derive(Clone, Debug)]
pub struct Survey {
    /// `None` if the site has only BOSH.
    pub access: Option<Access>,
    pub xmpp_domain: String,
    /// `hosts.muc`, if it can be read from `config.js`.
    pub muc_domain: Option<String>,
    pub application: Application,
    /// Whether Jitsi is served at the root, and takes the site's path for a tenant.
    pub is_path_a_tenant: bool,
}

/// The reason why a shard cannot be described.
#[derive(Clone, Debug)]
pub struct SurveyError {
    /// Whether Jitsi seems to be at the address, as opposed to another program or none.
    pub has_found_site: bool,
    pub cause: String,
    pub cure: &'static str,
}

impl Survey {
    pub async fn of(connector: &Connector, addresses: &[SocketAddr], jitsi: &Jitsi) -> Result<Self, SurveyError> {
        let target = Target { connector, addresses, jitsi, has_module: false, timeout: TIMEOUT };
        let mut inspector = Inspector::new(Observation::default());

        inspector.inspect_if_due(target, None, 0).await;
        if inspector.seen.has_served_site && inspector.seen.is_slow() {
            // The second inspection of a slow shard waits longer.
            inspector.inspect_if_due(target, Some(Instant::now()), 0).await;
        }

        let seen = &inspector.seen;
        check_host(seen, jitsi)?;

        let lacks_websocket = matches!(seen.connection_fault, Some(Fault::Handshake(200 | 404)));
        let has_only_bosh = lacks_websocket && seen.site.is_unset("websocket");
        if !has_only_bosh && (seen.is_refused() || seen.access.is_none()) {
            return Err(explain(seen));
        }

        Ok(Self {
            access: seen.access,
            xmpp_domain: seen.site.xmpp_domain(jitsi).into(),
            muc_domain: seen.site.get("hosts.muc").map(String::from),
            application: Application::read(target).await.unwrap_or_default(),
            is_path_a_tenant: is_path_a_tenant(target, &seen.site).await,
        })
    }

    pub fn describe_login(&self) -> String {
        self.access.map_or_else(|| "not tested".into(), |access| access.to_string())
    }
}

/// Jitsi serves `config.js` in any folder, with the folder's name in `hosts.muc`.
async fn is_path_a_tenant(target: Target<'_>, site: &SiteConfig) -> bool {
    if target.jitsi.path.is_empty() {
        return false;
    }

    let jitsi = &Jitsi { path: String::new(), ..target.jitsi.clone() };
    let response = Web::default().fetch(Target { jitsi, ..target }, Method::GET, "/config.js").await;
    let Ok((200, config)) = response else { return false };

    let root = SiteConfig::parse(&String::from_utf8_lossy(&config));
    root.get("hosts.muc").is_some_and(|muc| Some(muc) != site.get("hosts.muc"))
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
