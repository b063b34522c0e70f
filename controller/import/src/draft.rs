//! Collects the fields and variables of the result, and builds its Kubernetes objects.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::{
    report::{OVERRIDDEN, Origin, Report, SettingVerdict},
    rules::{COMPONENTS, REGISTERED_USERS},
    setting::path,
    variables::{is_true, may_restrict_access, mentions, readers},
};

pub(crate) const UNKNOWN_DOMAIN: SettingVerdict =
    SettingVerdict::Required("the public host name is unknown; set it in 'domain'");

/// The variables that configure a login, but do not enable it.
const LOGIN_SETTINGS: [&str; 7] = [
    "AUTH_TYPE",
    "PROSODY_AUTH_TYPE",
    "LDAP_URL",
    "MATRIX_UVS_URL",
    "JWT_APP_ID",
    "JWT_APP_SECRET",
    "JWT_ASAP_KEYSERVER",
];

/// The value of a variable.
pub(crate) enum Content {
    Plain(String),
    Secret(String),
    /// The `valueFrom` of a Kubernetes `EnvVar`.
    Reference(Value),
    /// A value that the importer could not determine. The variable refers to a key that the operator must add to the
    /// Secret, so no container starts without it.
    Missing,
}

/// The component that receives a variable, or `None` for all components.
pub(crate) type Scope = Option<&'static str>;

/// Returns the key of a variable in the Secret.
pub(crate) fn secret_key(scope: Scope, name: &str) -> String {
    scope.map_or_else(|| name.to_owned(), |component| format!("{component}.{name}"))
}

/// An image tag of the old installation.
pub(crate) struct Tag {
    pub(crate) origin: Origin,
    /// The component that runs the image, or `None` for all components.
    pub(crate) component: Option<&'static str>,
    /// `TAG` or `TAG@DIGEST`. It is empty if the importer cannot determine it.
    pub(crate) text: String,
}

#[derive(Default)]
pub(crate) struct Draft {
    pub(crate) name: String,
    pub(crate) spec: Value,
    /// The contents of the ConfigMap.
    pub(crate) files: Map<String, Value>,
    /// The values below `jibri.persistence`.
    pub(crate) recordings: BTreeMap<&'static str, String>,
    pub(crate) report: Report,
    /// The setting that determines each field.
    origins: BTreeMap<String, Origin>,
    variables: BTreeMap<(Scope, String), (Content, Origin)>,
    /// The variables that came from a list of `EnvVar`s. They already overrode `envFrom` in the old installation, so
    /// putting them in `env` does not change their precedence.
    pub(crate) listed_variables: BTreeSet<Origin>,
    pub(crate) tags: Vec<Tag>,
}

/// The result of an import.
pub(crate) struct Imported {
    pub(crate) jitsi: Value,
    /// The Secret, the ConfigMap and the claim for recordings, if the Jitsi needs them.
    pub(crate) others: Vec<Value>,
    pub(crate) report: Report,
    /// The intended number of shards, if the Jitsi is written with `shards: 0` because the operator must first make a
    /// blocking or required decision.
    pub(crate) withheld_shards: Option<u64>,
}

impl Imported {
    /// Returns the Jitsi with its intended number of shards, even if open decisions have set `shards` to 0.
    pub(crate) fn intended_jitsi(&self) -> Value {
        let mut jitsi = self.jitsi.clone();
        if let Some(shards) = self.withheld_shards {
            jitsi["spec"]["shards"] = shards.into();
        }
        jitsi
    }

    /// Returns whether any component receives the variable with a value other than true.
    pub(crate) fn sets_other_than_true(&self, name: &str) -> bool {
        let spec = &self.jitsi["spec"];
        let lists = COMPONENTS.iter().filter_map(|component| spec[component]["env"].as_array());
        let own = lists.flatten().filter(|entry| entry["name"] == name).map(|entry| &entry["value"]);

        own.chain(spec["variables"].get(name)).any(|value| value != "1" && value != "true")
    }
}

impl Draft {
    pub(crate) fn new(name: &str, report: Report) -> Self {
        Self { name: name.to_owned(), spec: json!({}), report, ..Self::default() }
    }

    /// Returns the name of the Secret and of the ConfigMap.
    pub(crate) fn object_name(&self) -> String {
        format!("{}-imported", self.name)
    }

    pub(crate) fn note(&mut self, origin: &Origin, verdict: SettingVerdict) {
        self.report.push((origin.clone(), verdict));
    }

    pub(crate) fn set(&mut self, origin: &Origin, field: &[String], value: Value) {
        let slot = field.iter().fold(&mut self.spec, |parent, key| {
            if !parent.is_object() {
                *parent = json!({});
            }
            &mut parent[key]
        });

        let field = format!("spec.{}", field.join("."));
        if let Some(earlier) = self.origins.insert(field.clone(), origin.clone()) {
            self.report.push((earlier, if *slot == value { SettingVerdict::Carried(field) } else { OVERRIDDEN }));
        }
        *slot = value;
    }

    pub(crate) fn set_variable(&mut self, origin: &Origin, scope: Scope, name: &str, content: Content) {
        let earlier = self.variables.insert((scope, name.to_owned()), (content, origin.clone()));
        self.report.extend(earlier.map(|(_, origin)| (origin, OVERRIDDEN)));
    }

    /// Returns the value of the variable `name` in Prosody's environment. The result is an empty string if the variable
    /// is unset, and `None` if its value is secret, comes from another object or is missing.
    fn prosody_value(&self, name: &str) -> Option<&str> {
        match [Some("prosody"), None].into_iter().find_map(|scope| self.variables.get(&(scope, name.to_owned()))) {
            None => Some(""),
            Some((Content::Plain(text), _)) => Some(text),
            Some(_) => None,
        }
    }

    /// Handles a login that is configured while `ENABLE_AUTH` is unset. The controller accepts such a login only if
    /// `ENABLE_AUTH` is explicit, so this sets the variable to `0` and reports a blocking decision.
    fn disabled_login(&mut self) {
        if self.prosody_value("ENABLE_AUTH") != Some("") {
            return;
        }

        // `AUTH_TYPE=internal` is the default, so it does not indicate that a login is configured.
        let is_internal = |content: &Content| matches!(content, Content::Plain(text) if text == "internal");
        let unused =
            self.variables.extract_if(.., |(_, name), (content, _)| name == "AUTH_TYPE" && is_internal(content));
        self.report.extend(unused.map(|(_, (_, origin))| (origin, SettingVerdict::Unneeded("ENABLE_AUTH is not set"))));

        let is_login_setting = |name: &str| LOGIN_SETTINGS.contains(&name) && self.prosody_value(name) != Some("");
        let Some((_, (_, origin))) = self.variables.iter().find(|((_, name), _)| is_login_setting(name)) else {
            return;
        };
        let origin = origin.clone();

        let advice = "ENABLE_AUTH is not set here, but may be set elsewhere; to require this login, change it to '1'";
        self.note(&origin, SettingVerdict::blocking(advice));
        self.set_variable(&Origin::new("default", 0, "ENABLE_AUTH"), None, "ENABLE_AUTH", Content::Plain("0".into()));
    }

    /// Converts a login against Prosody's user database to the `accounts` field, because a shard does not keep that
    /// database. Other login methods stay configured by variables, so that the images interpret them exactly as before.
    fn accounts(&mut self) {
        const LOGIN: [&str; 4] = ["ENABLE_AUTH", "ENABLE_GUESTS", "AUTH_TYPE", "PROSODY_AUTH_TYPE"];

        let [enabled, guests, shared_type, own_type] = LOGIN.map(|name| self.prosody_value(name));
        let method = if own_type == Some("") { shared_type } else { own_type };
        let switch = self.variables.iter().rfind(|((_, name), _)| name == "ENABLE_AUTH");
        let (Some(true), Some("" | "internal"), Some((_, (_, origin)))) = (enabled.map(is_true), method, switch) else {
            return;
        };
        let origin = origin.clone();
        let guests = guests.map(is_true);

        let has_own_variables = self
            .variables
            .keys()
            .any(|(scope, name)| scope.is_some() && (LOGIN.contains(&name.as_str()) || name == "GLOBAL_CONFIG"));
        let may_replace_login = ["GLOBAL_CONFIG", "XMPP_CONFIGURATION"]
            .into_iter()
            .any(|name| self.prosody_value(name).is_none_or(|text| text.contains("authentication")));
        let has_unread_variables = self.spec.pointer("/prosody/envFrom").is_some();

        if !may_replace_login && !has_unread_variables {
            let unused = self.variables.extract_if(.., |(_, name), _| mentions(name, &["jwt_", "ldap_", "matrix_"]));
            let verdict = SettingVerdict::Unneeded("AUTH_TYPE does not select this login, so registered users log in");
            self.report.extend(unused.map(|(_, (_, origin))| (origin, verdict.clone())));
        }

        let must_keep_variables = has_own_variables || may_replace_login || has_unread_variables;
        let (Some(guests), false) = (guests, must_keep_variables) else {
            let advice = "registered users are not imported; if you have any, use 'accounts' instead of the variables";
            return self.note(&origin, SettingVerdict::decision(advice));
        };

        let accounts = json!({"secretName": format!("{}-accounts", self.name), "guests": guests});
        for name in LOGIN {
            if let Some((_, origin)) = self.variables.remove(&(None, name.to_owned())) {
                self.set(&origin, &path("accounts"), accounts.clone());
            }
        }
        self.note(&origin, SettingVerdict::decision(REGISTERED_USERS));
    }

    /// Moves the variables into the spec, and returns the contents of the Secret.
    fn environment(&mut self) -> Map<String, Value> {
        let mut secrets = Map::new();
        let mut lists = BTreeMap::<&str, BTreeMap<String, Value>>::new();

        // Shared variables sort first, so a component's own variables replace them.
        for ((scope, name), (content, origin)) in std::mem::take(&mut self.variables) {
            let key = secret_key(scope, &name);
            let secret = json!({"secretKeyRef": {"name": self.object_name(), "key": key}});
            let is_missing = matches!(content, Content::Missing);

            let entry = match content {
                Content::Plain(text) if scope.is_none() => {
                    self.set(&origin, &["variables".to_owned(), name], text.into());
                    continue;
                }
                // The kubelet expands `$(NAME)` in `env` values, so each `$` is escaped.
                Content::Plain(text) => json!({"name": name, "value": text.replace('$', "$$")}),
                Content::Reference(source) => json!({"name": name, "valueFrom": source}),
                Content::Secret(text) => {
                    secrets.insert(key, text.into());
                    json!({"name": name, "valueFrom": secret})
                }
                Content::Missing => json!({"name": name, "valueFrom": secret}),
            };

            for component in scope.map_or_else(|| readers(&name), |component| vec![component]) {
                lists.entry(component).or_default().insert(name.clone(), entry.clone());
                if is_missing {
                    continue;
                }
                self.note(&origin, SettingVerdict::Carried(format!("spec.{component}.env")));

                if self.spec[component].get("envFrom").is_some() && !self.listed_variables.contains(&origin) {
                    let advice = "it now overrides 'extraEnvFrom'; remove it if one of those sources also sets it";
                    let checks_logins = ["prosody", "jicofo"].contains(&component);
                    self.note(
                        &origin,
                        SettingVerdict::decision_about(checks_logins && may_restrict_access(&name), advice),
                    );
                }
            }
        }

        for (component, list) in lists {
            self.spec[component]["env"] = list.into_values().collect();
        }
        secrets
    }

    /// Sets the placeholder domain `meet.invalid` if the files name no domain, and asks the operator for the real one.
    fn default_domain(&mut self) {
        if self.spec.get("domain").is_some() {
            return;
        }

        self.spec["domain"] = "meet.invalid".into();
        if !self.report.iter().any(|(_, verdict)| *verdict == UNKNOWN_DOMAIN) {
            self.note(&Origin::new("default", 0, "domain"), UNKNOWN_DOMAIN);
        }
    }

    pub(crate) fn finish(mut self, claim: Option<Value>) -> Imported {
        self.default_domain();
        self.disabled_login();
        self.accounts();

        let lacks_values = self.variables.values().any(|(content, _)| matches!(content, Content::Missing));
        let secrets = self.environment();
        let metadata = json!({"name": self.object_name()});
        let Self { name, mut spec, files, mut report, origins, .. } = self;

        report.extend(origins.into_iter().map(|(field, origin)| (origin, SettingVerdict::Carried(field))));
        report.sort();

        // A verdict on a whole section is recorded once for each setting in it, under the section's name. Remove these
        // duplicates, so that the section takes one line of the report.
        let mut seen = BTreeSet::new();
        report.retain(|(origin, verdict)| {
            origin.name.is_empty() || seen.insert((origin.file.clone(), origin.name.clone(), verdict.clone()))
        });

        let is_blocked = report.iter().any(|(_, verdict)| verdict.withholds_shards());
        let withheld_shards =
            is_blocked.then(|| std::mem::replace(&mut spec["shards"], 0.into()).as_u64().unwrap_or(1));

        let others = [("Secret", "stringData", secrets), ("ConfigMap", "data", files)]
            .into_iter()
            .filter(|(kind, _, data)| !data.is_empty() || (*kind == "Secret" && lacks_values))
            .map(|(kind, key, data)| json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, key: data}))
            .chain(claim)
            .collect();
        let jitsi =
            json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": {"name": name}, "spec": spec});
        Imported { jitsi, others, report, withheld_shards }
    }
}
