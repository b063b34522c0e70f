use std::{net::Ipv4Addr, sync::Mutex};

use proxy_config::{HttpProbe, ProbeTiming, TcpProbe};
use router_core::{
    registry::{Registry, RegistrySettings, ShardEvent},
    shard::{ShardSpec, ShardState},
    time::Timestamp,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
};

use super::*;
use crate::fixtures;

const NONE: Probes = Probes { tcp: None, http: None, agent: None, grace: Duration::ZERO };

/// Timeout that no passing test reaches.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Reads until the end of the request head or of the connection.
async fn request(stream: &mut TcpStream) -> String {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") && stream.read_buf(&mut request).await.is_ok_and(|read| read > 0) {}
    String::from_utf8(request).unwrap()
}

/// Starts a server that sends `text` on every connection. If `text` is an HTTP response, it reads the request first.
async fn serve_text(text: impl Into<String>) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let (address, text) = (listener.local_addr().unwrap(), text.into());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let text = text.clone();
            tokio::spawn(async move {
                if text.starts_with("HTTP") {
                    request(&mut stream).await;
                }
                let _ = stream.write_all(text.as_bytes()).await;
            });
        }
    });
    address
}

/// Returns an address that refuses connections. A bound socket that never listens reserves the port.
fn closed_port() -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    std::mem::forget(socket);
    address
}

fn tcp(timing: ProbeTiming) -> TcpProbe {
    TcpProbe { timing, port: None }
}

fn timing() -> ProbeTiming {
    ProbeTiming { interval: Duration::from_millis(40), timeout: Duration::from_secs(5), rise: 2, fall: 3, fast: false }
}

fn http() -> HttpProbe {
    HttpProbe {
        timing: timing(),
        port: None,
        path: "/about/health".into(),
        host: None,
        expect: vec![(200, 399)],
        may_lack: false,
    }
}

/// Runs one health check and returns `ok` or the kind of error.
async fn check_once(check: Check, addresses: &[SocketAddr]) -> &'static str {
    let (connector, shard) = (Connector::default(), fixtures::name("web-0"));
    // The agent check connects to the shard's IP address on the agent port.
    let agent = matches!(check, Check::Agent(_)).then(|| addresses[0].port());
    let mut runner = Runner::new(&shard, &check);
    let probe = runner.run(&connector, addresses, agent);
    timeout_at(Instant::now() + WAIT_TIMEOUT, probe).await.unwrap().map_or_else(|error| error.kind(), |_| "ok")
}

#[tokio::test]
async fn responses_are_classified() {
    let web = |expect: &[(u16, u16)]| Check::Http(Arc::new(HttpProbe { expect: expect.into(), ..http() }));
    let (usual, http) = ([(200, 399)], "HTTP/1.1 200 OK\r\n");
    for (check, response, outcome) in [
        (Check::Tcp(tcp(timing())), String::new(), "ok"),
        (web(&usual), "HTTP/1.1 204 No Content\r\n\r\n".into(), "ok"),
        (web(&usual), "HTTP/1.1 503 Service Unavailable\r\n\r\n".into(), "status"),
        (web(&[(200, 200), (503, 503)]), "HTTP/1.1 503 Service Unavailable\r\n\r\n".into(), "ok"),
        (web(&usual), "HTTP is not what this is\r\n\r\n".into(), "not_http"),
        (web(&usual), format!("{http}Server:"), "closed"),
        (web(&usual), format!("{http}{}", "X-Filler: aaaaaaaaaaaaa\r\n".repeat(10_000)), "too_long"),
        // The format that signal-sidecar sends.
        (Check::Agent(timing()), "up ready 100%\n".into(), "ok"),
        (Check::Agent(timing()), "down drain 0%\r\nmore".into(), "ok"),
        // An unterminated line is rejected, because the weight could be a truncated 100.
        (Check::Agent(timing()), "up weight:1".into(), "closed"),
        (Check::Agent(timing()), String::new(), "closed"),
        (Check::Agent(timing()), "400 Bad Request\r\n".into(), "malformed"),
        (Check::Agent(timing()), "u".repeat(100_000), "too_long"),
    ] {
        let beginning = response.chars().take(60).collect::<String>();
        assert_eq!(check_once(check, &[serve_text(response).await]).await, outcome, "{beginning}");
    }
    assert_eq!(check_once(Check::Agent(timing()), &[closed_port()]).await, "connect");
    assert_eq!(check_once(Check::Tcp(tcp(timing())), &[closed_port()]).await, "connect");
    assert_eq!(
        check_once(Check::Tcp(tcp(timing())), &[closed_port(), serve_text("").await]).await,
        "ok",
        "one address is enough"
    );
}

#[tokio::test]
async fn default_check_distinguishes_a_rejected_host_from_a_dead_target() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let web_server = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if !request(&mut stream).await.starts_with("GET /") {
                stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
            }
        }
    });
    let forwarder = serve_text("").await;

    let shard = fixtures::name("web-0");
    for (address, host, passes) in [(web_server, None, true), (web_server, Some("a"), false), (forwarder, None, false)]
    {
        let check = Check::Http(Arc::new(HttpProbe { may_lack: true, host: host.map(Into::into), ..http() }));
        let error = Runner::new(&shard, &check).run(&Connector::default(), &[address], None).await.err().unwrap();
        assert_eq!(check.tolerates(&error), passes, "{host:?}: {error}");
        assert_eq!(error.kind() == "unknown_host", passes, "{host:?}: {error}");
    }
}

#[tokio::test]
async fn http_check_sends_configured_request_and_times_out() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let addresses = [listener.local_addr().unwrap()];
    for (host, named) in [(None, "web-0"), (Some("meet.test".to_owned()), "meet.test")] {
        let short_timeout = ProbeTiming { timeout: Duration::from_secs(2), ..timing() };
        let check = Check::Http(Arc::new(HttpProbe { host, timing: short_timeout, ..http() }));
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let request = request(&mut stream).await;
            // Trickling bytes must not extend the timeout.
            while stream.write_all(b"\n").await.is_ok() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            request
        };
        let (outcome, request) = tokio::join!(check_once(check, &addresses), server);
        let expected = format!("GET /about/health HTTP/1.1\r\nHost: {named}\r\nUser-Agent: roompin-probe\r\n");
        assert!(request.starts_with(&expected), "{request}");
        assert_eq!(outcome, "timeout");
    }
}

/// Runs a check while a server handles one request on `stream`, or on a new connection if there is none.
async fn check_with_response(
    runner: &mut Runner<'_>,
    listener: &TcpListener,
    stream: &mut Option<TcpStream>,
    response: &str,
) -> &'static str {
    let server = async {
        let stream = match stream {
            Some(stream) => stream,
            None => stream.insert(listener.accept().await.unwrap().0),
        };
        assert!(request(stream).await.starts_with("GET "));
        stream.write_all(response.as_bytes()).await.unwrap();
    };

    let (connector, addresses) = (Connector::default(), [listener.local_addr().unwrap()]);
    let both = async { tokio::join!(runner.run(&connector, &addresses, None), server) };
    let (result, ()) = timeout_at(Instant::now() + WAIT_TIMEOUT, both).await.unwrap();
    result.map_or_else(|error| error.kind(), |_| "ok")
}

#[tokio::test]
async fn http_check_reuses_its_connection_only_after_a_complete_response() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let (shard, check) = (fixtures::name("web-0"), Check::Http(Arc::new(http())));
    let mut runner = Runner::new(&shard, &check);
    let mut stream = None;
    let mut abandoned = Vec::new();

    for (response, outcome, is_reused) in [
        ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", "ok", true),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", "ok", true),
        ("HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n", "status", true),
        ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok", "ok", false),
        ("HTTP/1.1 200 OK\r\n\r\n", "ok", false),
        ("HTTP/1.1 204 No Content\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", "ok", false),
        ("HTTP/1.1 204 No Content\r\n\r\n", "ok", true),
    ] {
        assert_eq!(check_with_response(&mut runner, &listener, &mut stream, response).await, outcome, "{response}");
        abandoned.extend(stream.take_if(|_| !is_reused));
    }

    // A web server closes its idle connections when it reloads, which is no failure.
    stream = None;
    assert_eq!(check_with_response(&mut runner, &listener, &mut stream, "HTTP/1.1 200 OK\r\n\r\n").await, "ok");
}

/// A completed health check, with the kind of its error.
type CheckRecord = (ShardName, ProbeKind, Option<&'static str>);

/// A registry, its published shard set, and the health checks that run on that set.
struct Fixture {
    registry: Registry,
    set: watch::Sender<Arc<ShardSet>>,
    inputs: mpsc::Receiver<ShardInput>,
    probes: ProberHandle,
    seen: Arc<Mutex<Vec<CheckRecord>>>,
    changes: Vec<ShardEvent>,
    failure_reports: FailureReports,
}

impl Fixture {
    fn start(config: &Probes, shards: Vec<ShardSpec>) -> Self {
        let mut registry = Registry::new(RegistrySettings::default());
        registry.handle(fixtures::listed(shards), Timestamp(0));
        let (set, follow) = watch::channel(registry.view());
        let (sender, inputs) = mpsc::channel(16);
        let seen = Arc::new(Mutex::new(Vec::new()));
        let sink = seen.clone();
        let events: ProbeEvents = Arc::new(move |event| {
            sink.lock().unwrap().push((event.shard, event.kind, event.result.err().map(|error| error.kind())));
        });
        let failure_reports = FailureReports::default();
        let probes = Prober::spawn(
            config,
            follow,
            sender,
            events,
            (failure_reports.clone(), Activity::default()),
            Connector::default(),
        );
        Self { registry, set, inputs, probes, seen, changes: Vec::new(), failure_reports }
    }

    async fn until(&mut self, what: &str, mut done: impl FnMut(&Self) -> bool) {
        let end = Instant::now() + WAIT_TIMEOUT;
        while !done(self) {
            let input = timeout_at(end, self.inputs.recv()).await;
            let input = input.unwrap_or_else(|_| panic!("{what}: {:?}", self.changes)).unwrap();
            self.apply(input);
        }
    }

    fn apply(&mut self, input: ShardInput) {
        self.changes.extend(self.registry.handle(input, Timestamp(1)));
        self.set.send_replace(self.registry.view());
    }

    fn state(&self, shard: &str) -> ShardState {
        self.set.borrow().by_name(shard).unwrap().state
    }

    fn seen(&self, kind: ProbeKind, result: Option<&str>) -> usize {
        self.seen.lock().unwrap().iter().filter(|(_, k, r)| *k == kind && r.as_deref() == result).count()
    }
}

/// Makes measured times independent of the machine's load. The clock advances in small steps, because it would
/// otherwise jump to a check's timeout while the check waits for its socket.
fn simulate_time() {
    tokio::time::pause();
    tokio::spawn(async {
        loop {
            tokio::task::spawn_blocking(std::thread::yield_now).await.unwrap();
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
}

fn spec(shard: &str, address: SocketAddr) -> ShardSpec {
    ShardSpec { addresses: vec![address], ..fixtures::shard(shard) }
}

/// Marking a new shard as down takes `fall` failures, so its first checks are fast. After a reload they are not.
#[tokio::test]
async fn new_shard_is_checked_at_the_fast_interval() {
    simulate_time();
    let slow = ProbeTiming { interval: Duration::from_secs(5), ..timing() };
    let config = Probes { tcp: Some(tcp(slow.clone())), ..NONE };
    let started = Instant::now();
    let mut fixture = Fixture::start(&config, vec![spec("dead", closed_port())]);
    fixture.until("down", |fixture| fixture.state("dead") == ShardState::Down).await;
    assert!(started.elapsed() < slow.interval * 9 / 5, "{:?}", started.elapsed());
    let http = HttpProbe { timing: slow.clone(), ..http() };
    fixture.probes.replace(&Probes { http: Some(http), ..NONE });
    let replaced = Instant::now();
    fixture.until("a second probe", |fixture| fixture.seen(ProbeKind::Http, Some("connect")) >= 2).await;
    assert!(replaced.elapsed() > slow.interval / 2, "{:?}", replaced.elapsed());
}

/// Without failure reports, a failure would go undetected until the next scheduled check.
#[tokio::test]
async fn first_failure_report_checks_immediately_and_later_ones_are_throttled() {
    simulate_time();
    let timing = ProbeTiming { interval: Duration::from_secs(8), fall: 1, fast: true, ..timing() };
    let quick = timing.interval.mul_f64(FAST_INTERVAL_FRACTION);
    let config = Probes { tcp: Some(tcp(timing)), ..NONE };
    let mut fixture = Fixture::start(&config, vec![spec("web-0", serve_text("").await)]);
    fixture.until("a probe", |fixture| fixture.seen(ProbeKind::Tcp, None) == 1).await;
    let (id, reported_at) = (fixture.set.borrow().by_name("web-0").unwrap().id, Instant::now());
    for probes in [2, 3] {
        fixture.failure_reports.report(id);
        fixture.until("another probe", |fixture| fixture.seen(ProbeKind::Tcp, None) == probes).await;
        assert_eq!(reported_at.elapsed() < quick * 3 / 4, probes == 2, "{:?}", reported_at.elapsed());
    }
}

#[tokio::test]
async fn checks_follow_shard_changes() {
    let web = serve_text("").await;
    let config = Probes { tcp: Some(tcp(timing())), ..NONE };
    let mut fixture = Fixture::start(&config, vec![spec("old", web)]);
    fixture.until("first", |fixture| fixture.seen(ProbeKind::Tcp, None) >= 1).await;
    fixture.apply(fixtures::listed(vec![spec("new", web)]));
    assert!(fixture.set.borrow().by_name("old").is_none());
    // Wait for any check that is still in flight.
    tokio::time::sleep(Duration::from_millis(200)).await;
    fixture.seen.lock().unwrap().clear();
    fixture.until("the new one", |fixture| fixture.seen(ProbeKind::Tcp, None) >= 3).await;
    assert!(fixture.seen.lock().unwrap().iter().all(|(shard, ..)| shard.as_str() == "new"));

    // A changed address of the same shard is picked up without a restart.
    fixture.apply(fixtures::listed(vec![spec("new", closed_port())]));
    fixture.until("failures", |fixture| fixture.seen(ProbeKind::Tcp, Some("connect")) >= 1).await;
}

impl ProbeError {
    /// Returns a short name for the kind of failure.
    fn kind(&self) -> &'static str {
        match self {
            Self::Unreachable(_) | Self::Timeout(_) => "timeout",
            Self::Connect(_) => "connect",
            Self::Io(_) => "io",
            Self::Closed => "closed",
            Self::UnknownHost => "unknown_host",
            Self::TooLong(_) => "too_long",
            Self::NotHttp(_) => "not_http",
            Self::Status(_) => "status",
            Self::Agent(_) => "malformed",
        }
    }
}
