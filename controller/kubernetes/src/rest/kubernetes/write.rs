//! Writes a shard's `spec.groups` with server-side apply.
//!
//! An apply must list every field that its field manager wants to own, and omitted fields are released. The fields that
//! the REST API owns are therefore read from `managedFields`, edited, and applied together, with the `resourceVersion`
//! that was read. Conflicts are never forced: if GitOps or an operator owns a field, the response is 409 with that
//! manager's name.

mod managed_fields;

use controller_api::{GroupSpec, JitsiShard};
use controller_objects::validate;
use controller_rest::{
    edit::check_kept_size,
    refusal::{Problem, Refusal},
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, ValidationDirective},
};
use serde_json::{Value, json};

use super::find::{self, Found};
use crate::{
    apply::{self, read},
    rest::{MANAGER, Rest, errors::owners},
};

/// Maximum number of attempts when concurrent writes cause conflicts.
const MAX_ATTEMPTS: usize = 6;

/// Updates one group. `edit` receives the group's current state and the fields that the REST API owns.
///
/// # Errors
/// Fails if the group does not exist, the change is invalid, or another field manager owns a field.
pub async fn change(
    rest: &Rest,
    name: &str,
    edit: impl Fn(&Found, GroupSpec) -> Result<GroupSpec, Refusal>,
) -> Result<Found, Refusal> {
    for _ in 0..MAX_ATTEMPTS {
        let found = find::group(rest, name).await?;
        let mut own = managed_fields::groups(&found.shard, MANAGER);
        let owned_group = own.iter().position(|group| group.kind == found.kind).map(|at| own.remove(at));

        let before = owned_group.clone();
        let after = edit(&found, owned_group.unwrap_or_else(|| GroupSpec { kind: found.kind, ..Default::default() }))?;
        if before.as_ref() == Some(&after) {
            return Ok(found);
        }
        check_kept_size(&after)?;

        own.push(after);
        own.sort_by_key(|group| group.kind);
        if let Some(shard) = put(rest, &found.shard, &own).await? {
            let model = find::of_shard(rest, &shard)?.into_iter().find(|model| model.kind == found.kind);
            return Ok(Found { shard, model: model.unwrap_or(found.model), ..found });
        }
    }

    Err(Refusal::Unavailable("too many concurrent changes to this shard; try again".to_owned()))
}

/// Updates the fields that the REST API owns in all groups of one shard.
///
/// # Errors
/// Fails if the shard cannot be read or written.
pub(crate) async fn change_shard(
    rest: &Rest,
    shard: &JitsiShard,
    edit: impl Fn(Vec<GroupSpec>) -> Vec<GroupSpec>,
) -> Result<(), Refusal> {
    let mut shard = shard.clone();
    for _ in 0..MAX_ATTEMPTS {
        let own = managed_fields::groups(&shard, MANAGER);
        let after = edit(own.clone());
        if own == after || put(rest, &shard, &after).await?.is_some() {
            return Ok(());
        }

        let api: Api<JitsiShard> = Api::namespaced(rest.client.clone(), &shard.namespace().unwrap_or_default());
        shard = read("get the JitsiShard", api.get(&shard.name_any())).await?;
    }

    Err(Refusal::Unavailable("too many concurrent changes to this shard; try again".to_owned()))
}

/// Applies `own`, the fields that the REST API owns, as the shard's `spec.groups`. Returns `None` if the shard has
/// changed since it was read.
async fn put(rest: &Rest, shard: &JitsiShard, own: &[GroupSpec]) -> Result<Option<JitsiShard>, Refusal> {
    let name = shard.name_any();
    let namespace = shard.namespace().unwrap_or_default();

    // Omit groups that have no fields set.
    let groups: Vec<Value> = own
        .iter()
        .filter(|group| **group != GroupSpec { kind: group.kind, ..Default::default() })
        .filter_map(|group| serde_json::to_value(group).ok())
        .collect();
    let mut document = json!({
        "apiVersion": "apps.jit.si/v1alpha1",
        "kind": "JitsiShard",
        "metadata": {"name": name, "resourceVersion": shard.resource_version()},
    });
    if !groups.is_empty() {
        document["spec"] = json!({ "groups": groups });
    }

    let api: Api<JitsiShard> = Api::namespaced(rest.client.clone(), &namespace);
    let params = PatchParams { field_validation: Some(ValidationDirective::Strict), ..PatchParams::apply(MANAGER) };
    // Validate the result of a dry run first. A change that made the shard's spec invalid would be stored, but the
    // controller would apply neither that change nor later ones until the spec is valid again.
    let dry = PatchParams { dry_run: true, ..params.clone() };
    let dry_run = read("validate the change", api.patch(&name, &dry, &Patch::Apply(&document))).await;
    let Some(dry_run_result) = none_if_outdated(dry_run)? else { return Ok(None) };

    let validate_shard = |shard: &JitsiShard| validate::shard(shard, &rest.defaults, None);
    if let Err(invalid) = validate_shard(&dry_run_result)
        && validate_shard(shard).is_ok()
    {
        let problems = invalid.0.iter().map(|problem| Problem::body("", problem.to_string(), None));
        return Err(Refusal::Invalid(problems.collect()));
    }

    none_if_outdated(read("write the change", api.patch(&name, &params, &Patch::Apply(&document))).await)
}

/// Maps an outdated `resourceVersion` to `None`, so that the caller retries. A field manager conflict stays an error.
fn none_if_outdated(result: Result<JitsiShard, apply::Error>) -> Result<Option<JitsiShard>, Refusal> {
    match result {
        Ok(shard) => Ok(Some(shard)),
        Err(error) if error.is_conflict() && error.answer().and_then(owners).is_none() => Ok(None),
        Err(error) => Err(error.into()),
    }
}
