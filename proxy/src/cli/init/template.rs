//! The text of the configuration that `init` writes.

use std::net::SocketAddr;

use ipnet::IpNet;
use proxy_config::{Login, defaults, new_site::Key};
use proxy_meetings::meeting_check::Access;

use super::{Init, Plan, inquiry::Site, local::Ports};

/// The port for plain HTTP, which needs no privileges.
pub(super) const PLAIN_PORT: u16 = 8080;
pub(super) const HEADER: &str = "# Written by 'roompin-proxy init'. All settings: docs/reference/configuration.md.\n\
    # Validate changes with 'roompin-proxy check', and apply them with 'roompin-proxy reload'.\n";

/// Returns the keys that the configuration names, or will name after `roompin-shard invite`.
pub(super) fn keys(plan: &Plan<'_>) -> Vec<Key> {
    let has_replicas = !plan.options.replicas.is_empty();
    let keys = [
        (Key::Room, plan.has_room_key),
        (Key::Module, true),
        (Key::Mesh, has_replicas || plan.options.shares_machine()),
        (Key::AcmeAccount, has_replicas && plan.options.acme.is_some()),
    ];

    keys.into_iter().filter_map(|(key, is_needed)| is_needed.then_some(key)).collect()
}

/// Returns a configuration with only the settings that are needed to inspect a shard.
pub(super) fn for_inquiry(options: &Init) -> String {
    let placeholder = "{ name: shard, address: \"192.0.2.1:443\" }";
    format!("shards:\n  static: [{placeholder}]\n  tls: {}\njitsi:\n{}", shard_tls(options), site(options))
}

pub(super) fn render(plan: &Plan<'_>) -> String {
    let meetings = meetings(plan.options, &plan.site, plan.has_room_key);

    let sections = [HEADER.into(), front(plan), shards(plan), meetings, cluster(plan)];
    sections.into_iter().filter(|section| !section.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Returns the settings with which meetings are checked, and survive a failure.
pub(super) fn meetings(options: &Init, site: &Site, has_room_key: bool) -> String {
    let mut text = format!(
        "{}\n# A meeting that moves keeps its password, lobby and moderators. All shards need this key.\n\
         shard_module: {{ key_file: {} }}\n",
        jitsi(options, site.access),
        Key::Module.file_name()
    );

    if has_room_key {
        text += "# Keeps the names of rooms secret. Another key would discard all pins.\n";
        text += &format!("rooms: {{ key_file: {} }}\n", Key::Room.file_name());
    }
    text
}

fn front(plan: &Plan<'_>) -> String {
    let options = plan.options;
    if let Some(ports) = plan.local_ports {
        return behind_nginx(ports);
    }
    if options.terminates_tls() {
        return https(plan);
    }
    if options.behind.is_empty() {
        return format!(
            "# Plain HTTP. Browsers need HTTPS, so something in front must terminate TLS.\nlisten: \":{PLAIN_PORT}\"\n"
        );
    }

    let host = match options.behind.iter().find(|network| !network.addr().is_loopback()) {
        Some(_) => "",
        None if options.behind.iter().all(|network| network.addr().is_ipv6()) => "[::1]",
        None => "127.0.0.1",
    };
    let trusted = list(options.behind.iter().map(network));
    format!(
        "# Plain HTTP for the front that terminates TLS. Only it may name a client's address.\n\
         listen: \"{host}:{PLAIN_PORT}\"\nfront: {{ trusted_proxies: {trusted} }}\n"
    )
}

fn behind_nginx(Ports { listen, admin, .. }: Ports) -> String {
    format!(
        "# roompin-shard adds lines to this file. Keep the form of its lists.\n\
         listen: \"127.0.0.1:{listen}\"\nfront: {{ trusted_proxies: [127.0.0.1] }}\n\
         # The default port, 9090, is also the bridge's.\n\
         admin: {{ address: \"127.0.0.1:{admin}\" }}\n"
    )
}

fn https(plan: &Plan<'_>) -> String {
    let options = plan.options;
    let port = options.site.port;
    let redirect = if port == 443 { "true".into() } else { port.to_string() };
    let trusted = list(options.behind.iter().map(network));

    let mut text = format!(
        "# Only trusted proxies may name a client's address in X-Forwarded-For.\n\
         listen: [\":80\", \":{port}\"]\nfront: {{ redirect_https: {redirect}, trusted_proxies: {trusted} }}\n\
         tls:\n  listen: \":{port}\"\n"
    );

    if let Some(chain) = &options.certificate {
        let key = options.key.as_ref().map(|key| format!(", key: {}", scalar(key))).unwrap_or_default();
        text += &format!("  certificates: [{{ chain: {}{key} }}]\n", scalar(chain));
    }
    if let Some(email) = &options.acme {
        text += &format!("  acme:\n    domains: [{}]\n    email: {}\n", scalar(&options.site.host), scalar(email));
        if let Some(directory) = plan.host.state_directory() {
            text += &format!("    state: {directory}acme\n");
        }
        if !options.replicas.is_empty() {
            text += &format!("    account_key: {}\n", Key::AcmeAccount.file_name());
        }
    }
    text
}

fn shards(plan: &Plan<'_>) -> String {
    let mut text = String::from(
        "# Pins and the shards' settings refer to these names, so do not change them.\nshards:\n  static:\n",
    );
    for shard in &plan.site.shards {
        let address = plan.local_ports.map_or(shard.address.clone(), |ports| format!("127.0.0.1:{}", ports.shard));
        text += &format!("    - {{ name: {}, address: {} }}\n", scalar(&shard.name), scalar(&address));
    }

    if !plan.site.uses_tls {
        return text;
    }
    if plan.options.shard_ca.is_none() && plan.local_ports.is_none() {
        text +=
            "  # Any certificate is accepted. If others can intercept this traffic, replace verify with ca: FILE.\n";
    }
    text + &format!("  tls: {}\n", shard_tls(plan.options))
}

fn shard_tls(options: &Init) -> String {
    let trust = options.shard_ca.as_ref().map_or("verify: false".into(), |file| format!("ca: {}", scalar(file)));
    let sni =
        if options.site.is_ip_address() { String::new() } else { format!(", sni: {}", scalar(&options.site.host)) };

    format!("{{ {trust}{sni}, alpn: [http/1.1] }}")
}

fn jitsi(options: &Init, access: Option<Access>) -> String {
    let mut text = format!("# Checks on each shard that a meeting can start.\njitsi:\n{}", site(options));

    if let Some(Access { login, guests, .. }) = access.filter(|access| access.login != Login::Open) {
        text += "  # The weakest acceptable login. A shard that admits more people gets no rooms.\n";
        text += &format!("  login: {}\n  guests: {guests}\n", login.as_str());
    }
    text
}

/// Returns the fields of the `jitsi` section that come from the command line.
fn site(options: &Init) -> String {
    let authority = options.site.authority();
    let fields = [
        ("domain", Some(&authority)),
        ("path", Some(&options.site.path).filter(|path| !path.is_empty())),
        ("xmpp_domain", options.xmpp_domain.as_ref()),
        ("credentials_file", options.credentials_file.as_ref()),
    ];

    fields.into_iter().filter_map(|(name, value)| Some(format!("  {name}: {}\n", scalar(value?)))).collect()
}

fn cluster(plan: &Plan<'_>) -> String {
    if plan.options.replicas.is_empty() {
        return String::new();
    }

    let peers = list(plan.proxies.iter().map(|ip| SocketAddr::new(*ip, defaults::CLUSTER_LISTEN.port()).to_string()));
    format!(
        "# The replicas share their rooms. All of them use this file and its keys.\n\
         cluster:\n  peers: {peers}\n  key_file: {}\n",
        Key::Mesh.file_name()
    )
}

/// Writes a network, or only the address if it has no other.
pub(super) fn network(network: &IpNet) -> String {
    if network.prefix_len() == network.max_prefix_len() { network.addr().to_string() } else { network.to_string() }
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.map(|item| scalar(&item)).collect::<Vec<_>>().join(", "))
}

/// Writes text as a YAML scalar. Anything but a plain name or path is quoted as in JSON.
pub(super) fn scalar(text: &str) -> String {
    let starts_plainly = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/');
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./@".contains(c));

    if starts_plainly && is_plain && !text.eq_ignore_ascii_case("null") {
        return text.into();
    }
    serde_json::Value::from(text).to_string()
}
