//! Adds up and compares the resources that pods request.

use std::collections::BTreeMap;

use controller_objects::quantity;
use serde_json::Value;

/// Amounts by their names in a quota, such as `pods` and `requests.cpu`.
pub(super) type Usage = BTreeMap<String, f64>;

pub(super) fn allocatable(node: &Value) -> Usage {
    let name = |name: &str| if name == "pods" { name.to_owned() } else { format!("requests.{name}") };
    amounts(&node["allocatable"]).map(|(resource, amount)| (name(resource), amount)).collect()
}

/// Returns what a pod counts for. Its init containers run one by one, apart from sidecars.
pub(super) fn usage(pod: &Value) -> Usage {
    let (sidecars, others): (Vec<_>, Vec<_>) =
        items(&pod["initContainers"]).partition(|container| container["restartPolicy"] == "Always");

    let mut sum = Usage::from([("pods".to_owned(), 1.0)]);
    items(&pod["containers"]).chain(sidecars).for_each(|container| add(&mut sum, &container_usage(container), 1.0));
    for (name, amount) in others.into_iter().flat_map(container_usage) {
        let total = sum.entry(name).or_default();
        *total = total.max(amount);
    }
    sum
}

/// A limit is the default of its request. Disk space is left out, because the controller drops a request that fails.
pub(super) fn container_usage(container: &Value) -> Usage {
    let mut usage = Usage::new();
    for (prefix, field) in [("limits", "limits"), ("requests", "limits"), ("requests", "requests")] {
        let amounts = amounts(&container["resources"][field]).filter(|(name, _)| *name != "ephemeral-storage");
        usage.extend(amounts.map(|(name, amount)| (format!("{prefix}.{name}"), amount)));
    }
    usage
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn amounts(map: &Value) -> impl Iterator<Item = (&str, f64)> {
    map.as_object().into_iter().flatten().filter_map(|(name, value)| Some((name.as_str(), quantity::amount(value)?)))
}

pub(super) fn amount(usage: &Usage, name: &str) -> f64 {
    usage.get(name).copied().unwrap_or_default()
}

pub(super) fn add(sum: &mut Usage, usage: &Usage, times: f64) {
    for (name, amount) in usage {
        *sum.entry(name.clone()).or_default() += times * amount;
    }
}

/// The tolerance is below a millicore, and above the rounding errors of a sum.
pub(super) fn exceeds(needed: f64, left: f64) -> bool {
    needed > left.max(0.0) + 1e-4
}

pub(super) fn show(name: &str, amount: f64) -> String {
    if name.ends_with("memory") {
        format!("{:.0}Mi", amount / 1_048_576.0)
    } else {
        ((amount * 1000.0).round() / 1000.0).to_string()
    }
}
