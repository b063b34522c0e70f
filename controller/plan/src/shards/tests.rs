//! Unit tests for each rule. [`shard`] parses a short notation for the input.

use super::{input::Load, *};

/// Parses a shard, which is ready by default. For example, `1,old,drains` is x-1 with an outdated template, still
/// draining.
fn shard(text: &str) -> Shard {
    let mut attributes = text.split(',');
    let ordinal = attributes.next().unwrap();
    let mut one = Shard {
        name: format!("x-{ordinal}"),
        ordinal: ordinal.parse().ok(),
        phase: Some(Phase::Ready),
        announced: true,
        current: true,
        health: Health::Serving,
        ..Shard::default()
    };
    for attribute in attributes {
        match attribute {
            "old" => (one.current, one.differs) = (false, true),
            "irreversible" => (one.current, one.differs, one.has_outdated_login) = (false, true, true),
            "urgent" => (one.cordoned, one.urgent) = (true, true),
            "interrupted" => (one.cordoned, one.urgent, one.interrupted) = (true, true, true),
            "cordoned" => one.cordoned = true,
            "differs" => one.differs = true,
            "starts" => (one.phase, one.announced, one.health) = (Some(Phase::Starting), false, Health::Starting),
            "broken" => (one.phase, one.health) = (Some(Phase::Degraded), Health::Failing),
            "drains" => (one.drain, one.phase) = (true, Some(Phase::Draining)),
            "drained" => (one.drain, one.phase) = (true, Some(Phase::Drained)),
            // The status refers to an older spec.
            "unknown" => one.phase = None,
            "cramped" => one.lacks_bridges = true,
            "retires" => one.retire = true,
            "deleting" => one.deleting = true,
            "by" => (one.standby, one.phase) = (true, Some(Phase::Draining)),
            "spare" => (one.standby, one.phase) = (true, Some(Phase::Spare)),
            "us" => one.region = Some(attribute.to_owned()),
            participants => one.load = Some(Load { people: participants.parse().unwrap(), conferences: 1 }),
        }
    }
    if !one.ready() {
        one.health = one.health.max(Health::Working);
    }
    one
}

fn planned(wanted: DesiredShards, shards: &[Shard]) -> Plan {
    plan(wanted, shards, &BTreeSet::new(), None)
}

/// Returns the planned actions as text or, if there are none, what the plan is waiting for.
fn summarize(wanted: DesiredShards, shards: &[Shard]) -> String {
    let plan = planned(wanted, shards);
    let actions = format!("{:?}", plan.actions).replace(['[', ']', '"'], "");
    if actions.is_empty() { plan.waiting_for.unwrap_or_default() } else { actions }
}

/// Checks cases of the form (desired count, shards, expected summary).
#[track_caller]
fn check(cases: &[(usize, &str, &str)]) {
    for &(wanted, text, expected) in cases {
        let shards: Vec<_> = text.split_whitespace().map(shard).collect();
        assert_eq!(
            summarize(DesiredShards { shards: wanted, ..DesiredShards::default() }, &shards),
            expected,
            "{wanted} of {text}"
        );
    }
}

#[test]
fn shard_count_converges_to_the_desired_count() {
    check(&[
        (3, "", "Create(0), Create(1), Create(2)"),
        // An ordinal is reused only after its shard is gone.
        (2, "0,drains,deleting 2", "Create(1)"),
        (2, "0 1", ""),
        (2, "0 1,starts", "x-1 to be ready"),
        // The emptiest shard drains first, and then the highest ordinal, unless a shard is marked `retire`.
        (1, "0,0 1,40", "Drain(x-0)"),
        (1, "0,0 1,40,retires", "Drain(x-1)"),
        (1, "0,50,drains 1,40", "x-0 to finish draining"),
        (2, "0 1 2", "Drain(x-2)"),
        (2, "0,retires 1 2", "Drain(x-0)"),
        (1, "0,retires 1 2", "Drain(x-0), Drain(x-2)"),
        (0, "0", "Drain(x-0)"),
        (1, "0 1,drained", "Delete(x-1)"),
        (1, "0 1,drains", "x-1 to finish draining"),
        (1, "0 1,drains,unknown", "x-1 to finish draining"),
    ]);
}

#[test]
fn drain_is_cancelled_before_a_shard_is_created() {
    check(&[
        (3, "0 1,drains 2,drains", "Undrain(x-1), Undrain(x-2)"),
        (2, "0 1,drains 2,drains", "Undrain(x-1)"),
        (2, "0 1,drained", "Undrain(x-1)"),
        // A shard that is being deleted cannot be reactivated.
        (2, "0 1,drains,deleting", "Create(2)"),
        // A brief failure starts no drain, and cancels one only if nothing else works.
        (2, "0,broken 1 2,drains", "x-2 to finish draining, and for x-0 to be ready"),
        (1, "0,broken 1,drains", "Undrain(x-1)"),
        (1, "0,broken 1", "x-0 to be ready before x-1 drains"),
    ]);
}

#[test]
fn old_shards_are_replaced_one_at_a_time() {
    check(&[
        (2, "0,old 1,old", "Create(2)"),
        (2, "0,old 1,old 2,starts", "x-2 to be ready before x-1 drains"),
        (2, "0,old 1,old,drains 2", "x-1 to be deleted before the next outdated shard is replaced"),
        // If there are surplus shards during a rollout, the outdated shards drain, starting with one that is not
        // working.
        (1, "0,old 1,old 2", "Drain(x-1), Drain(x-0)"),
        (2, "0,old,broken 1,old 2", "Drain(x-0)"),
    ]);
}

#[test]
fn surge_lets_drains_overlap_while_the_new_shards_work_and_fit() {
    for (surge, text, expected) in [
        (4, "0,old 1,old 2,old 3,old", "Create(4)"),
        (4, "0,old 1,old 2,old 3,old 4,starts", ""),
        (4, "0,old 1,old 2,old 3,old 4", "Create(5), Drain(x-3)"),
        (3, "0,old 1,old 2,old,drains 3,old,drains 4 5", "Create(6)"),
        (2, "0,old 1,old 2,old,drains 3,old,drains 4 5", ""),
        (4, "0,old 1,old 2,old 3,old,drains 4,broken", ""),
        (4, "0,old 1,old 2,old 3,old,drains 4,cramped", ""),
        (4, "0,old 1,old 2,old 3,old,drains,cramped 4", ""),
        // If no drain can be cancelled, the last old shard stays in service until another one has been deleted.
        (4, "0,old 1,old,drains 2,old,drains 3,old,drains 4 5 6", "Create(7)"),
        (4, "0,irreversible 1,irreversible,drains 2,irreversible,drains 3,irreversible,drains 4 5 6", ""),
        (4, "0,irreversible 1,irreversible,drains 2,irreversible,drains 4 5 6", "Create(3)"),
        // The new version fails after it has served.
        (4, "0,old,drains 1,old,drains 2,old,drains 4,broken 5 6 7", ""),
        (4, "0,old,drains 1,old,drains 2,old,drains 4,broken 5,broken 6,broken 7", "Undrain(x-0), Undrain(x-1)"),
        (4, "0,old 1,old 2,old,drains 4,broken 5,broken 6,broken 7", ""),
        (4, "0,old,cordoned,drains 1,broken 2,broken 3 4", ""),
    ] {
        let shards: Vec<_> = text.split(' ').map(shard).collect();
        let plan = planned(DesiredShards { shards: 4, surge, ..DesiredShards::default() }, &shards);
        assert_eq!(format!("{:?}", plan.actions).replace(['[', ']', '"'], ""), expected, "{surge}: {text}");
    }

    let shards = ["0,old", "1,old,drains", "2"].map(shard);
    let wanted = DesiredShards { shards: 2, surge: 2, ..DesiredShards::default() };
    let with_proxy_wait = |wait| plan(wanted, &shards, &BTreeSet::new(), wait).actions.len();
    assert_eq!([None, Some(Duration::from_secs(600))].map(with_proxy_wait), [1, 0]);
}

#[test]
fn evacuations_are_directed_only_while_each_leaving_shard_has_a_replacement() {
    let wanted = DesiredShards { shards: 3, ..DesiredShards::default() };
    let check = |text: &str| has_replacements(wanted, &text.split(' ').map(shard).collect::<Vec<_>>());

    assert!(check("0,old 1,old 2,old,drains 3"));
    assert!(!check("0,old 1,old,interrupted,drains 2,old,drains 3 4,starts"));
}

#[test]
fn shards_on_cordoned_nodes_are_replaced() {
    check(&[
        (1, "0,cordoned", "Create(1)"),
        (1, "0,cordoned 1,starts", "x-1 to be ready before x-0 drains (on a cordoned node: x-0)"),
        (1, "0,old,drains 1,cordoned", "Create(2)"),
        (2, "0,cordoned 1,broken", "Create(2)"),
        (1, "0,interrupted 1,interrupted,drains 2,interrupted,drained", "Delete(x-2)"),
        (2, "0,urgent 1,urgent 2,old,drains", "Create(3), Create(4)"),
        (2, "0,urgent 1,urgent 2 3", "Drain(x-1), Drain(x-0)"),
        (2, "0,interrupted 1 2,starts", "Drain(x-0)"),
        (1, "0,interrupted 1,starts", "x-1 to be ready before x-0 drains (on a cordoned node: x-0)"),
        (1, "0,cordoned,drains 1", "x-0 to finish draining (on a cordoned node: x-0)"),
        (2, "0,cordoned,drains 1", "Create(2)"),
        // The node's drain is more urgent than an upgrade.
        (2, "0,old,cordoned 1,old 2", "Drain(x-0)"),
        // In-place updates still apply, and a shard that was never ready can simply be evicted.
        (1, "0,cordoned,differs", "Update(x-0), Create(1)"),
        (1, "0,cordoned,starts", "x-0 to be ready (on a cordoned node: x-0)"),
    ]);
    let at_once = DesiredShards { shards: 1, at_once: true, ..DesiredShards::default() };
    assert_eq!(summarize(at_once, &[shard("0,cordoned")]), "Create(1)", "disableGracefulUpgrade");
    let spares = DesiredShards { shards: 1, spares: Some(1), ..DesiredShards::default() };
    assert_eq!(summarize(spares, &[shard("0"), shard("1,spare,cordoned")]), "Drain(x-1)");
}

#[test]
fn autoscaling_puts_surplus_shards_on_standby() {
    for (wanted, spares, text, expected) in [
        (2, 0, "0,50 1,10 2,90", "StandBy(x-1)"),
        (2, 0, "0,50 1,10,us 2,90", "StandBy(x-0)"),
        (1, 0, "0,50 1", "StandBy(x-0)"),
        (1, 0, "0,50,broken 1,10", "StandBy(x-0)"),
        (1, 0, "0 1,by", "x-1 to finish draining"),
        (1, 0, "0 1,by,broken", "x-1 to be ready"),
        (1, 0, "0 1,spare", "Drain(x-1)"),
        (2, 1, "0 1,spare,0 2,by,10 3,by,90,broken", "Undrain(x-2)"),
        (3, 0, "0 1,spare", "Undrain(x-1), Create(2)"),
        // Spares are created, updated and activated.
        (1, 2, "0 1,by", "Create(2)"),
        (1, 1, "0,starts 1,0", "StandBy(x-0)"),
        (1, 1, "0 1,spare", ""),
        (1, 1, "0 1,by,starts 2,spare", "Drain(x-1)"),
        (1, 1, "0 1,spare,differs", "Update(x-1)"),
        (1, 1, "0,broken 1,spare", "Undrain(x-1)"),
        (1, 1, "0,starts 1,spare", "Undrain(x-1), StandBy(x-0)"),
        (1, 1, "0,old 1,spare,old", "Create(2), Drain(x-1)"),
        (1, 1, "0,old 1,spare", "Undrain(x-1)"),
    ] {
        let shards: Vec<_> = text.split(' ').map(shard).collect();
        assert_eq!(
            summarize(DesiredShards { shards: wanted, spares: Some(spares), ..DesiredShards::default() }, &shards),
            expected,
            "{text}"
        );
    }
    // Autoscaling was switched off.
    check(&[(2, "0 1,by 2,by", "Undrain(x-1), Drain(x-2)")]);
}

#[test]
fn safe_changes_are_applied_in_place() {
    // A shard that is still starting never had participants, so a bad image is corrected by updating the shard in
    // place.
    check(&[(1, "0,differs", "Update(x-0)"), (1, "0,old,starts", "Update(x-0)")]);
    assert_eq!(
        summarize(DesiredShards { shards: 1, at_once: true, ..DesiredShards::default() }, &[shard("0,old")]),
        "Update(x-0)",
        "disableGracefulUpgrade"
    );
}

#[test]
fn draining_shard_with_outdated_login_is_not_taken_back_even_without_graceful_upgrades() {
    let wanted = DesiredShards { shards: 1, at_once: true, ..DesiredShards::default() };
    let mut shards = [shard("0,old,drains")];

    shards[0].has_outdated_login = true;
    assert_eq!(planned(wanted, &shards).actions, [Action::Create(1)]);

    shards[0].has_outdated_login = false;
    assert_eq!(planned(wanted, &shards).actions, [Action::Undrain("x-0".into())]);
}

#[test]
fn jitsi_status_includes_what_its_shards_are_waiting_for() {
    let waits_for = |text, what: &str| Shard { waiting_for: Some(what.into()), ..shard(text) };
    let (web, bridge) = ("web to have a ready pod", "a bridge to be ready (no node fits)");
    let check = |shards: &[Shard], expected: &str| {
        assert_eq!(summarize(DesiredShards { shards: shards.len(), ..DesiredShards::default() }, shards), expected);
    };
    check(&[shard("0"), waits_for("1,starts", bridge)], &format!("x-1 to be ready (it waits for {bridge})"));
    let three = [waits_for("0,starts", web), waits_for("1,starts", web), waits_for("2,starts", bridge)];
    check(&three, &format!("x-0, x-1 and x-2 to be ready (they wait for {web}, and for {bridge})"));
    let one = [waits_for("0,starts", web), shard("1,drains,deleting")];
    let summary = summarize(DesiredShards { shards: 1, ..DesiredShards::default() }, &one);
    assert_eq!(summary, format!("x-1 to finish draining, and for x-0 to be ready (it waits for {web})"));
}

/// By default, `spec.outside` has twice as many ports as the Jitsi has shards, including spares.
#[test]
fn ordinals_stay_below_twice_the_shard_count_through_repeated_upgrades() {
    let sites = [(1, None), (2, None), (5, None), (1, Some(1)), (2, Some(2))];
    for (count, spares, surge) in sites.into_iter().flat_map(|(count, spares)| [1, count].map(|n| (count, spares, n))) {
        // Upgrades arrive both before and after the previous one has finished.
        for upgrade_interval in [2, 3, 5, 7, 11, 60] {
            let wanted = DesiredShards { shards: count, spares, surge, at_once: false };
            let mut shards = Vec::<Shard>::new();
            let mut created = 0;
            for step in 0..240 {
                for one in &mut shards {
                    if step % upgrade_interval == 0 {
                        (one.current, one.differs) = (false, true);
                    }
                    let idle = if one.standby { Phase::Spare } else { Phase::Ready };
                    let draining = if step % 8 == 0 { Phase::Drained } else { Phase::Draining };
                    (one.announced, one.phase) = (true, Some(if one.drain { draining } else { idle }));
                    one.health = if one.ready() { Health::Serving } else { Health::Working };
                }
                for action in planned(wanted, &shards).actions {
                    let mut set = |name: &str, flags| {
                        let one = shards.iter_mut().find(|one| one.name == name).unwrap();
                        (one.drain, one.standby) = flags;
                    };
                    match action {
                        Action::Drain(name) => set(&name, (true, false)),
                        Action::StandBy(name) => set(&name, (false, true)),
                        Action::Undrain(name) => set(&name, (false, false)),
                        Action::Delete(name) => shards.retain(|one| one.name != name),
                        Action::Update(_) => {}
                        Action::Create(ordinal) => {
                            let limit = 2 * (count + spares.unwrap_or(0));
                            assert!((ordinal as usize) < limit, "{wanted:?}, interval {upgrade_interval}: {shards:?}");
                            let (name, ordinal) = (format!("x-{ordinal}"), Some(ordinal));
                            shards.push(Shard { name, ordinal, current: true, ..Shard::default() });
                            created += 1;
                        }
                    }
                }
            }
            assert!(created > 3 * count, "{wanted:?}, interval {upgrade_interval}: only {created} shards were created");
        }
    }
}

#[test]
fn unused_lost_shard_eventually_makes_room_for_a_replacement_that_cannot_start() {
    for (minutes, tunnels, reason, drains) in
        [(9, 0, "", false), (10, 1, "", false), (10, 0, NODE_UNREACHABLE, false), (10, 0, "", true)]
    {
        let failure = serde_json::json!({
            "type": "SignallingAvailable", "status": "False", "reason": reason, "message": "",
            "lastTransitionTime": "1970-01-01T00:00:00Z",
        });
        let resource = serde_json::from_value(serde_json::json!({
            "metadata": {"name": "x-0"},
            "spec": {"domain": "meet.example.org"},
            "status": {"state": "ready", "tunnels": tunnels, "conditions": [failure]},
        }));
        let lost = Shard::observe(&resource.unwrap(), "", None, jiff::Timestamp::from_second(minutes * 60).unwrap());

        let wanted = DesiredShards { shards: 1, ..DesiredShards::default() };
        let plan = planned(wanted, &[lost, shard("1,starts")]);
        assert_eq!(plan.actions.contains(&Action::Drain("x-0".into())), drains, "{minutes} min, {tunnels} tunnels");
    }
}

#[test]
fn shard_with_the_oldest_template_is_replaced_first() {
    let shards =
        [("0,old", "first", 0), ("1", "third", 200), ("2,old", "second", 100)].map(|(text, revision, second)| {
            let created = jiff::Timestamp::from_second(second).ok();
            Shard { revision: Some(revision.to_owned()), created, ..shard(text) }
        });

    let plan = planned(DesiredShards { shards: 2, ..DesiredShards::default() }, &shards);
    assert_eq!(plan.actions, [Action::Drain("x-0".to_owned())]);
}

#[test]
fn only_an_urgent_replacement_gives_up_recording() {
    for (old, old_records, drains) in
        [("0,old", true, false), ("0,old", false, true), ("0,old,cordoned", true, true), ("0,old,broken", true, true)]
    {
        let mut shards = [old, "1"].map(shard);
        shards[0].recording.is_established = old_records;
        shards[1].recording.is_unproven = true;

        let plan = planned(DesiredShards { shards: 1, ..DesiredShards::default() }, &shards);
        assert_eq!(plan.actions.contains(&Action::Drain("x-0".into())), drains, "{old}");
    }
}

#[test]
fn proxy_has_priority_over_a_new_shard_during_an_attempt_while_a_shard_works() {
    let cases = [
        ("0,old 1,starts", None, "[]"),
        ("0,old 1,starts", Some(0), r#"[Delete("x-1")]"#),
        ("0,old", Some(119), "[]"),
        ("0,old", Some(120), "[Create(1)]"),
        ("0,old 1,starts", Some(1800), r#"[Delete("x-1")]"#),
        ("0,starts", Some(0), "[]"),
        ("", Some(0), "[Create(0)]"),
    ];

    for (text, seconds, expected) in cases {
        let lacking_capacity =
            |shard: Shard| Shard { lacks_capacity_for: (!shard.announced).then_some(Duration::ZERO), ..shard };
        let shards: Vec<_> = text.split_whitespace().map(shard).map(lacking_capacity).collect();
        let wanted = DesiredShards { shards: 1, ..DesiredShards::default() };

        let plan = plan(wanted, &shards, &BTreeSet::new(), seconds.map(Duration::from_secs));
        assert_eq!(format!("{:?}", plan.actions), expected, "{text} after {seconds:?} s");
    }
}

#[test]
fn empty_shard_that_the_proxies_refuse_makes_room_for_its_replacement() {
    let mut shards = ["0,old", "1,old,40", "2,starts"].map(shard);
    shards[0].load = Some(Load { people: 0, conferences: 0 });
    shards[0].apply_verdict(&crate::verdict::ShardVerdict::Refused("it is evacuated".to_owned()));
    shards[2].lacks_capacity_for = Some(crate::capacity::SETTLING_TIME);

    let wanted = DesiredShards { shards: 2, ..DesiredShards::default() };
    let plan = planned(wanted, &shards);
    assert!(plan.actions.contains(&Action::Drain("x-0".to_owned())), "{:?}", plan.actions);
}

#[test]
fn emptiest_shard_restarts_with_a_changed_login_that_does_not_fit() {
    let cases = [
        ("0,old,40 1,old,9 2,starts", Some(15), r#"[Update("x-1")]"#),
        ("0,old,40 1,old,9,cordoned 2,starts", Some(15), r#"[Update("x-0")]"#),
        ("0,old,40 1,old,9 2,starts", Some(14), "[]"),
        ("0,old,40 1,old,9 2,starts", None, "[]"),
        // The new spec has broken the restarted shard.
        ("0,old,40 1,broken 2,starts", Some(999), "[]"),
    ];

    for (text, seconds, expected) in cases {
        let observe = |shard: Shard| Shard {
            lacks_capacity_for: seconds.filter(|_| !shard.announced).map(Duration::from_secs),
            has_changed_login: !shard.current,
            ..shard
        };
        let shards: Vec<_> = text.split_whitespace().map(shard).map(observe).collect();

        let plan = planned(DesiredShards { shards: 2, ..DesiredShards::default() }, &shards);
        assert_eq!(format!("{:?}", plan.actions), expected, "{text} after {seconds:?} s");
    }
}

#[test]
fn new_shard_gives_back_the_capacity_of_a_shard_that_restarts_with_a_changed_login() {
    for (text, expected) in [("0,old 1,broken 2,starts", r#"[Delete("x-2")]"#), ("0,old 1,broken", "[]")] {
        let observe = |shard: Shard| Shard {
            lacks_capacity_for: shard.current.then_some(Duration::ZERO),
            has_changed_login: !shard.current,
            ..shard
        };
        let shards: Vec<_> = text.split_whitespace().map(shard).map(observe).collect();

        let plan = planned(DesiredShards { shards: 2, ..DesiredShards::default() }, &shards);
        assert_eq!(format!("{:?}", plan.actions), expected, "{text}");
    }
}
