//! Read-only views of all groups: the metrics, and the bridges for media routers.

use controller_api::GroupKind;
use controller_plan::machines::Phase;
use controller_rest::metrics::GroupSample;

use super::{bridges::Bridge, groups::Groups};
use crate::metrics::{MachineGroupSample, MachinesSample};

impl Groups {
    /// Returns the number of machines that count towards `--max-machines`.
    pub fn existing(&self) -> usize {
        self.all().iter().map(|group| group.lock().stored.state.size()).sum::<usize>() + self.metrics.orphans()
    }

    /// Renders all metrics in the Prometheus text format.
    pub fn metrics_text(&self) -> String {
        let timeouts = &self.settings.timeouts;
        let now = self.now();

        let sample = |shared: &super::groups::Shared| {
            let group = shared.lock();
            let definition = &group.stored.definition;
            let state = &group.stored.state;
            let model = definition.model(&self.settings.defaults);
            let options = group.summary.options.unwrap_or(model.options);
            let snapshot = group.snapshot(timeouts, now);
            let periods = model.schedule.iter().flat_map(|schedule| &schedule.periods);

            // Report failures only while the group lacks machines. Otherwise they no longer matter, and there would be
            // no further launch to reset the counts.
            let while_short = |failures| if group.summary.is_short { failures } else { 0 };
            MachineGroupSample {
                group: GroupSample {
                    namespace: String::new(),
                    shard: definition.name.clone(),
                    kind: definition.kind(),
                    name: definition.name.clone(),
                    min: options.min,
                    max: options.max,
                    status: group.status(timeouts, now),
                    periods: periods.map(|period| period.name.clone()).collect(),
                },
                phases: Phase::ALL.map(Phase::label).into_iter().zip(group.phases(timeouts, now)).collect(),
                failed_starts: state.failed_starts.as_ref().map_or(0, |failed| while_short(failed.count)),
                failed_launches: while_short(group.observed.failed_launch_rounds()),
                outage: group.summary.outage,
                undeletable: group.summary.undeletable.len(),
                unreachable: group.summary.unreachable.len(),
                not_joined: group.summary.not_joined.len(),
                unlisted: group.summary.unlisted.len(),
                failed: group.summary.failed.len(),
                untracked: snapshot.untracked(),
                // Count unmatched sidecars only if there is a list from the provider. Without one, it is normal that a
                // machine is known only from its sidecar's reports.
                unmatched_sidecars: group.observed.list().map_or(0, |_| snapshot.unmatched_sidecars().count()),
            }
        };

        self.metrics.text(&MachinesSample {
            groups: self.all().iter().map(sample).collect(),
            existing: self.existing(),
            limit: self.settings.max_machines,
            damaged_files: self.damaged_files().len(),
            unwritable: self.is_unwritable(),
            dry_run: self.settings.dry_run,
        })
    }

    /// Returns the bridges whose sidecars have reported.
    pub fn bridges(&self) -> Vec<Bridge> {
        let mut bridges = Vec::new();
        let now = self.now();

        for shared in self.all() {
            let group = shared.lock();
            if group.stored.definition.kind() != GroupKind::Jvb {
                continue;
            }

            for machine in group.snapshot(&self.settings.timeouts, now).machines {
                let Some(details) = group.details.get(machine.id) else { continue };
                let name = details.state.name.as_ref().or(details.hostname.as_ref());
                bridges.push(Bridge {
                    id: machine.id.to_owned(),
                    name: name.unwrap_or(&machine.record.name).clone(),
                    group: group.stored.definition.name.clone(),
                    address: details.private_ip.as_ref().and_then(|address| address.parse().ok()),
                    draining: matches!(machine.phase(), Phase::Stopping | Phase::Ended),
                });
            }
        }

        bridges
    }
}
