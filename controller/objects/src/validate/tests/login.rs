//! Tests of the checks that keep a deployment from being more open than its spec says.

use super::*;

/// Returns the errors, or else the warnings, for a spec that is given as the fields of a YAML mapping.
fn verdict(fields: &str, existing: Option<&Existing>) -> String {
    let spec: Value = serde_saphyr::from_str(&format!("{{domain: m.org, {fields}}}")).unwrap();
    let defaults =
        Defaults { service_account: Some(("video".to_owned(), "roompin".to_owned())), ..Defaults::default() };
    match jitsi(&from_spec(&spec), &defaults, existing) {
        Ok(model) if model.warnings.is_empty() => "valid".to_owned(),
        Ok(model) => format!("warning {}", Invalid(model.warnings)),
        Err(invalid) => format!("error {invalid}"),
    }
}

#[test]
fn unsafe_and_ineffective_settings_are_reported() {
    let cases = include_str!("login.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let results = cases
        .map(|line| line.split_once(" => ").unwrap())
        .map(|(fields, expected)| (fields, expected, verdict(fields, None)));
    let failures: Vec<_> = results.filter(|(_, expected, actual)| !actual.starts_with(expected)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn login_in_env_from_is_checked_too() {
    let verdict = |variables: &[(&str, &str)]| {
        let spec = json!({"domain": "m.org", "prosody": {"envFrom": [{"secretRef": {"name": "extra"}}]}});
        let data = variables.iter().map(|(name, value)| ((*name).to_owned(), ByteString(value.as_bytes().to_vec())));
        let mut existing = Existing::default();
        existing.insert(&dependencies(&from_spec(&spec).spec.template)[0], &data.collect());
        verdict(&format!("prosody: {}", spec["prosody"]), Some(&existing))
    };
    let all = [("AUTH_TYPE", "ldap"), ("LDAP_URL", "ldaps://d"), ("ENABLE_AUTH", "1")];
    assert!(verdict(&all[..2]).contains("error spec.variables: AUTH_TYPE configures a login"));
    assert_eq!(verdict(&all), "valid");
}
