//! Metrics for the load of each shard, the desired number of shards, and the conditions that need an operator.

use common::metrics::{GaugeVec, IntGaugeVec};
use controller_api::{JitsiStatus, condition_types as kinds};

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

common::metrics! {
    pub(super) struct LoadMetrics {
        /// Participants on the shard, as reported by Jicofo. Visitors are excluded.
        participants: IntGaugeVec = "roompin_controller_shard_people" ["namespace", "shard"],
        /// Conferences on the shard, as reported by Jicofo.
        conferences: IntGaugeVec = "roompin_controller_shard_conferences" ["namespace", "shard"],
        /// Phone calls on the shard's Jigasi instances.
        calls: IntGaugeVec = "roompin_controller_shard_calls" ["namespace", "shard"],
        /// Visitors on the shard's visitor nodes, as reported by Jicofo.
        visitors: IntGaugeVec = "roompin_controller_shard_visitors" ["namespace", "shard"],
        /// Desired number of shards that accept conferences. The reason label shows what determines this value.
        desired: IntGaugeVec = "roompin_controller_jitsi_desired_shards" ["namespace", "jitsi", "reason"],
        /// Mean load of the autoscaled shards, where 1 is the target load.
        stress: GaugeVec = "roompin_controller_jitsi_stress" ["namespace", "jitsi"],
        /// 1 for each resource whose spec cannot take effect. The reason is Invalid, Malformed or RolloutStuck.
        stalled: IntGaugeVec = "roompin_controller_stalled" ["namespace", "kind", "name", "reason"],
        /// 1 for each Jitsi on which people cannot meet, with the reason from its failing condition.
        critical: IntGaugeVec = "roompin_controller_jitsi_critical" ["namespace", "jitsi", "reason"],
        /// 1 if a condition of the Jitsi is true, and 0 if not. Some conditions are present only while they are true.
        conditions: IntGaugeVec = "roompin_controller_jitsi_condition" ["namespace", "jitsi", "condition"],
    }
}

impl LoadMetrics {
    /// Replaces all series, so that deleted resources are no longer exported.
    pub(super) fn update(&self, sample: &LoadSample) {
        let shards = [&self.participants, &self.conferences, &self.calls];
        shards.into_iter().chain([&self.visitors, &self.desired, &self.stalled]).for_each(IntGaugeVec::reset);
        self.critical.reset();
        self.conditions.reset();
        self.stress.reset();

        sample.stalled.iter().for_each(|labels| self.stalled.with_label_values(labels).set(1));
        for (labels, figures) in &sample.shards {
            for (family, figure) in shards.into_iter().zip(figures) {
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

            for condition in &status.conditions {
                let series = self.conditions.with_label_values(&[namespace, name, &condition.type_]);
                series.set((condition.status == "True").into());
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
    use common::metrics::{Registry, encode};

    use super::*;

    #[test]
    fn visitors_are_exported_only_while_they_are_reported() {
        let registry = Registry::new();
        let metrics = LoadMetrics::register(&registry);
        let scrape = |visitors| {
            metrics.update(&LoadSample { visitors, ..LoadSample::default() });
            encode(&registry.gather())
        };
        let page = scrape(vec![(["video", "meet-0"].map(str::to_owned), 3000)]);
        assert!(page.contains(r#"roompin_controller_shard_visitors{namespace="video",shard="meet-0"} 3000"#), "{page}");
        assert_eq!(scrape(Vec::new()), "");
    }
}
