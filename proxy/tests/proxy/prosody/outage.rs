//! Outages of a shard with real nginx and Prosody, behind two replicas with default settings.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    conference::{Conference, wait_until},
    rejoin::REJOIN,
    resumption::{ResumableClient, write_to_all},
};
use crate::support::{Port, Process, Prosody, TestProxy, cluster::TestCluster, fixed, nginx, shards::named, stub};

const NAMES: [&str; 2] = ["a", "b"];
/// The default of `probes.grace`.
const GRACE: Duration = Duration::from_secs(5);

struct Deployment {
    cluster: TestCluster,
    prosody: [Prosody; 2],
    nginx: Vec<Process>,
    _ports: [Port; 2],
}

impl Deployment {
    async fn start(authentication: &str) -> Self {
        let [a, b] = NAMES.map(|name| Prosody::start_with(name, authentication));
        let prosody: [Prosody; 2] = tokio::join!(a, b).into();
        let ports = [Port::reserve(), Port::reserve()];
        let mut servers = Vec::new();
        for (port, prosody) in ports.iter().zip(&prosody) {
            servers.push(nginx(tempfile::tempdir().unwrap(), port.address(), prosody.address(), false).await);
        }
        let shards = named(&[0, 1].map(|n| (NAMES[n], ports[n].address())));
        let mut cluster = TestCluster::with(Vec::new());
        cluster.start_replicas(2, |_, plan| (plan.shards, plan.probes, plan.more) = (shards.clone(), "", REJOIN)).await;
        for (replica, shard) in cluster.replicas.iter().flat_map(|replica| NAMES.map(|shard| (replica, shard))) {
            let checks = format!("roompin_probe_results_total{{probe=\"http\",result=\"ok\",shard=\"{shard}\"}}");
            replica.proxy.metric_reaches(&checks, 3.0).await;
        }
        Self { cluster, prosody, nginx: servers, _ports: ports }
    }

    /// Returns the base URL of the first replica if `n` is even, and of the second if it is odd.
    fn base(&self, n: usize) -> String {
        self.cluster.proxy(n % 2).base()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn nginx_restart_moves_no_room_and_every_client_resumes() {
    let mut deployment = Deployment::start("anybody").await;
    let mut clients = Vec::new();
    for n in 0..24 {
        clients.push(ResumableClient::log_in(&deployment.base(n), n).await.unwrap());
    }
    clients.retain(|client| client.shard() == "a");
    assert!(clients.len() >= 4, "{} of 24 rooms are on shard a", clients.len());
    let bases: Vec<_> = (0..clients.len()).map(|n| deployment.base(n)).collect();

    deployment.nginx[0].kill();
    let stopped = Instant::now();
    let resume = clients.iter_mut().zip(&bases).enumerate().map(async |(n, (client, base))| {
        let closed = client.wait_for_disconnect().await;
        assert!(!closed.contains("system-shutdown"), "the session must stay resumable: {closed}");
        // Half of the clients wait 1.5 s, the shortest reconnection delay of Jitsi's client. The other half reconnect
        // immediately, before the failure is detected.
        sleep(Duration::from_millis(if n % 4 < 2 { 1_500 } else { 0 })).await;
        client.resume(base, 0).await.expect("the first attempt resumes the session");
    });
    let restart = async {
        deployment.cluster.proxy(0).until_state("a", "down").await;
        sleep_until(stopped + Duration::from_secs(2)).await;
        deployment.nginx[0].restart();
        stopped.elapsed()
    };
    let (_, outage) = tokio::join!(join_all(resume), restart);
    println!("nginx was stopped for {outage:?}; {} clients had resumed after {:?}", clients.len(), stopped.elapsed());

    write_to_all(&deployment.prosody, &clients, "after").await.unwrap();
    for client in &mut clients {
        assert_eq!((client.shard(), client.next_message().await.unwrap()), ("a".into(), "after".into()));
    }
    deployment.cluster.assert_no_conflicts_or_moves().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn rooms_of_a_killed_shard_reunite_after_the_grace_period() {
    let mut deployment = Deployment::start("anonymous").await;
    let mut conferences = Vec::new();
    for n in 0..24 {
        let conference =
            Conference::with_participants(&deployment.base(conferences.len()), &format!("killed{n}"), 2, 1).await;
        if conference.together().await == "a" {
            conferences.push(conference);
        }
        if conferences.len() == 4 {
            break;
        }
    }
    assert_eq!(conferences.len(), 4);

    let killed = Instant::now();
    deployment.nginx[0].kill();
    deployment.prosody[0].process.kill();
    for conference in &conferences {
        let disconnected = || conference.members.iter().all(|member| member.state().failure.is_some());
        wait_until(Duration::from_secs(30), disconnected).await;
        assert_eq!(conference.together().await, "b");
        assert!(killed.elapsed() >= GRACE, "a room moved after {:?}", killed.elapsed());
    }
    println!("all participants were together again after {:?}", killed.elapsed());
    for conference in &conferences {
        conference.exchange_messages("after").await;
    }
}

/// Resuming cannot succeed on another shard, so the stream error tells the client to start a new session (RFC 7395
/// §3.5).
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_of_a_moved_room_gets_a_stream_error() {
    let deployment = Deployment::start("anybody").await;
    let mut client = ResumableClient::log_in(&deployment.base(0), 0).await.unwrap();
    let other = if client.shard() == "a" { "b" } else { "a" };
    assert_eq!(deployment.cluster.proxy(1).put(&client.room, other).await.status, 200);
    for expected in ["<system-shutdown ", "<close ", "Restart"] {
        let received = client.wait_for_disconnect().await;
        assert!(received.contains(expected), "{received}");
    }
}

#[tokio::test]
async fn tunnel_of_another_protocol_gets_no_stream_error() {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::start(&fixed(&shards)).await;
    let mut tunnel = proxy.tunnel("standup").await;
    let other = if tunnel.shard_name().await == "a" { "b" } else { "a" };
    assert_eq!(proxy.put("standup", other).await.status, 200);
    let last = tunnel.next().await.unwrap().unwrap();
    assert!(last.is_close(), "{last:?}");
}
