//! The additions to a media router's pod: the coturn container, and the router's TLS listener in front of it.

use k8s_openapi::api::core::v1::{
    Container, Lifecycle, PodTemplateSpec, Probe, SecretKeySelector, Volume, VolumeMount,
};
use serde_json::{Value, json};

use super::{CREDENTIALS, PEER_IP};
use crate::{
    components::proxy::common::{ADMIN_PORT, secret_volume},
    model::TurnServerModel,
    resources::{
        env, pod,
        wiring::{Client, Listener},
    },
};

/// The router's port for TURN over TLS, independent of the public port.
const TLS_PORT: i32 = 8443;
pub(super) const PORT_NAME: &str = "turn";
/// coturn's loopback port for connections that start with a PROXY protocol header.
const COTURN_PORT: i32 = 3479;
const CERTIFICATE_DIRECTORY: &str = "/etc/roompin/turn";
/// coturn's only writable directory.
const WORKING_DIRECTORY: &str = "/run/coturn";
/// Maximum number of unconfirmed flows per source address. It is higher than the router's default, because all TURN
/// clients reach the router from 127.0.0.1. It is less than half of the router's total limit on unconfirmed flows, so
/// that one source cannot crowd out the others on the public UDP port.
const MAX_UNCONFIRMED_FLOWS_PER_SOURCE: u32 = 2048;
/// Limit of allocations per coturn process. There is no limit per user, because Prosody's TURN user names are only
/// timestamps, which several participants can share.
const MAX_ALLOCATIONS: u32 = 10_000;

/// Timing of coturn's startup probe. The probe runs often, because the whole pod is unready until it succeeds.
const STARTUP: pod::ProbeTiming = pod::ProbeTiming { period: 2, failures: 150 };

/// The script that starts coturn. It writes its arguments and the secret to coturn's configuration file, so that the
/// secret is on no command line.
///
/// The shell remains process 1, because coturn 4.6 has no handler for SIGTERM and would ignore the signal as process 1.
/// The shell also restarts coturn if it exits, because a container restart would make the pod unready and interrupt the
/// router's flows.
const START_SCRIPT: &str = r#"set -e
umask 077
printf '%s\n' "$@" "static-auth-secret=${TURN_CREDENTIALS:?must not be empty}" > turnserver.conf
trap 'kill $!; exit 0' TERM
while :; do
  turnserver -c "$PWD/turnserver.conf" &
  wait $! || echo "coturn exited with status $?" >&2
  sleep 1 &
  wait $!
done
"#;

pub(crate) fn listener() -> Listener {
    Listener::tcp(TLS_PORT, &[Client::Anyone])
}

/// Adds the TLS listener to the router's configuration.
pub(crate) fn configure_router(config: &mut Value) {
    let address = format!("[::]:{TLS_PORT}");
    config["listen"] = json!([address]);
    config["tls"] = json!({
        "listen": [address],
        "certificates": [{
            "chain": format!("{CERTIFICATE_DIRECTORY}/tls.crt"),
            "key": format!("{CERTIFICATE_DIRECTORY}/tls.key"),
        }],
        "turn": format!("127.0.0.1:{COTURN_PORT}"),
    });
    config["media"]["source_asking"] = json!(MAX_UNCONFIRMED_FLOWS_PER_SOURCE);
}

/// Adds the TLS port and the certificate to the router's container.
pub(crate) fn extend_router(parts: &mut pod::Parts, server: &TurnServerModel) {
    parts.ports.push(pod::port(PORT_NAME, TLS_PORT));
    // The mount has no `subPath`, because the kubelet would not update such a file when the certificate is renewed.
    let mount = pod::mount("turn-certificate", CERTIFICATE_DIRECTORY);
    parts.volumes.push((secret_volume("turn-certificate", server.tls_secret.clone()), vec![mount]));
}

/// Adds the coturn container to the routers' pod template.
pub(crate) fn add_coturn(template: &mut PodTemplateSpec, server: &TurnServerModel, pull_policy: &str) {
    let (volumes, mounts): (Vec<Volume>, Vec<Vec<VolumeMount>>) = [
        pod::empty_dir("coturn", WORKING_DIRECTORY, Some("16Mi"), true),
        // This empty directory hides the router's service account token from coturn. Kubernetes does not mount the
        // token in a container that already uses the path.
        pod::empty_dir("coturn-no-token", "/var/run/secrets/kubernetes.io/serviceaccount", Some("1Mi"), true),
    ]
    .into_iter()
    .unzip();

    let mut security_context = pod::security_context();
    // coturn's executable has the file capability `NET_BIND_SERVICE`, so the kernel refuses to run it in a container
    // that lacks this capability.
    security_context.capabilities.get_or_insert_default().add = Some(vec!["NET_BIND_SERVICE".to_owned()]);

    let spec = template.spec.get_or_insert_default();
    spec.volumes.get_or_insert_default().extend(volumes);
    spec.containers.push(Container {
        name: "coturn".to_owned(),
        image: Some(server.image.clone()),
        image_pull_policy: Some(pull_policy.to_owned()),
        // Replace the image's entry point, which would evaluate the arguments in a shell.
        command: Some(["/bin/sh", "-c", START_SCRIPT, "coturn"].map(str::to_owned).to_vec()),
        args: Some(options(server)),
        working_dir: Some(WORKING_DIRECTORY.to_owned()),
        env: Some(vec![env::from_secret(CREDENTIALS, server.credentials.clone())]),
        resources: Some(server.resources.clone()),
        volume_mounts: Some(mounts.concat()),
        // The probe runs a command, because the kubelet cannot connect to a port on the pod's loopback interface.
        startup_probe: Some(Probe {
            // Kill coturn quickly if the probe fails. Otherwise its preStop hook would wait for the router to exit,
            // although the router is not stopping.
            termination_grace_period_seconds: Some(1),
            ..pod::exec(&["/bin/sh", "-c", &is_listening(COTURN_PORT)], STARTUP)
        }),
        lifecycle: Some(wait_for_router()),
        security_context: Some(security_context),
        ..Default::default()
    });
}

/// Makes coturn also accept credentials that are derived from `TURN_CREDENTIALS` in the Secret named `secret`. Old
/// shards still issue such credentials after the value has changed. A missing Secret or entry is ignored.
pub(crate) fn add_secret(template: &mut PodTemplateSpec, secret: &str) {
    let containers = template.spec.iter_mut().flat_map(|spec| &mut spec.containers);

    for coturn in containers.filter(|container| container.name == "coturn") {
        let variables = coturn.env.get_or_insert_default();
        let name = format!("{CREDENTIALS}_{}", variables.len());
        let selector = SecretKeySelector { name: secret.to_owned(), key: CREDENTIALS.to_owned(), optional: Some(true) };
        variables.push(env::from_secret(&name, selector));

        if let Some(script) = coturn.command.iter_mut().flatten().find(|part| part.ends_with(START_SCRIPT)) {
            script.insert_str(0, &format!("set -- \"$@\" ${{{name}:+\"static-auth-secret=${name}\"}}\n"));
        }
    }
}

/// Returns the lines of coturn's configuration file, except the secret.
fn options(server: &TurnServerModel) -> Vec<String> {
    [
        "listening-ip=127.0.0.1",
        &format!("tcp-proxy-port={COTURN_PORT}"),
        "no-udp",
        "no-tls",
        // Later releases than 4.6 log these two options as deprecated, and ignore them.
        "no-dtls",
        "no-cli",
        "use-auth-secret",
        &format!("realm={}", server.host),
        &format!("total-quota={MAX_ALLOCATIONS}"),
        "no-tcp-relay",
        "relay-ip=127.0.0.1",
        // This maps `PEER_IP` to 127.0.0.1, where the router listens. coturn applies the mapping to peer addresses too,
        // and exempts 127.0.0.1 from `denied-peer-ip`.
        &format!("external-ip={PEER_IP}/127.0.0.1"),
        "allow-loopback-peers",
        "denied-peer-ip=0.0.0.0-255.255.255.255",
        "denied-peer-ip=::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff",
        // By default, coturn starts one thread for each core of the node, regardless of the container's resources.
        "relay-threads=4",
        "log-file=stdout",
        "pidfile=turnserver.pid",
        "userdb=turndb",
    ]
    .map(str::to_owned)
    .to_vec()
}

/// Returns a shell command that succeeds if a process in the pod listens on this TCP port. The command reads
/// `/proc/net`, because coturn's image has no HTTP client.
fn is_listening(port: i32) -> String {
    format!("grep -qs ':{port:04X} 0*:0000 0A ' /proc/net/tcp6 /proc/net/tcp")
}

/// Returns a preStop hook that delays coturn's SIGTERM until the router has drained and exited.
///
/// The hook polls `/proc/net` for the router's admin port. The kernel can omit a socket there while its tables change,
/// so the wait ends only after the port is missing three times in a row.
fn wait_for_router() -> Lifecycle {
    let script = format!(
        "misses=\nwhile [ \"$misses\" != xxx ]; do\n  if {}; then misses=; else misses=x$misses; fi\n  sleep 1\ndone\n",
        is_listening(ADMIN_PORT)
    );

    Lifecycle { pre_stop: Some(pod::hook(&script)), ..Default::default() }
}
