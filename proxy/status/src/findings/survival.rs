//! Whether a meeting would survive the loss of its shard: on another shard, without a reload, and with its rules.
//!
//! The setup is checked for known gaps. The prediction for the running meetings also reveals unknown ones.

use std::collections::{BTreeMap, BTreeSet};

use proxy_api::status::Survival;
use proxy_config::Login;
use proxy_routing::prediction::{Prediction, Reason};
use router_core::{shard::ShardState, shard_set::Shard};

use super::{
    Facts, Finding,
    Severity::Info,
    ShardFacts, count, forecast,
    gaps::{self, Gap},
    list,
};

const RESTART: &str = "a restart of Prosody or Jicofo";

/// Returns whether a shard would take rooms if the others failed. A slow one does so only then.
pub(crate) fn is_destination(shard: &Shard) -> bool {
    let is_working = shard.state != ShardState::Down && shard.fitness.allows_meetings() && !shard.is_silent();
    let is_only_slow = shard.slowness().is_some() && is_working && !shard.is_withdrawn() && shard.stricter.is_none();

    shard.can_start_meetings() || shard.is_last_resort() || is_only_slow
}

/// Also returns why clients that are asked to rejoin may not arrive. `findings` are those of the other rules.
pub(super) fn assess(facts: &Facts<'_>, findings: &[Finding]) -> Option<(Survival, Option<Reason>)> {
    if facts.settings.sources.is_empty() {
        return None;
    }

    let destinations: Vec<_> = facts.shards.iter().filter(|it| is_destination(it.shard)).collect();
    let gaps = find_gaps(facts, findings, &destinations);
    let has_second_shard = !gaps.contains_key(&Gap::SecondShard);

    let mut missing: Vec<_> = gaps.iter().map(|(gap, shards)| describe_gap(*gap, shards)).collect();
    let is_setup_complete = gaps.keys().all(|gap| *gap == Gap::SecondShard);
    if is_setup_complete && !destinations.is_empty() {
        missing.extend(facts.prediction.as_ref().and_then(unexplained_loss));
    }

    let obstacle = if destinations.is_empty() || gaps.keys().any(|gap| gap.affects_arrival()) {
        Some(Reason::Setup)
    } else {
        destinations.iter().find_map(|it| login_obstacle(it))
    };
    let prediction = facts.prediction.clone().map(|mut prediction| {
        obstacle.into_iter().for_each(|obstacle| prediction.obstruct(obstacle));

        let event = if has_second_shard { "the loss of their shard" } else { RESTART };
        forecast(&prediction, &format!("After {event}"))
    });

    let is_checked = facts.shards.iter().all(|it| it.shard.state == ShardState::Down || it.assessment.is_some());
    let is_set_up = is_set_up(facts);
    let (survives, text) = if !is_set_up {
        let text = if has_second_shard {
            "If a shard fails, its meetings move to another shard, and their pages reload."
        } else {
            "If a shard fails, no other shard may be left to take its meetings."
        };
        (Some(false), text.into())
    } else if !missing.is_empty() {
        let lacks_only_shard = !has_second_shard && !destinations.is_empty() && missing.len() == 1;
        let result = describe_loss(facts, &destinations, lacks_only_shard, is_checked);
        (Some(false), format!("{result}. Missing: {}.", missing.join("; ")))
    } else if is_checked {
        (Some(true), "A meeting would survive the loss of its shard.".into())
    } else {
        let need = if facts.settings.jitsi.is_some() { "a result of the meeting check" } else { "the jitsi section" };
        (None, format!("Whether a meeting would survive the loss of its shard is unknown without {need}."))
    };
    Some((Survival { set_up: Some(is_set_up), survives, missing, text, prediction }, obstacle))
}

/// Returns whether the operator has installed any part of what lets meetings survive. Otherwise, the proxy only has
/// HAProxy's job, and nothing is missing for that.
fn is_set_up(facts: &Facts<'_>) -> bool {
    let has_script = |it: &ShardFacts<'_>| it.assessment.as_ref().is_some_and(|check| check.seen.site.has_script);
    facts.settings.has_module || !facts.settings.rejoin.muc_domains.is_empty() || facts.shards.iter().any(has_script)
}

/// Returns the gaps, each with the shards that have it. A gap of the whole site names none.
fn find_gaps<'a>(
    facts: &Facts<'a>,
    findings: &[Finding],
    destinations: &[&ShardFacts<'_>],
) -> BTreeMap<Gap, Vec<&'a str>> {
    let servers: BTreeSet<_> = destinations.iter().map(|it| it.server()).collect();
    let conditions = [
        (Gap::SecondShard, servers.len() < 2),
        (Gap::RejoinSetting, !facts.settings.rejoin.is_enabled()),
        (Gap::ModuleSetting, !facts.settings.has_module),
    ];

    let of_site = conditions.into_iter().filter_map(|(gap, applies)| applies.then_some(gap));
    let of_findings = findings.iter().filter(|it| it.view.severity != Info).filter_map(|it| it.gap);
    let mut gaps: BTreeMap<_, _> = of_site.chain(of_findings).map(|gap| (gap, Vec::new())).collect();

    for shard in &facts.shards {
        // A shard that is down has no meetings, but the pages that it has served may still be open.
        let matters = |gap: &Gap| {
            shard.shard.state != ShardState::Down || matches!(gap, Gap::OldApplication | Gap::UnknownApplication)
        };
        for gap in gaps::of_shard(facts.settings, shard).into_iter().filter(matters) {
            gaps.entry(gap).or_default().push(shard.shard.name.as_str());
        }
    }
    gaps
}

fn describe_gap(gap: Gap, shards: &[&str]) -> String {
    if shards.is_empty() { gap.need().into() } else { format!("{} on {}", gap.need(), list(shards)) }
}

/// Returns what the running meetings lack although the setup seems complete. A few odd clients do not count.
fn unexplained_loss(prediction: &Prediction) -> Option<String> {
    let rooms = prediction.rooms_losing_rules.len() as u64;
    if rooms > 0 {
        return Some(format!("a usable record of the rules of {}", count(rooms, "room")));
    }

    let is_majority = 2 * prediction.count(Reason::points_to_site) > prediction.participants();
    is_majority.then(|| "a rejoin for most participants".into())
}

/// Returns why a client would not get into a shard's meeting by itself. A page does not keep its user's password.
fn login_obstacle(facts: &ShardFacts<'_>) -> Option<Reason> {
    let assessment = facts.assessment.as_ref()?;
    let access = assessment.access.filter(|access| access.login == Login::Password)?;
    if !access.guests {
        return Some(Reason::Password);
    }

    let needs_booking = facts.health().is_some_and(|health| health.has("reservations"));
    (needs_booking || assessment.seen.site.get("conferenceRequestUrl").is_some()).then_some(Reason::HostLogin)
}

fn describe_loss(
    facts: &Facts<'_>,
    destinations: &[&ShardFacts<'_>],
    lacks_only_shard: bool,
    is_checked: bool,
) -> String {
    let loss = "would not survive the loss of its shard";

    match (facts.shards.len(), lacks_only_shard) {
        (1, true) if is_checked => format!("A meeting would survive {RESTART}, but {loss}"),
        (1, _) => format!("A meeting {loss}, and may not survive {RESTART}"),
        // The meetings on a draining shard can still move to the one that is left.
        (_, true) => {
            let names: Vec<_> = destinations.iter().map(|it| it.shard.name.as_str()).collect();
            format!("A meeting on {} {loss}", list(&names))
        }
        (_, false) => format!("A meeting {loss}"),
    }
}
