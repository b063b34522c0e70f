//! Recorder flags of the `run` subcommand, including jibri-pod-controller's environment variables.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use clap::Args;
use controller_kubernetes::rest::TokenRules;
use controller_objects::validate::Adoption;
use controller_rest::jwt;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use kube::core::Selector;

/// Flags for recorder webhooks, and for adopting recorders from existing Deployments.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Recorders")]
pub struct Recorders {
    /// Base URL at which recorders reach this controller's webhooks. Defaults to the roompin-controller Service in the
    /// controller's namespace, on the REST API port. If set to 'none', recorders send no reports, and the controller
    /// relies on polling.
    #[arg(long, value_name = "URL", env = "ROOMPIN_WEBHOOK_URL")]
    pub webhook_url: Option<String>,
    /// PEM file that contains the RSA public key for verifying Jibri's signed reports (jwt-info in jibri.conf).
    #[arg(long, value_name = "FILE", env = "ROOMPIN_WEBHOOK_JWT_KEY")]
    pub webhook_jwt_key: Option<PathBuf>,
    /// Audience that the token in a signed report must specify.
    #[arg(long, value_name = "AUDIENCE", env = "ROOMPIN_WEBHOOK_JWT_AUDIENCE", requires = "webhook_jwt_key")]
    pub webhook_jwt_audience: Option<String>,
    /// Issuer that the token in a signed report must specify.
    #[arg(long, value_name = "ISSUER", env = "ROOMPIN_WEBHOOK_JWT_ISSUER", requires = "webhook_jwt_key")]
    pub webhook_jwt_issuer: Option<String>,
    /// Also manage (adopt) recorders from existing Deployments. The label selector, such as 'app=jibri', must match
    /// both idle and busy recorders. Requires --busy-labels.
    #[arg(long, value_name = "SELECTOR", env = "ROOMPIN_ADOPT_RECORDERS", requires = "busy_labels")]
    pub adopt_recorders: Option<String>,
    /// Labels to set on a busy recorder, as key=value,key=value. At least one of these labels must cause the pod to
    /// stop matching its Deployment's selector.
    #[arg(long, value_name = "LABELS", env = "JIBRI_BUSY_LABELS", requires = "adopt_recorders")]
    pub busy_labels: Option<String>,
    /// Port on which adopted recorders serve Jibri's HTTP API.
    #[arg(long, value_name = "PORT", env = "JIBRI_HEALTH_PORT", default_value_t = controller_kubernetes::clients::recorder::PORT)]
    pub recorder_port: u16,
    /// Interval in seconds at which adopted recorders are polled.
    #[arg(long, value_name = "SECONDS", env = "SWEEP_INTERVAL", default_value_t = 30,
        value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub sweep_interval: u64,
    /// Authenticate adopted recorders by source address alone. This eases migration from jibri-pod-controller, which
    /// does not authenticate reports.
    #[arg(long, env = "ROOMPIN_TRUST_ADDRESS", requires = "adopt_recorders")]
    pub trust_address: bool,
}

impl Recorders {
    /// Returns the settings for adopting recorders, or `None` if adoption is disabled.
    ///
    /// # Errors
    /// Fails if the selector or the labels cannot be parsed.
    pub fn adoption(&self) -> Result<Option<Adoption>, String> {
        let (Some(selector), Some(busy)) = (&self.adopt_recorders, &self.busy_labels) else { return Ok(None) };
        Ok(Some(Adoption {
            selector: parse_selector(selector).map_err(|error| format!("--adopt-recorders {selector}: {error}"))?,
            busy_labels: parse_labels(busy).map_err(|error| format!("--busy-labels {busy}: {error}"))?,
            port: self.recorder_port,
            interval: Duration::from_secs(self.sweep_interval),
            unauthenticated: self.trust_address,
        }))
    }

    /// Returns the keys and rules for verifying signed reports, if configured.
    ///
    /// # Errors
    /// Fails if the key cannot be read.
    pub fn tokens(&self) -> Result<Option<TokenRules>, String> {
        let Some(file) = &self.webhook_jwt_key else { return Ok(None) };

        let describe_error = |error: &dyn std::fmt::Display| format!("--webhook-jwt-key {}: {error}", file.display());
        let bytes = std::fs::read(file).map_err(|error| describe_error(&error))?;
        let text = common::text::decode_lossy(&bytes);

        Ok(Some(TokenRules {
            keys: jwt::PublicKey::all_of(&text).map_err(|error| describe_error(&error))?,
            rules: jwt::Rules {
                audiences: self.webhook_jwt_audience.iter().cloned().collect(),
                issuers: self.webhook_jwt_issuer.iter().cloned().collect(),
            },
        }))
    }

    /// Returns the base URL of the recorder webhooks, or `None` if they are disabled.
    #[must_use]
    pub fn url(&self, namespace: &str, port: u16) -> Option<String> {
        match self.webhook_url.as_deref() {
            Some("none") => None,
            Some(url) => Some(url.to_owned()),
            None => Some(format!("http://roompin-controller.{namespace}.svc:{port}")),
        }
    }
}

/// Parses `k=v,k=v`, as jibri-pod-controller does.
fn parse_labels(text: &str) -> Result<BTreeMap<String, String>, String> {
    let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    let labels = pairs.map(|pair| match pair.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.trim().to_owned())),
        _ => Err(format!("'{pair}' is not key=value")),
    });
    let labels: BTreeMap<_, _> = labels.collect::<Result<_, _>>()?;
    if labels.is_empty() { Err("at least one label is required".to_owned()) } else { Ok(labels) }
}

/// Parses a comma-separated list of `a=b`, `a==b`, `a!=b`, `a`, `!a`, `a in (b,c)` and `a notin (b,c)`.
fn parse_selector(text: &str) -> Result<Selector, String> {
    let mut depth = 0;
    let parts = text.split(|c| {
        depth += match c {
            '(' => 1,
            ')' => -1,
            _ => 0,
        };
        c == ',' && depth == 0
    });
    let requirements =
        parts.map(str::trim).filter(|part| !part.is_empty()).map(requirement).collect::<Result<Vec<_>, _>>()?;

    if requirements.is_empty() {
        return Err("an empty selector matches every pod; specify a label".to_owned());
    }

    let selector = LabelSelector { match_expressions: Some(requirements), match_labels: None };
    Selector::try_from(selector).map_err(|error| error.to_string())
}

fn requirement(part: &str) -> Result<LabelSelectorRequirement, String> {
    let build = |key: &str, operator: &str, values: Option<Vec<&str>>| {
        let key = key.trim();
        let is_valid = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
        let values: Option<Vec<String>> = values.map(|all| all.into_iter().map(|one| one.trim().to_owned()).collect());

        let is_well_formed = !key.is_empty() && is_valid(key) && values.iter().flatten().all(|value| is_valid(value));
        if !is_well_formed {
            return Err(format!("cannot parse '{part}'; write 'app=jibri' or 'state in (idle,busy)'"));
        }
        Ok(LabelSelectorRequirement { key: key.to_owned(), operator: operator.to_owned(), values })
    };

    let list = |text: &'static str| -> Option<(&str, Vec<&str>)> {
        let (key, rest) = part.split_once(text)?;
        let inner = rest.trim().strip_prefix('(')?.strip_suffix(')')?;
        Some((key, inner.split(',').collect()))
    };

    if let Some((key, values)) = list(" notin ") {
        return build(key, "NotIn", Some(values));
    }
    if let Some((key, values)) = list(" in ") {
        return build(key, "In", Some(values));
    }
    if let Some((key, value)) = part.split_once("!=") {
        return build(key, "NotIn", Some(vec![value]));
    }
    if let Some((key, value)) = part.split_once('=') {
        return build(key, "In", Some(vec![value.strip_prefix('=').unwrap_or(value)]));
    }

    match part.strip_prefix('!') {
        Some(key) => build(key, "DoesNotExist", None),
        None => build(part, "Exists", None),
    }
}

#[cfg(test)]
mod tests {
    use kube::core::SelectorExt;

    use super::*;

    fn labels(text: &str) -> BTreeMap<String, String> {
        parse_labels(text).unwrap()
    }

    #[test]
    fn labels_use_jibri_pod_controller_syntax() {
        assert_eq!(labels("state=busy, app=jibri").len(), 2);
        assert_eq!(labels("state=")["state"], "");
        for invalid in ["", "state", "=busy", ","] {
            assert!(parse_labels(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn selectors_use_kubectl_syntax() {
        let matches = |selector: &str, text: &str| parse_selector(selector).unwrap().matches(&labels(text));
        assert!(matches("app=jibri", "app=jibri,state=busy"));
        assert!(!matches("app==jibri", "app=other"));
        assert!(matches("app=jibri,state in (idle, busy)", "app=jibri,state=busy"));
        assert!(!matches("app=jibri,state notin (busy)", "app=jibri,state=busy"));
        assert!(matches("app,!x,state!=idle", "app=1,state=busy"));
        for invalid in ["", " , ", "a b", "a in b", "=x", "app=a;b"] {
            assert!(parse_selector(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn webhook_url_defaults_to_the_controller_service() {
        let with_url = |url: Option<&str>| Recorders { webhook_url: url.map(str::to_owned), ..Recorders::default() };
        assert_eq!(with_url(None).url("meet", 9090).unwrap(), "http://roompin-controller.meet.svc:9090");
        assert_eq!(with_url(Some("http://x")).url("meet", 9090).unwrap(), "http://x");
        assert_eq!(with_url(Some("none")).url("meet", 9090), None);
    }
}
