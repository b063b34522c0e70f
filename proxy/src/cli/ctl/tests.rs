//! Tests of the output formats, and of complete commands against a mock admin port.

use std::{
    ffi::OsString,
    io::{Read, Write},
    net::TcpListener,
    thread::{self, JoinHandle},
    time::Duration,
};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use testkit::repository::{read, released};

use super::{
    client::{Client, Target, percent_encode},
    drain, show,
};

fn parse<T: DeserializeOwned>(json: Value) -> T {
    serde_json::from_value(json).unwrap()
}

#[test]
fn table_columns_fit_their_content() {
    let shards = json!({"shards": [
        {"name": "alpha", "state": "ready", "rooms": 12, "tunnels": 3, "tunnels_in_cluster": 7, "weight": 10000,
         "addresses": ["10.0.0.1:80", "10.0.0.2:80"], "why": "no problem found"},
        {"name": "b", "state": "draining", "rooms": 0, "tunnels": 3, "weight": 1250, "why": "set to draining by an operator",
         "evacuating": true},
    ]});
    let expected = "\
SHARD  STATE     ROOMS  TUNNELS  WEIGHT  ADDRESSES                REASON
alpha  ready     12     7        100     10.0.0.1:80,10.0.0.2:80  no problem found
b      draining  0      3        12.5    -                        set to draining by an operator; it is being evacuated
";
    assert_eq!(show::shards(&parse(shards)), expected);
    assert_eq!(
        show::members(&parse(json!({"members": []}))),
        "no other replicas: there is no cluster section in the configuration\n"
    );
}

#[test]
fn control_characters_in_names_are_replaced() {
    let rooms = [
        json!({"key": "00", "name": "a\u{1b}]0;x\u{7}b\nc", "shard": "s", "tunnels": 1, "age_s": 7_300, "idle_s": 119, "expires_in_s": null}),
    ];
    let text = show::rooms(&rooms.map(parse), false);
    assert_eq!(text, "00   s      1        2h   119s  in-use   a%1B]0;x%07b%0Ac\n");
}

// Uses real sockets.
#[test]
fn no_response_carries_control_or_bidirectional_characters_to_the_terminal() {
    let text = "abc\u{202e}fed\u{9b}\u{1b}";
    let cases = [
        (&["rooms"][..], 200, json!({"rooms": [{"name": text}]})),
        (&["--json", "rooms"], 200, json!({"rooms": [{"name": text}]})),
        (&["explain", "x"], 200, json!({"name": text})),
        (&["events"], 200, json!({"events": [{"text": text}]})),
        (&["shards"], 200, json!({"shards": [{"why": text}]})),
        (&["unpin", "x"], 404, json!({"error": text})),
    ];

    for (arguments, status, body) in cases {
        let (_, out, err) = ctl(&port([(status, body)]).0, arguments);
        assert!((out + &err).contains("abc%E2%80%AEfed%C2%9B%1B"), "{arguments:?}");
    }
}

// Uses real sockets.
#[test]
fn name_in_a_url_is_not_sent_as_a_key() {
    let md5 = "d41d8cd98f00b204e9800998ecf8427e";

    for (room, slashes) in [(md5.to_owned(), "/"), (format!("https://meet.example/{md5}"), "//")] {
        let (port, requests) = port([(404, json!({}))]);
        ctl(&port, &["unpin", &room]);
        assert!(requests.join().unwrap()[0].starts_with(&format!("DELETE /v1/rooms{slashes}{md5} ")), "{room}");
    }
}

#[test]
fn explain_output_is_formatted() {
    let response = json!({
        "key": "k", "name": "ten/room", "goes_to": "alpha", "why": "pinned to alpha",
        "prefers": {"shard": null, "release": "r2", "or_release": "r1", "region": null},
        "pin": {"shard": "alpha", "age_s": 60, "idle_s": 5, "tunnels": 2},
        "participants": 7, "silent_replicas": 0,
        "moves": [{"at_ms": 1_795_247_447_381_u64, "from": "beta", "to": "alpha", "why": "the shard was down"}],
        "owner": {"id": "08", "address": "10.0.0.9:7946", "own": false},
        "candidates": [{"shard": "beta", "load": 9, "bound": 8, "fits": false}, {"shard": "alpha", "load": 3, "bound": 8, "fits": true}],
    });
    let expected = "\
room      ten/room
key       k
pinned    to alpha for 60s, last used 5s ago, 2 tunnels on this replica
people    7 participants
moved     2026-11-21 07:50:47Z from beta to alpha (the shard was down)
shard     alpha
reason    pinned to alpha
prefers   release r2, else r1
owner     08 at 10.0.0.9:7946
ranking   beta (load 9, limit 8, above its share), alpha (load 3, limit 8)
";
    assert_eq!(show::explain(&parse(response)), expected);
    assert_eq!(show::time_of_day(1_795_247_447_381), "07:50:47Z");
    assert_eq!(percent_encode("ten/ö x", false), "ten%2F%C3%B6%20x");
    assert_eq!(percent_encode("ten/ö", true), "ten/%C3%B6");
}

/// Starts a mock admin port that sends these responses in order. Returns its address and a thread that yields the
/// request heads.
fn port<const N: usize>(responses: [(u16, Value); N]) -> (String, JoinHandle<[String; N]>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let respond = move |(status, body): (u16, Value)| {
        let (mut stream, _) = listener.accept().unwrap();
        let (mut head, mut piece) = (String::new(), [0; 4096]);
        while !head.contains("\r\n\r\n") {
            let read = stream.read(&mut piece).unwrap();
            head += str::from_utf8(&piece[..read]).unwrap();
        }
        let body = body.to_string();
        let length = body.len();
        write!(stream, "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}").unwrap();
        head
    };
    (address, thread::spawn(move || responses.map(respond)))
}

/// Runs a `ctl` command. Returns whether it succeeded, its stdout and its stderr.
fn ctl(address: &str, arguments: &[&str]) -> (bool, String, String) {
    roompin(&[&["ctl", "--address", address, "--yes"], arguments].concat())
}

fn roompin(arguments: &[&str]) -> (bool, String, String) {
    let args = ["roompin-proxy"].iter().chain(arguments).map(OsString::from);
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = crate::cli::dispatch(args, &mut out, &mut err, |_| panic!("ctl must not start the server"));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (code == std::process::ExitCode::SUCCESS, text(out), text(err))
}

// Uses real sockets.
#[test]
fn rooms_are_fetched_in_pages() {
    let room = |key: &str| json!({"key": key, "shard": "s"});
    let pages = [
        (200, json!({"rooms": [room("1"), room("2")], "next": "2"})),
        (200, json!({"rooms": [room("3")], "next": null})),
    ];
    let (port, requests) = port(pages);
    let (ok, out, err) = ctl(&port, &["--json", "rooms", "--shard", "s", "--search", "a b"]);
    assert!(ok && err.is_empty(), "{err}");
    let keys: Vec<_> = out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["key"].clone()).collect();
    assert_eq!(keys, ["1", "2", "3"]);
    let requests = requests.join().unwrap();
    assert!(requests[0].starts_with("GET /v1/rooms?limit=1000&shard=s&search=a%20b HTTP/1.1\r\n"), "{requests:?}");
    assert!(requests[1].starts_with("GET /v1/rooms?limit=1000&shard=s&search=a%20b&after=2 "), "{requests:?}");
}

// Uses real sockets.
#[test]
fn changes_send_the_right_requests_and_report_errors() {
    let response = json!({"outcome": "moved", "from": "a", "tunnels_closing": 2, "room": {"key": "k", "name": null, "shard": "b"}});
    let (port, requests) = port([
        (200, response),
        (200, json!({"members": []})),
        (401, json!({"error": "changes need a token"})),
        (404, json!({"error": "there is no shard \"x\""})),
    ]);
    let (ok, out, _) = ctl(&port, &["pin", "ten/caf%C3%A9 é", "b"]);
    assert!(ok);
    assert_eq!(out, "k moved from a to b; closing 2 tunnels on this replica\n");
    let (ok, _, err) = ctl(&port, &["unpin", "r"]);
    assert!(!ok && err.contains("changes need a token\n(--token-file"), "{err}");
    let (ok, _, err) = ctl(&port, &["drain", "x"]);
    assert!(!ok && err == "there is no shard \"x\"\n", "{err}");
    let requests = requests.join().unwrap();
    assert!(requests[0].starts_with("PUT /v1/rooms/ten/caf%C3%A9%20%C3%A9 HTTP/1.1"), "{requests:?}");
    assert!(requests[2].starts_with("DELETE /v1/rooms/r "), "{requests:?}");
    assert!(requests[3].starts_with("POST /v1/shards/x/drain "), "{requests:?}");
}

#[test]
fn unreachable_admin_port_is_reported_with_a_hint() {
    let (ok, _, err) = ctl("127.0.0.1:1", &["shards"]);
    assert!(!ok && err.starts_with("127.0.0.1:1: no response: ") && err.contains("--address"), "{err}");
}

// Uses real sockets.
#[test]
fn top_refreshes_count_times_and_shows_the_trend() {
    let shards = |rooms: u64| (200, json!({"shards": [{"name": "a", "rooms": rooms, "tunnels": 1}]}));
    let members = || (200, json!({"members": []}));
    let (port, _) = port([shards(5), members(), shards(3), members()]);
    let (ok, out, _) = ctl(&port, &["top", "--count", "2", "--interval", "1"]);
    assert!(ok);
    assert!(out.contains("5 rooms, 1 tunnel ") && out.contains("3 rooms (-2), 1 tunnel "), "{out}");
}

// Uses real sockets.
#[test]
fn unknown_fields_and_values_are_printed() {
    let shards = json!({"shards": [{"name": "a", "state": "paused", "new": 1}]});
    let (port, _) = port([(200, shards.clone()), (200, shards.clone())]);

    assert!(ctl(&port, &["shards"]).1.contains("\na      paused  -      -  "));
    assert_eq!(ctl(&port, &["--json", "shards"]).1, format!("{shards}\n"));
}

// Uses real sockets.
#[test]
fn responses_of_releases_are_understood() {
    for path in released("admin.txt") {
        let exchanges = read(&path);

        for (command, target, expected) in [
            ("shards", "/v1/shards", "alpha  ready  0      0        100     127.0.0.1:"),
            ("rooms", "/v1/rooms", "  beta   0        0s   0s    6d       -\n"),
            ("explain standup", "/v1/explain?room=standup", "\nshard     beta\n"),
            ("events", "/v1/events", "Z  shard  info   alpha was added\n"),
            ("media", "/v1/media", "\nbridge1  127.0.0.1:"),
        ] {
            let line = exchanges.lines().find_map(|line| line.strip_prefix(&format!("GET {target} "))).unwrap();
            let (port, _) = port([(200, serde_json::from_str(line.trim_end_matches(" -> 200")).unwrap())]);

            let (ok, out, err) = ctl(&port, &command.split(' ').collect::<Vec<_>>());
            assert!(ok && out.contains(expected), "{}: {command}: {out}{err}", path.display());
        }
    }
}

// Uses real sockets.
#[test]
fn large_response_is_accepted() {
    let (port, _) = port([(200, json!({"shards": [{"name": "a"}], "padding": "x".repeat(5 << 20)}))]);
    let (ok, out, err) = ctl(&port, &["shards"]);
    assert!(ok && out.lines().count() == 2, "{err}");
}

// Uses real sockets.
#[test]
fn reload_uses_the_configuration_file_and_prints_the_result() {
    let (port, requests) = port([
        (200, json!({"applied": true})),
        (422, json!({"error": "first\nsecond"})),
        (404, json!({"error": "not found"})),
        (200, json!({})),
    ]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("roompin.yaml");
    std::fs::write(&file, format!("admin: {{address: {port}, token_file: token}}\nthreads: many\n")).unwrap();
    std::fs::write(directory.path().join("token"), "secret\n").unwrap();
    let reload = || roompin(&["reload", "-c", file.to_str().unwrap()]);
    assert_eq!(reload(), (true, "configuration reloaded\n".into(), String::new()));
    let errors = "first\nsecond\nreload failed; the proxy keeps its current configuration\n";
    assert_eq!(reload(), (false, String::new(), errors.into()));
    for expected in ["SIGHUP", "invalid response"] {
        let (ok, _, err) = reload();
        assert!(!ok && err.contains(expected), "{err}");
    }
    let request = &requests.join().unwrap()[0];
    assert!(request.starts_with("POST /v1/reload ") && request.contains("Bearer secret\r\n"), "{request}");
}

// Uses real sockets.
#[test]
fn short_option_names_the_configuration_unless_it_is_the_count_of_top() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines = [
        "-c FILE top -c 1",
        "top -c FILE --count 1",
        "top --config FILE -c1",
        "move room a -yc FILE",
        "-c FILE -y pin room a",
    ];

    for line in lines {
        let (port, _) = port([(200, json!({})), (200, json!({}))]);
        std::fs::write(&file, format!("admin: {{address: {port}}}")).unwrap();

        let words = line.split(' ').map(|word| if word == "FILE" { file.path().to_str().unwrap() } else { word });
        let (ok, _, err) = roompin(&["ctl"].into_iter().chain(words).collect::<Vec<_>>());
        assert!(ok, "{line}: {err}");
    }
}

// Uses real sockets.
#[test]
fn drain_waits_until_the_shard_is_known_to_be_empty() {
    let ok = || (200, json!({}));
    let shards = |operator: Option<&str>, rooms: u32, tunnels: u32| {
        (200, json!({"shards": [{"name": "a", "operator": operator, "rooms": rooms, "tunnels_in_cluster": tunnels}]}))
    };
    let draining = |rooms, tunnels| shards(Some("draining"), rooms, tunnels);

    let (address, _) = port([ok(), ok(), draining(1, 0), ok(), draining(0, 0), ok()]);
    let (is_empty, out, err) = ctl(&address, &["--json", "drain", "--wait", "a"]);
    assert!(is_empty && out.contains(r#""rooms":0"#), "{out}{err}");

    let without_counts = (200, json!({"shards": [{"name": "a", "operator": "draining"}]}));
    for (line, members, shards, expected) in [
        ("drain a --wait=1s", ok(), draining(0, 2), "a is still draining: it has 0 rooms and 2 tunnels"),
        ("drain a --wait 1s", (200, json!({"unreachable": ["b:7946"]})), draining(0, 0), "b:7946 is unreachable"),
        ("drain a --wait 1s", ok(), without_counts, "does not report its rooms and tunnels"),
        ("drain a --wait", ok(), shards(None, 0, 0), "a has been returned to service"),
    ] {
        let (address, _) = port([ok(), members, shards]);
        let (is_empty, _, err) = ctl(&address, &line.split(' ').collect::<Vec<_>>());
        assert!(!is_empty && err.contains(expected), "{line}: {err}");
    }
}

#[tokio::test]
async fn drain_unpins_no_room_that_has_been_used_since_it_was_listed() {
    let pin = |key: &str, shard: &str, idle_s: u64| json!({"key": key, "shard": shard, "idle_s": idle_s});
    let room = |pin: Value, participants: u64, silent_replicas: u64| {
        (200, json!({"pin": pin, "participants": participants, "silent_replicas": silent_replicas}))
    };
    let listed = ["joined", "unknown", "requested", "moved", "expired", "idle"].map(|key| pin(key, "a", 9));

    let (address, requests) = port([
        (200, json!({"rooms": listed})),
        room(pin("joined", "a", 9), 1, 0),
        room(pin("unknown", "a", 9), 0, 1),
        room(pin("requested", "a", 0), 0, 0),
        room(pin("moved", "b", 9), 0, 0),
        room(Value::Null, 0, 0),
        room(pin("idle", "a", 9), 0, 0),
        (200, json!({})),
    ]);
    let client = Client::new(Target { address, token: None, problem: None, file: None }).unwrap();
    drain::unpin_idle_rooms(&client, "a", Duration::from_secs(5)).await.unwrap();

    let requests = requests.join().unwrap();
    let deletions: Vec<_> =
        requests.iter().filter_map(|head| head.strip_prefix("DELETE ")?.split(' ').next()).collect();
    assert_eq!(deletions, ["/v1/rooms/idle"]);
}

// Uses real sockets.
#[test]
fn status_lets_an_overdue_check_finish_before_it_requests_another() {
    let pending = |kind: &str| (200, json!({"findings": [{"kind": kind, "pending": true}]}));
    let (address, requests) = port([pending("slow"), pending("media"), (200, json!({"findings": []}))]);

    assert!(ctl(&address, &["--json", "status", "--wait"]).0);
    assert_eq!(requests.join().unwrap().map(|head| head.contains("refresh=true")), [true, false, true]);
}

// Uses real sockets.
#[test]
fn move_takes_a_url_and_says_if_the_room_had_no_meeting() {
    for (outcome, expected) in
        [("moved", ""), ("made", "note: no meeting was moved, because the room \"acme/typo\" was not in use\n")]
    {
        let (address, requests) = port([(200, json!({"outcome": outcome})), (200, json!({}))]);
        let (ok, _, err) = ctl(&address, &["move", "https://meet.example.org/acme/typo?jwt=secret#config", "b"]);

        assert_eq!((ok, err.as_str()), (true, expected));
        assert!(requests.join().unwrap()[0].starts_with("PUT /v1/rooms/acme/typo HTTP/1.1"));
    }
}

// Uses real sockets.
#[test]
fn evacuate_says_if_rooms_move_at_another_rate() {
    for (shard, expected) in [
        (json!({"evacuation_rate": 1}), ""),
        (json!({"evacuation_rate": 3}), "note: the running evacuation keeps its rate of 3; 'ctl ready a' stops it\n"),
        (json!({"evacuating_elsewhere": true}), "note: if another replica is still evacuating a, the rates add up\n"),
    ] {
        let (address, _) = port([(200, shard), (200, json!({})), (200, json!({}))]);
        let (ok, _, err) = ctl(&address, &["evacuate", "a", "--rate", "1"]);

        assert_eq!((ok, err.as_str()), (true, expected));
    }
}
