//! Validates `spec.subtitles`, and adds its options to the environment of Jicofo and Prosody.

use controller_api::{PodSettings, ShardTemplate, SubtitlesSpec};

use super::objects::MODULE;
use crate::{
    checks::{
        defaults::Defaults,
        dependency::{self, Dependency},
        input::SpecInput,
        problems::Problems,
    },
    components::services::SUBTITLES,
    model::{JitsiModel, PodModel, ShardModel, SubtitlesModel, SubtitlesServerModel},
    resources::env,
};

const SECRET_PATH: &str = "spec.subtitles.secretName";

fn enabled(spec: &ShardTemplate) -> Option<&SubtitlesSpec> {
    spec.subtitles.as_deref().filter(|subtitles| subtitles.enabled)
}

pub(super) fn dependencies(spec: &ShardTemplate) -> Vec<Dependency> {
    let secret = enabled(spec).and_then(|subtitles| subtitles.secret_name.as_ref());
    secret.map(|name| dependency::secret(SECRET_PATH, name, &[], "")).into_iter().collect()
}

pub(super) fn shard(input: &SpecInput<'_>, model: &mut ShardModel, problems: &mut Problems) {
    let Some(spec) = enabled(input.spec) else { return };
    let url = match (&spec.url, &spec.secret_name, &model.jitsi) {
        (Some(url), None, _) => {
            check_url(url, problems);
            if spec.pod != PodSettings::default() {
                problems.warn("spec.subtitles", "pod settings have no effect with 'url', because no pod runs");
            }
            url.clone()
        }
        (None, Some(secret), Some(jitsi)) => {
            check_api_key(input, secret, problems);
            SUBTITLES.url(jitsi, model)
        }
        (None, Some(_), None) => {
            return problems.add(SECRET_PATH, "only a Jitsi runs the subtitles server; set 'url' in a JitsiShard");
        }
        _ => return problems.add("spec.subtitles", "set exactly one of 'secretName' and 'url'"),
    };

    // The option is in double quotes, which the Java launcher removes. Without them, the launcher would treat an
    // apostrophe in the URL as a quote.
    let option = format!("\"-Djicofo.transcription.url-template={url}\"");
    let mut prepend = |path: &str, pod: &mut PodModel, name: &str, value: &str, separator: char| {
        let shared = input.spec.variables.get(name);
        let may_override_source =
            !pod.env_from.is_empty() && shared.is_none() && pod.env.iter().all(|variable| variable.name != name);
        if may_override_source {
            let advice = format!(
                "subtitles set {name}, which overrides any value from these sources; set your value in 'env' instead, \
                 or an empty value to confirm that you need none"
            );
            problems.warn(format!("{path}From"), advice);
        }

        if !env::prepend(&mut pod.env, name, value, separator, shared) {
            problems.add(path, format!("subtitles extend {name}, so it needs a 'value' instead of 'valueFrom'"));
        }
    };

    prepend("spec.jicofo.env", &mut model.jicofo, "JDK_JAVA_OPTIONS", &option, ' ');
    // Enable the module in Prosody's own `env` instead of the shared environment. Visitor nodes read the shared
    // environment too, and do not have the module.
    for modules in ["XMPP_MUC_MODULES", "XMPP_BREAKOUT_MUC_MODULES"] {
        prepend("spec.prosody.env", &mut model.prosody, modules, MODULE, ',');
    }

    model.subtitles = Some(SubtitlesModel { url });
}

pub(super) fn jitsi(spec: &ShardTemplate, defaults: &Defaults, model: &mut JitsiModel, problems: &mut Problems) {
    // The shards receive only the URL, so they do not depend on the server's Secret or pod settings.
    model.template.subtitles = model.sample.subtitles.as_ref().map(|subtitles| {
        Box::new(SubtitlesSpec { enabled: true, url: Some(subtitles.url.clone()), ..SubtitlesSpec::default() })
    });

    let Some(subtitles) = enabled(spec) else { return };
    let Some(secret) = &subtitles.secret_name else { return };
    let pod = SUBTITLES.pod_model(&subtitles.pod, spec, defaults, problems);
    model.services.subtitles = Some(SubtitlesServerModel { pod, secret: secret.to_string() });

    if model.sample.outside.is_some() {
        let advice = "bridges outside the cluster cannot reach the subtitles server; run a server that all bridges \
                      can reach, and set 'url' instead";
        problems.warn(SECRET_PATH, advice);
    }
}

/// Checks the URL by the same rules as the CRD. The URL is put into a quoted Java option for Jicofo, which is safe only
/// if these rules hold.
fn check_url(url: &str, problems: &mut Problems) {
    let rest = url.strip_prefix("ws://").or_else(|| url.strip_prefix("wss://"));
    let has_host = rest.is_some_and(|rest| rest.starts_with(|c| !"/?#".contains(c)));
    let has_valid_characters =
        url.chars().all(|c| c.is_ascii_alphanumeric() || "-._~:/?#@!$&'()*+,;=%{}[]".contains(c));

    problems.check(
        has_host && has_valid_characters,
        "spec.subtitles.url",
        "must begin with ws:// or wss://, with spaces, double quotes and other special characters percent-encoded",
    );
    problems.check(
        url.contains("{{MEETING_ID}}"),
        "spec.subtitles.url",
        "must contain {{MEETING_ID}}, such as in '?sessionId={{MEETING_ID}}'",
    );
}

/// Warns if the Secret has no API key. This is not an error, because the key can also come from the pod settings.
fn check_api_key(input: &SpecInput<'_>, secret: &str, problems: &mut Problems) {
    let keys = input.existing.and_then(|existing| existing.secrets.get(secret));
    if keys.is_some_and(|keys| !keys.iter().any(|key| key.ends_with("_API_KEY"))) {
        let advice =
            format!("Secret '{secret}' has no API key; add OPENAI_API_KEY, DEEPGRAM_API_KEY or GEMINI_API_KEY");
        problems.warn(SECRET_PATH, advice);
    }
}
