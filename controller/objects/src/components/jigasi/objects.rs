//! Pods of Jigasi.

use k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVar, Pod, PodTemplateSpec, Probe, SecretEnvSource};

use super::dial_in;
use crate::{
    model::{Component, JigasiModel, PodModel, ShardModel},
    resources::{
        bare_pod::{EXIT_MARGIN_SECONDS, InstanceSettings, bare},
        env,
        labels::{name, shard_pods},
        object::checksum,
        pod::{self, Parts},
        secrets::JIGASI_PASSWORD_KEY,
        shard::WiredShard,
    },
};

const JIGASI: Component = Component::Jigasi;
pub(super) const HTTP_PORT: i32 = 8788;
pub(super) const PASSWORDS: &[&str] = &[JIGASI_PASSWORD_KEY];

/// Requests a graceful shutdown when the pod is deleted or evicted without the controller's involvement.
const SHUTDOWN_COMMAND: &str = "\
curl -s -m 5 --retry 5 -X POST -H 'Content-Type: application/json' -d '{\"graceful-shutdown\":\"true\"}' http://localhost:8788/about/shutdown
";
/// A URL that responds as long as Jigasi runs. The preStop hook polls it to detect that Jigasi has exited.
const ALIVE_URL: &str = "http://localhost:8788/about/health";

/// Default range of UDP ports for audio.
const PORTS: (u32, u32) = (20_000, 20_399);
/// A call uses two ports towards the SIP provider and two towards the bridge.
const PORTS_PER_CALL: u32 = 4;

/// Prefix of the init script and the liveness script. It exits early if `XMPP_SERVER` names an external Prosody.
const SKIP_IF_EXTERNAL: &str = "case \"$XMPP_SERVER\" in PROSODY|PROSODY.*) ;; *) exit 0 ;; esac\n";
/// Waits until Prosody's Service accepts connections, which it does once Prosody is ready.
const WAIT_FOR_PROSODY: &str = "\
until timeout 5 bash -c ': < \"/dev/tcp/$XMPP_SERVER/${XMPP_PORT:-5222}\"'; do
    sleep 2
done
";
/// Succeeds if Jigasi is connected to Prosody or has calls. In `/proc/net/tcp`, ports are hexadecimal and state 01
/// means established.
const LIVENESS_CHECK: &str = "\
grep -qs \":$(printf %04X \"${XMPP_PORT:-5222}\") 01 \" /proc/net/tcp /proc/net/tcp6 && exit 0
curl -s -m 4 http://localhost:8788/about/stats | grep -q '\"conferences\":[1-9]'
";
/// Grace period in seconds for an instance that fails its liveness probe.
const LIVENESS_GRACE_SECONDS: i64 = 60;

/// Builds the pod of one instance.
pub(crate) fn instance(
    shard: &WiredShard<'_>,
    jigasi: &JigasiModel,
    settings: &InstanceSettings,
    settled: bool,
) -> Pod {
    let revision = settled.then(|| revision(shard, jigasi));
    bare(shard.model, JIGASI, with_overlays(shard, jigasi), settings, revision)
}

/// Returns the checksum of the pod template.
pub(crate) fn revision(shard: &WiredShard<'_>, jigasi: &JigasiModel) -> String {
    checksum(&with_overlays(shard, jigasi))
}

fn with_overlays(shard: &WiredShard<'_>, jigasi: &JigasiModel) -> PodTemplateSpec {
    shard.finish(JIGASI, template(shard, jigasi))
}

/// Returns the non-empty value of a variable from the pod's `env` or from `spec.variables`.
fn custom_variable<'a>(model: &'a ShardModel, pod: &'a PodModel, name: &str) -> Option<&'a str> {
    let from_pod = pod.env.iter().find(|variable| variable.name == name).and_then(|variable| variable.value.as_ref());
    from_pod.or_else(|| model.variables.get(name)).map(String::as_str).filter(|value| !value.is_empty())
}

/// Returns the Jigasi properties for which the image has no dedicated variable.
///
/// Jigasi reports its load as the number of calls divided by a threshold. The threshold is chosen so that the load is 1
/// when all ports are in use.
fn settings(model: &ShardModel, pod: &PodModel) -> EnvVar {
    const SETTINGS: &str = "JIGASI_CONFIGURATION";
    let port = |name: &str, default: u32| {
        custom_variable(model, pod, name).and_then(|text| text.parse().ok()).unwrap_or(default)
    };
    let first = port("JIGASI_PORT_MIN", PORTS.0);
    let last = port("JIGASI_PORT_MAX", PORTS.1);
    let calls = (last.saturating_add(1).saturating_sub(first) / PORTS_PER_CALL).max(1);

    let mut defaults = format!("org.jitsi.jigasi.CONFERENCES_THRESHOLD={calls}");
    if let Some(property) = dial_in::dial_out_property(model, custom_variable(model, pod, dial_in::URL_PATTERN)) {
        defaults = format!("{defaults},{property}");
    }

    // Custom properties come last, because the last value of a property wins.
    let custom =
        model.variables.get(SETTINGS).map(|custom| format!(",{}", env::with_references(custom))).unwrap_or_default();
    env::value(SETTINGS, &(defaults + &custom))
}

fn script(model: &ShardModel, script: &str) -> String {
    SKIP_IF_EXTERNAL.replace("PROSODY", &name(&model.name, Component::Prosody)) + script
}

/// Adds an init container that waits for Prosody, with the image, environment and privileges of the main container.
fn with_init_container(model: &ShardModel, mut template: PodTemplateSpec) -> PodTemplateSpec {
    let Some(spec) = &mut template.spec else { return template };

    let init = spec.containers.first().cloned().map(|main| Container {
        name: "prosody-is-ready".to_owned(),
        command: Some(["/bin/bash", "-c", &script(model, WAIT_FOR_PROSODY)].map(str::to_owned).to_vec()),
        image: main.image,
        image_pull_policy: main.image_pull_policy,
        env: main.env,
        env_from: main.env_from,
        resources: main.resources,
        security_context: main.security_context,
        ..Default::default()
    });

    spec.init_containers.get_or_insert_default().extend(init);
    template
}

pub(super) fn template(shard: &WiredShard<'_>, jigasi: &JigasiModel) -> PodTemplateSpec {
    let model = shard.model;
    let first = PORTS.0.to_string();
    let last = PORTS.1.to_string();
    let defaults = [
        ("SHUTDOWN_REST_ENABLED", "true"),
        // Without this variable, the REST API binds to loopback.
        ("JIGASI_ENABLE_REST", "true"),
        ("JIGASI_PORT_MIN", first.as_str()),
        ("JIGASI_PORT_MAX", last.as_str()),
        ("JIGASI_XMPP_USER", "jigasi"),
    ];

    let mut variables = shard.container_env(JIGASI, &defaults);
    let settings = settings(model, &jigasi.pod);
    variables.retain(|variable| variable.name != settings.name);
    variables.push(settings);
    env::set_default(&mut variables, env::field("JIGASI_INSTANCE_ID", "metadata.name"));
    variables.extend(env::passwords(model, PASSWORDS));

    let account = jigasi.sip_secret.as_ref().map(|name| EnvFromSource {
        secret_ref: Some(SecretEnvSource { name: name.clone(), optional: None }),
        ..Default::default()
    });
    let grace = i64::try_from(jigasi.graceful.as_secs()).unwrap_or(i64::MAX).saturating_add(EXIT_MARGIN_SECONDS);

    // Without a SIP address for test calls, Jigasi never reports itself as healthy, so the readiness probe then
    // requests the statistics instead.
    let has_test_calls = custom_variable(model, &jigasi.pod, "JIGASI_HEALTH_CHECK_SIP_URI").is_some();
    let ready = if has_test_calls { "/about/health" } else { "/about/stats" };
    let liveness_check = pod::exec(&["/bin/sh", "-c", &script(model, LIVENESS_CHECK)], pod::LIVENESS);

    let template = pod::template(
        &jigasi.pod,
        Parts {
            env_from: [env::from_shared(model)].into_iter().chain(account).collect(),
            ports: vec![pod::port("http", HTTP_PORT)],
            volumes: pod::official_volumes_with_tmpfs("128Mi"),
            readiness: Some(pod::http_get("http", ready, pod::READINESS)),
            liveness: Some(Probe { termination_grace_period_seconds: Some(LIVENESS_GRACE_SECONDS), ..liveness_check }),
            startup: Some(pod::tcp("http", pod::STARTUP)),
            lifecycle: Some(pod::pre_stop_hook(SHUTDOWN_COMMAND, ALIVE_URL)),
            grace: Some(grace),
            affinity: pod::prefer_away_from(shard_pods(model, JIGASI)),
            ..shard.pod_parts(JIGASI, variables, pod::never_evict())
        },
    );
    with_init_container(model, template)
}
