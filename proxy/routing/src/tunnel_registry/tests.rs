use router_core::room::KeyHasher;

use super::*;

fn room(name: &str) -> (RoomKey, RoomName) {
    let name = RoomName::new("", name);
    (KeyHasher::default().key(&name), name)
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn tunnel_closes_only_after_idle_timeout() {
    let tunnels = Arc::new(Tunnels::default());
    let (key, name) = room("a");
    let silent = tunnels.register(Some((key, &name)), ShardId(0));
    let roomless = tunnels.register(None, ShardId(0));
    let busy = tunnels.register(Some((key, &name)), ShardId(0));
    tunnels.tick(seconds(3599), HOUR, HOUR);
    assert_eq!([&silent, &roomless, &busy].map(|one| one.tunnel().close_cause()), [None; 3]);
    busy.touch();
    tunnels.tick(seconds(3602), HOUR, HOUR);
    let causes = [&silent, &roomless, &busy].map(|one| one.tunnel().close_cause());
    assert_eq!(causes, [Some(CloseCause::Idle), Some(CloseCause::Idle), None]);
    // Traffic at 3,599 s restarted the idle timer.
    tunnels.tick(seconds(3599 + 3599), HOUR, HOUR);
    assert_eq!(busy.tunnel().close_cause(), None);
    tunnels.tick(seconds(3599 + 3602), HOUR, HOUR);
    assert_eq!(busy.tunnel().close_cause(), Some(CloseCause::Idle));
    assert_eq!(CloseCause::Idle.close_code(), 1001);
    // The idle timer starts when the tunnel opens, not when the process starts.
    let late = tunnels.register(None, ShardId(0));
    tunnels.tick(seconds(7201 + 3599), HOUR, HOUR);
    assert_eq!(late.tunnel().close_cause(), None);
}

#[test]
fn half_closed_tunnel_times_out_after_thirty_seconds() {
    let tunnels = Arc::new(Tunnels::default());
    let half = tunnels.register(None, ShardId(0));
    let whole = tunnels.register(None, ShardId(0));
    half.tunnel().set_half_closed();
    tunnels.tick(seconds(29), HOUR, HOUR);
    assert_eq!(half.tunnel().close_cause(), None);
    // Traffic on the open half restarts the timer.
    half.touch();
    tunnels.tick(seconds(58), HOUR, HOUR);
    assert_eq!(half.tunnel().close_cause(), None);
    tunnels.tick(seconds(61), HOUR, HOUR);
    assert_eq!((half.tunnel().close_cause(), whole.tunnel().close_cause()), (Some(CloseCause::Idle), None));
    // A shorter idle timeout also applies to half-closed tunnels.
    let half = tunnels.register(None, ShardId(0));
    half.tunnel().set_half_closed();
    tunnels.tick(seconds(65), seconds(2), HOUR);
    assert_eq!(half.tunnel().close_cause(), Some(CloseCause::Idle));
}

#[test]
fn close_room_spares_other_rooms_and_the_excepted_shard() {
    let tunnels = Arc::new(Tunnels::default());
    tunnels.set_names(true);
    let ((a, a_name), (b, b_name)) = (room("a"), room("b"));
    let old = tunnels.register(Some((a, &a_name)), ShardId(0));
    let new = tunnels.register(Some((a, &a_name)), ShardId(1));
    let other = tunnels.register(Some((b, &b_name)), ShardId(0));
    let roomless = tunnels.register(None, ShardId(0));
    assert_eq!((tunnels.open(), tunnels.open_on(ShardId(0)), tunnels.open_on(ShardId(1))), (4, 3, 1));
    assert_eq!(tunnels.name_of(a).as_deref(), Some(a_name.to_string().as_str()));

    assert_eq!(tunnels.close_room(a, Some(ShardId(1))), 1);
    let causes = [&old, &new, &other, &roomless].map(|one| one.tunnel().close_cause());
    assert_eq!(causes, [Some(CloseCause::Moved), None, None, None]);
    assert_eq!(CloseCause::Moved.close_code(), 1012);

    drop((old, new));
    assert_eq!((tunnels.open(), tunnels.close_room(a, None), tunnels.name_of(a)), (2, 0, None));
    drop((other, roomless));
    assert!(tunnels.groups.is_empty(), "empty groups are removed");
}

#[test]
fn room_names_are_stored_only_while_enabled() {
    let tunnels = Arc::new(Tunnels::default());
    let ((a, a_name), (b, b_name)) = (room("Stand-up"), room("retro"));
    let _first = tunnels.register(Some((a, &a_name)), ShardId(0));
    assert_eq!((tunnels.name_of(a), tunnels.rooms_named_like("stand")), (None, vec![]));
    tunnels.set_names(true);
    let _others = [(a, &a_name), (b, &b_name)].map(|room| tunnels.register(Some(room), ShardId(0)));
    assert_eq!((tunnels.name_of(a).as_deref(), tunnels.rooms_named_like("and")), (Some("stand-up"), vec![a]));
    tunnels.set_names(false);
    assert_eq!((tunnels.name_of(a), tunnels.rooms_named_like("")), (None, vec![]));
}

/// A tunnel that is already closing with 1001 must not also be closed with 1012.
#[test]
fn first_close_request_wins() {
    let tunnels = Arc::new(Tunnels::default());
    let (key, name) = room("a");
    let one = tunnels.register(Some((key, &name)), ShardId(0));
    tunnels.tick(seconds(10), seconds(1), HOUR);
    tunnels.close_room(key, None);
    assert_eq!(one.tunnel().close_cause(), Some(CloseCause::Idle));
}

#[tokio::test(start_paused = true)]
async fn drain_is_spread_over_its_window() {
    let tunnels = Arc::new(Tunnels::default());
    let all: Vec<_> = (0..100).map(|_| tunnels.register(None, ShardId(0))).collect();
    let closed = || all.iter().filter(|one| one.tunnel().close_cause() == Some(CloseCause::Drain)).count();
    let draining = tokio::spawn({
        let tunnels = Arc::clone(&tunnels);
        async move { tunnels.drain(seconds(20)).await }
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(closed(), 1);
    tokio::time::sleep(seconds(10)).await;
    assert_eq!(closed(), 51);
    draining.await.unwrap();
    assert_eq!(closed(), 100);
}

/// Covers a WebSocket handshake that was in progress when the drain began.
#[tokio::test]
async fn tunnel_opened_during_drain_is_closed() {
    let tunnels = Arc::new(Tunnels::default());
    tunnels.drain(Duration::ZERO).await;
    assert_eq!(tunnels.register(None, ShardId(0)).tunnel().close_cause(), Some(CloseCause::Drain));
}

#[test]
fn relayed_connections_have_their_own_idle_timeout() {
    let tunnels = Arc::new(Tunnels::default());
    let (websocket, relay) = (tunnels.register(None, ShardId(0)), tunnels.register_relay(ShardId(u16::MAX)));
    let causes = || [&websocket, &relay].map(|guard| guard.tunnel().close_cause());
    tunnels.tick(seconds(600), seconds(50), HOUR);
    assert_eq!(causes(), [Some(CloseCause::Idle), None]);
    tunnels.tick(seconds(3602), seconds(50), HOUR);
    assert_eq!(causes(), [Some(CloseCause::Idle); 2]);
    assert_eq!((tunnels.open(), tunnels.open_relays()), (2, 1));
    drop(relay);
    assert_eq!((tunnels.open(), tunnels.open_relays()), (1, 0));
}
