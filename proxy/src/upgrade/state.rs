//! Lists the owners whose state the next process takes over.

use proxy_base::carry::Owner;
use proxy_http::ProxyState;
use proxy_meetings::meeting_check::MeetingCheck;
use proxy_routing::routing::Routing;
use proxy_status::admin::AdminState;

/// Returns the owners whose state is sent before the next process starts to check the shards.
pub(crate) fn early_owners(meeting_check: &MeetingCheck) -> [&dyn Owner; 1] {
    [meeting_check]
}

/// Returns the owners whose state is sent just before placement pauses. The router comes first, because the others
/// depend on the shards' states.
pub(crate) fn owners<'a>(shared: &'a ProxyState, admin: &'a AdminState) -> Vec<&'a dyn Owner> {
    let ProxyState {
        routing,
        // `admin` has the same handles: the modules, and the meeting check, which is an early owner.
        meetings: _,
        // Connections stay in their process, and the old one reports its tunnels over the link.
        tunnels: _,
        budgets: _,
        pools: _,
        // Copies last only a minute.
        files: _,
        failure_reports: _,
        // Rates are counted anew, which gives each source one more burst.
        limits: _,
        // Prometheus expects counters to start at zero in a new process.
        metrics: _,
        // The next process has its own configuration and files.
        connector: _,
        settings: _,
        acme_thumbprint: _,
        readiness: _,
    } = shared;

    let Routing {
        sessions,
        cluster,
        moves,
        // `admin.updates` carries the router, because it has to publish the changes.
        router: _,
        // Peering with HAProxy prevents an upgrade.
        pin_listener: _,
        // This comes from the configuration.
        path_tenant: _,
        // These influence no decision, or belong to one process.
        hasher: _,
        clock: _,
        metrics: _,
        events: _,
        tunnels: _,
        decider: _,
    } = &**routing;

    let mut owners: Vec<&dyn Owner> = vec![&admin.updates, &*admin.modules, &**sessions, moves];
    owners.extend(cluster.as_ref().map(|cluster| cluster as &dyn Owner));
    owners
}

/// Returns the owners whose state is small and holds operators' commands. It is sent while placement is paused.
pub(crate) fn late_owners(admin: &AdminState) -> [&dyn Owner; 1] {
    [admin]
}

#[cfg(test)]
mod tests {
    use proxy_base::carry::Carry;
    use proxy_meetings::shard_module::Modules;
    use proxy_routing::{
        moves::Moves,
        replicas::{ClusterHandle, sessions::SuspendedSessions},
        shards::updates::ShardUpdates,
    };
    use serde_json::Value;
    use testkit::repository::{read, released};

    use super::*;

    /// Returns whether all fields of `old` have the same values in `new`. A missing field is read as null.
    fn is_contained(old: &Value, new: &Value) -> bool {
        match (old, new) {
            (Value::Object(old), _) => old.iter().all(|(name, old)| is_contained(old, &new[name])),
            (Value::Array(old), Value::Array(new)) => {
                old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_contained(old, new))
            }
            _ => old == new,
        }
    }

    fn assert_reads<T: Carry>() {
        let prefix = format!("{} ", T::SECTION);
        let samples = released("sections.txt").iter().map(read).collect::<String>() + include_str!("sections.txt");
        let lines: Vec<_> = samples.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
        assert!(!lines.is_empty(), "sections.txt has no item of {prefix}");

        for line in lines {
            let item: T::Item = serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}"));
            let written = serde_json::to_value(item).unwrap();
            let mut sample: Value = serde_json::from_str(line).unwrap();
            if let Some(fields) = sample.as_object_mut() {
                // The last release needs only the presence of one of these fields.
                fields.remove("failing_since");
                fields.entry("is_broken").and_modify(|value| *value = false.into());
            }
            assert!(is_contained(&sample, &written), "{line} became {written}");
        }
    }

    /// An item that cannot be read is ignored, so a renamed field would lose state without failing the upgrade.
    #[test]
    fn items_of_the_last_release_are_read_whole() {
        assert_reads::<ShardUpdates>();
        assert_reads::<MeetingCheck>();
        assert_reads::<Modules>();
        assert_reads::<ClusterHandle>();
        assert_reads::<SuspendedSessions>();
        assert_reads::<Moves>();
        assert_reads::<AdminState>();
    }
}
