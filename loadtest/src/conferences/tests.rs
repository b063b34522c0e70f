use hyper::StatusCode;
use testkit::stub::StubShard;
use tokio::time::timeout;

use super::*;
use crate::{launch::stubs, load::defaults, runtime::Usage};

fn plan(targets: &[StubShard]) -> ConferencePlan {
    let targets: Vec<_> = targets.iter().map(|stub| stub.addr).collect();
    ConferencePlan { rooms: 50, duration: Duration::from_secs(30), ..defaults(&targets) }
}

async fn run_plan(plan: &ConferencePlan) -> ConferenceRun {
    conferences(plan, &Arc::default()).await.unwrap()
}

#[tokio::test]
async fn splits_are_counted_only_across_shards() {
    let (stubs, _) = stubs(2).await.unwrap();
    for by in [Transport::Get, Transport::Post, Transport::Bosh, Transport::Websocket] {
        for gap_ms in [None, Some(2)] {
            let run = run_plan(&ConferencePlan { by, gap_ms, participants: 3, ..plan(&stubs[..1]) }).await;
            assert_eq!(
                (run.rooms, run.splits, run.errors, run.disconnects, run.joins.count),
                (50, 0, 0, 0, 150),
                "{run:?}"
            );
        }
        let run = run_plan(&ConferencePlan { by, ..plan(&stubs) }).await;
        assert_eq!((run.rooms, run.splits, run.errors), (50, 50, 0), "round robin: {run:?}");
        let random = ConferencePlan { by, random: true, ..plan(&stubs) };
        let run = run_plan(&random).await;
        assert!(
            (10..40).contains(&run.splits) && run.split_share == run.splits as f64 / 50.0,
            "random replicas: {run:?}"
        );
        assert_eq!(run.splits, run_plan(&random).await.splits, "the same seed gives the same result");
    }
}

/// Some proxies pin a room when its first response arrives. To test that race, all join requests must be sent before
/// the first response.
#[tokio::test]
async fn simultaneous_joins_are_sent_before_first_response() {
    let (stubs, _) = stubs(1).await.unwrap();
    stubs[0].set_delay(Duration::from_secs(60));
    let plan = ConferencePlan { by: Transport::Websocket, rooms: 1, participants: 20, ..plan(&stubs) };
    let watch = Arc::default();
    let all_received = async {
        while stubs[0].rooms_seen().values().sum::<u64>() < 20 {
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        run = conferences(&plan, &watch) => panic!("{run:?}"),
        () = all_received => {}
    }
    assert!(watch.status_text().ends_with(" 0 errors"), "no request has timed out yet: {}", watch.status_text());
}

#[tokio::test]
async fn reconnecting_to_new_shard_counts_as_move() {
    let (mut stubs, _) = stubs(1).await.unwrap();
    let stay = Duration::from_secs(60);
    let plan = ConferencePlan { by: Transport::Websocket, rooms: 5, stay: Some(stay), duration: stay, ..plan(&stubs) };
    let until_joined = async |stub: &StubShard| {
        let waiting = async {
            while stub.tunnels() < 10 {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(stay, waiting).await.expect("all participants join");
        // The participants run on this thread, and read their responses meanwhile.
        sleep(Duration::from_millis(100)).await;
    };
    let watch = Watch::default();
    let (run, _other) = tokio::join!(async { run(&plan, &watch).await.unwrap() }, async {
        until_joined(&stubs[0]).await;
        stubs.remove(0).stop().await;
        let other = StubShard::start("other", plan.target[0]).await.unwrap();
        until_joined(&other).await;
        watch.stop();
        other
    });
    assert_eq!((run.rooms, run.splits, run.disconnects, run.moved_rooms), (5, 0, 10, 5), "{run:?}");
}

#[tokio::test]
async fn socket_limit_is_never_exceeded() {
    let (stubs, _) = stubs(2).await.unwrap();
    for by in [Transport::Get, Transport::Websocket] {
        let (plan, watch) = (ConferencePlan { by, max_sockets: 3, ..plan(&stubs) }, Arc::<Watch>::default());
        let check_limit = async {
            loop {
                assert!(watch.opened() <= 3);
                sleep(Duration::from_millis(1)).await;
            }
        };
        let run = tokio::select! {
            run = conferences(&plan, &watch) => run.unwrap(),
            () = check_limit => unreachable!(),
        };
        assert_eq!((run.rooms, run.errors), (50, 0), "{run:?}");
    }
}

#[tokio::test]
async fn errors_deadline_and_invalid_plans_are_handled() {
    let (stubs, _) = stubs(1).await.unwrap();
    stubs[0].set_failure(Some(StatusCode::SERVICE_UNAVAILABLE));
    let run = run_plan(&plan(&stubs)).await;
    assert_eq!((run.rooms, run.errors), (0, 100), "{run:?}");
    let aborted = conferences(&ConferencePlan { rooms: 500, ..plan(&stubs) }, &Arc::default()).await;
    assert!(aborted.unwrap_err().to_string().contains("status 503"));
    stubs[0].set_failure(None);
    let (stay, duration) = (Some(Duration::from_secs(60)), Duration::from_secs(5));
    let run = run_plan(&ConferencePlan { stay, duration, ..plan(&stubs) }).await;
    assert_eq!((run.rooms, run.errors), (16, 0), "only the first batch ran: {run:?}");

    for plan in [
        ConferencePlan { rooms: 0, ..plan(&stubs) },
        ConferencePlan { participants: 5, max_sockets: 4, ..plan(&stubs) },
        ConferencePlan { prefix: "a b".to_owned(), ..plan(&stubs) },
    ] {
        assert!(conferences(&plan, &Arc::default()).await.unwrap_err().is::<Usage>(), "{plan:?}");
    }
}
