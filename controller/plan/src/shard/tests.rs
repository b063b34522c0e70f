use super::*;

const ALL: ComponentHealth = ComponentHealth { web: true, prosody: true, jicofo: true, bridges: true };

/// Returns an empty shard whose Prosody has been unavailable for the given seconds, while another shard is ready.
fn view(seconds: i64) -> View {
    View {
        health: ComponentHealth { prosody: false, ..ALL },
        published_state: Some(ShardState::Ready),
        silent_since: Some(Timestamp::UNIX_EPOCH),
        occupied: false,
        bridges_run: false,
        bridges_stopping: false,
        awaits_visitor_nodes: false,
        elsewhere: true,
        draining: false,
        standby: false,
        paused: false,
        complete: true,
        now: Timestamp::from_second(seconds).unwrap(),
    }
}

#[test]
fn degraded_shard_is_down_after_the_timeout_and_ready_after_recovery() {
    assert_eq!(state(&view(29)), Some(ShardState::Draining));
    assert_eq!(state(&view(30)), Some(ShardState::Down));
    let down = View { published_state: Some(ShardState::Down), ..view(60) };
    assert_eq!(state(&down), Some(ShardState::Down));
    let recovered = View { health: ALL, ..down };
    assert_eq!(state(&recovered), Some(ShardState::Ready));
}

#[test]
fn no_room_is_moved_while_jicofo_has_conferences() {
    assert_eq!(state(&View { occupied: true, ..view(3600) }), Some(ShardState::Draining));
}

#[test]
fn occupied_shard_without_jicofo_or_bridges_is_down_within_seconds() {
    for health in [ComponentHealth { jicofo: false, ..ALL }, ComponentHealth { bridges: false, ..ALL }] {
        let occupied = |seconds| View { health, occupied: true, ..view(seconds) };
        assert_eq!(state(&occupied(7)), Some(ShardState::Draining), "a container restart moves no rooms");
        assert_eq!(state(&occupied(8)), Some(ShardState::Down));
        let empty = |seconds| View { health, ..view(seconds) };
        assert_eq!(state(&empty(29)), Some(ShardState::Draining), "allows time to replace the only bridge");
        assert_eq!(state(&empty(30)), Some(ShardState::Down));
        assert_eq!(occupied(7).requeue_delay(), Duration::from_secs(1));
    }
    let avoided = |seconds| View {
        health: ComponentHealth { bridges: false, ..ALL },
        occupied: true,
        bridges_run: true,
        ..view(seconds)
    };
    assert_eq!(state(&avoided(89)), Some(ShardState::Draining), "calls continue while jicofo avoids the bridge");
    assert_eq!(state(&avoided(90)), Some(ShardState::Down));
    // Without Prosody the bridge count is unknown. The proxies detect Prosody's failure themselves.
    let both = ComponentHealth { prosody: false, bridges: false, ..ALL };
    assert_eq!(state(&View { health: both, occupied: true, ..view(3600) }), Some(ShardState::Draining));
}

#[test]
fn shard_whose_last_bridge_is_finishing_calls_keeps_its_rooms_and_gets_no_new_ones() {
    let health = ComponentHealth { bridges: false, ..ALL };
    let finishing = View { health, occupied: true, bridges_stopping: true, ..view(3600) };
    assert_eq!(state(&finishing), Some(ShardState::Draining));
    assert_eq!(phase(&finishing, &Progress::Idle), Phase::Degraded);
}

#[test]
fn degraded_shard_gets_new_rooms_only_if_no_other_is_ready() {
    let degraded = View { health: ComponentHealth { bridges: false, ..ALL }, ..view(0) };
    assert_eq!(state(&degraded), Some(ShardState::Draining));
    let draining = View { published_state: Some(ShardState::Draining), ..degraded };
    assert_eq!(draining.requeue_delay(), FALLBACK_CHECK_INTERVAL);
    assert_eq!(state(&View { elsewhere: false, ..draining }), Some(ShardState::Ready));
    assert_eq!(state(&View { health: ALL, ..draining }), Some(ShardState::Ready));
}

#[test]
fn last_shard_is_never_marked_down() {
    for health in [ComponentHealth { jicofo: false, ..ALL }, ComponentHealth::default()] {
        let last = View { health, occupied: true, elsewhere: false, ..view(3600) };
        assert_eq!(state(&last), Some(ShardState::Ready));
        assert!(last.requeue_delay() <= OCCUPIED_OUTAGE_TIMEOUT, "another shard may become ready at any time");
    }
}

#[test]
fn shard_is_announced_once_jicofo_has_a_bridge() {
    let new = View { published_state: None, health: ComponentHealth { bridges: false, ..ALL }, ..view(0) };
    assert_eq!(state(&new), None);
    assert_eq!(new.health.missing(), "a bridge to be ready");
    assert_eq!(state(&View { health: ALL, ..new }), Some(ShardState::Ready));
}

#[test]
fn new_shard_waits_for_its_visitor_nodes() {
    for standby in [false, true] {
        let new = View { published_state: None, health: ALL, awaits_visitor_nodes: true, standby, ..view(0) };
        assert_eq!((state(&new), phase(&new, &Progress::Idle)), (None, Phase::Starting));
    }
}

#[test]
fn bridge_availability_follows_jicofo_when_it_reports() {
    let own = |ready, wanted| Bridges { known: None, dead: 0, ready, wanted: Some(wanted) };
    let with = |known, bridges| Bridges { known: Some(known), ..bridges };
    assert!(with(1, own(0, 0)).available(), "the bridges are external");
    assert!(!with(0, own(1, 1)).available(), "the bridge cannot log in");
    assert!(own(1, 1).available() && !own(0, 1).available(), "an old jicofo reports no bridge count");
    assert!(own(0, 0).available(), "external bridges are assumed to be available");
    assert!(!Bridges::default().available(), "no bridge has been created yet");
    let killed = Bridges { dead: 1, ..with(1, own(0, 1)) };
    assert!(!killed.available(), "jicofo still lists the killed bridge");
    assert_eq!(Bridges { dead: 1, ..with(3, own(1, 2)) }.number(), 2);
}

#[test]
fn jicofo_poll_overrides_its_readiness_probe() {
    let bridges = Bridges { known: Some(1), ..Bridges::default() };
    let ready = |pod, responded, before| {
        ComponentHealth { jicofo: pod, ..ALL }.with_jicofo_poll(responded, before, &bridges).jicofo
    };
    assert!(ready(false, true, true), "a probe is late");
    assert!(!ready(true, false, true), "the node is gone, but the pod still appears ready");
    assert!(ready(true, false, false), "jicofo was never reachable from the controller");
    assert!(!ready(false, false, false));
}

#[test]
fn paused_shard_keeps_its_published_state() {
    for published_state in [None, Some(ShardState::Ready), Some(ShardState::Draining), Some(ShardState::Down)] {
        assert_eq!(state(&View { paused: true, published_state, ..view(3600) }), published_state);
    }
}

#[test]
fn status_names_the_missing_components() {
    assert_eq!(ComponentHealth::default().missing(), "web, prosody and jicofo to have a ready pod");
    assert_eq!(ComponentHealth { prosody: false, ..ALL }.missing(), "prosody to have a ready pod");
    assert_eq!(ALL.missing(), "");
}

#[test]
fn availability_needs_one_jicofo_but_the_conference_count_needs_all() {
    let one = Ok(JicofoStats { bridges: Some(2), ..JicofoStats::default() });
    let lost = Err("request timed out".to_owned());
    let both = [lost.clone(), one.clone()];
    assert_eq!((JicofoStats::any(&both), JicofoStats::conferences(&both)), (one, Err("request timed out".into())));
    assert_eq!(JicofoStats::any(std::slice::from_ref(&lost)), lost);
    assert_eq!(JicofoStats::conferences(&[]), Err("it has no running pod".into()));
}
