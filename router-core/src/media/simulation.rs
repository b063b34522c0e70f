//! Simulates ten minutes of participants joining and leaving, with packet loss, forged requests, restarts and few free
//! ports. The bridges remember ports as ice4j does.

use rand::{RngExt, SeedableRng, rngs::Xoshiro256PlusPlus};

use super::{
    tests::{MEDIA, bridges, client, request, success},
    *,
};

const BOUNDS: Bounds = Bounds { flows: 80, asking_per_source: 8 };
type Socket = (u16, SocketAddr);

struct Participant {
    client: Client,
    bridge: &'static str,
    username: String,
    leaves_at: u64,
    open_socket: Option<Socket>,
}

/// Simulates other programs holding most ports, so that the router soon has to reuse its own.
fn connect(port: u16, bridge: SocketAddr) -> io::Result<Socket> {
    if port.is_multiple_of(64) { Ok((port, bridge)) } else { Err(io::ErrorKind::AddrInUse.into()) }
}

fn run(seed: u64) {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
    let (mut flows, bridges) = (Flows::new(BOUNDS), bridges());
    flows.set_bridges(bridges.clone());
    let (mut participants, mut calls) = (Vec::<Participant>::new(), 0);
    let mut remembered = BTreeMap::<Socket, (String, u64)>::new();
    for ms in (0..600_000).step_by(250) {
        let now = Timestamp(ms);
        let up = |from, bytes: &[u8]| flows.from_client(from, bytes, now, connect);
        let from = client(&format!("198.51.100.{}:{}", random.random_range(0..4), random.random_range(1..60)));
        participants.retain(|participant| participant.leaves_at > ms);
        if random.random_bool(0.15) && participants.iter().all(|participant| participant.client != from) {
            let (bridge, leaves_at) =
                (["first", "second"][random.random_range(0..2)], ms + random.random_range(0..90_000));
            participants.push(Participant {
                client: from,
                bridge,
                username: format!("{bridge}+{ms}:c"),
                leaves_at,
                open_socket: None,
            });
        } else if ms / 20_000 % 4 == 3 {
            let _ = up(from, &request(0, &format!("first+forged{ms}:c")));
        }
        for participant in &mut participants {
            let down =
                |(port, _): Socket, bytes: &[u8]| flows.from_bridge(participant.client, port, bytes, now).map(drop);
            if let Some(socket) = participant.open_socket {
                assert_eq!(
                    (up(participant.client, MEDIA), down(socket, MEDIA)),
                    (Ok(socket), Ok(())),
                    "seed {seed}: dropped"
                );
                remembered.entry(socket).and_modify(|(_, last)| *last = ms);
            } else if let Ok(socket) = up(participant.client, &request(0, &participant.username)) {
                assert_eq!(socket.1, bridges[participant.bridge], "seed {seed}");
                let before = remembered.insert(socket, (participant.username.clone(), ms));
                let port_was_free = before.is_none_or(|(who, last)| who == participant.username || ms - last > 120_000);
                assert!(port_was_free, "seed {seed}: the bridge would mistake {socket:?} for another client");
                assert_ne!(up(participant.client, MEDIA), Ok(socket), "seed {seed}: media passed before the response");
                let id = random.random();
                down(socket, &request(id, "c:b")).unwrap();
                if random.random_bool(0.3) && up(participant.client, &success(id)) == Ok(socket) {
                    (participant.open_socket, calls) = (Some(socket), calls + 1);
                }
            }
        }
        let (pending, open) = flows.sweep(now).values().fold((0, 0), |sum, one| (sum.0 + one.asking, sum.1 + one.open));
        assert!(
            pending <= BOUNDS.flows / 4 && pending + open <= BOUNDS.flows,
            "seed {seed}: {pending} pending, {open} open"
        );
        if random.random_bool(0.005) {
            let saved = std::mem::replace(&mut flows, Flows::new(BOUNDS)).save();
            flows.restore(saved, now, |_, port, bridge| connect(port, bridge));
        }
    }
    assert!(calls > 200, "seed {seed}: only {calls} calls connected");
    flows.sweep(Timestamp(660_000));
    assert!(flows.sweep(Timestamp(840_000)).values().all(|left| *left == Census::default()), "seed {seed}");
}

#[test]
fn calls_are_never_interrupted_or_mixed_up() {
    (0..std::env::var("ROOMPIN_SEEDS").map_or(50, |seeds| seeds.parse().unwrap())).for_each(run);
}
