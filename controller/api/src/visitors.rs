//! Spec of the visitor nodes, and the CEL rules that relate it to other fields.

use kube::{KubeSchema, core::Rule};
use serde::{Deserialize, Serialize};

use super::{PodSettings, schema};

/// Variables that `spec.variables` must not contain together with `visitors`. They have different values for Jicofo,
/// Prosody and each node, or only one value that works.
pub const VISITOR_VARIABLES: [&str; 7] = [
    "ENABLE_VISITORS",
    "PROSODY_MODE",
    "PROSODY_VISITOR_INDEX",
    "VISITORS_MAX_PARTICIPANTS",
    "VISITORS_MAX_VISITORS_PER_NODE",
    "VISITORS_XMPP_DOMAIN",
    "VISITORS_XMPP_SERVER",
];

/// Settings for the visitor nodes: additional Prosody servers for participants who only watch and chat.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct VisitorsSpec {
    /// Pod settings.
    #[serde(flatten)]
    // Boxed, because a watch copies the whole resource onto the stack many times.
    pub pod: Box<PodSettings>,

    /// Number of visitor nodes in each shard. By default, each node uses Prosody's image and requests 100m CPU and
    /// 256Mi memory. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of nodes", 1..=32))]
    pub nodes: Option<i32>,

    /// Number of participants that a conference must have before newcomers join as visitors. While it has visitors, all
    /// newcomers do. Defaults to 50.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of participants", 1..=10_000))]
    pub after: Option<i32>,

    /// Number of a conference's visitors that Jicofo sends to one node before it uses the next. Defaults to 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of visitors", 1..=10_000))]
    pub per_node: Option<i32>,
}

/// Returns a rule that applies only to a spec with `visitors`.
fn rule(condition: &str, message: &str) -> Rule {
    Rule::new(format!("!has(self.visitors) || {condition}")).message(message)
}

fn login_rule(condition: &str, advice: &str) -> Rule {
    let reason = "visitor nodes check no login, so anyone could watch a conference";
    rule(condition, &format!("{reason}: write {advice} to allow that, or remove 'visitors'"))
}

pub(super) fn jwt_allows_guests() -> Rule {
    login_rule(
        "!has(self.jwt) || (has(self.jwt.guests) && self.jwt.guests) \
         || (has(self.jwt.allowEmpty) && self.jwt.allowEmpty)",
        "'guests: true' in 'jwt'",
    )
}

pub(super) fn accounts_allow_guests() -> Rule {
    login_rule(
        "!has(self.accounts) || (has(self.accounts.guests) && self.accounts.guests)",
        "'guests: true' in 'accounts'",
    )
}

pub(super) fn variables_allow_guests() -> Rule {
    let is_true = |name| {
        format!("('{name}' in self.variables && self.variables['{name}'] in ['1','t','T','true','TRUE','True'])")
    };
    let [login, guests, empty_token] = ["ENABLE_AUTH", "ENABLE_GUESTS", "JWT_ALLOW_EMPTY"].map(is_true);

    login_rule(
        &format!(
            "has(self.jwt) || has(self.accounts) || has(self.ldap) || !has(self.variables) \
             || !{login} || {guests} || {empty_token}"
        ),
        "ENABLE_GUESTS: '1' in 'variables'",
    )
}

pub(super) fn variables_do_not_conflict() -> Rule {
    rule(
        &format!("!has(self.variables) || !{VISITOR_VARIABLES:?}.exists(name, name in self.variables)"),
        &format!(
            "write 'nodes', 'after' and 'perNode' in 'visitors', and remove these from 'variables': {}",
            VISITOR_VARIABLES.join(", ")
        ),
    )
}
