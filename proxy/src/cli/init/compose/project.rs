//! Reads the output of `docker compose config --format json`, and decides whether the proxy fits into the project.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::GUIDE;
use crate::cli::init::args::SiteName;

/// The services that the override file adds.
const OWN_SERVICES: [&str; 3] = ["roompin", "roompin-files", "roompin-link"];
/// The variables with the URLs of services whose users must all reach the same instance.
const SHARED_SERVICES: [&str; 2] = ["ETHERPAD_URL_BASE", "WHITEBOARD_COLLAB_SERVER_URL_BASE"];
const JITSI_COMPONENTS: [&str; 6] = ["web", "prosody", "jicofo", "jvb", "jibri", "jigasi"];
const XMPP_PATHS: [&str; 2] = ["xmpp-websocket", "http-bind"];
const PROSODY_HTTP_PORT: u16 = 5280;

#[derive(Debug, Deserialize)]
struct Document {
    name: String,
    services: BTreeMap<String, Service>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Service {
    image: String,
    container_name: String,
    entrypoint: Option<Vec<String>>,
    command: Option<Vec<String>>,
    environment: BTreeMap<String, Option<String>>,
    labels: BTreeMap<String, String>,
    networks: BTreeMap<String, Option<Attachment>>,
    ports: Vec<Port>,
    volumes: Vec<Mount>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Attachment {
    aliases: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Port {
    target: u16,
    published: String,
    protocol: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Mount {
    r#type: String,
    source: String,
    target: String,
    read_only: bool,
}

impl Service {
    /// Returns the variable's value, or an empty string.
    fn variable(&self, name: &str) -> &str {
        self.environment.get(name).and_then(Option::as_deref).unwrap_or_default()
    }

    /// Returns whether the service has the usual name of a Jitsi component, or its image.
    fn is_component(&self, name: &str, component: &str) -> bool {
        let image = self.image.split('@').next().unwrap_or_default();
        let base = image.rsplit('/').next().and_then(|base| base.split(':').next()).unwrap_or_default();

        (image.contains("jitsi") && base.ends_with(component)) || (name == component && self.has_jitsi_variables())
    }

    fn has_jitsi_variables(&self) -> bool {
        self.environment.contains_key("XMPP_DOMAIN") || self.environment.contains_key("PUBLIC_URL")
    }

    /// Returns whether the override file has added the service.
    fn is_own(&self) -> bool {
        self.volumes.iter().any(|it| it.target == "/var/lib/roompin")
            || self.command.iter().flatten().next().is_some_and(|word| word == "link")
    }

    /// Returns whether the service can receive the clients' requests.
    fn may_be_front(&self, name: &str) -> bool {
        let is_jitsi = JITSI_COMPONENTS.iter().any(|component| self.is_component(name, component));
        let is_web_server = ["nginx", "caddy", "haproxy", "httpd", "apache"].iter().any(|it| self.image.contains(it));

        !is_jitsi
            && !name.starts_with("roompin")
            && (is_web_server || self.ports.iter().any(|port| port.protocol != "udp"))
    }

    fn responds_to(&self, host: &str) -> bool {
        self.container_name == host || self.networks.values().flatten().flat_map(|it| &it.aliases).any(|it| it == host)
    }
}

#[derive(Debug)]
pub(super) struct Project {
    /// The names of the two services that get the override.
    pub(super) web: String,
    pub(super) prosody: String,
    /// A network that both are attached to.
    pub(super) network: String,
    name: String,
    services: BTreeMap<String, Service>,
}

impl Project {
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let Document { name, services } = serde_json::from_slice(json).map_err(|error| {
            format!("standard input is not the output of 'docker compose config --format json' ({error}): see {GUIDE}.")
        })?;

        let web = find_component(&services, "web")?;
        let prosody = find_component(&services, "prosody")?;

        // The other shared network can be that of a front, with the containers of other projects.
        let shared = services[&web].networks.keys().filter(|name| services[&prosody].networks.contains_key(*name));
        let Some(network) = shared.max_by_key(|name| name.contains("jitsi") || *name == "default") else {
            return Err(format!(
                "The services {web} and {prosody} share no network on which the proxy could join them. Remove \
                 network_mode, and attach both to one network."
            ));
        };

        Ok(Self { network: network.clone(), web, prosody, name, services })
    }

    /// Returns a host name that includes the project's. A service's own name, such as `web`, is ambiguous on a network
    /// that several projects share.
    pub(super) fn alias(&self, role: &str) -> String {
        let name: String = self.name.chars().filter(char::is_ascii_alphanumeric).take(40).collect();
        format!("{role}-of-{name}")
    }

    /// Returns the site with the port and the path of `PUBLIC_URL`, if that has the same host.
    pub(super) fn site(&self, given: &SiteName) -> SiteName {
        let public = SiteName::parse(self.services[&self.web].variable("PUBLIC_URL")).ok();
        public.filter(|public| public.host == given.host).unwrap_or_else(|| given.clone())
    }

    /// Returns the port of the host at which the web server receives plain HTTP.
    pub(super) fn http_port(&self) -> &str {
        let port = self.services[&self.web].ports.iter().find(|port| [80, 8000].contains(&port.target));
        port.map_or("80", |port| &port.published)
    }

    /// Returns the host's directory with Jitsi's settings and data, which `.env` calls `CONFIG`.
    pub(super) fn config_directory(&self) -> Option<&str> {
        let mount = self.services[&self.web].volumes.iter().find(|it| it.r#type == "bind" && it.target == "/config")?;
        mount.source.strip_suffix("/web")
    }

    /// Returns what would break, each with its cure.
    pub(super) fn obstacles(&self, is_pair: bool) -> Vec<String> {
        let (web, prosody) = (&self.services[&self.web], &self.services[&self.prosody]);
        let mut found = Vec::new();

        for (name, service) in [(&self.web, web), (&self.prosody, prosody)] {
            let entrypoint = service.entrypoint.as_deref().unwrap_or_default();
            if !entrypoint.is_empty()
                && entrypoint != ["/init"]
                && !entrypoint.iter().any(|it| it.ends_with("roompin/start"))
            {
                found.push(format!(
                    "The service {name} has an entrypoint, which Roompin would replace. Mount your script in \
                     /etc/cont-init.d instead."
                ));
            }
        }

        let locked = ["/config", "/config/nginx", "/config/nginx/site-confs", "/config/nginx-custom"];
        for mount in web.volumes.iter().filter(|it| it.read_only && locked.contains(&it.target.trim_end_matches('/'))) {
            found.push(format!(
                "Roompin mounts a file below {} of {}. Remove ':ro' from that volume.",
                mount.target, self.web
            ));
        }

        let mut labels = prosody.labels.iter();
        if let Some((label, _)) = labels.find(|(_, value)| XMPP_PATHS.iter().any(|path| value.contains(path))) {
            found.push(format!(
                "The label {label} sends clients straight to {}, past the proxy. Remove that route, because {} \
                 serves the same paths.",
                self.prosody, self.web
            ));
        }

        for name in OWN_SERVICES {
            if self.services.get(name).is_some_and(|it| !it.is_own()) {
                found.push(format!("The project already has a service {name}. Rename or remove it."));
            }
        }

        if is_pair {
            found.extend(SHARED_SERVICES.into_iter().filter(|name| self.is_own_url(web.variable(name))).map(|name| {
                format!(
                    "{name} names a service of this project, so participants on the two hosts would edit different \
                     documents. Publish that service on one host's private address, and use this address on both."
                )
            }));
        }
        found
    }

    /// Returns what the operator must check, because the project does not show it.
    pub(super) fn notes(&self) -> Vec<String> {
        let (web, prosody) = (&self.services[&self.web], &self.services[&self.prosody]);
        let mut notes = Vec::new();

        let reaches_prosody = |it: &Service| it.networks.keys().any(|name| prosody.networks.contains_key(name));
        let fronts = self.services.iter().filter(|(name, it)| it.may_be_front(name) && reaches_prosody(it));
        let mut fronts: Vec<_> = fronts.map(|(name, _)| format!("the service {name}")).collect();
        if prosody.networks.len() > 1 || prosody.ports.iter().any(|port| port.target == PROSODY_HTTP_PORT) {
            fronts.push("a web server outside this project".into());
        }

        if !fronts.is_empty() {
            notes.push(format!(
                "If {} sends /xmpp-websocket or /http-bind to {}, send them to {} instead. Otherwise, no call passes \
                 the proxy, so pages still reload, and two hosts split meetings.",
                fronts.join(" or "),
                self.prosody,
                self.web
            ));
        }
        if web.volumes.iter().any(|mount| ["/defaults", "/defaults/meet.conf"].contains(&mount.target.as_str())) {
            notes.push("Your meet.conf must include the directory nginx-custom, as Jitsi's does.".into());
        }
        notes
    }

    /// Returns whether a Jigasi joins each room on its own host, wherever the meeting is.
    pub(super) fn has_local_gateway(&self) -> bool {
        let mut gateways = self.services.values().filter(|service| !service.variable("JIGASI_SIP_URI").is_empty());
        gateways.any(|service| service.variable("BOSH_URL_PATTERN").is_empty())
    }

    fn is_own_url(&self, url: &str) -> bool {
        let Ok(url) = reqwest::Url::parse(url) else { return false };
        let host = url.host_str().unwrap_or_default();

        // The service can be in a file that was not named in this command.
        host.ends_with(".meet.jitsi") || self.services.iter().any(|(name, it)| name == host || it.responds_to(host))
    }
}

/// Returns the name of the only service that runs `component`. Additional Prosody servers for visitors do not count.
fn find_component(services: &BTreeMap<String, Service>, component: &str) -> Result<String, String> {
    let is_main = |service: &Service| ["", "client"].contains(&service.variable("PROSODY_MODE"));
    let matches = services.iter().filter(|(name, service)| service.is_component(name, component) && is_main(service));
    let names: Vec<_> = matches.map(|(name, _)| name.as_str()).collect();

    match names[..] {
        [name] => Ok(name.into()),
        [] => Err(format!(
            "The project has no service with Jitsi's image {component}. Run the command in Jitsi's directory."
        )),
        _ => Err(format!(
            "The services {} all have Jitsi's image {component}. For several shards on a host, use a separate proxy: \
             see docs/docker-compose-shards.md.",
            names.join(" and ")
        )),
    }
}
