//! Determines the settings in effect in the old installation: the merged files, plus the defaults of its source (a Helm
//! chart or docker-jitsi-meet).

use std::fmt;

use clap::ValueEnum;
use common::text::{is_markdown_fence, plain_lines};

use crate::{
    dotenv, parent,
    release::{self, NO_VALUES},
    report::{EMPTY, Origin, Report, SettingVerdict},
    rules::{ALL_CHARTS, DOCKER, ELEMENT, HELM, Rule, SCALER, TOOL_KEYS, matches_any},
    setting::{Setting, Settings, path},
    variables::{mentions, readers},
    version, wrapper,
    yaml::{self, Position},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Source {
    /// Values of jitsi-contrib/jitsi-helm.
    JitsiHelm,
    /// Values of jitsi-contrib/jitsi-scaler.
    JitsiScaler,
    /// Values of element-hq/jitsi-helm.
    Element,
    /// The .env file of docker-jitsi-meet.
    Docker,
}

impl Source {
    pub(crate) fn rules(self) -> Vec<Rule> {
        match self {
            Self::JitsiHelm => [HELM, ALL_CHARTS].concat(),
            Self::JitsiScaler => [SCALER, HELM, ALL_CHARTS].concat(),
            Self::Element => [ELEMENT, ALL_CHARTS].concat(),
            Self::Docker => DOCKER.to_vec(),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::JitsiHelm => "values of jitsi-helm",
            Self::JitsiScaler => "values of jitsi-scaler",
            Self::Element => "values of Element's chart",
            Self::Docker => "settings of docker-jitsi-meet",
        })
    }
}

/// The settings in effect in the old installation, including the defaults of its source.
pub(crate) struct Input {
    pub(crate) source: Source,
    pub(crate) settings: Settings,
    /// The verdicts on the parts of the files that are not in `settings`.
    pub(crate) report: Report,
}

/// Nested paths that identify jitsi-helm, in addition to the top-level keys in `parent::HELM_KEYS`.
const HELM_PATHS: &[&str] = &["web.ingress", "jvb.publicIPs", "jvb.publicIP", "jvb.useNodeIP", "jvb.UDPPort"];
const ELEMENT_PATHS: &[&str] = &["jvb.nodeportPrefix", "prosody.globalModules", "prosody.globalConfig"];

// The defaults of each source, as YAML. Only those that differ from the controller's defaults are listed.
const HELM_DEFAULTS: &str = "
enableAuth: false
enableGuests: true
tz: Europe/Amsterdam
xmpp: {domain: meet.jitsi}
websockets: {xmpp: {enabled: false}}
octo: {enabled: false}
jvb: {useHostPort: false}";
const SCALER_DEFAULTS: &str = "
tz: UTC
websockets: {xmpp: {enabled: true}}
octo: {enabled: true}
jvb: {useHostPort: true, portRangeSize: 2}
haproxy: {ingress: {ingressClassName: nginx, tls: {secretName: jitsi-web-tls}}}";
const ELEMENT_DEFAULTS: &str = "
TZ: Europe/London
JVB_STUN_SERVERS: stun.l.google.com:19302,stun1.l.google.com:19302,stun2.l.google.com:19302
xmpp: {domain: meet.jitsi}
octo: {enabled: false}
ingress: {enabled: true, tls: {enabled: true, secretName: jitsi-tls}}
web: {replicas: 2, customConfig: {name: custom-config}, customUi: {name: custom-ui}}
prosody: {monitoringEnable: true}
jvb: {replicas: 2, nodeportPrefix: 30, sysctlDaemonSetEnable: true, advertisePrivateCandidates: false}";
const AUTOSCALING_DEFAULTS: &str = "jvb: {autoscaling: {minReplicas: 1, maxReplicas: 3}}";
const DOCKER_DEFAULTS: &str = "XMPP_DOMAIN: meet.jitsi";

/// The switches of optional sections. A chart ignores the rest of a section unless its switch is true.
const SWITCHES: &str = "coturn.enabled etherpad.enabled excalidraw.enabled jibri.enabled jigasi.enabled \
    opusTranscriberProxy.enabled skynet.enabled transcriber.enabled uvs.enable ingress.enabled web.ingress.enabled \
    web.gateway.enabled haproxy.ingress.enabled haproxy.gateway.enabled jibri.persistence.enabled \
    web.gateway.tls.enabled prosody.ingress.enabled etherpad.ingress.enabled excalidraw.metrics.enabled \
    global.releaseSecretsOverride.enabled prosody.persistence.enabled prosody.metrics.enabled \
    jicofo.metrics.enabled jvb.metrics.enabled jvb.autoscaling.enabled";

/// Parses the files, each given as its name and text. If `source` is `None`, it is detected from the files.
pub(crate) fn load(source: Option<Source>, files: &[(String, String)]) -> Result<Input, String> {
    let files: Vec<_> = files.iter().map(|(file, text)| (file.clone(), plain_lines(text))).collect();
    let first_file = files.first().map_or("", |(file, _)| file);

    if files.iter().all(|(_, text)| text.lines().all(|line| dotenv::is_ignored(line.trim()))) {
        return Err(format!("{first_file}: the file is empty, or has only comments"));
    }

    let mut report = Report::new();
    let mut settings = Settings::default();

    let is_docker = source
        .map_or_else(|| files.iter().any(|(_, text)| dotenv::is_env_file(text)), |source| source == Source::Docker);
    let source = if is_docker {
        for (file, text) in &files {
            dotenv::parse(file, text, &mut settings, &mut report)?;
        }

        if !settings.0.keys().flatten().any(|name| is_jitsi_variable(name)) {
            return Err(format!("{first_file}: no variable of docker-jitsi-meet was found"));
        }
        Source::Docker
    } else {
        settings = values(&files, &mut report)?;
        chart(source, &settings).map_err(|reason| format!("{first_file}: {reason}"))?
    };

    let settings = effective(source, settings, &mut report)?;
    Ok(Input { source, settings, report })
}

/// Returns the merged Helm values of the files.
fn values(files: &[(String, String)], report: &mut Report) -> Result<Settings, String> {
    let mut releases = Vec::new();
    for (index, (file, text)) in files.iter().enumerate() {
        let found = wrapper::releases(file, text, report).map_err(|error| stray_fence(file, text).unwrap_or(error))?;
        releases.extend(found.into_iter().map(|release| (index, release)));
    }

    let settings = release::merge(releases, report);
    if !settings.0.is_empty() {
        return Ok(settings);
    }

    let first_file = files.first().map_or("", |(file, _)| file);
    let unread = report.iter().filter(|(_, verdict)| verdict.withholds_shards());
    let hints: Vec<_> = unread.take(3).map(|(origin, verdict)| format!("\n{origin}: {verdict}")).collect();
    Err(format!("{first_file}: {NO_VALUES}{}", hints.concat()))
}

/// Returns the error for a Markdown code fence that does not enclose the whole file. The text outside the fence is not
/// skipped, because it may hold settings.
fn stray_fence(file: &str, text: &str) -> Option<String> {
    let line = text.lines().position(is_markdown_fence)? + 1;
    Some(format!("{file}:{line}: this is a Markdown code fence; remove the fences and all text around them"))
}

fn is_jitsi_variable(name: &str) -> bool {
    name != "TZ" && !readers(name).is_empty() || mentions(name, &["jitsi", "jvb", "jicofo"])
}

/// Returns the chart that the values configure: `given`, or else the chart that their keys identify. Fails if the keys
/// contradict `given`, or if `given` is `None` and the keys do not identify exactly one chart.
fn chart(given: Option<Source>, settings: &Settings) -> Result<Source, String> {
    let charts = [
        (Source::JitsiHelm, [parent::HELM_KEYS, HELM_PATHS].concat()),
        (Source::JitsiScaler, parent::SCALER_KEYS.to_vec()),
        (Source::Element, [parent::ELEMENT_KEYS, ELEMENT_PATHS].concat()),
    ];

    let is_present = |dotted: &&str| settings.0.keys().any(|key| key.starts_with(&path(dotted)) || key[0] == **dotted);
    let matching = charts.into_iter().filter(|(_, paths)| paths.iter().any(is_present));
    let matching: Vec<_> = matching.map(|(chart, _)| chart).collect();

    match (given, &matching[..]) {
        (Some(given), [found]) if given != *found => Err(format!("these are {found}; correct --from, or omit it")),
        (Some(chart), _) | (None, &[chart]) => Ok(chart),
        (None, _) => Err("the file does not show which chart it configures; name the chart with --from".to_owned()),
    }
}

/// Adds the source's defaults, and removes and reports the settings that have no effect.
fn effective(source: Source, mut settings: Settings, report: &mut Report) -> Result<Settings, String> {
    let mut defaults = match source {
        Source::JitsiHelm => vec![HELM_DEFAULTS],
        Source::Element => vec![ELEMENT_DEFAULTS],
        Source::JitsiScaler => {
            settings = first_shard(&settings, report);
            vec![SCALER_DEFAULTS, HELM_DEFAULTS]
        }
        Source::Docker => {
            let empty = settings.0.extract_if(.., |_, setting| setting.is_empty());
            report.extend(empty.map(|(_, setting)| (setting.origin, EMPTY)));
            vec![DOCKER_DEFAULTS]
        }
    };
    if settings.is_on("jvb.autoscaling.enabled") == Some(true) {
        defaults.push(AUTOSCALING_DEFAULTS);
    }

    for text in defaults {
        for document in yaml::parse("default", text, Position::Within(0), report)? {
            for (path, setting) in document.flatten("default", &[], report)? {
                if settings.overlapping(&path).is_empty() {
                    settings.0.insert(path, setting);
                }
            }
        }
    }

    for switch in SWITCHES.split(' ') {
        if let (Some((section, _)), None | Some(false)) = (switch.rsplit_once('.'), settings.is_on(switch)) {
            let section = path(section);
            // `ingress.hosts` is kept, because Element's chart derives its URL from it even if the Ingress is disabled.
            let ignored =
                settings.0.extract_if(.., |path, _| path.starts_with(&section) && *path != ["ingress", "hosts"]);
            report.extend(
                ignored.map(|(_, setting)| (setting.origin, SettingVerdict::Unneeded("its section is disabled"))),
            );
        }
    }
    Ok(settings)
}

/// Returns whether the setting at `path` is an image tag that must replace that of an earlier shard.
fn has_newer_tag(earlier: &Settings, path: &[String], setting: &Setting) -> bool {
    let earlier_tag = earlier.0.get(path).and_then(|setting| setting.value.as_str()).unwrap_or(version::DEFAULT_TAG);

    path[1..] == ["image", "tag"] && setting.value.as_str().is_some_and(|tag| version::is_newer(tag, earlier_tag))
}

/// Moves the values of jitsi-scaler's first enabled shard to the top level, and reports where the others differ.
fn first_shard(all: &Settings, report: &mut Report) -> Settings {
    const DIFFERS: &str = "the shards differ, but those of a Jitsi are alike; the first enabled shard was imported";
    const PLACEMENT: [&str; 4] = ["affinity", "nodeSelector", "tolerations", "resources"];

    let mut shards = Vec::new();
    for number in 0..10 {
        if all.is_on(&format!("shard{number}.enabled")).unwrap_or(number < 2) {
            shards.push(format!("shard{number}"));
        }
    }

    let mut kept = Settings::default();
    for (path, setting) in &all.0 {
        let Some((section, rest)) = path.split_first() else { continue };
        let mut note = |verdict| report.push((setting.origin.clone(), verdict));

        let is_shard = section.strip_prefix("shard").is_some_and(|number| number.parse::<u8>().is_ok());
        let holds_anchors = section.starts_with('.');

        if matches_any("haproxy global serviceAccount nameOverride fullnameOverride", section)
            || matches_any(TOOL_KEYS, section)
        {
            kept.0.insert(path.clone(), setting.clone());
        } else if !is_shard && !holds_anchors {
            note(SettingVerdict::decision(
                "not imported, because it is outside the shards; check whether your chart reads it",
            ));
        } else if !shards.contains(section) || rest.is_empty() {
            note(SettingVerdict::Unneeded("only the values of enabled shards take effect"));
        } else if rest == ["enabled"] {
            note(SettingVerdict::Carried("spec.shards".to_owned()));
        } else {
            let value = |shard: &String| all.0.get(&[std::slice::from_ref(shard), rest].concat()).map(|one| &one.value);
            let differs = shards.iter().any(|shard| value(shard) != Some(&setting.value));
            let is_first = *section == shards[0];
            let is_placement = rest.get(1).is_some_and(|key| PLACEMENT.contains(&key.as_str()));
            let may_restrict_access = !is_placement && !["jvb", "coturn"].contains(&rest[0].as_str());

            if differs {
                note(SettingVerdict::decision_about(may_restrict_access, DIFFERS));
            } else if !is_first {
                note(SettingVerdict::Unneeded("the first shard has the same value"));
            }
            if is_first || has_newer_tag(&kept, rest, setting) {
                kept.0.insert(rest.to_vec(), setting.clone());
            }
        }
    }

    let origin = Origin::new("enabled shards", 0, &shards.join(", "));
    kept.0.insert(path("shardCount"), Setting::new(origin, shards.len().into()));
    kept
}
