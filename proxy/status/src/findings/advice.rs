//! The cures that depend on how the proxy or the shard is installed. No other cure names such a command.

use proxy_base::installation::Installation::{self, Container, Pod, Systemd};

#[derive(Clone, Copy, Debug)]
pub enum Advice {
    // For the proxy's installation.
    CorrectFile,
    /// A change needs a new process, and the configuration has `upgrade.socket`. `FILE` stands for its path.
    Upgrade,
    /// A change needs a new process, and the configuration lacks `upgrade.socket`.
    Restart,
    /// `roompin-proxy upgrade` has found no `upgrade.socket`.
    StartNewProcess,
    ReachReplica,

    // For the shard's installation.
    ReachShard,
    InstallModule,
    UpdateModule,
    InstallKey,
    EnableResumption,
    TrustProxies,
    NameBridge,
    RestoreEdits,
}

/// The start of the name under which `init --compose` lists the own shard.
pub(super) const COMPOSE_SOURCE: &str = "dns:roompin-shard-of-";

impl Advice {
    pub fn text(self, installation: Installation) -> &'static str {
        match (self, installation) {
            (Self::CorrectFile, Systemd) => {
                "Correct it before the next restart or reboot. 'sudo roompin-proxy check' lists all errors."
            }
            (Self::CorrectFile, Container) => {
                "Correct it before the next restart. 'roompin-proxy check' lists all errors."
            }
            (Self::CorrectFile, Pod) => {
                "Correct its ConfigMap or Secret before a pod restarts. 'roompin-proxy check' in the pod lists all \
                 errors."
            }

            (Self::Upgrade | Self::Restart | Self::StartNewProcess, Pod) => "Replace the pods, one at a time.",
            (Self::Upgrade, Systemd) => {
                "'systemctl reload roompin-proxy', or without the service 'roompin-proxy upgrade --config FILE', \
                 applies such changes without closing a connection."
            }
            (Self::Upgrade, Container) => {
                "'roompin-proxy upgrade --config FILE' applies such changes without closing a connection."
            }
            (Self::Restart, _) => {
                "Restart the proxy for such changes. Outside containers, upgrade.socket in the configuration lets an \
                 in-place upgrade apply them without closing a connection."
            }
            (Self::StartNewProcess, Systemd) => "For the service, run 'systemctl reload roompin-proxy'.",
            (Self::StartNewProcess, Container) => "Restart the proxy instead.",

            (Self::ReachReplica, Pod) => {
                "Check its pod, and that the NetworkPolicies admit the other replicas to its mesh port \
                 (cluster.listen)."
            }
            (Self::ReachReplica, _) => {
                "Start it, open its mesh port (cluster.listen) in the firewall, or correct cluster.peers."
            }

            (Self::ReachShard, Pod) => {
                "Check that the shard's web pod is running, and check its address and the NetworkPolicies."
            }
            (Self::ReachShard, _) => {
                "Check that the shard's machine and its nginx are running, and check its address and the firewall."
            }

            (Self::InstallModule, Systemd) => {
                "Install roompin-shard there, and run 'roompin-shard setup' with --restart. Without that package, \
                 enable the module on the main MUC component and restart Prosody. nginx must forward /http-bind."
            }
            (Self::InstallModule, _) => {
                "Enable the module on the main MUC component, and restart Prosody: \
                 docs/moving-rooms.md#the-shard-module. nginx must forward /http-bind."
            }

            (Self::UpdateModule, Pod) => {
                "If the controller runs the shard, wait until it has replaced it. Otherwise, mount the new module, \
                 drain the shard, and restart the pods of Prosody and Jicofo. The changelog lists security fixes."
            }
            (Self::UpdateModule, _) => {
                "Install the new module if you have not yet, drain the shard, and restart Prosody and Jicofo. The \
                 changelog lists security fixes."
            }

            (Self::InstallKey, Systemd) => {
                "Give the shard the key in shard_module.key_file, with 'roompin-shard setup --key-file -' or as the \
                 file /etc/roompin/shard.key, readable by Prosody's user."
            }
            (Self::InstallKey, Container) => {
                "Give the shard the key in shard_module.key_file, as the file /etc/roompin/shard.key, readable by \
                 Prosody's user."
            }
            (Self::InstallKey, Pod) => {
                "Mount the key in shard_module.key_file into Prosody's pod as /etc/roompin/shard.key. A changed Secret \
                 takes a few minutes to reach the pods."
            }

            (Self::EnableResumption, Systemd) => {
                "Run 'roompin-shard setup --restart' there. Without that package, add smacks to modules_enabled of the \
                 main and the guest domain, replace the login anonymous with jitsi-anonymous, and restart Prosody."
            }
            (Self::EnableResumption, _) => {
                "Add smacks to modules_enabled of the main and the guest domain, replace the login anonymous with \
                 jitsi-anonymous, and restart Prosody. Jitsi's images load smacks with ENABLE_XMPP_WEBSOCKET=1."
            }

            (Self::TrustProxies, Systemd) => {
                "Run 'roompin-shard setup' there, with --proxy for each proxy. Without that package, add the proxies \
                 to nginx's set_real_ip_from, with real_ip_header X-Forwarded-For, and nginx to Prosody's \
                 trusted_proxies. Set X-Forwarded-For to $remote_addr in location /xmpp-websocket. If a stream server \
                 shares port 443 with TURN, give the proxy the site's own port, usually 4444."
            }
            (Self::TrustProxies, _) => {
                "Add the proxies to nginx's set_real_ip_from, with real_ip_header X-Forwarded-For, and nginx to \
                 Prosody's trusted_proxies, which is PROSODY_TRUSTED_PROXIES in Jitsi's images. Set X-Forwarded-For to \
                 $remote_addr in location /xmpp-websocket."
            }

            (Self::NameBridge, Systemd) => "Run 'roompin-shard setup --name SHARD --restart' there.",
            (Self::NameBridge, _) => "Put the shard's name into its bridge's server-id, and restart the bridge.",

            (Self::RestoreEdits, Systemd) => "Run 'sudo roompin-shard setup' there.",
            (Self::RestoreEdits, _) => "Set up the shard again.",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::{Advice::*, *};

    const OF_DEBIAN: [&str; 8] =
        ["sudo", "systemctl", "journalctl", "apt ", "apt-get", "dpkg", "roompin-shard", "On Debian"];
    const OF_KUBERNETES: [&str; 4] = ["kubectl", "helm ", "ConfigMap", "NetworkPolic"];

    #[test]
    fn advice_names_only_the_tools_of_its_installation() {
        let of_proxy = [CorrectFile, Upgrade, Restart, StartNewProcess, ReachReplica];
        let of_shard = [
            ReachShard,
            InstallModule,
            UpdateModule,
            InstallKey,
            EnableResumption,
            TrustProxies,
            NameBridge,
            RestoreEdits,
        ];
        let foreign = [
            (Systemd, OF_KUBERNETES.to_vec()),
            (Container, [&OF_DEBIAN[..], &OF_KUBERNETES].concat()),
            (Pod, OF_DEBIAN.to_vec()),
        ];

        for advice in of_proxy.into_iter().chain(of_shard) {
            for (installation, tools) in &foreign {
                let text = advice.text(*installation);
                assert!(!tools.iter().any(|tool| text.contains(tool)), "{installation:?}: {text}");
            }
        }
    }

    /// The cures about a pair of machines are exempt, because only the Debian package reports a pair.
    #[test]
    fn other_cures_suit_every_installation() {
        let proxy = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let rules = fs::read_dir(proxy.join("status/src/findings")).unwrap().map(|entry| entry.unwrap().path());
        let others = [
            "meetings/src/meeting_check/fault.rs",
            "meetings/src/meeting_check/obstacle.rs",
            "routing/src/shards/discovery/error.rs",
            "routing/src/shards/probe/diagnosis.rs",
            "src/app/reload.rs",
        ];

        for file in rules.filter(|file| !file.ends_with("advice.rs")).chain(others.map(|file| proxy.join(file))) {
            for line in fs::read_to_string(&file).unwrap().lines().filter(|line| !line.trim().starts_with("//")) {
                let tool = OF_DEBIAN.iter().chain(&OF_KUBERNETES).find(|tool| line.contains(*tool));
                assert_eq!(tool, None, "{}: {line}", file.display());
            }
        }
    }
}
