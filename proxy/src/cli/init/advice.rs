//! The output of `init`: what it has found and written, and what to do next.

use std::path::{Path, PathBuf};

use proxy_config::{
    defaults,
    new_site::{Key, Written},
};
use proxy_meetings::meeting_check::Application;

use super::{
    Plan,
    host::Host,
    inquiry::Shard,
    template::{self, PLAIN_PORT},
};
use crate::cli::DEFAULT_CONFIG;

pub(super) fn render(plan: &Plan<'_>, written: &Written) -> String {
    // In Docker, this process sees the container's address, which the shards' commands must not name.
    if plan.host == Host::Container && Path::new("/.dockerenv").exists() {
        let next = "Start the proxy, and give each shard the module's key (docs/docker-compose-shards.md):\n  \
                    docker compose up --detach\n";
        return format!("{}{}\n{next}", findings(plan, written), limits(plan));
    }

    if plan.options.shares_machine() {
        return format!(
            "{}{}\nNothing else has changed yet. The next command puts the proxy behind nginx, and interrupts \
             running\nmeetings once. Add --dry-run to see its changes first.\n  sudo roompin-shard setup{} --restart\n",
            findings(plan, written),
            limits(plan),
            load_balancers(plan)
        );
    }

    let parts = [
        findings(plan, written),
        limits(plan),
        prepare_shards(plan, written),
        prepare_replicas(plan, written),
        start(plan, &written.config_file),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

fn findings(plan: &Plan<'_>, written: &Written) -> String {
    let scheme = if plan.site.uses_tls { "https" } else { "http" };
    let mut text = String::new();

    for Shard { name, address, survey, .. } in &plan.site.shards {
        text += &format!(
            "{name}: {scheme}://{address}, XMPP domain {}, login: {}\n",
            survey.xmpp_domain,
            survey.describe_login()
        );
    }

    text += "Jicofo, the bridges and the secrets of the login are checked later, by 'ctl status'.\n";
    text += &format!("Wrote {}.\n", paths([&written.config_file].into_iter().chain(&written.new_keys), ", "));
    if !written.existing_keys.is_empty() {
        text += &format!("Kept {}.\n", paths(written.existing_keys.iter(), ", "));
    }
    text
}

/// Returns what will keep a meeting from starting or from surviving, as far as it is known now.
fn limits(plan: &Plan<'_>) -> String {
    let (options, shards) = (plan.options, &plan.site.shards);
    let mut notes = Vec::new();

    if !options.terminates_tls() && options.behind.is_empty() {
        notes.push(format!(
            "The proxy serves plain HTTP on port {PLAIN_PORT}, but browsers need HTTPS. Unless something in front \
             terminates TLS, delete the configuration and repeat the command with --acme EMAIL."
        ));
    }
    if shards.len() < 2 {
        notes.push("A meeting can survive the loss of its shard only if there is a second one.".into());
    }
    if plan.site.access.is_none() {
        notes.push(
            "A shard has only BOSH, so its login was not tested. 'roompin-shard setup' turns on the WebSocket.".into(),
        );
    }
    if shards.iter().any(|shard| shard.survey.is_path_a_tenant) {
        notes.push(format!(
            "Jitsi also responds at /, so {} seems to be a room or a tenant. If it is, delete the configuration, and \
             repeat the command without that path.",
            options.site.path
        ));
    }

    for Shard { name, survey, .. } in shards {
        let cause = match (survey.application, &survey.muc_domain) {
            (Application::TooOld, _) => "Jitsi Meet is older than release 10590",
            (Application::Unknown, _) => "the web application is not recognised",
            (_, None) if !survey.is_path_a_tenant => "hosts.muc cannot be read from config.js",
            _ => continue,
        };
        notes.push(format!("On {name}, {cause}, so moved participants will reload. 'ctl status' has the cure."));
    }
    notes.iter().map(|note| format!("Note: {note}\n")).collect::<Vec<_>>().concat()
}

fn prepare_shards(plan: &Plan<'_>, written: &Written) -> String {
    let key = written.config_file.with_file_name(Key::Module.file_name());
    let mut text = format!(
        "Install the package roompin-shard on each shard, and set it up with the text of {}.\n\
         The restart ends that shard's meetings. For docker-jitsi-meet, see docs/docker-compose-shards.md instead.\n",
        key.display()
    );

    let proxies = plan.proxies.iter().map(|ip| format!(" --proxy {ip}"));
    let trusted: String = proxies.chain([load_balancers(plan)]).collect();

    for Shard { name, address, .. } in &plan.site.shards {
        text += &format!("On {address}:\n  sudo roompin-shard setup --name {name}{trusted} --key-file - --restart\n");
    }
    text
}

fn load_balancers(plan: &Plan<'_>) -> String {
    let fronts = plan.options.behind.iter().filter(|network| !network.addr().is_loopback());
    fronts.map(|network| format!(" --load-balancer {}", template::network(network))).collect::<Vec<_>>().concat()
}

fn prepare_replicas(plan: &Plan<'_>, written: &Written) -> String {
    if plan.options.replicas.is_empty() {
        return String::new();
    }

    let files = [&written.config_file].into_iter().chain(&written.new_keys).chain(&written.existing_keys);
    format!(
        "Allow TCP {} between the replicas. Copy these files to the others with their owners and modes, and start \
         them too:\n  {}\n",
        defaults::CLUSTER_LISTEN.port(),
        paths(files, " ")
    )
}

fn start(plan: &Plan<'_>, config_file: &Path) -> String {
    let is_default = std::path::absolute(config_file).is_ok_and(|file| file == Path::new(DEFAULT_CONFIG));
    let option = if is_default { String::new() } else { format!(" --config {}", shell_word(config_file)) };
    let status = format!("roompin-proxy ctl{option} status --wait");

    let instance = config_file.file_name().and_then(|name| name.to_str()?.strip_suffix(".yaml"));
    let command = match (plan.host, instance) {
        (Host::Systemd, _) if is_default => format!("sudo systemctl start roompin-proxy && {status}"),
        (Host::Systemd, Some(name)) => {
            format!("sudo systemctl enable --now roompin-proxy@{} && {status}", shell_word(Path::new(name)))
        }
        _ => format!("roompin-proxy run{option} & {status}"),
    };

    let site = &plan.options.site.host;
    let steps = match (&plan.options.acme, &plan.options.certificate) {
        (Some(_), None) => format!("Point {site} at this machine, and start the proxy"),
        (Some(_), Some(_)) => format!("Start the proxy, and then point {site} at this machine"),
        (None, _) => "Start the proxy".into(),
    };
    format!("{steps}:\n  {command}\n")
}

fn paths<'a>(paths: impl Iterator<Item = &'a PathBuf>, separator: &str) -> String {
    paths.map(|path| shell_word(path)).collect::<Vec<_>>().join(separator)
}

fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c)) {
        return text.into();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
