//! Tests of the translation. `input` tests file formats and the command, and `documents` wrapped values.

mod documents;
mod input;
mod newer;

use serde_json::{Value, json};

use crate::{
    Accepted, Access,
    draft::Imported,
    source::Source::{self, Docker, Element, JitsiHelm, JitsiScaler},
};

/// A validation that accepts every Jitsi.
#[expect(clippy::unnecessary_wraps)]
fn accept(_: &Value) -> Result<Accepted, Vec<String>> {
    Ok(Accepted { warnings: Vec::new(), access: Access::Anybody, is_access_certain: true, ports: String::new() })
}

/// Imports the texts as the files `1`, `2` and so on, after a file that sets the domain.
fn convert(source: Source, texts: &[&str]) -> Result<Imported, String> {
    let base = match source {
        Docker => "PUBLIC_URL=https://meet.example.org",
        Element => "PUBLIC_URL: https://meet.example.org",
        JitsiHelm => "publicURL: https://meet.example.org",
        JitsiScaler => "shard0: &shard {publicURL: meet.example.org}\nshard1: *shard",
    };
    let texts = [&[base], texts].concat();
    let files: Vec<_> = texts.iter().enumerate().map(|(name, text)| (name.to_string(), (*text).to_owned())).collect();
    crate::convert::convert(Some(source), &files, "meet", accept).map(|converted| converted.imported)
}

fn report(imported: &Imported) -> String {
    imported.report.iter().map(|(origin, verdict)| format!("{origin}: {verdict}\n")).collect()
}

/// Checks cases that consist of a file, a JSON pointer into the spec, and the expected value as YAML.
fn check(source: Source, cases: &[(&str, &str, &str)]) {
    for (text, pointer, expected) in cases {
        let imported = convert(source, &[text]).unwrap();
        let expected: Value = serde_saphyr::from_str(expected).unwrap();
        assert_eq!(imported.jitsi["spec"].pointer(pointer).unwrap_or(&Value::Null), &expected, "{text}");
        assert_eq!(imported.withheld_shards, None, "{text}");
    }
}

#[test]
fn helm_values_and_defaults_become_fields() {
    let cases = [
        ("", "/timezone", "Europe/Amsterdam"),
        ("", "/variables/XMPP_DOMAIN", "meet.jitsi"),
        ("enableAuth: yes", "/accounts", "{secretName: meet-accounts, guests: true}"),
        ("enableAuth: true\nenableGuests: false", "/accounts/guests", "false"),
        ("enableAuth: true\nextraCommonEnvs: {ENABLE_GUESTS: ''}", "/accounts/guests", "false"),
        ("enableAuth: true\nextraCommonEnvs: {AUTH_TYPE: jwt}", "/variables/ENABLE_AUTH", "'true'"),
        ("enableAuth: true\nprosody: {extraEnvFrom: [{secretRef: {name: a}}]}", "/accounts", "null"),
        ("web: {extraEnvs: {DEFAULT_LANGUAGE: $(A)}}", "/web/env", "[{name: DEFAULT_LANGUAGE, value: $$(A)}]"),
        ("prosody: {priorityClassName: high}", "/prosody/priorityClassName", "high"),
        (
            "prosody: {extraEnvFrom: [{secretRef: {name: '{{ include \"prosody.fullname\" . }}-jvb'}}]}",
            "/prosody",
            "null",
        ),
        ("jvb: {useNodeIP: 'yes', xmpp: {password: '${A}'}}\njibri: {replicaCount: many}", "/jvb", "null"),
        ("tz: ${TZ}", "/timezone", "null"),
        ("web: {ingress: {enabled: true, annotations: {a.b/c: 1}}}", "/ingress", "annotations: {a.b/c: '1'}"),
        ("publicURL:\nweb: {ingress: {enabled: true, hosts: [{host: a.org}]}}", "/domain", "a.org"),
        ("jvb: {stunServers: '', UDPPort: '10001'}", "/jvb", "{stunServers: [], ports: {udp: 10001}}"),
        ("jigasi: {enabled: true}", "/jicofo/env/0/name", "JIGASI_SIP_URI"),
        ("jibri: {replicaCount: 3}", "/jibri", "null"),
        ("jibri: {enabled: true, replicaCount: 3}", "/jibri", "{enabled: true, replicas: 3}"),
        ("prosody: {image: {repository: ghcr.io/jitsi/prosody}}", "/prosody", "null"),
    ];
    check(JitsiHelm, &cases);
}

#[test]
fn scaler_imports_only_what_its_shards_use() {
    let cases = [
        ("", "/shards", "2"),
        ("shard0: {enabled: false, tz: A}", "/timezone", "UTC"),
        (".jitsiDefaults: {tz: A}", "/timezone", "UTC"),
        ("jitsi: &a {tz: A, enableGuests: true, jvb: {UDPPort: 1}}\nshard0: *a\nshard1: *a", "/timezone", "A"),
        (".a: &a {tz: A}\nshard0: {tz: B, <<: *a}\nshard1: {<<: *a}", "/timezone", "A"),
        ("shard0: {prosody: {nodeSelector: {zone: a}}}", "/prosody/nodeSelector/zone", "a"),
        ("shard0: {jvb: {UDPPort: 1}}\nshard1: {jvb: {UDPPort: 2}}", "/jvb/ports/udp", "1"),
    ];
    check(JitsiScaler, &cases);
}

#[test]
fn element_values_and_defaults_become_fields() {
    let cases = [
        ("", "/jvb/strategy/replicas", "2"),
        ("ingress: {hosts: [a.org, b.org]}", "/ingress/hosts", "[b.org]"),
        ("ingress: {enabled: false, hosts: [a.org]}", "/domain", "a.org"),
        ("web: {customConfig: false, customUi: null}", "/web", "replicas: 2"),
        ("prosody: {globalModules: [a, b]}", "/variables/GLOBAL_MODULES", "a,b"),
        ("prosody: {extraEnvs: [{name: ENABLE_AUTH, value: '1'}]}", "/prosody/env/0/value", "'1'"),
    ];
    check(Element, &cases);
}

#[test]
fn docker_login_is_kept_and_has_no_guests_by_default() {
    let cases = [
        ("JICOFO_MAX_MEMORY=1g", "/variables/JICOFO_MAX_MEMORY", "1g"),
        ("ENABLE_AUTH=1", "/accounts/guests", "false"),
        ("JWT_TOKEN_AUTH_MODULE=token_verification", "/variables/JWT_TOKEN_AUTH_MODULE", "token_verification"),
        ("XMPP_MUC_MODULES=token_affiliation,muc_size", "/variables/XMPP_MUC_MODULES", "token_affiliation,muc_size"),
        ("AUTH_TYPE=internal", "/variables", "XMPP_DOMAIN: meet.jitsi"),
        ("ENABLE_AUTH=1\nLDAP_URL=ldap://a", "/variables", "XMPP_DOMAIN: meet.jitsi"),
        (
            "JVB_AUTH_PASSWORD=${A:-b}\nstray text\nCSP='self' a\nETHERPAD_TITLE=$B",
            "/variables",
            "XMPP_DOMAIN: meet.jitsi",
        ),
        // The images treat every unknown word as true.
        ("ENABLE_AUTH=no", "/accounts/secretName", "meet-accounts"),
        ("ENABLE_AUTH=1\nGLOBAL_CONFIG=authentication='anonymous'", "/accounts", "null"),
        ("ENABLE_AUTH=1\nAUTH_TYPE=ldap", "/variables", "{ENABLE_AUTH: '1', AUTH_TYPE: ldap, XMPP_DOMAIN: meet.jitsi}"),
        ("XMPP_DOMAIN=\nXMPP_SERVER=a\nENABLE_LETSENCRYPT=1", "/variables", "XMPP_DOMAIN: meet.jitsi"),
    ];
    check(Docker, &cases);
}

#[test]
fn lost_access_restriction_leaves_the_jitsi_without_shards() {
    for (source, text, shards) in [
        (Docker, "XMPP_MUC_MODULES=members_only", 1),
        (Docker, "ENABLE_LDAP_AUTH=1", 1),
        (Docker, "AUTH_TYPE=jwt", 1),
        (Docker, "ENABLE_AUTH='1", 1),
        (Docker, "ENABLE_AUTH=${A:-0}", 1),
        (Docker, "TZ=UTC\nENABLE_AUTH 1", 1),
        (Docker, "TZ=UTC\n{% if a %}", 1),
        (JitsiHelm, "enableAuth: 'false'", 1),
        (JitsiHelm, "web: {ingress: {enabled: true, annotations: {whitelist-source-range: '${OFFICE}'}}}", 1),
        (Docker, "HTTP_PORT=10.0.0.11:8000", 1),
        (Docker, "COMPOSE_FILE=docker-compose.yml:sso.yml", 1),
        (JitsiHelm, "web: {service: {annotations: {a: Internal}}}", 1),
        (Element, "shardCount: 3\nuvs: {enable: true}", 3),
        (Element, "prosody: {extraEnvs: [{name: LDAP_FILTER, value: $(A)}]}", 1),
        (JitsiHelm, "prosody: {custom: {defaults: {_jitsi_meet_cfg_lua: a}}}", 1),
        (JitsiHelm, "prosody: {secretEnvs: {A: b}}", 1),
        (JitsiHelm, "prosody: {extraEnvFrom: [a], extraEnvs: {JWT_ALLOW_EMPTY: 1}}", 1),
        (JitsiHelm, "web: {image: {repository: example.org/jitsi/web}}", 1),
        (JitsiHelm, "extraCommonEnvs: {ENABLE_AUTH: '{{ .Values.a }}'}", 1),
        (JitsiScaler, "shard1: {enableAuth: true}", 2),
        (JitsiScaler, "shard0: {extraCommonEnvs: {JWT_ALLOW_EMPTY: 1}}", 2),
    ] {
        let imported = convert(source, &[text]).unwrap();
        assert_eq!((&imported.jitsi["spec"]["shards"], imported.withheld_shards), (&json!(0), Some(shards)), "{text}");
    }
}

#[test]
fn placeholder_never_becomes_the_signing_key() {
    let helm = [
        "'${JWT_SECRET}'",
        "$JWT_SECRET",
        "'{{ key }}'",
        "<path:a#b>",
        "ENC[a]",
        "ref+vault://a",
        "!vault a",
        "__KEY__",
        "'#{Key}#'",
        "$(KEY)",
        "'%KEY%'",
        "'@KEY@'",
        "123",
    ];
    let helm = helm.map(|value| (JitsiHelm, format!("prosody:\n  jwt:\n    secret: {value}")));
    let docker =
        ["${KEY}", "a$b", "$(openssl rand)", "<your key>"].map(|value| (Docker, format!("JWT_APP_SECRET={value}")));

    for (source, text) in helm.into_iter().chain(docker) {
        let imported = convert(source, &[&text]).unwrap();
        let reference = &imported.jitsi["spec"]["prosody"]["env"][0]["valueFrom"]["secretKeyRef"];

        assert_eq!(*reference, json!({"name": "meet-imported", "key": "JWT_APP_SECRET"}), "{text}");
        assert_eq!((&imported.others[0]["stringData"], imported.withheld_shards), (&json!({}), Some(1)), "{text}");
        assert!(report(&imported).contains("add its value to the Secret 'meet-imported'"), "{text}");
    }
}

#[test]
fn unknown_domain_leaves_the_jitsi_without_shards() {
    for (source, text) in
        [(Docker, "PUBLIC_URL=\nJVB_PORT=1"), (Docker, "PUBLIC_URL=a:b@c"), (JitsiHelm, "publicURL: a.${B}")]
    {
        let imported = convert(source, &[text]).unwrap();

        assert_eq!((&imported.jitsi["spec"]["domain"], imported.withheld_shards), (&json!("meet.invalid"), Some(1)));
        assert_eq!(report(&imported).matches("DECIDE (required)").count(), 1, "{text}");
    }
}

#[test]
fn passwords_appear_only_in_the_secret() {
    assert!(!report(&convert(Docker, &["JWT_APP_SECRET=a\nhunter2=="]).unwrap()).contains("hunter2"));
    for (source, text, is_stored) in [
        (Docker, "LDAP_BINDPW=hunter2", true),
        (Docker, "XMPP_CONFIGURATION=hook='https://example.org/hunter2'", true),
        (Docker, "MY_PASSWORD=hunter2\nA=$MY_PASSWORD\nJWT_APP_ID=${A}", true),
        (Docker, "MATRIX_UVS_URL=https://a:hunter2@example.org", true),
        (Docker, "JVB_AUTH_PASSWORD=hunter2\nUNKNOWN=hunter2", false),
        (Element, "prosody: {globalConfig: [turn_secret = 'hunter2']}", true),
        (Element, "prosody: {extraEnvs: [{name: JWT_APP_SECRET, value: hunter2}]}", true),
        (JitsiHelm, "prosody: {jwt: {secret: hunter2}}", true),
        (JitsiHelm, "web: {podAnnotations: {a: Bearer hunter2}}", false),
    ] {
        let imported = convert(source, &[text]).unwrap();
        assert!(!format!("{}{}", imported.jitsi, report(&imported)).contains("hunter2"), "{text}");
        assert_eq!(imported.others.len(), usize::from(is_stored), "{text}");
        for secret in &imported.others {
            let reference = &imported.jitsi["spec"]["prosody"]["env"][0]["valueFrom"]["secretKeyRef"];
            assert_eq!(reference["name"], secret["metadata"]["name"]);
            assert!(secret["stringData"][reference["key"].as_str().unwrap()].to_string().contains("hunter2"));
        }
    }
}

#[test]
fn report_gives_each_setting_a_position_and_a_verdict() {
    let first = "tz: A\njvb:\n  UDPPort: 1\nweb:\n  replicaCount: 2\ncolour: red\njibri: {timeout: 1}";
    let second = "tz: B\nweb:\njvb:\n  useNodeIP: false\nextraCommonEnvs: {XMPP_RECORDER_DOMAIN: a}";
    let report = report(&convert(JitsiHelm, &[first, second]).unwrap());

    for line in [
        "1:1: tz: not needed: another setting overrides it",
        "1:3: jvb.UDPPort: carried over: spec.jvb.ports.udp",
        "1:5: web.replicaCount: not needed: another setting overrides it",
        "1:6: colour: DECIDE",
        "1:7: jibri.timeout: not needed: its section is disabled",
        "2:1: tz: carried over: spec.timezone",
        "2:4: jvb.useNodeIP: not needed: bridges now advertise their node's address",
        "2:5: extraCommonEnvs.XMPP_RECORDER_DOMAIN: not needed",
        "default: jvb.useHostPort: DECIDE",
    ] {
        assert!(report.contains(line), "{line}\n{report}");
    }
}

#[test]
fn value_whose_meaning_changes_needs_a_decision() {
    let jibri = |values: &str| format!("jibri: {{enabled: true, {values}}}");
    let claim = "extraVolumes: [{name: a, persistentVolumeClaim: {claimName: a}}]";

    for (source, text, name, advice) in [
        (JitsiHelm, jibri(""), "jibri.enabled", "waits in its pod"),
        (JitsiHelm, jibri("persistence: {enabled: true}"), "jibri.persistence.enabled", "copy the old ones"),
        (JitsiHelm, jibri("custom: {other: {_finalize_sh: a}}"), "_finalize_sh", "Exit status 0 now deletes"),
        (JitsiHelm, jibri("recordingDir: /nfs"), "jibri.recordingDir", "no longer kept here"),
        (JitsiHelm, jibri("extraEnvs: {JIBRI_RECORDING_DIR: /nfs}"), "JIBRI_RECORDING_DIR", "no longer kept here"),
        (JitsiHelm, jibri("replicaCount: 2"), "jibri.replicaCount", "idle recorders"),
        (JitsiHelm, format!("prosody: {{{claim}}}"), "prosody.extraVolumes", "all shards mount this claim"),
        (JitsiHelm, "prosody: {service: {type: NodePort}}".into(), "prosody.service.type", "set 'outside'"),
        (JitsiHelm, "etherpad: {enabled: true, image: {repository: a/b}}".into(), "repository", "your own image"),
        (
            Docker,
            "JIBRI_FINALIZE_RECORDING_SCRIPT_PATH=/config/a.sh".into(),
            "SCRIPT_PATH",
            "Exit status 0 now deletes",
        ),
        (Docker, "JIBRI_RECORDING_DIR=/nfs".into(), "JIBRI_RECORDING_DIR", "no longer kept here"),
        (Docker, "ENABLE_RECORDING=1".into(), "ENABLE_RECORDING", "no longer stay"),
    ] {
        let report = report(&convert(source, &[&text]).unwrap());
        let is_decision = |line: &str| line.contains(&format!("{name}: DECIDE: ")) && line.contains(advice);

        assert!(report.lines().any(is_decision), "{text}\n{report}");
    }
}

#[test]
fn persistent_recordings_are_copied_to_a_claim() {
    let import = |values: &str| {
        let volumes = "extraVolumes: [{name: own, emptyDir: {}}]";
        convert(JitsiHelm, &[&format!("jibri: {{enabled: true, {volumes}, persistence: {{{values}}}}}")]).unwrap()
    };

    let imported = import("enabled: true, size: 32Gi, storageClassName: slow");
    let (jibri, [script, claim]) = (&imported.jitsi["spec"]["jibri"], &imported.others[..]) else { panic!() };
    assert_eq!(jibri["finalizeScriptCM"]["name"], script["metadata"]["name"]);
    assert_eq!(jibri["volumes"][1]["persistentVolumeClaim"]["claimName"], claim["metadata"]["name"]);
    assert_eq!(jibri["volumeMounts"], json!([{"name": jibri["volumes"][1]["name"], "mountPath": "/archive"}]));
    assert!(script["data"]["finalize.sh"].as_str().unwrap().contains("/archive"));
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "32Gi");
    assert_eq!(claim["spec"]["storageClassName"], "slow");
    assert!(jibri["affinity"]["podAffinity"].is_object(), "only one node can mount the claim");

    let imported = import("enabled: true, existingClaim: films");
    assert_eq!(imported.jitsi["spec"]["jibri"]["volumes"][1]["persistentVolumeClaim"]["claimName"], "films");
    assert_eq!(imported.others.len(), 1);

    let imported = import("enabled: false, size: 32Gi");
    assert!(imported.others.is_empty() && imported.jitsi["spec"]["jibri"].get("finalizeScriptCM").is_none());
}

#[test]
fn value_whose_meaning_stays_needs_no_decision() {
    for (source, text) in [
        (JitsiHelm, "prosody: {service: {type: ClusterIP}, extraVolumes: [{name: a, secret: {secretName: a}}]}"),
        (Docker, "JIBRI_RECORDING_DIR=/config/recordings"),
    ] {
        let report = report(&convert(source, &[text]).unwrap());

        assert!(!report.lines().any(|line| line.starts_with("1:") && line.contains("DECIDE")), "{report}");
    }
}
