use std::net::SocketAddr;

use hyper::StatusCode;
use testkit::stub::StubShard;
use tokio::time::{sleep, timeout};

use super::*;
use crate::launch::stubs;

const SHORT: Duration = Duration::from_millis(300);
const LONG: Duration = Duration::from_secs(30);

async fn stub() -> (StubShard, SocketAddr) {
    let stub = stubs(1).await.unwrap().0.remove(0);
    let address = stub.addr;
    (stub, address)
}

fn tunnel_plan(target: SocketAddr, pace: Pace) -> TunnelPlan {
    TunnelPlan { tunnels: 20, pace, ..TunnelPlan::new(target) }
}

fn request_plan(target: SocketAddr, pace: Pace) -> RequestPlan {
    RequestPlan { connections: 10, rooms: 50, pace, ..defaults(&[target]) }
}

/// Returns a pace that ends after `max` operations. A short time limit could elapse without any progress on a busy
/// machine.
fn counted(max: u64) -> Pace {
    Pace { max, ..Pace::new(None, SHORT / 10, LONG) }
}

/// Waits for the first completed operation, which implies that all connections are open.
async fn wait_for_progress(watch: &Watch) {
    let waiting = async {
        while watch.done() == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(LONG, waiting).await.expect("an operation completes");
}

#[tokio::test]
async fn failures_are_counted_and_nothing_hangs() {
    let (stub, target) = stub().await;
    let watch = Arc::default();
    stub.set_failure(Some(StatusCode::SERVICE_UNAVAILABLE));
    let plan = RequestPlan { rooms: 500, ..request_plan(target, counted(1)) };
    assert!(requests(&plan, &watch).await.unwrap_err().to_string().contains("503"));
    let plan = tunnel_plan(target, Pace::new(Some(500.0), Duration::ZERO, LONG));
    assert!(tunnels(&plan, &watch).await.unwrap_err().to_string().contains("503"));
    stub.set_failure(None);
    let (run, ()) = tokio::join!(tunnels(&plan, &watch), async {
        wait_for_progress(&watch).await;
        stub.stop().await;
    });
    let run = run.unwrap();
    assert!(run.errors == 20 && run.seconds < 30.0, "the run ends when no tunnel is left: {run:?}");
    assert!(tunnels(&plan, &watch).await.unwrap_err().to_string().starts_with(&format!("{target}: ")));
}

#[tokio::test]
async fn invalid_plans_are_rejected() {
    let target = SocketAddr::from(([127, 0, 0, 1], 9));
    let (tunnel, request) = (tunnel_plan(target, counted(1)), request_plan(target, counted(1)));
    for plan in [
        TunnelPlan { tunnels: 0, ..tunnel.clone() },
        TunnelPlan { tunnels: 1_000_000, ..tunnel.clone() },
        TunnelPlan { message_bytes: 0, ..tunnel.clone() },
        TunnelPlan { pace: Pace::new(Some(f64::NAN), SHORT, SHORT), ..tunnel },
    ] {
        assert!(tunnels(&plan, &Arc::default()).await.unwrap_err().is::<Usage>(), "{plan:?}");
    }
    for plan in [
        RequestPlan { path: "/a b".to_owned(), ..request.clone() },
        RequestPlan { pace: Pace { in_flight: Some(64), ..counted(1) }, ..request },
    ] {
        assert!(requests(&plan, &Arc::default()).await.unwrap_err().is::<Usage>(), "{plan:?}");
    }
}
