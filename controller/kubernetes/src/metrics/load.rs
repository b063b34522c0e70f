//! Metrics for the load of each shard, the desired number of shards, and the conditions that need an operator.

use common::metrics::{float_gauges, gauges};
use controller_api::{JitsiStatus, condition_types as kinds};
use prometheus::{GaugeVec, IntGaugeVec, Registry};

/// Load of all shards and Jitsi resources, each identified by namespace and name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadSample {
    /// Numbers of participants, conferences and phone calls on each shard, where known.
    pub shards: Vec<([String; 2], [Option<i64>; 3])>,
    /// Number of visitors on each shard that has visitor nodes, where known.
    pub visitors: Vec<([String; 2], i64)>,
    /// Status of each Jitsi resource.
    pub jitsis: Vec<([String; 2], JitsiStatus)>,
    /// Namespace, kind and name of each resource whose spec cannot take effect, followed by the reason.
    pub stalled: Vec<[String; 4]>,
}

pub(super) struct LoadMetrics {
    shards: [IntGaugeVec; 3],
    visitors: IntGaugeVec,
    desired: IntGaugeVec,
    stress: GaugeVec,
    stalled: IntGaugeVec,
    critical: IntGaugeVec,
}

impl LoadMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let shards = [
            (
                "roompin_controller_shard_people",
                "Participants on the shard, as reported by Jicofo. Visitors are excluded.",
            ),
            ("roompin_controller_shard_conferences", "Conferences on the shard, as reported by Jicofo."),
            ("roompin_controller_shard_calls", "Phone calls on the shard's Jigasi instances."),
        ];

        Self {
            shards: shards.map(|(name, help)| gauges(registry, name, help, &["namespace", "shard"])),
            visitors: gauges(
                registry,
                "roompin_controller_shard_visitors",
                "Visitors on the shard's visitor nodes, as reported by Jicofo.",
                &["namespace", "shard"],
            ),
            desired: gauges(
                registry,
                "roompin_controller_jitsi_desired_shards",
                "Desired number of shards that accept conferences. The reason label shows what determines this value.",
                &["namespace", "jitsi", "reason"],
            ),
            stalled: gauges(
                registry,
                "roompin_controller_stalled",
                "1 for each resource whose spec cannot take effect. The reason is Invalid, Malformed or RolloutStuck.",
                &["namespace", "kind", "name", "reason"],
            ),
            critical: gauges(
                registry,
                "roompin_controller_jitsi_critical",
                "1 for each Jitsi on which people cannot meet, with the reason from its failing condition.",
                &["namespace", "jitsi", "reason"],
            ),
            stress: float_gauges(
                registry,
                "roompin_controller_jitsi_stress",
                "Mean load of the autoscaled shards, where 1 is the target load.",
                &["namespace", "jitsi"],
            ),
        }
    }

    /// Replaces all series, so that deleted resources are no longer exported.
    pub(super) fn update(&self, sample: &LoadSample) {
        self.shards.iter().chain([&self.visitors, &self.desired, &self.stalled]).for_each(IntGaugeVec::reset);
        self.critical.reset();
        self.stress.reset();

        sample.stalled.iter().for_each(|labels| self.stalled.with_label_values(labels).set(1));
        for (labels, figures) in &sample.shards {
            for (family, figure) in self.shards.iter().zip(figures) {
                if let Some(figure) = figure {
                    family.with_label_values(labels).set(*figure);
                }
            }
        }

        for (labels, visitors) in &sample.visitors {
            self.visitors.with_label_values(labels).set(*visitors);
        }

        for (labels @ [namespace, name], status) in &sample.jitsis {
            if let Some(reason) = critical_reason(status) {
                self.critical.with_label_values(&[namespace.as_str(), name, reason]).set(1);
            }

            let autoscaling = status.autoscaling.as_ref();
            if let Some(desired) = status.desired_shards {
                let reason = autoscaling.map_or("spec", |autoscaling| &autoscaling.reason);
                self.desired.with_label_values(&[namespace.as_str(), name, reason]).set(desired.into());
            }
            if let Some(stress) = autoscaling.and_then(|autoscaling| autoscaling.stress.as_ref()?.parse().ok()) {
                self.stress.with_label_values(labels).set(stress);
            }
        }
    }
}

fn critical_reason(status: &JitsiStatus) -> Option<&str> {
    // A Jitsi without shards is switched off on purpose.
    if status.desired_shards == Some(0) {
        return None;
    }

    let deciding = [kinds::AVAILABLE, kinds::PROXY_CHECKS, kinds::ROUTE];
    let failing = status.conditions.iter().filter(|it| it.status == "False" && deciding.contains(&it.type_.as_str()));
    failing.map(|condition| condition.reason.as_str()).find(|reason| *reason != "ShardsMissing")
}

#[cfg(test)]
mod tests {
    use prometheus::TextEncoder;

    use super::*;

    #[test]
    fn visitors_are_exported_only_while_they_are_reported() {
        let registry = Registry::new();
        let metrics = LoadMetrics::new(&registry);
        let scrape = |visitors| {
            metrics.update(&LoadSample { visitors, ..LoadSample::default() });
            TextEncoder::new().encode_to_string(&registry.gather()).unwrap()
        };
        let page = scrape(vec![(["video", "meet-0"].map(str::to_owned), 3000)]);
        assert!(page.contains(r#"roompin_controller_shard_visitors{namespace="video",shard="meet-0"} 3000"#), "{page}");
        assert_eq!(scrape(Vec::new()), "");
    }
}
