//! Tests that special characters in a resource reach the containers and configuration files unchanged.

use proptest::prelude::*;

use super::*;
use crate::resources::env;

/// Simulates the kubelet's expansion of `env`, `command` and `args`, with one variable defined: `TZ` is `UTC`.
fn expand(mut text: &str) -> String {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once('$') {
        expanded += before;
        let reference = rest.strip_prefix('(').and_then(|rest| rest.split_once(')'));
        let (replacement, after) = match reference {
            Some(("TZ", after)) => ("UTC".to_owned(), after),
            Some((name, after)) => (format!("$({name})"), after),
            None => ("$".to_owned(), rest.strip_prefix('$').unwrap_or(rest)),
        };
        expanded += &replacement;
        text = after;
    }
    expanded + text
}

proptest! {
    #[test]
    fn kubelet_restores_escaped_values(value in r"(\$|\(|\)|TZ|ü){0,8}") {
        prop_assert_eq!(&expand(&env::literal(&value)), &value);
        if !value.contains("$(TZ)") {
            prop_assert_eq!(&expand(&env::with_references(&value)), &value);
        }
    }
}

#[test]
fn containers_receive_values_as_written() {
    let model = shard_model(&from_spec(&json!({
        "domain": "m.org",
        "variables": {
            "MATOMO_ENDPOINT": "pa$$word", "JIGASI_CONFIGURATION": "a=$$", "MATOMO_SITE_ID": "^a$|$b$", "ETHERPAD_TITLE": "$(TZ)",
            "BOSH_URL_PATTERN": "https://m.org/http-bind",
        },
        "jwt": {
            "appId": "a\"$$", "asapKeyServer": "https://k/\"", "acceptedIssuers": ["\"", "b"], "acceptedAudiences": ["c\\"],
            "authUrl": "https://a/'$$/$(TZ)",
        },
        "web": { "env": [{ "name": "OWN", "value": "$(TZ) $$(TZ)" }] },
        "jibri": { "enabled": true, "bucket": { "host": "s3.org", "name": "$(TZ)$$", "secret": { "name": "s3" } } },
        "jigasi": { "enabled": true },
    })));
    let shard = build_shard(&model, None);
    let jigasi = as_workload(&jigasi_pod(&model, model.gateways.as_ref().unwrap(), &InstanceSettings::default(), true));
    for (pod, name, received) in [
        (&shard.web, "MATOMO_ENDPOINT", "pa$$word"),
        (&shard.web, "ETHERPAD_TITLE", "UTC"),
        (&shard.web, "TOKEN_AUTH_URL", r"https://a/\'$$/$(TZ)"),
        (&shard.web, "OWN", "UTC $(TZ)"),
        (&recorder_of(&model), "S3_BUCKET", "$(TZ)$$"),
        (&jigasi, "JIGASI_CONFIGURATION", "org.jitsi.jigasi.CONFERENCES_THRESHOLD=100,a=$$"),
    ] {
        assert_eq!(expand(variables(pod)[name].as_str().unwrap()), received, "{name}");
    }
    assert_eq!(variables(&shard.web)["MATOMO_SITE_ID"], "^a$|$b$", "needless escaping would restart pods");
    // The kubelet does not expand values from a ConfigMap.
    let shared = json!({
        "JWT_APP_ID": r#"a\"$$"#, "JWT_ASAP_KEYSERVER": r#"https://k/\""#, "JWT_ACCEPTED_ISSUERS": r#"\",b"#,
        "JWT_ACCEPTED_AUDIENCES": r"c\\",
    });
    assert_contains(&shard.env.document()["data"], &shared);
}

#[test]
fn kubelet_leaves_built_in_commands_unchanged() {
    let jitsi = from_spec(&json!({ "domain": "m.org", "jibri": { "enabled": true }, "jigasi": { "enabled": true } }));
    let mut scripts = 0;
    for pod in all_objects(&jitsi).iter().filter(|object| object.pod_template().is_some()).map(template) {
        for container in list(&pod["spec"]["containers"]).iter().chain(list(&pod["spec"]["initContainers"])) {
            let probes =
                ["readinessProbe", "livenessProbe", "startupProbe"].map(|name| &container[name]["exec"]["command"]);
            for argument in [&container["command"], &container["args"]].into_iter().chain(probes).flat_map(list) {
                let argument = argument.as_str().unwrap();
                assert_eq!(expand(argument), argument);
                scripts += usize::from(argument.contains('$'));
            }
        }
    }
    assert!(scripts > 0);
}
