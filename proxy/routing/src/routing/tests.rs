use proxy_config::Jitsi;

use super::*;
use crate::fixtures;

/// During a hand-over, the new process may already have the table and place the room on another shard.
#[tokio::test(start_paused = true)]
async fn no_room_is_placed_during_a_hand_over() {
    let routing = fixtures::routing(&["a", "b"]);
    let locate = async |room: &str| {
        let target = Target::Room(RoomName::new("", room));
        let routed = routing.locate(&RequestTarget { target, releases: Releases::default() }).await;
        routed.map(|routed| (routed.shard, routed.pin))
    };
    let (shard, made) = locate("known").await.unwrap();
    assert_eq!(made, PinOutcome::Created);
    routing.decider.pause();
    assert_eq!(locate("known").await, Ok((shard, PinOutcome::Found)), "without a wait");
    assert_eq!(locate("new").await, Err(Refusal::Joining));
    assert_eq!(routing.router.len(), 1);
    // The new process has died, so this process is the only one left.
    routing.decider.search();
    assert_eq!(locate("new").await.map(|(_, pin)| pin), Ok(PinOutcome::Created));
}

#[tokio::test]
async fn both_spellings_of_a_tenant_reach_one_shard_in_either_order() {
    let routing = fixtures::routing(&["a", "b", "c"]);
    routing.set_site(Some(&Jitsi { path: "/video".into(), ..Jitsi::default() }));

    let shard = async |tenant: &str, room: &str| {
        let target = Target::Room(RoomName::new(tenant, room));
        routing.locate(&RequestTarget { target, releases: Releases::default() }).await.unwrap().shard
    };

    for (first, second) in
        [("x.y", "x_y"), ("x_y", "x.y"), ("x_y.z", "x_y_z"), ("x_y_z", "x.y_z"), ("video", ""), ("", "video")]
    {
        for number in 0..10 {
            let room = format!("{first}-{number}");
            assert_eq!(shard(first, &room).await, shard(second, &room).await, "{first} before {second}");
        }
    }
}
