//! Rejects a spec that configures a login, but whose other settings would disable or replace that login.
//!
//! The check reads the variables that Prosody's container actually receives, whichever fields they come from.

use controller_api::{JitsiShardSpec, ShardTemplate};
use k8s_openapi::api::core::v1::EnvVar;
use serde_json::{Value, json};

use super::objects;
use crate::{
    checks::{
        dependency::{self, Existing},
        input::SpecInput,
        problems::Problems,
        variables::{UNKNOWN, may_be_true, value},
    },
    model::{Component, Problem, ShardModel},
    resources::{env::Variables, overlay, shard::WiredShard},
};

pub const TOKEN_METHODS: &[&str] = &["jwt", "matrix", "hybrid_matrix_token"];
/// Variables that configure a login, each with the values of `AUTH_TYPE` that use it.
const SETTINGS: [(&str, &[&str]); 5] = [
    ("LDAP_URL", &["ldap"]),
    ("MATRIX_UVS_URL", &["matrix", "hybrid_matrix_token"]),
    ("JWT_APP_ID", TOKEN_METHODS),
    ("JWT_APP_SECRET", TOKEN_METHODS),
    ("JWT_ASAP_KEYSERVER", TOKEN_METHODS),
];

/// The variables of Prosody's container. The fields are in order of precedence.
pub struct Environment {
    own: Vec<EnvVar>,
    /// Whether `envFrom` refers to Secrets or ConfigMaps that the controller has not read. Their variables can override
    /// all others except those in `own`.
    pub(crate) has_unknown_sources: bool,
    /// The variables from `envFrom` and `spec.variables`.
    custom: Variables,
    shared: Variables,
}

impl Environment {
    pub fn of_prosody(model: &ShardModel, existing: Option<&Existing>) -> Self {
        let shard = WiredShard::new(model, Vec::new());
        let template = overlay::apply(&model.overlays, Component::Prosody, objects::template(&shard, false));
        let container = template.spec.and_then(|pod| pod.containers.into_iter().next()).unwrap_or_default();

        let mut custom = model.variables.clone();
        let mut has_unknown_sources = false;
        // Skip the first source, which is the ConfigMap with the shard's shared environment.
        for source in container.env_from.iter().flatten().skip(1) {
            let found = dependency::env_source(source).and_then(|one| existing?.variables.get(&(one.kind, one.name)));
            let prefix = source.prefix.as_deref().unwrap_or_default();
            custom.extend(found.into_iter().flatten().map(|(name, value)| (format!("{prefix}{name}"), value.clone())));
            has_unknown_sources |= found.is_none();
        }

        let mut own = container.env.unwrap_or_default();
        for variable in &mut own {
            let source = dependency::value_source(variable);
            if let Some(value) = source.and_then(|source| existing?.value(&source, source.keys.first()?)) {
                variable.value = Some(value.to_owned());
                variable.value_from = None;
            }
        }

        Self { own, has_unknown_sources, custom, shared: shard.shared_env }
    }

    /// Returns a variable's value from the container's `env`, from `envFrom` or from `spec.variables`. Ignores the
    /// values that the controller adds to the shared environment, such as those derived from `spec.jwt`.
    fn explicit(&self, name: &str) -> Option<&str> {
        value(&self.own, name).or(self.custom.get(name).map(String::as_str))
    }

    pub fn get(&self, name: &str) -> &str {
        self.explicit(name).or(self.shared.get(name).map(String::as_str)).unwrap_or_default()
    }

    /// Like [`Self::get`], but returns [`UNKNOWN`] if an `envFrom` source that the controller has not read could
    /// override the value.
    pub fn get_or_unknown(&self, name: &str) -> &str {
        if self.has_unknown_sources { value(&self.own, name).unwrap_or(UNKNOWN) } else { self.get(name) }
    }

    fn is_set(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    /// Returns the authentication method that applies if a login is enabled.
    pub fn method(&self) -> &str {
        ["PROSODY_AUTH_TYPE", "AUTH_TYPE"]
            .into_iter()
            .find(|name| self.is_set(name))
            .map_or("internal", |name| self.get(name))
    }

    /// Returns whether the user's Lua configuration in `GLOBAL_CONFIG` or `XMPP_CONFIGURATION` may select the
    /// authentication method. The controller cannot evaluate that configuration, so it only searches for a keyword.
    pub fn has_custom_login(&self, model: &ShardModel) -> bool {
        let mentions_login = |name| self.get(name).contains("authentication");
        model.accounts.is_none() && ["GLOBAL_CONFIG", "XMPP_CONFIGURATION"].into_iter().any(mentions_login)
    }

    /// Returns whether Jicofo starts a conference only for a participant who has logged in.
    pub fn jicofo_checks_login(&self, model: &ShardModel) -> bool {
        let of_jicofo = |name| {
            let shared = self.shared.get(name).map(String::as_str);
            value(&model.jicofo.env, name).or(shared).filter(|value| !value.is_empty())
        };
        of_jicofo("JICOFO_ENABLE_AUTH").or(of_jicofo("ENABLE_AUTH")).is_some_and(may_be_true)
    }

    /// Returns whether a Prosody module holds guests back until a participant has logged in.
    pub fn waits_for_host(&self) -> bool {
        self.get("XMPP_MUC_MODULES").contains("muc_wait_for_host")
    }
}

/// The field of the spec that configures the login.
struct Field {
    name: &'static str,
    methods: &'static [&'static str],
    admits_guests: bool,
}

impl Field {
    fn of(spec: &ShardTemplate) -> Option<Self> {
        let (name, methods, admits_guests): (_, &[&str], _) = match (&spec.ldap, &spec.accounts, &spec.jwt) {
            (Some(ldap), ..) => ("ldap", &["ldap"], ldap.guests),
            (_, Some(accounts), _) => ("accounts", &["roompin"], accounts.guests),
            (.., Some(jwt)) => ("jwt", TOKEN_METHODS, jwt.guests || jwt.allow_empty),
            _ => return None,
        };
        Some(Self { name, methods, admits_guests })
    }
}

/// Returns a warning for each login variable that another program has added to Prosody's StatefulSet. The controller
/// does not own such an entry of `env`, so applying the StatefulSet again does not remove it.
pub fn overrides(model: &ShardModel, live: &Value) -> Vec<Problem> {
    const SWITCHES: [&str; 6] =
        ["ENABLE_AUTH", "ENABLE_GUESTS", "AUTH_TYPE", "PROSODY_AUTH_TYPE", "JWT_ALLOW_EMPTY", "JWT_AUTH_TYPE"];

    let variables = live["spec"]["template"]["spec"]["containers"][0]["env"].as_array().into_iter().flatten();
    let switches = variables.filter_map(|variable| variable["name"].as_str()).filter(|name| SWITCHES.contains(name));
    let foreign = switches.filter(|name| Environment::of_prosody(model, None).own.iter().all(|own| own.name != *name));

    let advice = "another program has set this variable in Prosody's StatefulSet, which overrides the login; remove it";
    foreign.map(|name| Problem { path: name.to_owned(), advice: advice.to_owned() }).collect()
}

/// Returns the parts of a shard's spec that may affect who can join a conference. Comparing two results shows whether
/// the login may have changed.
pub fn inputs(spec: &JitsiShardSpec) -> Value {
    const OTHER_COMPONENTS: [&str; 8] = ["jvb", "media", "jibri", "sipJibri", "jigasi", "web", "subtitles", "turn"];
    const DEPLOYMENT: [&str; 7] =
        ["image", "imagePullSecrets", "region", "timezone", "commonLabels", "commonAnnotations", "metrics"];
    const SCHEDULING: [&str; 4] = ["resources", "affinity", "nodeSelector", "tolerations"];

    let without = |value: &Value, harmless: &[&str]| -> Value {
        let fields = value.as_object().cloned().unwrap_or_default();
        fields.into_iter().filter(|(name, _)| !harmless.contains(&name.as_str())).collect()
    };

    let mut template = without(&json!(spec.template), &[&OTHER_COMPONENTS[..], &DEPLOYMENT].concat());
    for component in ["prosody", "jicofo"] {
        template[component] = without(&template[component], &SCHEDULING);
    }
    json!([template, spec.reference_revisions])
}

/// Checks that the configured login takes effect. All components of the shard must have been validated before.
pub(crate) fn check(input: &SpecInput<'_>, model: &ShardModel, problems: &mut Problems) {
    let prosody = Environment::of_prosody(model, input.existing);
    let field = Field::of(input.spec);
    let path = format!("spec.{}", field.as_ref().map_or("variables", |field| field.name));
    let mut check = Check { model, prosody, field, errors: Vec::new(), warnings: Vec::new() };

    if may_be_true(check.prosody.get("ENABLE_AUTH")) {
        check.method();
        check.guests();
    } else {
        check.without_login();
    }

    // If configuration that the controller cannot read may provide the login, the errors become warnings.
    let has_custom_login = check.prosody.has_custom_login(model);
    let may_have_login = has_custom_login || check.prosody.has_unknown_sources || model.prosody_config.is_some();
    if may_have_login {
        check.warnings.append(&mut check.errors);
    }

    check.errors.into_iter().for_each(|advice| problems.add(&path, advice));
    check.warnings.into_iter().for_each(|advice| problems.warn(&path, advice));
}

struct Check<'a> {
    model: &'a ShardModel,
    prosody: Environment,
    field: Option<Field>,
    errors: Vec<String>,
    warnings: Vec<String>,
}

impl Check<'_> {
    fn without_login(&mut self) {
        let model = self.model;
        let prosody = &self.prosody;

        let switches = ["ENABLE_AUTH", "JICOFO_ENABLE_AUTH"].into_iter().flat_map(|name| {
            [
                model.variables.get(name).map(String::as_str),
                value(&model.jicofo.env, name),
                value(&model.web.pod.env, name),
            ]
        });
        let mut settings = ["AUTH_TYPE", "PROSODY_AUTH_TYPE"].into_iter().chain(SETTINGS.map(|(name, _)| name));

        if self.field.is_some() {
            self.errors.push("ENABLE_AUTH turns this login off, so anybody could join; remove the variable".to_owned());
        } else if switches.flatten().any(may_be_true) {
            self.errors.push(
                "the login is enabled for other components but not for Prosody, so anybody could join; set \
                 ENABLE_AUTH only in 'variables'"
                    .to_owned(),
            );
        } else if let Some(name) = settings.find(|name| prosody.is_set(name)) {
            match prosody.explicit("ENABLE_AUTH") {
                None | Some("") => self.errors.push(format!(
                    "{name} configures a login, but ENABLE_AUTH is not set, so anybody could join; use 'ldap', 'jwt' or \
                     'accounts', or set ENABLE_AUTH to '1' to require the login or to '0' to admit everybody"
                )),
                Some(_) => self.warnings.push(format!("{name} has no effect, because ENABLE_AUTH is off and anybody can join; remove one of them")),
            }
        }
    }

    fn method(&mut self) {
        let prosody = &self.prosody;
        let method = self.prosody.method();
        if method == UNKNOWN {
            return;
        }

        if self.field.as_ref().is_some_and(|field| !field.methods.contains(&method)) {
            self.errors.push(
                "AUTH_TYPE or PROSODY_AUTH_TYPE replaces this login with another; remove the variable".to_owned(),
            );
            return;
        }

        let is_chosen =
            self.field.is_none() && ["AUTH_TYPE", "PROSODY_AUTH_TYPE"].into_iter().any(|name| prosody.is_set(name));
        let is_known = method.starts_with("internal") || method == "ldap" || TOKEN_METHODS.contains(&method);
        if is_chosen && !is_known {
            self.errors.push(format!(
                "the images ignore this AUTH_TYPE; use one of internal, ldap, {}",
                TOKEN_METHODS.join(", ")
            ));
        }

        let ignored = SETTINGS.iter().find(|(name, methods)| prosody.is_set(name) && !methods.contains(&method));
        if let Some((name, methods)) = ignored {
            let advice = format!(
                "{name} is ignored, because another login is in effect; remove it, or use only AUTH_TYPE '{}'",
                methods[0]
            );
            if is_chosen { &mut self.warnings } else { &mut self.errors }.push(advice);
        }

        let has_ldap_variables = prosody.is_set("LDAP_URL") && ["ldap", UNKNOWN].contains(&prosody.get("AUTH_TYPE"));
        if method == "ldap" && !has_ldap_variables {
            self.warnings
                .push("the image needs AUTH_TYPE 'ldap' and LDAP_URL for an LDAP login; use 'ldap' instead".to_owned());
        }

        let has_no_key = prosody.explicit("JWT_APP_SECRET") == Some("") && !prosody.is_set("JWT_ASAP_KEYSERVER");
        if method == "jwt" && has_no_key && self.field.is_none() {
            self.errors.push("JWT_APP_SECRET is empty; set its value".to_owned());
        }
        let lacks_key = !["JWT_APP_SECRET", "JWT_ASAP_KEYSERVER"].into_iter().any(|name| prosody.is_set(name));
        if method == "jwt" && lacks_key && !has_no_key && !prosody.has_unknown_sources {
            self.warnings.push("no token can be verified; set JWT_APP_SECRET or JWT_ASAP_KEYSERVER".to_owned());
        }
        if method == "jwt" && prosody.get("JWT_AUTH_TYPE").ends_with("anonymous") {
            self.errors.push("JWT_AUTH_TYPE turns the check of tokens off; remove it".to_owned());
        }
    }

    fn guests(&mut self) {
        let model = self.model;
        let prosody = &self.prosody;
        let uses_tokens = TOKEN_METHODS.contains(&prosody.method());
        let has_guests = may_be_true(prosody.get("ENABLE_GUESTS"));

        let field_refuses_guests = self.field.as_ref().is_some_and(|field| !field.admits_guests);
        let allows_empty_tokens = uses_tokens && may_be_true(prosody.get("JWT_ALLOW_EMPTY"));
        if field_refuses_guests && (has_guests || allows_empty_tokens) {
            self.warnings.push(
                "ENABLE_GUESTS or JWT_ALLOW_EMPTY admits people without a login; use 'guests' instead".to_owned(),
            );
        }

        // Prosody admits every guest. It is Jicofo, or a custom module, that keeps guests from starting a conference.
        let may_be_checked_elsewhere = prosody.is_set("XMPP_MUC_MODULES") || !model.jicofo.env_from.is_empty();
        let guests_can_start = has_guests && !prosody.jicofo_checks_login(model) && !prosody.waits_for_host();
        if guests_can_start {
            let advice = "guests can start conferences, because Jicofo checks no login; set ENABLE_AUTH only in 'variables', and \
                 remove JICOFO_ENABLE_AUTH";
            // With tokens this is only a warning, because a deployment can be open on purpose and use tokens only to
            // identify participants.
            if uses_tokens || may_be_checked_elsewhere { &mut self.warnings } else { &mut self.errors }
                .push(advice.to_owned());
        }
    }
}
