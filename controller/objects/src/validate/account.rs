//! Keeps the pods of a resource from running with the controller's own permissions.

use serde::Serialize;
use serde_json::json;

use crate::{
    checks::{defaults::Defaults, problems::Problems},
    components,
};

/// Rejects each field that names the controller's ServiceAccount.
pub(super) fn check(spec: &impl Serialize, namespace: &str, defaults: &Defaults, problems: &mut Problems) {
    let Some((_, account)) = defaults.service_account.as_ref().filter(|(home, _)| home == namespace) else { return };

    let resource = json!({ "spec": spec });
    for section in components::ALL.iter().map(|one| one.descriptor().spec_path).chain(["spec"]) {
        for field in ["serviceAccountName", "podTemplate.spec.serviceAccountName"] {
            let path = format!("{section}.{field}");
            let value = resource.pointer(&format!("/{}", path.replace('.', "/")));
            problems.check(
                value.is_none_or(|name| name != account),
                &path,
                "is the controller's own ServiceAccount, which can read every Secret; create another one",
            );
        }
    }
}
