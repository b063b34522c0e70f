//! Lookup of a shard's groups by name.
//!
//! A group is named `<shard>-<kind>`, such as `meet-0-jvb`. If several managed namespaces have a shard of the same
//! name, the group is named `<namespace>.<shard>-<kind>`. This qualified name is always accepted. It is unambiguous
//! because shard and namespace names contain no dots.

use controller_api::{GroupKind, GroupSpec, GroupStatus, JitsiShard};
use controller_objects::validate;
use controller_plan::scaling::GroupModel;
use controller_rest::{
    group::{Fallbacks, ScalingGroup},
    refusal::Refusal,
};
use kube::{Api, ResourceExt, api::ListParams, core::DeserializeGuard};

use crate::{
    apply::{read, scoped},
    rest::Rest,
};

/// An existing group and its shard.
#[derive(Clone, Debug)]
pub struct Found {
    /// Shard that the group belongs to.
    pub shard: JitsiShard,
    /// Component that the group consists of.
    pub kind: GroupKind,
    /// Name of the group in the REST API.
    pub name: String,
    /// Desired state of the group.
    pub model: GroupModel,
}

impl Found {
    /// Returns the shard's namespace.
    #[must_use]
    pub fn namespace(&self) -> String {
        self.shard.namespace().unwrap_or_default()
    }

    /// Returns the group's last observed status.
    #[must_use]
    pub fn status(&self) -> Option<&GroupStatus> {
        self.shard.status.as_ref()?.groups.iter().find(|group| group.kind == self.kind)
    }

    /// Converts the group to the backend-independent form that the route handlers use.
    pub(crate) fn scaling_group(&self) -> ScalingGroup {
        let spec = self.shard.spec.groups.iter().find(|group| group.kind == self.kind);
        let spec = spec.cloned().unwrap_or_else(|| GroupSpec { kind: self.kind, ..Default::default() });

        let template = &self.shard.spec.template;
        let inherited = match self.kind {
            GroupKind::Jvb => template.jvb.as_ref().and_then(|jvb| jvb.scaling.as_ref()),
            GroupKind::Jibri => template.jibri.as_ref().and_then(|jibri| jibri.scaling.as_ref()),
            GroupKind::SipJibri => template.sip_jibri.as_ref().and_then(|jibri| jibri.scaling.as_ref()),
            GroupKind::Jigasi => template.jigasi.as_ref().and_then(|jigasi| jigasi.scaling.as_ref()),
        };
        let schedule = spec.scaling.iter().chain(inherited).find_map(|scaling| scaling.scheduled_scaling.clone());

        ScalingGroup {
            name: self.name.clone(),
            type_name: self.kind.autoscaler_type().to_owned(),
            model: self.model.clone(),
            spec,
            schedule,
            status: self.status().cloned(),
            fallbacks: Fallbacks {
                region: template.region.as_ref().map_or_else(|| "default".to_owned(), ToString::to_string),
                environment: self.namespace(),
                compartment_id: self.namespace(),
                instance_configuration_id: format!("JitsiShard/{}", self.shard.name_any()),
                cloud: "kubernetes".to_owned(),
                time_zone: "UTC".to_owned(),
            },
        }
    }
}

/// Splits a group name into optional namespace, shard and kind. Returns every possible interpretation: `x-sip-jibri`
/// can also be the `jibri` group of the shard `x-sip`.
fn interpretations(name: &str) -> Vec<(Option<&str>, &str, GroupKind)> {
    let (namespace, name) = name.split_once('.').map_or((None, name), |(namespace, rest)| (Some(namespace), rest));
    // Longer kinds come first, so that `x-sip-jibri` resolves to the `sip-jibri` group if it exists.
    [GroupKind::SipJibri, GroupKind::Jibri, GroupKind::Jigasi, GroupKind::Jvb]
        .into_iter()
        .filter_map(|kind| Some((namespace, name.strip_suffix(kind.as_str())?.strip_suffix('-')?, kind)))
        .filter(|(_, shard, _)| !shard.is_empty())
        .collect()
}

/// Looks up a group by name.
///
/// # Errors
/// Fails with an explanation if the group does not exist.
pub async fn group(rest: &Rest, name: &str) -> Result<Found, Refusal> {
    let interpretations = interpretations(name);
    if interpretations.is_empty() {
        let why = format!("'{name}' is not a group name; use <shard>-jvb, -jibri, -sip-jibri or -jigasi");
        return Err(Refusal::NotFound(why));
    }

    let mut reason = None;
    for (namespace, shard, kind) in interpretations {
        let mut named = shards_named(rest, namespace, shard).await?;
        if named.len() > 1 {
            reason.get_or_insert(format!(
                "there is a JitsiShard '{shard}' in several namespaces; write <namespace>.{name}"
            ));
            continue;
        }
        let Some(found) = named.pop() else {
            reason.get_or_insert(format!("there is no JitsiShard '{shard}'"));
            continue;
        };

        match of_shard(rest, &found)?.into_iter().find(|model| model.kind == kind) {
            Some(model) => return Ok(Found { shard: found, kind, name: name.to_owned(), model }),
            None => {
                reason = Some(format!(
                    "the JitsiShard '{shard}' has no {}; enable it in the resource to create the group",
                    kind.as_str()
                ));
            }
        }
    }

    Err(Refusal::NotFound(reason.unwrap_or_default()))
}

/// Returns all groups, sorted by name.
///
/// # Errors
/// Fails if the JitsiShards cannot be listed.
pub async fn all(rest: &Rest) -> Result<Vec<Found>, Refusal> {
    let shards = list(rest, rest.namespace.as_deref(), ListParams::default()).await?;

    let mut found = Vec::new();
    for shard in &shards {
        let name = shard.name_any();
        let is_unique = shards.iter().filter(|other| other.name_any() == name).count() == 1;
        let prefix = if is_unique { name } else { format!("{}.{name}", shard.namespace().unwrap_or_default()) };

        // An invalid shard is skipped. Its status reports the errors.
        for model in of_shard(rest, shard).unwrap_or_default() {
            found.push(Found {
                shard: shard.clone(),
                kind: model.kind,
                name: format!("{prefix}-{}", model.kind.as_str()),
                model,
            });
        }
    }

    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

/// Returns the name of a shard's group. The name has a namespace prefix if the watch cache has several shards of the
/// same name.
#[must_use]
pub fn name(rest: &Rest, shard: &JitsiShard, kind: GroupKind) -> String {
    use kube::Resource;
    let name = shard.name_any();
    let is_unique = rest.namespace.is_some()
        || rest.shards.state().iter().filter(|other| other.meta().name.as_deref() == Some(name.as_str())).count() <= 1;
    let prefix = if is_unique { name } else { format!("{}.{name}", shard.namespace().unwrap_or_default()) };
    format!("{prefix}-{}", kind.as_str())
}

/// Returns the desired state of a shard's groups.
///
/// # Errors
/// Fails if the shard's spec is invalid.
pub(crate) fn of_shard(rest: &Rest, shard: &JitsiShard) -> Result<Vec<GroupModel>, Refusal> {
    let model = validate::shard(shard, &rest.defaults, None)
        .map_err(|invalid| Refusal::Failed(format!("the JitsiShard '{}' is invalid: {invalid}", shard.name_any())))?;

    let recorders = model.recorders.map(|recorders| recorders.group);
    let sip = model.sip_recorders.map(|recorders| recorders.group);
    let gateways = model.gateways.map(|gateways| gateways.group);
    Ok([Some(model.bridges.group), recorders, sip, gateways].into_iter().flatten().collect())
}

async fn shards_named(rest: &Rest, namespace: Option<&str>, name: &str) -> Result<Vec<JitsiShard>, Refusal> {
    // A controller that manages one namespace must not expose the others.
    let own = rest.namespace.as_deref();
    let is_foreign = own.is_some() && namespace.is_some() && own != namespace;
    if is_foreign {
        return Ok(Vec::new());
    }

    let is_valid_name = |text: &str| {
        !text.is_empty() && text.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-')
    };
    if !is_valid_name(name) || !namespace.is_none_or(is_valid_name) {
        return Ok(Vec::new());
    }

    list(rest, own.or(namespace), ListParams::default().fields(&format!("metadata.name={name}"))).await
}

async fn list(rest: &Rest, namespace: Option<&str>, params: ListParams) -> Result<Vec<JitsiShard>, Refusal> {
    let api: Api<DeserializeGuard<JitsiShard>> = scoped(&rest.client, namespace);
    let list = read("list JitsiShards", api.list(&params)).await?;
    Ok(list.items.into_iter().filter_map(|guard| guard.0.ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_name_is_split_at_the_kind_suffix() {
        assert_eq!(interpretations("meet-0-jvb"), [(None, "meet-0", GroupKind::Jvb)]);
        assert_eq!(interpretations("prod.meet-0-jigasi"), [(Some("prod"), "meet-0", GroupKind::Jigasi)]);
        assert_eq!(
            interpretations("meet-0-sip-jibri"),
            [(None, "meet-0", GroupKind::SipJibri), (None, "meet-0-sip", GroupKind::Jibri)]
        );
        for invalid in ["", "jvb", "-jvb", "meet-0", "meet-0-JVB", "meet-0-jvb-1"] {
            assert_eq!(interpretations(invalid), [], "{invalid}");
        }
    }
}
