//! Checks whether the pods of a rollout fit into the namespace's quotas and onto the nodes.

mod cluster;
mod usage;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use controller_api::GroupKind;
use controller_objects::{
    build::{self, InstanceSettings, Kinds, RecorderSettings, Secrets, ShardInput},
    model::{ShardModel, Strategy},
    quantity,
};
use controller_plan::{count, scaling::GroupModel};
use serde_json::{Value, json};

pub(super) use self::cluster::Cluster;
use self::{
    cluster::Running,
    usage::{Usage, add, allocatable, amount, container_usage, exceeds, items, show, usage},
};
use super::fields;
use crate::kube_client::cache::matches;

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

/// Whether a quota or the nodes have room for the rollout. The text gives the details.
enum Verdict {
    Enough(String),
    Lacking(String),
    Unknown(String),
    Forbidden(&'static str),
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enough(text) => f.write_str(text),
            Self::Lacking(what) => write!(f, "NOT ENOUGH {what}"),
            Self::Unknown(what) => write!(f, "unknown for {what}"),
            Self::Forbidden(what) => write!(f, "unknown, because this user may not list {what}"),
        }
    }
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

/// Returns the report on the capacity.
pub(super) fn report(stages: &[Demand], cluster: &Cluster) -> Vec<String> {
    let moments: Vec<_> = stages.iter().flat_map(|stage| stage.moments(&cluster.pods)).collect();
    let peak = peak(&moments, &cluster.pods, cluster.nodes.as_deref());

    let of_quotas = match cluster.quotas.as_deref() {
        None => vec![Verdict::Forbidden("ResourceQuotas")],
        Some([]) => vec![Verdict::Enough("none".to_owned())],
        Some(quotas) => quotas.iter().map(|quota| quota_verdict(quota, &peak, &moments)).collect(),
    };
    let of_nodes = node_verdict(cluster, &moments);

    let [number, cpu, memory] = ["pods", "requests.cpu", "requests.memory"].map(|name| show(name, amount(&peak, name)));
    let mut lines = vec![format!("Extra capacity at the peak: pods {number}, CPU {cpu}, memory {memory}.")];
    lines.extend(of_quotas.iter().map(|verdict| format!("  Quota: {verdict}.")));
    lines.push(format!("  Nodes: {of_nodes}."));
    if of_quotas.iter().chain([&of_nodes]).any(|verdict| matches!(verdict, Verdict::Lacking(_))) {
        lines.push("  Without that capacity, the rollout takes longer, or waits until a shard is empty.".to_owned());
    }
    lines
}

fn peak(moments: &[Moment], running: &[Running], nodes: Option<&[Value]>) -> Usage {
    let mut peak = Usage::new();
    for (name, amount) in moments.iter().flat_map(|moment| moment.growth(running, nodes)) {
        let highest = peak.entry(name).or_default();
        *highest = highest.max(amount);
    }
    peak
}

impl Demand {
    pub(super) fn has_new_pods(&self) -> bool {
        !self.rolling.is_empty() || self.pods.iter().any(|pods| pods.count != Some(0))
    }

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

fn node_verdict(cluster: &Cluster, moments: &[Moment]) -> Verdict {
    let Some(nodes) = &cluster.nodes else { return Verdict::Forbidden("nodes") };
    let unplaced = moments.iter().map(|moment| moment.unplaced(&cluster.pods, nodes)).max_by_key(Vec::len);

    match unplaced.filter(|unplaced| !unplaced.is_empty()) {
        Some(unplaced) => Verdict::Lacking(format!(
            "for {} ({}), unless a node autoscaler adds nodes",
            count(unplaced.len() as u64, "pod"),
            fields::list(&Vec::from_iter(BTreeSet::from_iter(unplaced)))
        )),
        None if cluster.has_all_pods => {
            Verdict::Enough("enough. Affinity, host ports and volumes were not checked".to_owned())
        }
        None => Verdict::Forbidden("the pods of other namespaces"),
    }
}

fn quota_verdict(quota: &Value, peak: &Usage, moments: &[Moment]) -> Verdict {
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
        Verdict::Lacking(format!("{} in {name}", lacking.join(", ")))
    } else if unknown.is_empty() {
        Verdict::Enough(format!("enough in {name}"))
    } else {
        Verdict::Unknown(format!("{} in {name}", fields::list(&unknown)))
    }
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

#[cfg(test)]
mod tests {
    use kube::api::ObjectMeta;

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
