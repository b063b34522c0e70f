//! Validates the Jitsi that the `import` command produces, and determines who can join its meetings and which ports it
//! needs.

use controller_api::Jitsi;
use controller_import::{Accepted, Access};
use controller_objects::{
    checks::variables::{UNKNOWN, may_be_true},
    components::prosody::login::{Environment, TOKEN_METHODS},
    model::{JitsiModel, Problem, ShardModel},
    validate::{self, Defaults},
};
use serde_json::Value;

/// Validates a Jitsi. Returns its warnings, who can join and the ports that it needs, or else its errors. The Secrets
/// and ConfigMaps that it refers to are not checked.
pub(super) fn check(jitsi: &Value) -> Result<Accepted, Vec<String>> {
    let describe = |problems: &[Problem]| problems.iter().map(ToString::to_string).collect::<Vec<_>>();

    let jitsi: Jitsi = validate::parse(jitsi)?;
    let model = validate::jitsi(&jitsi, &Defaults::default(), None).map_err(|invalid| describe(&invalid.0))?;

    let prosody = Environment::of_prosody(&model.sample, None);

    Ok(Accepted {
        warnings: describe(&model.warnings),
        access: access(&model.sample, &prosody),
        is_access_certain: is_access_certain(&model.sample, &prosody),
        ports: ports(&model),
    })
}

/// Determines who can join, from the variables that Prosody and Jicofo receive.
fn access(shard: &ShardModel, prosody: &Environment) -> Access {
    let is_on = |name| may_be_true(prosody.get(name));
    if !is_on("ENABLE_AUTH") {
        return Access::Anybody;
    }

    let method = prosody.method();
    let login = match method {
        "jwt" => "a valid token",
        "ldap" => "an LDAP account",
        "matrix" => "a Matrix account",
        "hybrid_matrix_token" => "a valid token or a Matrix account",
        _ => "a registered account",
    };

    // With `JWT_ALLOW_EMPTY`, a client without a token connects to the same XMPP domain as clients with a token, so
    // Jicofo treats it as logged in.
    let admits_empty_tokens = TOKEN_METHODS.contains(&method) && is_on("JWT_ALLOW_EMPTY");
    let guests_wait = prosody.waits_for_host() || (prosody.jicofo_checks_login(shard) && !admits_empty_tokens);

    match (is_on("ENABLE_GUESTS") || admits_empty_tokens, guests_wait) {
        (false, _) => Access::Login(login),
        (true, true) => Access::Guests(login),
        (true, false) => Access::Anybody,
    }
}

fn is_access_certain(shard: &ShardModel, prosody: &Environment) -> bool {
    const SWITCHES: [&str; 6] =
        ["ENABLE_AUTH", "ENABLE_GUESTS", "AUTH_TYPE", "PROSODY_AUTH_TYPE", "JWT_ALLOW_EMPTY", "JWT_AUTH_TYPE"];

    let has_unknown_switch = SWITCHES.iter().any(|name| prosody.get_or_unknown(name) == UNKNOWN);
    !has_unknown_switch && !prosody.has_custom_login(shard) && !replaces_configuration(shard)
}

/// Returns whether a volume may replace the configuration that the Prosody image generates from the variables.
fn replaces_configuration(shard: &ShardModel) -> bool {
    let is_configuration = |path: &str| ["/defaults", "/config", "/etc/"].iter().any(|prefix| path.starts_with(prefix));
    let is_certificate = |path: &str| path.contains("cert");

    shard.prosody.mounts.iter().any(|mount| is_configuration(&mount.mount_path) && !is_certificate(&mount.mount_path))
}

fn ports(model: &JitsiModel) -> String {
    // Allow two ports per shard: a shard's bridges use the next port if theirs is taken on every node, and each shard
    // may run beside its replacement.
    let first = model.sample.bridges.port;
    let last = first + 2 * i32::try_from(model.shards).unwrap_or_default();

    format!(
        "UDP {first} to {last} on every node that runs bridges; TCP 443 at your ingress or load balancer, which must \
         pass WebSockets to the Service {}-proxy.",
        model.name
    )
}

#[cfg(test)]
mod tests {
    use std::{ffi::OsString, process::ExitCode};

    use crate::cli::{EXIT_CONFIG, dispatch};

    /// Imports a file with `--quiet`, and returns the exit code, the result and the report.
    fn import(text: &str) -> (ExitCode, String, String) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();

        let args = ["roompin-controller", "import", "--quiet", file.path().to_str().unwrap()];
        let mut out = Vec::<u8>::new();
        let mut err = Vec::<u8>::new();
        let exit = dispatch(args.map(OsString::from), &mut out, &mut err, |_| ExitCode::FAILURE, |_| ExitCode::FAILURE);

        (exit, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
    }

    fn env_file(variables: &str) -> String {
        format!("PUBLIC_URL=https://meet.example.org\n{}\n", variables.replace(' ', "\n"))
    }

    #[test]
    fn invalid_login_writes_nothing() {
        let (exit, result, report) = import(&env_file("ENABLE_AUTH=1 AUTH_TYPE=lpad"));

        assert_eq!((exit, result.as_str()), (ExitCode::from(EXIT_CONFIG), ""), "{report}");
        assert!(report.contains("ignore this AUTH_TYPE"), "{report}");
    }

    #[test]
    fn rejected_value_becomes_a_decision() {
        for (text, name) in [
            (env_file("JVB_ADVERTISE_IPS=meet.example.org"), "JVB_ADVERTISE_IPS"),
            ("publicURL: meet.example.org\nweb: {tolerations: [1]}".to_owned(), "web.tolerations"),
            ("publicURL: meet.example.org\nweb: {replicaCount: 0}".to_owned(), "web.replicaCount"),
        ] {
            let (exit, result, report) = import(&text);

            assert!(exit == ExitCode::SUCCESS && !result.contains("shards"), "{report}");
            assert!(
                report.contains(&format!("{name}: DECIDE: not imported, because the controller rejects")),
                "{report}"
            );
        }
    }

    #[test]
    fn quiet_report_says_who_can_join_and_warns_if_anybody_may() {
        let jwt =
            |variables| env_file(&format!("ENABLE_AUTH=1 AUTH_TYPE=jwt JWT_APP_ID=a JWT_APP_SECRET=b {variables}"));
        let helm = |values| format!("publicURL: meet.example.org\nenableAuth: true\n{values}");
        let after_token = "anybody, once a participant with a valid token";

        for (text, expected, warns) in [
            (env_file(""), "anybody, without a login", true),
            ("enabled: true\npublicURL: meet.example.org".to_owned(), "anybody, without a login", true),
            (env_file("JWT_APP_ID=a"), "Nobody can join yet", true),
            (env_file("ENABLE_AUTH=1 JWT_APP_ID=a LDAP_URL=b"), "only participants with a registered account", false),
            (jwt(""), "only participants with a valid token", false),
            (jwt("ENABLE_GUESTS=1"), after_token, false),
            (jwt("ENABLE_GUESTS=1 JICOFO_ENABLE_AUTH=0"), "anybody, without a login", true),
            (jwt("JWT_ALLOW_EMPTY=1"), "anybody, without a login", true),
            (jwt("JWT_ALLOW_EMPTY=1 XMPP_MUC_MODULES=muc_wait_for_host"), after_token, false),
            (jwt("ENABLE_GUESTS=${GUESTS}"), "Nobody can join yet", true),
            (
                env_file("ENABLE_AUTH=1 GLOBAL_CONFIG=authentication='anonymous'"),
                "only participants with a registered account, unless",
                true,
            ),
            (helm(""), "anybody, once a participant with a registered account", false),
            (helm("prosody: {extraEnvFrom: [{secretRef: {name: a}}]}"), "anybody, once a participant", true),
        ] {
            let (exit, _, report) = import(&text);

            assert_eq!(exit, ExitCode::SUCCESS, "{text}\n{report}");
            assert!(report.contains(&format!("\nWho can join: {expected}")), "{text}\n{report}");
            assert_eq!(report.contains("if the old installation has a login"), warns, "{text}\n{report}");
        }
    }

    #[test]
    fn report_names_the_default_release_of_the_controller() {
        let (.., report) = import(&env_file(""));

        assert!(report.contains(&format!("Jitsi release: {}.", super::Defaults::default().tag)), "{report}");
    }

    #[test]
    fn report_ends_with_the_ports_and_the_unread_inputs() {
        let (.., report) = import("publicURL: a.org\njvb: {UDPPort: 30000}\nimagePullSecrets: [{name: a}]");
        let [.., ports, unread] = report.lines().collect::<Vec<_>>()[..] else { panic!("{report}") };

        assert!(ports.starts_with("Ports to open: UDP 30000 to 30002"), "{report}");
        assert!(unread.contains("helm get values --all") && unread.ends_with("imagePullSecrets."), "{report}");
    }
}
