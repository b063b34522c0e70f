//! Tests of the documents in which people keep chart values.

use super::{JitsiHelm, accept, report};
use crate::{
    convert::{Converted, convert},
    draft::Imported,
    source::Source,
};

const VALUES: &str = "publicURL: https://meet.example.org\nenableAuth: true\nenableGuests: false\n";

/// Replaces `VALUES` in a text with the values above, at the same indentation.
fn wrap(text: &str) -> String {
    let expand = |line: &str| match line.strip_suffix("VALUES") {
        Some(indentation) => VALUES.lines().map(|value| format!("{indentation}{value}\n")).collect(),
        None => format!("{line}\n"),
    };
    text.lines().map(expand).collect()
}

/// Imports the texts as the files `0.yaml`, `1.yaml` and so on, without `--from`.
fn detect(texts: &[&str]) -> Result<Converted, String> {
    let files: Vec<_> = texts.iter().enumerate().map(|(index, text)| (format!("{index}.yaml"), wrap(text))).collect();
    convert(None, &files, "meet", accept)
}

fn import(texts: &[&str]) -> Imported {
    detect(texts).unwrap_or_else(|error| panic!("{error}\n{texts:?}")).imported
}

const APPLICATION: &str =
    "apiVersion: argoproj.io/v1alpha1\nkind: Application\nspec:\n  source:\n    chart: jitsi-meet\n";
const RELEASE: &str = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: jitsi}\nspec:\n";
const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: base}\ndata:\n  values.yaml: |\n";

#[test]
fn wrapped_values_give_the_same_jitsi_as_plain_values() {
    let expected = import(&["VALUES"]).jitsi;
    assert_eq!(expected["spec"]["accounts"]["guests"], false);

    let parameters = "[{name: enableAuth, value: 'true'}, {name: enableGuests, value: 'false'}]";
    let secret = "cHVibGljVVJMOiBtZWV0LmV4YW1wbGUub3JnCmVuYWJsZUF1dGg6IHRydWUKZW5hYmxlR3Vlc3RzOiBmYWxzZQo=";

    let cases: &[&[&str]] = &[
        &["---\nVALUES\n---\n"],
        &["x-auth: &auth {enableAuth: true, enableGuests: false}\n<<: *auth\npublicURL: meet.example.org"],
        &["calls:\n  VALUES", "redis: {auth: true}"],
        &[&format!("{APPLICATION}    helm:\n      values: 'tz: UTC'\n      valuesObject:\n        VALUES")],
        &[&format!("{APPLICATION}    helm: {{valueFiles: [2.yaml, 1.yaml]}}"), "VALUES", "enableGuests: true"],
        &["helm: {chart: jitsi-meet, values: {enableGuests: true}, valuesFiles: [1.yaml]}", "VALUES"],
        &[&format!("{RELEASE}  valuesFrom: [{{name: generated, valuesKey: 1.yaml}}]"), "VALUES"],
        &["USER-SUPPLIED VALUES:\nVALUES"],
        &["enableAuth: false\nVALUES"],
        &["jitsi-meet:\n  enabled: true\n  VALUES\nredis: {auth: {enabled: true}}"],
        &["jitsi: {theme: dark}\nsuite:\n  calls:\n    VALUES\napp: {env: {PUBLIC_URL: a}}"],
        &["calls:\n  VALUES\n  tz: UTC", "calls: {tz: Europe/Amsterdam}"],
        &[&format!("{APPLICATION}    helm:\n      values: |\n        VALUES")],
        &[&format!("{APPLICATION}    helm:\n      values: |\n        VALUES\npublicURL: a.org")],
        &[&format!("{APPLICATION}    helm:\n      valuesObject:\n        jitsi-meet:\n          VALUES")],
        &[&format!(
            "{APPLICATION}    helm:\n      values: 'publicURL: meet.example.org'\n      parameters: {parameters}"
        )],
        &[
            &format!(
                "{APPLICATION}    helm:\n      valueFiles: [$values/a/b/1.yaml]\n      valuesObject:\n        VALUES"
            ),
            "enableGuests: true",
        ],
        &[&format!("apiVersion: v1\nkind: Namespace\n---\n{RELEASE}  values:\n    VALUES")],
        &[&format!(
            "{RELEASE}  valuesFrom: [{{name: base}}]\n  values:\n    VALUES\n---\n{CONFIG_MAP}    enableAuth: false"
        )],
        &[&format!("{CONFIG_MAP}    VALUES")],
        &[&format!("apiVersion: v1\nkind: Secret\ndata: {{values.yaml: {secret}}}")],
        &["apiVersion: helm.cattle.io/v1\nkind: HelmChart\nspec:\n  valuesContent: |-\n    VALUES"],
        &["helmCharts:\n- {name: redis, valuesInline: {a: b}}\n- name: jitsi-meet\n  valuesInline:\n    VALUES"],
        &["releases:\n- {chart: jitsi-ingress, values: [{a: b}]}\n- chart: jitsi-meet\n  values:\n  -\n    VALUES"],
        &["helm:\n  chart: jitsi-meet\n  values:\n    VALUES"],
        &["- hosts: all\n  tasks:\n  - kubernetes.core.helm:\n      values:\n        VALUES"],
        &["resource \"helm_release\" \"jitsi\" {\n  values = [<<-YAML\n    VALUES\n  YAML\n  ]\n}"],
        &["VALUES\njvb:\n  xmpp:\n    password: {{ .Values.a | quote }}"],
    ];

    for texts in cases {
        let imported = import(texts);
        assert_eq!(imported.jitsi, expected, "{texts:?}\n{}", report(&imported));
    }
}

#[test]
fn embedded_values_are_reported_with_their_line_in_the_file() {
    let report = report(&import(&[&format!("{APPLICATION}    helm:\n      values: |\n        VALUES")]));
    assert!(report.contains("0.yaml:9: enableAuth: carried over"), "{report}");
}

#[test]
fn values_that_were_not_read_withhold_the_shards() {
    for (text, expected) in [
        (format!("{RELEASE}  valuesFrom: [{{name: a}}]\n  values:\n    VALUES"), "5: valuesFrom"),
        (format!("{RELEASE}  postRenderers: [a]\n  values:\n    VALUES"), "5: postRenderers"),
        (format!("{RELEASE}  values:\n    VALUES\n---\n{RELEASE}  values: {{jvb: {{a: b}}}}"), "14: values"),
        (
            format!(
                "{RELEASE}  valuesFrom: [{{name: a, targetPath: prosody.jwt.secret}}]\n  values:\n    VALUES\n    extraCommonEnvs: {{AUTH_TYPE: jwt}}"
            ),
            "5: prosody.jwt.secret",
        ),
        (
            format!(
                "{APPLICATION}    helm:\n      parameters: [{{name: 'a[0]', value: b}}]\n      values: |\n        VALUES"
            ),
            "7: parameters",
        ),
        ("releases:\n- chart: jitsi-meet\n  secrets: [a.yaml]\n  values:\n  -\n    VALUES".to_owned(), "3: secrets"),
        (
            format!("{RELEASE}  valuesFrom: [{{name: base, valuesKey: a.yaml}}]\n---\n{CONFIG_MAP}    VALUES"),
            "5: valuesFrom",
        ),
        (
            format!("{RELEASE}  valuesFrom: [{{name: a, targetPath: enableGuests}}]\n  values:\n    VALUES"),
            "5: enableGuests",
        ),
        ("releases:\n- chart: jitsi-meet\n  inherit: [a]\n  values:\n  -\n    VALUES".to_owned(), "3: inherit"),
        ("helmCharts:\n- valuesMerge: merge\n  valuesInline:\n    VALUES".to_owned(), "2: valuesMerge"),
        ("resources: [a.yaml]\npatches: [a]\n---\nVALUES".to_owned(), "2: patches"),
        ("VALUES\n---\nweb: {extraFiles: [a]}".to_owned(), "5"),
        ("jitsi-meet:\n  VALUES\nother: {enableAuth: true}".to_owned(), "5: other.enableAuth"),
        ("VALUES\n{{- if .Values.sso }}\ntz: UTC\n{{- end }}".to_owned(), "4"),
        ("resource \"helm_release\" \"jitsi\" {\n  set {\n  }\n  values = [<<A\nVALUES\nA\n]\n}".to_owned(), "2"),
    ] {
        let imported = import(&[&text]);
        let report = report(&imported);

        assert_eq!(imported.withheld_shards, Some(1), "{text}");
        assert!(report.contains(&format!("0.yaml:{expected}: DECIDE (may restrict access)")), "{text}\n{report}");
    }
}

#[test]
fn files_that_helm_would_not_combine_withhold_the_shards() {
    let application =
        format!("{APPLICATION}    helm:\n      valueFiles: [prod/values.yaml]\n      valuesObject:\n        VALUES");

    for files in [
        [("a.yaml", "calls:\n  VALUES"), ("b.yaml", "enableGuests: true")],
        [("staging/values.yaml", "tz: UTC"), ("application.yaml", &application)],
    ] {
        let files = files.map(|(name, text)| (name.to_owned(), wrap(text)));
        assert_eq!(convert(None, &files, "meet", accept).unwrap().imported.withheld_shards, Some(1), "{files:?}");
    }
}

#[test]
fn source_is_detected_only_where_the_file_leaves_no_doubt() {
    for (text, expected) in [
        ("VALUES", Ok(JitsiHelm)),
        ("web: {ingress: {enabled: true, hosts: [{host: a.org}]}}", Ok(JitsiHelm)),
        ("shard0: {publicURL: a.org}", Ok(Source::JitsiScaler)),
        ("PUBLIC_URL: a.org", Ok(Source::Element)),
        ("# a: b\nexport PUBLIC_URL=a.org", Ok(Source::Docker)),
        ("jvb: {resources: {limits: {cpu: 1}}}", Err("name the chart with --from")),
        ("VALUES\nshardCount: 2", Err("name the chart with --from")),
        ("DATABASE_URL=a", Err("no variable of docker-jitsi-meet")),
        ("services: {jvb: {image: a}, prosody: {image: b}}", Err("import the .env file")),
        (&format!("{APPLICATION}    helm: {{valueFiles: [a.yaml]}}"), Err("0.yaml:6: valueFiles")),
    ] {
        match (detect(&[text]).map(|converted| converted.source), expected) {
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{text}: {error}"),
            (found, expected) => assert_eq!(found.as_ref().ok(), expected.as_ref().ok(), "{text}: {found:?}"),
        }
    }
}
