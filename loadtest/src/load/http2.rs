//! Sends requests over HTTP/2 with TLS, in a closed loop.

use std::{cell::RefCell, net::SocketAddr, sync::Arc};

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use h2::client::{Builder, SendRequest};
use hyper::{HeaderMap, Request, header::HeaderValue};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustls::ClientConfig;
use testkit::{http::Shards, stub::SHARD_HEADER};

use super::{
    Placements, RequestPlan, Watch, check_files, on_thread, request_target,
    tasks::{self, IdlePlan, with_timeout},
    tls,
};
use crate::{
    result::{IdleRun, Mode, RequestRun},
    runtime::one_thread,
};

pub(super) const ALPN: &[u8] = b"h2";
/// Flow control windows of a stream and of a connection, as in Chromium.
const STREAM_WINDOW: u32 = 6 << 20;
const CONNECTION_WINDOW: u32 = 15 << 20;

/// State shared by the connections of a run.
struct Generator<'p> {
    plan: &'p RequestPlan,
    tls: Arc<ClientConfig>,
    rng: RefCell<StdRng>,
    shards: RefCell<Shards>,
    placements: RefCell<Placements>,
}

/// Runs the plan. A failed request counts as an error and reduces the number of concurrent streams by one.
pub(super) async fn requests(plan: &RequestPlan, watch: &Watch) -> anyhow::Result<RequestRun> {
    let generator = Generator::new(plan)?;
    let connections = tasks::open_all(plan.connections, plan.pace.timeout, &async || generator.connect().await).await;
    let connections = connections.context(plan.target)?;
    watch.set_opened(connections.len() as u64);
    let mut streams: Vec<_> = connections.into_iter().flat_map(|sender| vec![sender; plan.streams]).collect();

    let in_flight = streams.len();
    let pin_rooms = async |(first, sender): (usize, &mut SendRequest<Bytes>)| {
        for room in (first..plan.rooms).step_by(in_flight) {
            with_timeout(plan.pace.timeout, generator.request(sender, room)).await?;
        }
        anyhow::Ok(())
    };
    try_join_all(streams.iter_mut().enumerate().map(pin_rooms)).await.context(plan.target)?;

    let request = async |sender: &mut SendRequest<Bytes>| generator.request(sender, generator.random_room()).await;
    let wrong_shard = || generator.placements.borrow().wrong;
    let (measured, errors) = tasks::closed_loop(streams, &plan.pace, watch, request, wrong_shard).await;
    Ok(RequestRun { mode: Mode::ClosedLoop { in_flight }, ..measured.into_request_run(plan, errors, wrong_shard()) })
}

/// Measures the memory of connections that are idle after `plan.streams` concurrent requests.
pub(crate) async fn idle(plan: RequestPlan, idle: IdlePlan) -> anyhow::Result<IdleRun> {
    check_files(idle.connections + tasks::WARM_CONNECTIONS)?;
    on_thread("idle", &Arc::default(), move |_| {
        let generator = Generator::new(&plan)?;
        // The connections take turns, so that the peak memory of their requests does not count as theirs.
        let turn = tokio::sync::Mutex::new(());
        let request = async |sender: &mut SendRequest<Bytes>| {
            let (_turn, mut streams) = (turn.lock().await, vec![sender.clone(); plan.streams]);
            try_join_all(streams.iter_mut().map(|one| generator.request(one, generator.random_room()))).await.map(drop)
        };
        one_thread()?.block_on(tasks::idle(plan.target, idle, async || generator.connect().await, request))
    })
    .await
}

impl<'p> Generator<'p> {
    fn new(plan: &'p RequestPlan) -> anyhow::Result<Self> {
        let mut tls = tls::client_config(plan.certificate.as_deref().context("HTTP/2 needs a certificate")?)?;
        tls.alpn_protocols = vec![ALPN.to_vec()];
        let (rng, placements) = (StdRng::seed_from_u64(plan.seed).into(), Placements::new(plan.rooms).into());
        Ok(Self { plan, tls: Arc::new(tls), rng, shards: RefCell::default(), placements })
    }

    fn random_room(&self) -> usize {
        self.rng.borrow_mut().random_range(0..self.plan.rooms)
    }

    async fn connect(&self) -> anyhow::Result<SendRequest<Bytes>> {
        connect(self.plan.target, &self.tls).await
    }

    /// Sends a request, and records the shard that responds.
    async fn request(&self, connection: &mut SendRequest<Bytes>, room: usize) -> anyhow::Result<()> {
        let url = format!("https://{}{}", self.plan.target, request_target(self.plan, room));
        let shard = get(connection, url, self.plan.answer).await?;

        let shard = self.shards.borrow_mut().id(shard.as_bytes()).context("too many shards")?;
        self.placements.borrow_mut().record(room, shard);
        Ok(())
    }
}

pub(super) async fn connect(target: SocketAddr, tls: &Arc<ClientConfig>) -> anyhow::Result<SendRequest<Bytes>> {
    let stream = tasks::connect(target, tls).await?;
    ensure!(stream.get_ref().1.alpn_protocol() == Some(ALPN), "the server does not offer HTTP/2");

    let mut builder = Builder::new();
    builder.initial_window_size(STREAM_WINDOW).initial_connection_window_size(CONNECTION_WINDOW);
    let (sender, connection) = builder.handshake(stream).await?;

    // A connection error also fails the connection's next request, which reports it.
    tokio::spawn(connection);
    Ok(sender)
}

/// Sends a request, checks the status and the body length of the response, and returns the name of its stub shard.
pub(super) async fn get(
    connection: &mut SendRequest<Bytes>,
    url: String,
    expected_bytes: Option<usize>,
) -> anyhow::Result<HeaderValue> {
    let mut length = 0;
    let mut headers = send(connection, Request::get(url).body(())?, |data| length += data.len()).await?;

    ensure!(expected_bytes.is_none_or(|expected| expected == length), "unexpected body of {length} bytes");
    headers.remove(SHARD_HEADER).context("the response is not from a stub shard")
}

/// Sends a request, checks the status of the response, passes its body to `receive`, and returns its headers.
pub(crate) async fn send(
    connection: &mut SendRequest<Bytes>,
    request: Request<()>,
    mut receive: impl FnMut(&[u8]),
) -> anyhow::Result<HeaderMap> {
    std::future::poll_fn(|context| connection.poll_ready(context)).await?;
    let (head, mut body) = connection.send_request(request, true)?.0.await?.into_parts();
    ensure!(head.status.is_success(), "expected a 2xx response, got status {}", head.status);

    while let Some(data) = body.data().await.transpose()? {
        body.flow_control().release_capacity(data.len())?;
        receive(&data);
    }
    Ok(head.headers)
}
