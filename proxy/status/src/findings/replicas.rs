//! Findings about replicas that are unreachable or disagree.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use proxy_base::installation::Installation;
use proxy_routing::replicas::{
    mesh::LinkOutcome,
    reports::{CLOCK_TOLERANCE, Setup, ShardIdentity},
};

use super::{
    Advice, Facts, Finding, ReplicaFacts,
    Severity::{Critical, Info, Warning},
    SeverityExt,
    facts::ROOM_SETTINGS,
    list,
};

/// Grace period in which replicas may disagree, because they restart, reload or discover a change one after another.
const ROLLOUT_DELAY: Duration = Duration::from_secs(60);
/// Grace period in which replicas that start together find each other, and in which a shard stops listing a replica
/// that has exited.
const SHORT_DELAY: Duration = Duration::from_secs(15);

pub(super) fn check(facts: &Facts<'_>, found: &mut Vec<Finding>) {
    let members = 1 + facts.replicas.as_ref().map_or(0, |replicas| replicas.peers.len());
    let proxies = facts.shards.iter().filter_map(|shard| Some(shard.report.as_ref()?.proxies)).max().unwrap_or(0);
    if proxies > members {
        let cause = format!(
            "{proxies} proxies use the shards, but this one shares its pins with {} of the others, so rooms split",
            members - 1
        );
        let cure = "List all proxies in cluster.peers on each of them, and open the mesh port between them.";
        found.push(Critical.finding("replicas_apart", cause, cure).if_it_lasts(SHORT_DELAY));
    }

    let Some(replicas) = &facts.replicas else { return };
    if let Some(problem) = &replicas.lookup_problem {
        let cure = "Repair DNS, and make cluster.peers list every replica, including this one.";
        let finding = if replicas.is_joining && replicas.peers.is_empty() {
            Critical.finding("replicas_apart", format!("{problem}, so this replica opens no room"), cure)
        } else {
            Warning.finding("replicas_apart", format!("{problem}, so replicas may not find each other"), cure)
        };
        found.push(finding.after(SHORT_DELAY));
    } else if replicas.peers.is_empty() && replicas.unreachable.is_empty() {
        found.push(Info.finding(
            "replicas_apart",
            "no other replica was found",
            "If there is one, correct cluster.peers.",
        ));
    }

    if replicas.has_dropped_oversized {
        let cause = "a message to the other replicas was too long, so they may lack part of this one's state";
        found.push(Warning.finding("replicas_apart", cause, "Restart this replica, and report the fault."));
    }

    for (&address, &why) in &replicas.unreachable {
        found.push(unreachable(replicas, address, why, facts.settings.installation).about(&address));
    }

    for (address, report) in replicas.peers.iter().filter_map(|(address, report)| Some((address, report.as_ref()?))) {
        if report.condition.is_isolated {
            let cure = "Check its firewall, and the shards' addresses in its configuration.";
            found.push(
                Warning.finding("outvoted", "the replica reaches no shard", cure).about(address).after(SHORT_DELAY),
            );
        }
        if report.clock_offset > CLOCK_TOLERANCE {
            let cause = format!("its clock differs from this replica's by {:.0} s", report.clock_offset.as_secs_f64());
            let cure =
                "Run NTP on both machines, and restart the proxy whose clock was wrong unless it is still joining.";
            found.push(Warning.finding("clock", cause, cure).about(address).after(SHORT_DELAY));
        }

        // A replica that is not ready gets no clients, so its differences split no room.
        let both_serve = report.condition.can_serve && facts.process.not_ready.is_none();
        let differences = report.setup.iter().filter(|_| both_serve).flat_map(|theirs| compare(&replicas.own, theirs));
        found.extend(differences.map(|finding| finding.about(address).after(ROLLOUT_DELAY)));
    }
}

fn unreachable(replicas: &ReplicaFacts, address: SocketAddr, why: LinkOutcome, installation: Installation) -> Finding {
    if let Some(refusal) = why.refusal() {
        // The replica that has started later stays unready. If both serve, the shard module counts them.
        let cause = format!("the replica shares no pins with this one: {refusal}");
        return Warning.finding(
            "replicas_apart",
            cause,
            "Give the replica that is not ready the other's setting, and restart it.",
        );
    }

    let cause = "the replica is unreachable; if it is running, rooms split and it misses changes made with ctl";
    let finding = Warning.finding("replicas_apart", cause, Advice::ReachReplica.text(installation));

    // After a rollout, DNS goes on listing the old pods for a while.
    let has_failed = replicas.has_lost_member || replicas.peers.iter().any(|(member, _)| *member == address);
    if !replicas.was_linked {
        finding.after(SHORT_DELAY)
    } else if installation == Installation::Pod && !has_failed {
        finding.if_it_lasts(ROLLOUT_DELAY)
    } else {
        finding.after(ROLLOUT_DELAY)
    }
}

fn compare(ours: &Setup, theirs: &Setup) -> Vec<Finding> {
    let causes = match (&ours.shards, &theirs.shards) {
        (Some(ours), Some(theirs)) => compare_shards(ours, theirs),
        _ if ours.shard_count == theirs.shard_count => Vec::new(),
        _ => vec![format!("that replica lists {} shards, but this one lists {}", theirs.shard_count, ours.shard_count)],
    };
    let cure = "List the same shards under the same names on all replicas, and reload them.";
    let mut found: Vec<_> = causes.into_iter().map(|cause| Critical.finding("replicas_differ", cause, cure)).collect();

    for (name, value) in &ours.settings {
        let Some(other) = theirs.settings.get(name).filter(|other| *other != value) else { continue };

        let severity = if ROOM_SETTINGS.contains(&name.as_str()) { Critical } else { Warning };
        let cause = format!("{name} is {other} on that replica, but {value} on this one");
        let cure = "Use the same value on all replicas, and reload them. During an upgrade, finish that first, because \
                    a default can differ between releases.";
        found.push(severity.finding("replicas_differ", cause, cure));
    }
    found
}

type Shards = BTreeMap<String, ShardIdentity>;

fn compare_shards(ours: &Shards, theirs: &Shards) -> Vec<String> {
    // Different addresses alone do not prove that a name refers to another server, because replicas may reach one shard
    // at different addresses. Compare the shard module's `boot` IDs, or without them, look for swapped addresses.
    let is_another_server = |name: &String| {
        let Some((own, other)) = ours.get(name).zip(theirs.get(name)) else { return false };
        let is_swapped = || own.address != other.address && ours.values().any(|shard| shard.address == other.address);
        let is_mutual = || theirs.values().any(|shard| shard.address == own.address);

        own.boot
            .as_ref()
            .zip(other.boot.as_ref())
            .map_or_else(|| is_swapped() && is_mutual(), |(own, other)| own != other)
    };

    let names = |shards: &Shards, is_selected: &dyn Fn(&String) -> bool| {
        let names: Vec<_> = shards.keys().filter(|name| is_selected(name)).collect();
        (!names.is_empty()).then(|| list(&names))
    };

    let causes = [
        names(ours, &|name| !theirs.contains_key(name))
            .map(|names| format!("that replica does not list {names}, so its clients cannot join the rooms there")),
        names(theirs, &|name| !ours.contains_key(name)).map(|names| {
            format!(
                "that replica lists {names}, but this one does not, so this one's clients cannot join the rooms there"
            )
        }),
        names(ours, &is_another_server)
            .map(|names| format!("that replica and this one use different servers for {names}, so rooms split")),
    ];
    causes.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shards(servers: [(u8, Option<&str>); 2]) -> Shards {
        let identities = servers.map(|(host, boot)| ShardIdentity {
            address: ([192, 0, 2, host], 80).into(),
            boot: boot.map(String::from),
        });
        ["a", "b"].map(String::from).into_iter().zip(identities).collect()
    }

    #[test]
    fn other_addresses_are_reported_only_if_they_lead_to_other_servers() {
        let ours = shards([(1, Some("x")), (2, None)]);

        for (theirs, is_reported) in [
            ([(3, Some("x")), (4, None)], false),
            ([(3, None), (1, None)], false),
            ([(1, Some("y")), (2, None)], true),
            ([(2, None), (1, None)], true),
        ] {
            assert_eq!(!compare_shards(&ours, &shards(theirs)).is_empty(), is_reported, "{theirs:?}");
        }
    }
}
