//! Checks whether the pods of a rollout fit into the namespace's quotas and onto the nodes.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::GroupKind;
use controller_objects::{
    build::{self, InstanceSettings, Kinds, RecorderSettings, Secrets, ShardInput},
    model::{ShardModel, Strategy},
    quantity,
};
use controller_plan::{count, scaling::GroupModel};
use k8s_openapi::api::core::v1::{Node, Pod, ResourceQuota};
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
};
use serde_json::{Value, json};

use super::{Error, fields};
use crate::{apply::read, kube_client::cache::matches};

/// Number of objects in one page of a list. The preview can share the controller's memory limit.
const PAGE_SIZE: u32 = 100;
const LACK: &str = "NOT ENOUGH";

/// Amounts by their names in a quota, such as `pods` and `requests.cpu`.
type Usage = BTreeMap<String, f64>;

/// Equal pods.
#[derive(Clone)]
pub(crate) struct Pods {
    pub(crate) spec: Value,
    /// Their number, or `None` for one on every eligible node.
    pub(crate) count: Option<usize>,
}

/// The difference between the present and one stage of the rollout.
#[derive(Clone, Default)]
pub(crate) struct Demand {
    pub(crate) pods: Vec<Pods>,
    /// Label selectors of the existing pods that are gone by then.
    pub(crate) freed: Vec<String>,
    /// Label selectors with the pods that replace them. Each new pod starts before an old one stops.
    pub(crate) rolling: Vec<(String, Pods)>,
}

/// The difference between the present and one moment of the rollout.
struct Moment {
    pods: Vec<Pods>,
    /// The indices of the running pods that are gone.
    freed: BTreeSet<usize>,
}

struct Running {
    /// The labels, if the pod is in the Jitsi's namespace.
    own: Option<ObjectMeta>,
    node: String,
    usage: Usage,
}

impl Pods {
    pub(super) fn of_workload(workload: &Value) -> Self {
        let replicas = workload["spec"]["replicas"].as_u64().and_then(|number| number.try_into().ok());
        let count = (workload["kind"] != "DaemonSet").then_some(replicas.unwrap_or(1));
        Self { spec: workload["spec"]["template"]["spec"].clone(), count }
    }

    /// Returns the pods of a new shard whose groups take over these `sizes`.
    pub(crate) fn of_shard(model: &ShardModel, sizes: &BTreeMap<GroupKind, i32>) -> Vec<Self> {
        let secrets = &Secrets::generate(&mut common::random::generator());
        let objects = build::shard(ShardInput { model, secrets, state: None, in_use: false, kinds: Kinds::default() });
        let workloads = objects.all().into_iter().filter(|object| object.pod_template().is_some());

        let groups = GroupKind::ALL.into_iter().filter_map(|kind| {
            let (group, spec) = group_pod(model, kind)?;
            let size = sizes.get(&kind).copied().max(group.spares).unwrap_or(0);
            Some(Self { spec, count: size.min(group.options.max).max(group.options.min).try_into().ok() })
        });
        workloads.map(|workload| Self::of_workload(&workload.document())).chain(groups).collect()
    }
}

/// Returns the settings and the pod spec of a group, if the controller creates its pods.
pub(crate) fn group_pod(model: &ShardModel, kind: GroupKind) -> Option<(&GroupModel, Value)> {
    let instance = InstanceSettings::default();
    let (group, pod) = match kind {
        GroupKind::Jvb if model.bridges.strategy == Strategy::Daemonset => return None,
        GroupKind::Jvb => (&model.bridges.group, build::bridge(model, &instance, true)),
        GroupKind::Jigasi => {
            let jigasi = model.gateways.as_ref()?;
            (&jigasi.group, build::jigasi_pod(model, jigasi, &instance, true))
        }
        _ => (&build::recorders_of(model, kind)?.group, build::recorder(model, kind, &RecorderSettings::default())?),
    };
    group.launch.then(|| (group, json!(pod.spec)))
}

/// Returns the report on the capacity, or nothing if no stage needs a new pod.
pub(super) async fn check(client: &Client, namespace: &str, stages: &[Demand]) -> Result<Vec<String>, Error> {
    if stages.iter().all(|stage| stage.rolling.is_empty() && stage.pods.iter().all(|pods| pods.count == Some(0))) {
        return Ok(Vec::new());
    }

    let running = |pod: DynamicObject| {
        let has_ended = matches!(pod.data["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
        let is_own = pod.metadata.namespace.as_deref() == Some(namespace);
        (!has_ended).then(|| Running {
            node: pod.data["spec"]["nodeName"].as_str().unwrap_or_default().to_owned(),
            usage: usage(&pod.data["spec"]),
            own: is_own.then(|| ObjectMeta { labels: pod.metadata.labels.clone(), ..ObjectMeta::default() }),
        })
    };
    let (sees_all_pods, pods) = match list::<Pod, _>(client, None, running).await? {
        Some(pods) => (true, pods),
        None => (false, list::<Pod, _>(client, Some(namespace), running).await?.unwrap_or_default()),
    };
    let nodes = list::<Node, _>(client, None, usable_node).await?;
    let quotas = list::<ResourceQuota, _>(client, Some(namespace), |quota| Some(json!(quota))).await?;

    let moments: Vec<_> = stages.iter().flat_map(|stage| stage.moments(&pods)).collect();
    let peak = peak(&moments, &pods, nodes.as_deref());

    let of_quotas = match quotas {
        None => vec!["unknown, because this user may not list ResourceQuotas".to_owned()],
        Some(quotas) if quotas.is_empty() => vec!["none".to_owned()],
        Some(quotas) => quotas.iter().map(|quota| quota_verdict(quota, &peak, &moments)).collect(),
    };
    let unplaced =
        nodes.as_ref().map(|nodes| moments.iter().map(|moment| moment.unplaced(&pods, nodes)).max_by_key(Vec::len));
    let of_nodes = match unplaced.map(Option::unwrap_or_default) {
        None => "unknown, because this user may not list nodes".to_owned(),
        Some(unplaced) if !unplaced.is_empty() => format!(
            "{LACK} for {} ({}), unless a node autoscaler adds nodes",
            count(unplaced.len() as u64, "pod"),
            fields::list(&Vec::from_iter(BTreeSet::from_iter(unplaced)))
        ),
        Some(_) if !sees_all_pods => "unknown, because this user may not list the pods of other namespaces".to_owned(),
        Some(_) => "enough. Affinity, host ports and volumes were not checked".to_owned(),
    };

    let [number, cpu, memory] = ["pods", "requests.cpu", "requests.memory"].map(|name| show(name, amount(&peak, name)));
    let mut lines = vec![format!("Extra capacity at the peak: pods {number}, CPU {cpu}, memory {memory}.")];
    lines.extend(of_quotas.iter().map(|verdict| format!("  Quota: {verdict}.")));
    lines.push(format!("  Nodes: {of_nodes}."));
    if of_quotas.iter().chain([&of_nodes]).any(|verdict| verdict.starts_with(LACK)) {
        lines.push("  Without that capacity, the rollout takes longer, or waits until a shard is empty.".to_owned());
    }
    Ok(lines)
}

fn peak(moments: &[Moment], running: &[Running], nodes: Option<&[Value]>) -> Usage {
    let mut peak = Usage::new();
    for (name, amount) in moments.iter().flat_map(|moment| moment.growth(running, nodes)) {
        let highest = peak.entry(name).or_default();
        *highest = highest.max(amount);
    }
    peak
}

/// Lists objects page by page, and keeps what `reduce` returns. Returns `None` if that is forbidden.
async fn list<K: Resource<DynamicType = ()>, T>(
    client: &Client,
    namespace: Option<&str>,
    reduce: impl Fn(DynamicObject) -> Option<T>,
) -> Result<Option<Vec<T>>, Error> {
    let resource = ApiResource::erase::<K>(&());
    let api: Api<DynamicObject> = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };

    let mut params = ListParams::default().limit(PAGE_SIZE);
    let mut all = Vec::new();
    loop {
        let page = match read(&format!("list {}", resource.plural), api.list(&params)).await {
            Err(error) if error.label() == "forbidden" => return Ok(None),
            page => page?,
        };
        all.extend(page.items.into_iter().filter_map(&reduce));

        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(Some(all));
        }
    }
}

impl Demand {
    /// Returns the moments at which the first and the last of the rolling pods start. One of them needs the most.
    fn moments(&self, running: &[Running]) -> [Moment; 2] {
        let selected = |selector: &String| -> Vec<usize> {
            let is_selected = |index: &usize| running[*index].own.as_ref().is_some_and(|meta| matches(meta, selector));
            (0..running.len()).filter(is_selected).collect()
        };

        [false, true].map(|is_last| {
            let mut moment = Moment { pods: self.pods.clone(), freed: self.freed.iter().flat_map(selected).collect() };
            for (selector, new) in &self.rolling {
                moment.pods.push(Pods { count: if is_last { new.count } else { Some(1) }, ..new.clone() });
                moment.freed.extend(selected(selector).into_iter().skip(1).filter(|_| is_last));
            }
            moment
        })
    }
}

impl Moment {
    /// Returns what the namespace uses in addition. Without `nodes`, a DaemonSet counts for those that have pods.
    fn growth(&self, running: &[Running], nodes: Option<&[Value]>) -> Usage {
        let mut sum = Usage::new();
        for Pods { spec, count } in &self.pods {
            let count = count.unwrap_or_else(|| match nodes {
                Some(nodes) => nodes.iter().filter(|node| is_eligible(node, spec)).count(),
                None => running.iter().map(|pod| &pod.node).collect::<BTreeSet<_>>().len(),
            });
            add(&mut sum, &usage(spec), count as f64);
        }
        self.freed.iter().for_each(|index| add(&mut sum, &running[*index].usage, -1.0));
        sum
    }

    /// Places the pods, the largest first, each on the node with the most free memory. Returns those that do not fit.
    fn unplaced(&self, running: &[Running], nodes: &[Value]) -> Vec<String> {
        let mut free: BTreeMap<_, _> =
            nodes.iter().map(|node| (node["name"].as_str().unwrap_or_default(), (node, allocatable(node)))).collect();
        for (_, pod) in running.iter().enumerate().filter(|(index, _)| !self.freed.contains(index)) {
            if let Some((_, left)) = free.get_mut(pod.node.as_str()) {
                add(left, &pod.usage, -1.0);
            }
        }

        let mut pods = Vec::new();
        for Pods { spec, count } in &self.pods {
            let eligible = nodes.iter().filter(|node| is_eligible(node, spec));
            match count {
                Some(count) => pods.extend(vec![(spec, usage(spec), eligible.collect::<Vec<_>>()); *count]),
                None => pods.extend(eligible.map(|node| (spec, usage(spec), vec![node]))),
            }
        }
        let memory = |usage: &Usage| amount(usage, "requests.memory");
        pods.sort_by(|one, other| one.2.len().cmp(&other.2.len()).then(memory(&other.1).total_cmp(&memory(&one.1))));

        let mut unplaced = Vec::new();
        for (spec, needed, eligible) in pods {
            let fits = |left: &Usage| {
                let mut requests = needed.iter().filter(|(name, _)| !name.starts_with("limits."));
                requests.all(|(name, wanted)| !exceeds(*wanted, amount(left, name)))
            };
            let candidates = free.values_mut().filter(|(node, left)| eligible.contains(node) && fits(left));
            match candidates.max_by(|one, other| memory(&one.1).total_cmp(&memory(&other.1))) {
                Some((_, left)) => add(left, &needed, -1.0),
                None => unplaced.push(spec["containers"][0]["name"].as_str().unwrap_or_default().to_owned()),
            }
        }
        unplaced
    }
}

fn quota_verdict(quota: &Value, peak: &Usage, moments: &[Moment]) -> String {
    let pods = moments.iter().flat_map(|moment| &moment.pods).filter(|pods| pods.count != Some(0));
    let is_scoped = !quota["spec"]["scopes"].is_null() || !quota["spec"]["scopeSelector"].is_null();

    let (mut lacking, mut unknown) = (Vec::new(), Vec::new());
    for (key, hard) in quota["spec"]["hard"].as_object().into_iter().flatten() {
        let name = match key.as_str() {
            "count/pods" => "pods".to_owned(),
            "cpu" | "memory" => format!("requests.{key}"),
            _ => key.clone(),
        };
        // A LimitRange fills in what a container leaves out.
        let is_stated = |container: &Value| container_usage(container).contains_key(&name);
        let is_known = name == "pods" || pods.clone().all(|pods| items(&pods.spec["containers"]).all(is_stated));

        let left = quantity::amount(hard).zip(quantity::amount(&quota["status"]["used"][key]));
        let needed = amount(peak, &name);
        match left.map(|(hard, used)| (hard - used).max(0.0)).filter(|_| !is_scoped) {
            Some(left) if exceeds(needed, left) => {
                lacking.push(format!("{key} ({} needed, {} left)", show(&name, needed), show(&name, left)));
            }
            Some(_) if is_known => {}
            _ => unknown.push(key.clone()),
        }
    }

    let name = quota["metadata"]["name"].as_str().unwrap_or_default();
    if !lacking.is_empty() {
        format!("{LACK} {} in {name}", lacking.join(", "))
    } else if unknown.is_empty() {
        format!("enough in {name}")
    } else {
        format!("unknown for {} in {name}", fields::list(&unknown))
    }
}

/// Returns what scheduling depends on, if the node takes new pods.
fn usable_node(node: DynamicObject) -> Option<Value> {
    let DynamicObject { metadata, data, .. } = node;
    let is_ready = items(&data["status"]["conditions"]).any(|one| one["type"] == "Ready" && one["status"] == "True");

    (is_ready && data["spec"]["unschedulable"] != true).then(|| {
        let (taints, allocatable) = (&data["spec"]["taints"], &data["status"]["allocatable"]);
        json!({"name": metadata.name, "labels": metadata.labels, "taints": taints, "allocatable": allocatable})
    })
}

fn is_eligible(node: &Value, pod: &Value) -> bool {
    let tolerates = |taint: &Value| {
        items(&pod["tolerations"]).any(|rule| {
            let covers = |field: &str| rule[field].as_str().is_none_or(str::is_empty) || rule[field] == taint[field];
            covers("key") && covers("effect") && (rule["operator"] == "Exists" || rule["value"] == taint["value"])
        })
    };

    pod["nodeSelector"].as_object().into_iter().flatten().all(|(key, value)| node["labels"][key] == *value)
        && items(&node["taints"]).all(|taint| taint["effect"] == "PreferNoSchedule" || tolerates(taint))
}

fn allocatable(node: &Value) -> Usage {
    let name = |name: &str| if name == "pods" { name.to_owned() } else { format!("requests.{name}") };
    amounts(&node["allocatable"]).map(|(resource, amount)| (name(resource), amount)).collect()
}

/// Returns what a pod counts for. Its init containers run one by one, apart from sidecars.
fn usage(pod: &Value) -> Usage {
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
fn container_usage(container: &Value) -> Usage {
    let mut usage = Usage::new();
    for (prefix, field) in [("limits", "limits"), ("requests", "limits"), ("requests", "requests")] {
        let amounts = amounts(&container["resources"][field]).filter(|(name, _)| *name != "ephemeral-storage");
        usage.extend(amounts.map(|(name, amount)| (format!("{prefix}.{name}"), amount)));
    }
    usage
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn amounts(map: &Value) -> impl Iterator<Item = (&str, f64)> {
    map.as_object().into_iter().flatten().filter_map(|(name, value)| Some((name.as_str(), quantity::amount(value)?)))
}

fn amount(usage: &Usage, name: &str) -> f64 {
    usage.get(name).copied().unwrap_or_default()
}

fn add(sum: &mut Usage, usage: &Usage, times: f64) {
    for (name, amount) in usage {
        *sum.entry(name.clone()).or_default() += times * amount;
    }
}

/// The tolerance is below a millicore, and above the rounding errors of a sum.
fn exceeds(needed: f64, left: f64) -> bool {
    needed > left.max(0.0) + 1e-4
}

fn show(name: &str, amount: f64) -> String {
    if name.ends_with("memory") {
        format!("{:.0}Mi", amount / 1_048_576.0)
    } else {
        ((amount * 1000.0).round() / 1000.0).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rolling_restart_needs_room_for_old_and_new_pods() {
        let spec = |cpu: u32| json!({"containers": [{"resources": {"requests": {"cpu": cpu}}}]});
        let own = Some(ObjectMeta { labels: Some([("app".into(), "jvb".into())].into()), ..ObjectMeta::default() });
        let running = [(); 3].map(|()| Running { own: own.clone(), node: String::new(), usage: usage(&spec(4)) });

        let extra_cpu = |cpu| {
            let rolling = vec![("app=jvb".to_owned(), Pods { spec: spec(cpu), count: Some(3) })];
            let moments = Demand { rolling, ..Demand::default() }.moments(&running);
            show("cpu", amount(&peak(&moments, &running, None), "requests.cpu"))
        };
        assert_eq!([1, 4, 10].map(extra_cpu), ["1", "4", "22"]);
    }
}
