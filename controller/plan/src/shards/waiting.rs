//! Describes what a plan is waiting for, for the Jitsi's status.

use super::{DesiredShards, Health, Shard, select::Selection};

pub(super) fn describe(desired: DesiredShards, shards: &[Shard], selection: &Selection<'_>) -> Option<String> {
    let mut text = next_replacement(desired, shards, selection).or_else(|| unfinished(shards))?;

    let cordoned = names(shards.iter().filter(|shard| shard.cordoned));
    let lost = names(shards.iter().filter(|shard| shard.health == Health::Lost && !shard.deleting));
    for (label, names) in [("on a cordoned node", cordoned), ("lost", lost)] {
        if !names.is_empty() {
            text.push_str(&format!(" ({label}: {names})"));
        }
    }
    Some(text)
}

pub(super) fn names<'a>(shards: impl IntoIterator<Item = &'a Shard>) -> String {
    shards.into_iter().map(|shard| shard.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// Describes what must happen before the next interim shard drains.
fn next_replacement(desired: DesiredShards, shards: &[Shard], selection: &Selection<'_>) -> Option<String> {
    let old = selection.interim.last()?;
    let next = &old.name;

    let leaving = names(shards.iter().filter(|shard| shard.is_leaving()));
    let has_no_replacement = selection.kept().count() + selection.to_create <= desired.shards;
    if has_no_replacement && !leaving.is_empty() {
        return Some(format!("{leaving} to be deleted before the next outdated shard is replaced"));
    }

    let others = selection.kept().filter(|shard| shard.name != *next && shard.health != Health::Serving);
    unready(others, &format!(" before {next} drains")).or_else(|| {
        let without_recorder = names(selection.kept().filter(|shard| !shard.records_like(old)));
        (!without_recorder.is_empty()).then(|| format!("a recorder on {without_recorder} before {next} drains"))
    })
}

fn unfinished(shards: &[Shard]) -> Option<String> {
    let draining = names(shards.iter().filter(|shard| shard.drains()));
    let draining = (!draining.is_empty()).then(|| format!("{draining} to finish draining"));

    let is_unready = |shard: &&Shard| !shard.drains() && !shard.ready() && !shard.is_available_spare();
    let parts: Vec<_> = draining.into_iter().chain(unready(shards.iter().filter(is_unready), "")).collect();
    (!parts.is_empty()).then(|| parts.join(", and for "))
}

/// Returns text such as `x-1 and x-2 to be ready`, followed by what those shards are waiting for, without duplicates.
fn unready<'a>(shards: impl Iterator<Item = &'a Shard>, suffix: &str) -> Option<String> {
    let shards: Vec<_> = shards.collect();

    let mut reasons = Vec::new();
    for shard in &shards {
        reasons.extend(shard.waiting_for.as_deref().filter(|why| !reasons.contains(why)));
    }

    let (names, subject) = match shards.split_last()? {
        (only, []) => (only.name.clone(), "it waits"),
        (last, others) => (format!("{} and {}", names(others.iter().copied()), last.name), "they wait"),
    };
    let why =
        if reasons.is_empty() { String::new() } else { format!(" ({subject} for {})", reasons.join(", and for ")) };
    Some(format!("{names} to be ready{suffix}{why}"))
}
