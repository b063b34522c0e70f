//! Both ends of the link between a process that has handed over and the serving process.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::Arc,
    time::Duration,
};

use proxy_base::liveness::TASKS;
use proxy_http::ProxyState;
use proxy_routing::{
    routing::{
        Routing,
        decider::{PendingQuery, Query, QueryResult, Reply},
    },
    shards::activity::SlowShards,
    tunnel_registry::older::{HeldRoom, RemoteClose},
};
use router_core::{
    room::RoomKey,
    shard::{ShardId, ShardName},
};
use tokio::{
    net::{UnixStream, unix::OwnedWriteHalf},
    sync::{mpsc, oneshot},
    time::MissedTickBehavior,
};

use super::wire::{self, Frame, Message};

/// Interval between the old process's tunnel reports, which keep pins alive in the serving process.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of rooms in one report message.
const ROOMS_PER_MESSAGE: usize = 1_000;
/// Capacity of the query queue and of the frame queue.
const QUEUE_CAPACITY: usize = 256;
/// Maximum number of concurrent queries from one old process. Further queries wait.
const MAX_CONCURRENT_QUERIES: usize = 1_024;

/// Runs the serving process's end of the link: tracks the old process's tunnels, responds to its queries and forwards
/// close commands. Returns when the old process exits or has to reconnect to this process's successor.
pub(super) async fn serve_old(stream: UnixStream, pid: i32, shared: Arc<ProxyState>) {
    let older = &shared.tunnels.old_processes;
    let (closing, to_close) = mpsc::unbounded_channel();
    let process = older.register(pid, closing);

    let (replies, reply_rx) = mpsc::unbounded_channel();
    let (mut from, to) = stream.into_split();
    let writing = tokio::spawn(write(to, reply_rx, to_close));
    let _ = replies.send(Message::TakesUpdates);

    let permits = Arc::new(tokio::sync::Semaphore::new(MAX_CONCURRENT_QUERIES));
    let reading = async {
        loop {
            match wire::receive(&mut from).await {
                Ok(Frame::Message(Message::Held(rooms))) => {
                    older.apply_report(process, rooms, &shared.routing.router, shared.routing.clock.now());
                }
                Ok(Frame::Message(Message::Ask { ticket, question, preference })) => {
                    let permit = Arc::clone(&permits).acquire_owned().await;
                    let shared = Arc::clone(&shared);
                    let replies = replies.clone();
                    tokio::spawn(async move {
                        let _permit = permit;
                        let answer = shared.routing.handle_query(question, preference).await;
                        let _ = replies.send(Message::Answer { ticket, answer });
                    });
                }
                Ok(Frame::Message(Message::Session(session))) => {
                    shared.routing.sessions.publish_sealed(session, shared.routing.cluster.as_ref());
                }
                Ok(Frame::Message(Message::Responding(names))) => {
                    let shards = shared.routing.router.shards();
                    for shard in names.iter().filter_map(|name| shards.by_name(name.as_str())) {
                        shared.routing.metrics.shard(shard.id).record_prosody_response();
                    }
                }
                Ok(_) => return Err(io::Error::other("unexpected message, expected a tunnel report or a query")),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    };

    tokio::select! {
        ended = TASKS.run("upgrade link", reading) => match ended.unwrap_or_else(|| Err(io::Error::other("task panicked"))) {
            Ok(()) => tracing::info!(pid, "an old process exited"),
            Err(error) => tracing::warn!(pid, %error, "the link to an old process failed"),
        },
        () = older.released() => {}
    }

    writing.abort();
    older.unregister(process, &shared.routing.router, shared.routing.clock.now());
}

async fn write(
    mut to: OwnedWriteHalf,
    mut replies: mpsc::UnboundedReceiver<Message>,
    mut to_close: mpsc::UnboundedReceiver<RemoteClose>,
) {
    loop {
        let message = tokio::select! {
            Some(answer) = replies.recv() => answer,
            Some(request) = to_close.recv() => request.into(),
            else => return,
        };
        if wire::send(&mut to, &message).await.is_err() {
            return;
        }
    }
}

/// Runs the old process's end: reports its tunnels, sends queries and executes close commands. Returns when the serving
/// process exits, or closes the link after handing over itself.
pub(crate) async fn follow_new(stream: UnixStream, shared: &ProxyState) -> io::Result<()> {
    let (mut from, mut to) = stream.into_split();

    // Reading a frame is not cancel-safe, so it runs in its own task.
    let (frames, mut frame_rx) = mpsc::channel(QUEUE_CAPACITY);
    let reading = tokio::spawn(async move {
        loop {
            let frame = wire::receive(&mut from).await;
            let failed = frame.is_err();
            if frames.send(frame).await.is_err() || failed {
                return;
            }
        }
    });

    let (queries, mut query_rx) = mpsc::channel::<PendingQuery>(QUEUE_CAPACITY);
    let mut waiting: HashMap<u64, oneshot::Sender<QueryResult>> = HashMap::new();
    let mut tickets = 0;
    let mut reported = BTreeMap::new();
    let mut sessions = shared.routing.sessions.subscribe();
    let mut slow_shards = SlowShards::default();
    let mut tick = tokio::time::interval(REPORT_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

    report(shared, &mut reported, &mut to).await?;
    shared.routing.decider.follow(queries);

    let result = loop {
        tokio::select! {
            Some((question, preference, answer)) = query_rx.recv() => {
                tickets += 1;
                waiting.retain(|_, answer| !answer.is_closed());
                waiting.insert(tickets, answer);
                if let Err(error) = wire::send(&mut to, &Message::Ask { ticket: tickets, question, preference }).await {
                    break Err(error);
                }
            }
            Some(session) = sessions.recv() => {
                if let Err(error) = wire::send(&mut to, &Message::Session(session)).await {
                    break Err(error);
                }
            }
            frame = frame_rx.recv() => match frame {
                Some(Ok(Frame::Message(Message::TakesUpdates))) => {}
                Some(Ok(Frame::Message(Message::Answer { ticket, answer }))) => {
                    if let Some(reply_tx) = waiting.remove(&ticket) {
                        let _ = reply_tx.send(answer);
                    }
                }
                Some(Ok(Frame::Message(Message::CloseRoom { key, shards }))) => {
                    tokio::spawn(close_room(Arc::clone(&shared.routing), key, shards));
                }
                Some(Ok(Frame::Message(Message::CloseShard(shard)))) => {
                    if let Some(shard) = shared.routing.router.shards().by_name(shard.as_str()) {
                        shared.tunnels.close_shard(shard.id);
                    }
                }
                Some(Ok(_)) => break Err(io::Error::other("unexpected message, expected a reply or a close command")),
                Some(Err(error)) => break Err(error),
                None => break Ok(()),
            },
            _ = tick.tick() => {
                let responding = slow_shards.responding(&shared.routing.router, &shared.routing.metrics);
                if !responding.is_empty()
                    && let Err(error) = wire::send(&mut to, &Message::Responding(responding)).await
                {
                    break Err(error);
                }

                if let Err(error) = report(shared, &mut reported, &mut to).await {
                    break Err(error);
                }
            }
        }
    };

    shared.routing.decider.search();
    reading.abort();
    result
}

/// Closes a room's tunnels to `shards`. The local pin is updated first, so that the tunnels can tell their clients whether
/// the room has moved.
async fn close_room(routing: Arc<Routing>, key: RoomKey, shards: Vec<ShardName>) {
    if let Reply::QueryResult(Ok(current)) = routing.decider.query(Query::Preview(key), None).await {
        // Pinning fails if this process does not know the room's new shard. The clients then learn of the move when
        // they try to resume.
        let _ = routing.router.pin(key, &current, routing.clock.now());
    }

    let set = routing.router.shards();
    for shard in shards.iter().filter_map(|shard| set.by_name(shard.as_str())) {
        routing.tunnels.close_room_on(key, shard.id);
    }
}

type Reported = BTreeMap<(RoomKey, ShardId), u32>;

/// Sends the tunnel counts that have changed since the last report.
async fn report(shared: &ProxyState, reported: &mut Reported, to: &mut OwnedWriteHalf) -> io::Result<()> {
    let mut held = shared.tunnels.counts_by_room();
    let gone = reported.keys().filter(|at| !held.contains_key(*at)).copied().collect::<Vec<_>>();
    held.retain(|at, (tunnels, _)| reported.get(at) != Some(&*tunnels));

    let set = shared.routing.router.shards();
    let mut rooms = Vec::new();
    let changed = gone.into_iter().map(|at| (at, (0, None))).chain(held);
    for ((key, shard), (tunnels, name)) in changed {
        match tunnels {
            0 => _ = reported.remove(&(key, shard)),
            _ => _ = reported.insert((key, shard), tunnels),
        }
        if let Some(shard) = set.name(shard) {
            rooms.push(HeldRoom { key, shard: shard.clone(), tunnels, name });
        }
    }

    for part in rooms.chunks(ROOMS_PER_MESSAGE) {
        wire::send(to, &Message::Held(part.to_vec())).await?;
    }
    Ok(())
}
