//! Every request that a browser makes for a room reaches the same shard, whichever replica receives it.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use testkit::stub::SHARD_HEADER;

use crate::support::{Tunnel, cluster::TestCluster, fixed_with, proxy::client, until};

/// Simulated browsers that send each request to a random replica.
struct Browsers<'a> {
    cluster: &'a TestCluster,
    http: reqwest::Client,
    rng: StdRng,
}

impl<'a> Browsers<'a> {
    fn new(cluster: &'a TestCluster) -> Self {
        Self { cluster, http: client(), rng: StdRng::seed_from_u64(7) }
    }

    fn front(&mut self) -> std::net::SocketAddr {
        self.cluster.proxy(self.rng.random_range(0..self.cluster.replicas.len())).front()
    }

    /// Sends a request and returns the responding shard and the body. `page` is the path used in the `Referer` header.
    async fn request(&mut self, method: &str, path: &str, page: Option<&str>, body: &str) -> (String, String) {
        let front = self.front();
        let mut request = self.http.request(method.parse().unwrap(), format!("http://{front}{path}"));
        if let Some(page) = page {
            request = request.header("referer", format!("https://meet.example{page}"));
        }
        let response = request.body(body.to_owned()).send().await.unwrap();
        assert_eq!(response.status(), 200, "{method} {path}");
        (response.headers()[SHARD_HEADER].to_str().unwrap().to_owned(), response.text().await.unwrap())
    }

    async fn get(&mut self, path: &str, page: Option<&str>) -> String {
        self.request("GET", path, page, "").await.0
    }

    async fn tunnel(&mut self, path: &str) -> String {
        let mut tunnel = Tunnel::open(self.front(), path).await;
        let shard = tunnel.shard_name().await;
        tunnel.leave().await;
        shard
    }

    /// Generates a random room name as a user might type it.
    fn name(&mut self) -> String {
        let letters: Vec<_> = "abcxyzABCXYZ0189.-_ äÖé\u{301}ßЖя会议".chars().collect();
        let inner = |rng: &mut StdRng| letters[rng.random_range(0..letters.len())];
        let name: String = (0..self.rng.random_range(1..12)).map(|_| inner(&mut self.rng)).collect();
        // The numeric suffix makes names unique and prevents a trailing space, which browsers would trim.
        format!("r{name}{}", self.rng.random::<u32>())
    }

    /// Encodes a room name for a query string, with an encoding chosen at random from those that clients use.
    fn spelling(&mut self, name: &str) -> String {
        let name = match self.rng.random_range(0..3) {
            0 => name.to_lowercase(),
            _ => name.to_owned(),
        };
        let once = encoded(&name);
        if self.rng.random() { encoded(&once) } else { once }
    }
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Uses random rooms and tenants, and requests the page, static files, BOSH, WebSocket, `config.js` and
/// `conference-request` in random order.
#[tokio::test]
async fn all_requests_for_a_room_reach_one_shard() {
    for replicas in 1..=5 {
        let cluster = TestCluster::with_more(3, replicas, "claim_timeout: 2s, ", "").await;
        let mut browsers = Browsers::new(&cluster);
        for rooms in 1..=40 {
            let (name, tenant) = (browsers.name(), if browsers.rng.random() { browsers.name() } else { String::new() });
            let tenant_path = if tenant.is_empty() { String::new() } else { format!("/{}", encoded(&tenant)) };
            // Path segments before the tenant are ignored.
            let path_prefix =
                ["", "/2020", "/a/b"][browsers.rng.random_range(0..if tenant.is_empty() { 1 } else { 3 })];
            let page = format!("{path_prefix}{tenant_path}/{}", encoded(&name));
            let expected_shard = browsers.get(&page, None).await;
            let mut kinds: Vec<_> = (0..7).collect();
            kinds.shuffle(&mut browsers.rng);
            for kind in kinds {
                let room = browsers.spelling(&name);
                let actual = match kind {
                    0 => browsers.get(&page, None).await,
                    1 => browsers.get("/libs/app.bundle.min.js?v=11146", Some(&page)).await,
                    2 => browsers.get(&format!("{tenant_path}/static/x.css"), Some(&page)).await,
                    3 => {
                        browsers
                            .request("POST", &format!("{tenant_path}/http-bind?room={room}"), None, "<body/>")
                            .await
                            .0
                    }
                    4 => browsers.tunnel(&format!("{tenant_path}/xmpp-websocket?room={room}")).await,
                    5 => browsers.get(&format!("{tenant_path}/config.js?room={room}"), None).await,
                    _ => {
                        browsers
                            .request("POST", &format!("{tenant_path}/conference-request/v1?room={room}"), None, "{}")
                            .await
                            .0
                    }
                };
                assert_eq!(actual, expected_shard, "{replicas} replicas, request {kind} of {page}");
            }

            // A page creates no pin, and its shard is announced asynchronously. Until that announcement arrives, a
            // replica chooses the same shard only if it counts the same rooms.
            let pins = (rooms * replicas) as f64;
            until("all replicas have the pin", async || cluster.sum("roompin_table_entries", "").await == pins).await;
        }
        assert_eq!(cluster.sum("roompin_conflicts_total", "").await, 0.0);
    }
}

/// Replicas in two regions share the same shards. A new room is placed in the region of the replica that received the
/// request, even if the other replica owns the room. The room stays in that region when clients join through the other
/// replica.
#[tokio::test]
async fn new_room_is_placed_in_the_region_of_the_receiving_replica() {
    let mut cluster = TestCluster::new(4).await;
    let shards = fixed_with(&cluster.shards, |n| format!(", region: {}", ["eu", "us"][n % 2]));
    cluster
        .start_replicas(2, |n, config| {
            config.shards.clone_from(&shards);
            // Use a long timeout: a replica places the room itself if the owner does not respond in time.
            config.cluster = "claim_timeout: 2s, ";
            config.more = ["rooms: {prefer: {region: eu}}\n", "rooms: {prefer: {region: us}}\n"][n];
        })
        .await;
    for n in 0..40 {
        let (room, first) = (format!("room{n}"), n % 2);
        let expected_shard = cluster.proxy(first).visit(&room).await;
        assert!(
            [["s0", "s2"], ["s1", "s3"]][first].contains(&expected_shard.as_str()),
            "{room} of replica {first} is on {expected_shard}"
        );
        assert_eq!(cluster.proxy(1 - first).visit(&room).await, expected_shard, "{room}");
    }
    let owned = cluster.sum("roompin_claim_seconds_count", "outcome=\"owner\"").await;
    assert!(owned > 0.0, "some rooms are placed by the other replica");
    assert_eq!(cluster.sum("roompin_preferences_missed_total", "").await, 0.0);
    cluster.assert_no_conflicts_or_moves().await;
}

/// A BOSH session that names no room exists on only one shard. The Prosody of any other shard responds to its requests
/// with `item-not-found`, and the stubs imitate that.
#[tokio::test]
async fn bosh_session_without_room_stays_on_its_shard() {
    let cluster = TestCluster::of(4, 3).await;
    let mut browsers = Browsers::new(&cluster);
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..20 {
        let (expected_shard, opened) = browsers.request("POST", "/http-bind", None, "<body rid='1' to='x'/>").await;
        let sid = opened.split("sid='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap().to_owned();
        for rid in 2..6 {
            let body = format!("<body rid='{rid}' sid='{sid}'/>");
            let (actual, text) = browsers.request("POST", "/http-bind", None, &body).await;
            assert!(actual == expected_shard && !text.contains("item-not-found"), "{expected_shard}, {actual}: {text}");
        }
        seen.insert(expected_shard);
    }
    assert!(seen.len() > 1, "sessions are spread over the shards: {seen:?}");
}

/// Etherpad pads and bridges are routed by their own keys, not by the room.
#[tokio::test]
async fn pad_requests_reach_one_shard_and_bridge_requests_reach_the_bridge_shard() {
    let cluster = TestCluster::of(3, 2).await;
    let mut browsers = Browsers::new(&cluster);
    for pad in 0..20 {
        let page = format!("/etherpad/p/pad{pad}");
        let expected_shard = browsers.get(&page, Some("/standup")).await;
        for _ in 0..4 {
            let poll = format!("/etherpad/socket.io/?padId=pad{pad}&EIO=4&transport=polling&sid=x");
            assert_eq!(browsers.get(&poll, Some(&page)).await, expected_shard);
            assert_eq!(browsers.get("/etherpad/static/js/pad.js", Some(&page)).await, expected_shard);
        }
    }
    for n in 0..30 {
        let shard = format!("s{}", n % 3);
        assert_eq!(browsers.tunnel(&format!("/colibri-ws/jvb-{shard}-{n}/f00/ba7?pwd=x")).await, shard);
    }
}
