//! Applies the rules to the settings.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{
    draft::{Content, Draft, Imported, Scope, Tag, UNKNOWN_DOMAIN, secret_key},
    report::{EMPTY, Origin, SettingVerdict},
    rules::{self, Action, VARIABLES},
    setting::{Setting, path},
    source::{Input, Source},
    template,
    variables::{has_credentials, is_bundled_module, is_confidential, may_restrict_access, mentions, readers},
    version,
};

const UNKNOWN_VALUE: &str = "not imported; if you need it, look for an equivalent in docs/reference/jitsi.md";
const UNKNOWN_VARIABLE: &str = "not imported, because the importer does not know it; if your Jitsi release or your own \
    files read it, add it to 'variables'";

/// The settings that the controller does not accept, each with the reason.
pub(crate) type Rejected = BTreeMap<Origin, String>;

/// Converts the input into a Jitsi called `name`. If a setting cannot be converted, the report asks the operator to
/// decide about it.
pub(crate) fn translate(input: &Input, name: &str, rejected: &Rejected) -> Imported {
    let mut draft = Draft::new(name, input.report.clone());
    let source = input.source;
    let rules = source.rules();

    let mut ordered: Vec<_> =
        input.settings.0.iter().map(|(path, one)| (rules::find(&rules, path), path, one)).collect();
    ordered.sort_by_key(|(found, ..)| *found);

    for (found, path, setting) in ordered {
        let name = path.join(".");
        let scope = rules::component(path);
        let (action, length) = found.map_or_else(|| unknown(path), |(row, length)| (rules[row].1, length));

        // Empty settings are skipped, except where an empty string has an effect: it overrides another value of a
        // variable, and as a list of STUN servers it turns STUN off.
        let is_significant = setting.value == "" && matches!(action, Action::Environment | Action::List(_));
        if setting.is_empty() && !is_significant {
            draft.note(&setting.origin, EMPTY);
            continue;
        }

        Step { source, rejected, setting, name: &name, scope, rest: &path[length..], variable: None }
            .run(action, &mut draft);
    }

    version::choose(&mut draft);
    let claim = crate::recordings::keep_on_volume(&mut draft);
    draft.finish(claim)
}

/// Returns the action for a setting that no rule matches, and the number of leading keys of `path` that name the
/// setting's section in the report.
fn unknown(path: &[String]) -> (Action, usize) {
    let name = path.join(".");
    let length = if rules::component(path).is_some() { path.len().min(3) } else { 1 };

    // Any unknown setting of Prosody or Jicofo may restrict access, because a fork of the chart can configure them in
    // any way.
    let is_signalling = name.starts_with("prosody.") || name.starts_with("jicofo.");
    let may_block = is_signalling || may_restrict_access(&name);

    (if may_block { Action::Block(UNKNOWN_VALUE) } else { Action::Decide(UNKNOWN_VALUE) }, length)
}

/// The translation of one setting.
#[derive(Clone, Copy)]
struct Step<'a> {
    source: Source,
    rejected: &'a Rejected,
    setting: &'a Setting,
    /// The path of the setting in its chart, or the name of its variable.
    name: &'a str,
    scope: Scope,
    /// The keys of the setting's path that follow the part which the rule's pattern matched.
    rest: &'a [String],
    /// The name of the variable, if the action comes from [`VARIABLES`].
    variable: Option<&'a str>,
}

impl Step<'_> {
    fn run(self, action: Action, draft: &mut Draft) {
        let Err(reason) = self.apply(action, draft) else { return };

        let is_domain = matches!(action, Action::Domain | Action::Hosts) && draft.spec.get("domain").is_none();
        let verdict = if is_domain {
            UNKNOWN_DOMAIN
        } else {
            SettingVerdict::decision_about(may_restrict_access(self.name) || action.can_block(), &reason)
        };
        draft.note(&self.setting.origin, verdict);
    }

    /// Applies an action, or returns the reason why the value is not imported.
    fn apply(self, action: Action, draft: &mut Draft) -> Result<(), String> {
        match action {
            Action::Skip(_) if !self.rest.is_empty() => return Err(UNKNOWN_VALUE.to_owned()),
            Action::Skip(reason) | Action::SkipSection(reason) => self.note(SettingVerdict::Unneeded(reason), draft),
            Action::Decide(advice) => self.note(SettingVerdict::decision(advice), draft),
            Action::Block(advice) => self.note(SettingVerdict::blocking(advice), draft),
            Action::Advise(action, advice) => {
                self.apply(*action, draft)?;
                self.note(SettingVerdict::decision(advice), draft);
            }
            Action::Refer(action) => {
                self.apply(*action, draft)?;
                self.note(
                    SettingVerdict::Unread("the objects that it names must exist in the Jitsi's namespace"),
                    draft,
                );
            }
            Action::Switch(on, off) => self.switch(*on, *off, draft)?,
            Action::Matches(patterns, matching, other) => {
                let is_match = self.setting.text().is_ok_and(|text| rules::matches_any(patterns, &text));
                self.apply(if is_match { *matching } else { *other }, draft)?;
            }
            Action::Mentions(word, mentioning, other) => {
                let is_mentioned = mentions(&self.setting.value.to_string(), &[word]);
                self.apply(if is_mentioned { *mentioning } else { *other }, draft)?;
            }
            Action::Modules(bundled, other) => {
                let is_bundled =
                    self.setting.list().is_ok_and(|names| names.iter().all(|name| is_bundled_module(name)));
                self.apply(if is_bundled { *bundled } else { *other }, draft)?;
            }
            Action::Tag => self.tag(self.known().and_then(Setting::text).unwrap_or_default(), draft),
            Action::Image(unofficial) => self.image(*unofficial, draft)?,
            Action::Constant(field, value) => self.set(field, value.into(), draft)?,
            Action::Field(field) => self.set(field, self.known()?.value.clone(), draft)?,
            Action::Text(field) => self.set(field, self.known()?.text()?.into(), draft)?,
            Action::List(field) => self.set(field, self.known()?.list()?.into(), draft)?,
            Action::Number(field) => {
                let number = self.known()?.text()?.parse::<u16>();
                let number = number.map_err(|_| "not imported, because it is not a number from 0 to 65535")?;
                self.set(field, number.into(), draft)?;
            }
            Action::Environment => match self.variable {
                Some(name) => self.pass_on(self.scope, name, draft)?,
                None => self.environment(draft)?,
            },
            Action::Variable(name) => self.pass_on(None, name, draft)?,
            Action::Joined(name, separator) => {
                let setting = &Setting { value: self.setting.list()?.join(separator).into(), ..self.setting.clone() };
                Step { setting, ..self }.pass_on(None, name, draft)?;
            }
            Action::EnvironmentSources => self.environment_sources(draft)?,
            Action::Jigasi => {
                self.known()?.switch()?;
                self.set("jigasi.enabled", true.into(), draft)?;

                // Jicofo looks for Jigasi only if this variable has a value.
                let content = Content::Plain("available".to_owned());
                draft.set_variable(&self.setting.origin, Some("jicofo"), "JIGASI_SIP_URI", content);
            }
            Action::JwtSecret => {
                let source = json!({"secretKeyRef": {"name": self.known()?.text()?, "key": "JWT_APP_SECRET"}});
                draft.set_variable(&self.setting.origin, None, "JWT_APP_SECRET", Content::Reference(source));
            }
            Action::WebFile(key, field) => {
                draft.files.insert(key.to_owned(), self.known()?.text()?.into());
                self.set(field, json!({"name": draft.object_name()}), draft)?;
            }
            Action::Recordings(key) => {
                draft.recordings.insert(key, self.known()?.text()?);
                self.set("jibri.finalizeScriptCM", json!({"name": draft.object_name()}), draft)?;
            }
            Action::Domain => self.domain(draft)?,
            Action::Hosts => self.hosts(draft)?,
            Action::IngressTls => self.ingress_tls(draft)?,
        }
        Ok(())
    }

    /// Returns the setting, unless its value is a placeholder or the controller rejects it.
    fn known(&self) -> Result<&Setting, String> {
        let placeholder = self.has_placeholder(&self.setting.value).then_some(template::PLACEHOLDER);
        if let Some(defect) = self.setting.defect.or(placeholder) {
            return Err(defect.to_owned());
        }

        self.rejected.get(&self.setting.origin).map_or(Ok(self.setting), |reason| Err(reason.clone()))
    }

    fn has_placeholder(self, value: &Value) -> bool {
        match value {
            // The variables of an `.env` file are already expanded.
            Value::String(text) if self.source == Source::Docker => template::has_placeholder(text),
            Value::String(text) => template::has_placeholder(text) || template::has_shell_variable(text),
            Value::Array(items) => items.iter().any(|item| self.has_placeholder(item)),
            Value::Object(entries) => entries.values().any(|item| self.has_placeholder(item)),
            _ => false,
        }
    }

    /// Reports a verdict under the name of the section that the rule's pattern matched, instead of the setting's full
    /// name. All settings of that section then share one line of the report.
    fn note(self, verdict: SettingVerdict, draft: &mut Draft) {
        let mut origin = self.setting.origin.clone();
        origin.name.truncate(origin.name.len() - self.rest.iter().map(|key| key.len() + 1).sum::<usize>());
        draft.note(&origin, verdict);
    }

    fn set(self, field: &str, value: Value, draft: &mut Draft) -> Result<(), String> {
        let origin = &self.setting.origin;
        if self.setting.has_secret || has_credentials(&value.to_string()) {
            return Err("not imported, because it seems to contain a password".to_owned());
        }

        let field = path(&field.replace('@', self.scope.unwrap_or_default()));
        draft.set(origin, &[&field, self.rest].concat(), value);
        Ok(())
    }

    fn switch(self, on: Action, off: Action, draft: &mut Draft) -> Result<(), String> {
        match (self.known().and_then(Setting::switch), on, off) {
            (Ok(is_on), ..) => self.apply(if is_on { on } else { off }, draft),
            (Err(_), Action::Skip(_), Action::Skip(_)) => self.apply(off, draft),
            (Err(reason), Action::Variable(name), _) if may_restrict_access(name) => {
                Err(self.demand(None, name, &reason, draft))
            }
            (Err(reason), ..) => Err(reason),
        }
    }

    fn tag(self, text: String, draft: &mut Draft) {
        draft.tags.push(Tag { origin: self.setting.origin.clone(), component: self.scope, text });
    }

    fn image(self, unofficial: Action, draft: &mut Draft) -> Result<(), String> {
        let image = self.setting.text().unwrap_or_default();
        self.tag(version::tag_of(&image).to_owned(), draft);

        if rules::matches_any(rules::OFFICIAL_IMAGES, &image) { Ok(()) } else { self.apply(unofficial, draft) }
    }

    /// Translates a line of an `.env` file, an entry of a map of variables, or a list of Kubernetes `EnvVar`s.
    fn environment(self, draft: &mut Draft) -> Result<(), String> {
        const INVALID: &str =
            "not imported, because it is neither a map of variables nor a list with 'name' and 'value'";

        let items = match (self.rest, &self.setting.value) {
            _ if self.source == Source::Docker => {
                self.named_variable(self.name, draft);
                return Ok(());
            }
            ([name], _) => {
                self.named_variable(name, draft);
                return Ok(());
            }
            ([], Value::Array(items)) if items.iter().all(|item| item["name"].is_string()) => items,
            _ => return Err(INVALID.to_owned()),
        };

        for item in items {
            let name = item["name"].as_str().unwrap_or_default();
            let value = item.get("valueFrom").or(item.get("value")).cloned().unwrap_or_else(|| "".into());

            let mut setting = Setting { value, ..self.setting.clone() };
            setting.origin.name += &format!(".{name}");
            if mentions(&setting.value.to_string(), &["$(", "$$"]) {
                setting.defect = Some("not imported, because the kubelet expands it; copy it to 'env'");
            }

            draft.listed_variables.insert(setting.origin.clone());
            Step { setting: &setting, ..self }.named_variable(name, draft);
        }
        Ok(())
    }

    fn named_variable(self, name: &str, draft: &mut Draft) {
        let action = match rules::find(VARIABLES, &[name.to_owned()]).map(|(row, _)| VARIABLES[row].1) {
            Some(action @ Action::Decide(_)) => action,
            Some(action @ Action::Skip(_)) if !readers(name).is_empty() || rules::lists_variable(name) => action,
            _ if readers(name).is_empty() && may_restrict_access(name) => Action::Block(UNKNOWN_VARIABLE),
            _ if readers(name).is_empty() => Action::Decide(UNKNOWN_VARIABLE),
            Some(action) if !self.setting.is_empty() => action,
            _ => Action::Environment,
        };
        Step { name, rest: &[], variable: Some(name), ..self }.run(action, draft);
    }

    fn pass_on(self, scope: Scope, name: &str, draft: &mut Draft) -> Result<(), String> {
        match self.content(name) {
            Ok(content) => {
                if matches!(content, Content::Reference(_)) {
                    self.note(
                        SettingVerdict::Unread("the source of its value must exist in the Jitsi's namespace"),
                        draft,
                    );
                }
                draft.set_variable(&self.setting.origin, scope, name, content);
                Ok(())
            }
            Err(reason) if may_restrict_access(name) => Err(self.demand(scope, name, &reason, draft)),
            Err(reason) => Err(reason),
        }
    }

    fn content(self, name: &str) -> Result<Content, String> {
        let setting = self.known()?;
        if setting.value.is_object() {
            return Ok(Content::Reference(setting.value.clone()));
        }

        let text = setting.text()?;
        match setting.has_secret || is_confidential(name, &text) {
            true if setting.value.is_number() => Err("not imported, because Helm reformats numbers".to_owned()),
            true => Ok(Content::Secret(text)),
            false => Ok(Content::Plain(text)),
        }
    }

    /// Makes a variable whose value is unknown refer to a missing key of the Secret, so that no container that needs it
    /// starts until the operator adds the key. Leaving the variable out could weaken the login. Returns the advice for
    /// the report.
    fn demand(self, scope: Scope, name: &str, reason: &str, draft: &mut Draft) -> String {
        draft.set_variable(&self.setting.origin, scope, name, Content::Missing);

        let cause = reason.split(';').next().unwrap_or(reason);
        format!(
            "{cause}; add its value to the Secret '{}' with the key {}",
            draft.object_name(),
            secret_key(scope, name)
        )
    }

    /// Translates a list of `EnvFromSource`s. Entries that name the ConfigMaps and Secrets of an old chart itself are
    /// dropped, because the controller creates its own.
    fn environment_sources(self, draft: &mut Draft) -> Result<(), String> {
        let is_own = |source: &Value| {
            let name = source["secretRef"]["name"].as_str().or(source["configMapRef"]["name"].as_str());
            let suffix = name.and_then(|name| name.strip_prefix(r#"{{ include "prosody.fullname" . }}-"#));
            suffix.is_some_and(|suffix| rules::CHART_OBJECTS.contains(&suffix))
        };

        let sources = self.setting.value.as_array().ok_or("not imported, because it is not a list")?;
        let custom: Vec<_> = sources.iter().filter(|source| !is_own(source)).cloned().collect();
        if custom.is_empty() {
            return self.apply(rules::WIRING, draft);
        }

        let setting = &Setting { value: custom.into(), ..self.setting.clone() };
        Step { setting, ..self }.apply(Action::Refer(&Action::Field("@.envFrom")), draft)
    }

    fn domain(self, draft: &mut Draft) -> Result<(), String> {
        let url = self.known()?.text()?.to_ascii_lowercase();
        let address = url.split_once("://").map_or(url.as_str(), |(_, rest)| rest).trim_end_matches('/');
        let (host, suffix) = address.split_at(address.find([':', '/']).unwrap_or(address.len()));

        let is_valid = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
        if host.is_empty() || !is_valid || url.contains('@') {
            return Err("not imported, because it is not a URL such as https://meet.example.org".to_owned());
        }

        if url.starts_with("http:") || !["", ":443"].contains(&suffix) {
            let advice = "the new URL uses HTTPS, port 443 and no path; to keep yours, add PUBLIC_URL to 'variables'";
            self.note(SettingVerdict::decision(advice), draft);
        }
        self.set("domain", host.into(), draft)
    }

    /// Translates a host, or a list of hosts or Ingress rules. For Element's chart the first host always becomes the
    /// domain, because that chart prefers it to `PUBLIC_URL`.
    fn hosts(self, draft: &mut Draft) -> Result<(), String> {
        let value = &self.known()?.value;
        let rules = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);

        let mut others = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            let host = rule.get("host").unwrap_or(rule).clone();
            let is_preferred = index == 0 && self.source == Source::Element;

            if is_preferred || draft.spec.get("domain").is_none_or(|domain| *domain == host) {
                self.set("domain", host, draft)?;
            } else {
                others.push(host);
            }

            let is_root = |path: &Value| path == "/" || path["path"] == "/";
            if rule["paths"].as_array().is_some_and(|paths| !paths.iter().any(is_root)) {
                self.note(SettingVerdict::decision("the new Ingress serves all paths"), draft);
            }
        }

        if others.is_empty() { Ok(()) } else { self.set("ingress.hosts", others.into(), draft) }
    }

    fn ingress_tls(self, draft: &mut Draft) -> Result<(), String> {
        let certificates = &self.setting.value;
        let known = |pointer| certificates.pointer(pointer).filter(|value| !self.has_placeholder(value)).cloned();

        self.set("ingress.tls", true.into(), draft)?;
        if let Some(reason) = self.rejected.get(&self.setting.origin) {
            return Err(reason.clone());
        }

        if let (None, Some(host)) = (draft.spec.get("domain"), known("/0/hosts/0")) {
            self.set("domain", host, draft)?;
        }
        match (known("/0/secretName"), certificates.get(1)) {
            (Some(name), None) => self.set("ingress.tlsSecretName", name, draft),
            _ => Err("name one certificate for all hosts in 'ingress.tlsSecretName'".to_owned()),
        }
    }
}
