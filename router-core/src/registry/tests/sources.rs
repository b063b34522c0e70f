//! Two sources list the shard `a`: `old` at port 1, and `new` at port 2.

use super::*;

fn replica(now: u64) -> Fixture {
    let mut fixture = Fixture { now, ..Fixture::new() };
    fixture.registry.set_lookups([("old".into(), None), ("new".into(), None)].into());
    fixture
}

fn respond(fixture: &mut Fixture, source: &str) {
    fixture.list(source, &[spec("a", if source == "old" { 1 } else { 2 })]);
}

fn port(fixture: &Fixture) -> Option<u16> {
    Some(fixture.registry.view().by_name("a")?.addresses.first()?.port())
}

fn receive(fixture: &mut Fixture, bindings: Bindings) -> Vec<ShardEvent> {
    fixture.registry.set_peer_bindings(bindings.into_iter().collect(), Timestamp(fixture.now))
}

fn running() -> Fixture {
    let mut fixture = replica(1000);
    respond(&mut fixture, "old");
    respond(&mut fixture, "new");
    fixture
}

fn restarted(bindings: Bindings) -> Fixture {
    let mut fixture = replica(5000);
    fixture.registry.add_placeholder(&name("a"), Timestamp(5000) + HOLD_DOWN);
    fixture.registry.restore_bindings(bindings);
    fixture
}

fn without_source(mut bindings: Bindings) -> Bindings {
    bindings.values_mut().for_each(|binding| binding.source = None);
    bindings
}

#[test]
fn new_replica_adopts_the_source_of_a_running_one_in_any_order() {
    let orders = ["old new peer", "old peer new", "new old peer", "new peer old", "peer old new", "peer new old"];
    for order in orders {
        for bindings in [running().registry.bindings(), without_source(running().registry.bindings())] {
            let mut joining = replica(2000);
            for step in order.split(' ') {
                match step {
                    "peer" => drop(receive(&mut joining, bindings.clone())),
                    source => respond(&mut joining, source),
                }
            }

            let conflict = NameConflict { shard: name("a"), used: "old".into(), ignored: "new".into() };
            assert_eq!((port(&joining), joining.registry.name_conflicts()), (Some(1), vec![conflict]), "{order}");
        }
    }
}

#[test]
fn replica_without_a_response_from_the_bound_source_gives_up_the_other_server() {
    let mut first = running();
    let mut second = replica(2000);
    respond(&mut second, "new");

    assert_eq!(receive(&mut first, second.registry.bindings()), []);
    assert_eq!(receive(&mut second, first.registry.bindings())[0], ShardEvent::Replaced(name("a")));
    assert_eq!((port(&first), port(&second)), (Some(1), None));

    second.now += 3600 * SECOND;
    second.input(ShardInput::Tick);
    assert_eq!(port(&second), None);
    respond(&mut second, "old");
    assert_eq!(port(&second), Some(1));
}

#[test]
fn restored_pins_wait_for_their_own_source() {
    for bindings in [running().registry.bindings(), without_source(running().registry.bindings())] {
        let mut fixture = restarted(bindings);
        respond(&mut fixture, "new");
        assert_eq!(port(&fixture), None);
        respond(&mut fixture, "old");
        assert_eq!(port(&fixture), Some(1));
    }
}

#[test]
fn name_passes_to_another_source_only_after_the_hold_down_on_all_replicas() {
    let mut fixture = running();
    fixture.list("old", &[]);
    fixture.now += 29 * SECOND;
    fixture.input(ShardInput::Tick);
    assert_eq!(port(&fixture), Some(1));

    receive(&mut fixture, running().registry.bindings());
    fixture.now += SECOND;
    fixture.input(ShardInput::Tick);
    assert_eq!(port(&fixture), None);

    receive(&mut fixture, Bindings::new());
    assert_eq!((port(&fixture), fixture.registry.name_conflicts()), (Some(2), vec![]));
}

#[test]
fn sources_that_list_the_same_server_stand_in_for_each_other() {
    let mut fixture = replica(2000);
    receive(&mut fixture, running().registry.bindings());
    fixture.list("new", &[spec("a", 1)]);
    assert_eq!(port(&fixture), Some(1));

    assert_eq!(fixture.list("old", &[spec("a", 1)]), []);
    assert_eq!(fixture.registry.name_conflicts(), []);
    assert_eq!(fixture.list("old", &[]), []);
    assert!(fixture.shard("a").present);
}

/// Two Compose hosts find their own shard under the same host name, and list the other one's by its address.
#[test]
fn source_for_one_shard_holds_no_other_name() {
    let host = |now, own: &str, other: &str| {
        let mut fixture = Fixture { now, ..Fixture::new() };
        fixture.registry.set_lookups([("web".into(), Some(name(own)))].into());
        fixture.list("web", &[spec(own, 1)]);
        fixture.list("static", &[spec(other, 2)]);
        fixture
    };
    let (first, mut second) = (host(1000, "a", "b"), host(2000, "b", "a"));

    assert_eq!(receive(&mut second, first.registry.bindings()), []);
    assert_eq!((port(&second), second.registry.name_conflicts()), (Some(2), Vec::new()));
}
