//! Fuzz targets for input from other replicas and from unauthenticated clients.

use proxy_config::mesh_key::MeshKey;
use router_core::{
    cluster::{Node, ReplicaId},
    time::Timestamp,
};

use super::{
    frame,
    handshake::accept,
    hello::{Hello, LinkVerdict, MAX_HELLO, MAX_VERDICT},
    noise::{Keys, ReplayCache},
};

/// Checks that the frames of a decrypted message re-encode to the same bytes and respect their lane's size limit.
pub fn frames(data: &[u8]) {
    let mut again = Vec::new();
    for part in frame::split(data.to_vec().into()) {
        let Ok((lane, body)) = part else {
            assert!(data.starts_with(&again), "frames before an invalid one are intact");
            return;
        };
        assert!(body.len() <= frame::max_body_len(lane));
        frame::put(&mut again, lane, &body);
    }
    assert_eq!(again, data);
}

/// Checks the decoding of hellos and verdicts, which only authenticated peers can send.
pub fn hello(data: &[u8]) {
    if data.len() <= MAX_HELLO
        && let Some(hello) = Hello::decode(data)
    {
        let again = hello.encode();
        assert!(data.starts_with(&again), "{hello:?}");
        assert_eq!(hello.negotiate(&me()).err(), me().negotiate(&hello).err(), "both sides come to the same result");
    }
    if data.len() <= MAX_VERDICT
        && let Some(verdict) = LinkVerdict::decode(data)
    {
        assert_eq!(LinkVerdict::decode(&verdict.encode()), Some(verdict));
    }
}

fn me() -> Hello {
    let address = ([127, 0, 0, 1], 7946).into();
    let node = Node { id: ReplicaId(1), address, started: Timestamp(5) };
    Hello { versions: 1..=2, node, room_key: 7, lost: 0 }
}

fn key(number: u8) -> MeshKey {
    MeshKey::parse(&std::array::from_fn::<u8, 32, _>(|index| u8::try_from(index).unwrap_or_default() ^ number))
        .expect("many different bytes")
}

/// Checks that a client without the key is neither accepted nor sent a response.
pub fn handshake(data: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime without drivers");
    let keys = Keys { current: key(1), previous: Some(key(2)) };
    let mut stream = tokio::io::join(data, Vec::new());
    let result = runtime.block_on(accept(&mut stream, &keys, &ReplayCache::default(), &me()));
    assert!(result.is_err(), "an unauthenticated client was accepted");
    assert!(stream.writer().is_empty(), "an unauthenticated client got a response");
}

/// Returns the seed corpus for the named fuzz target.
pub fn seeds(name: &str) -> Vec<Vec<u8>> {
    use router_core::cluster::Lane;

    use super::{counters::LinkOutcome, noise};
    match name {
        "mesh_frames" => {
            let mut message = Vec::new();
            frame::put(&mut message, Lane::Urgent, b"now");
            let one = message.clone();
            frame::put(&mut message, Lane::Bulk, &[7; 300]);
            frame::put(&mut message, Lane::Urgent, b"");
            vec![one, message]
        }
        "mesh_hello" => {
            let mut six = me();
            six.node.address = "[2001:db8::7]:1".parse().expect("an address");
            let verdicts =
                [LinkVerdict::Accepted, LinkVerdict::Duplicate(77), LinkVerdict::Rejected(LinkOutcome::Full)];
            [me().encode(), six.encode()].into_iter().chain(verdicts.map(LinkVerdict::encode)).collect()
        }
        "mesh_handshake" => {
            let (_, first) = noise::initiate(&key(3)).expect("a key of the right length");
            let foreign = [noise::PREFACE.as_slice(), &first].concat();
            vec![foreign.clone(), [foreign.as_slice(), &[0, 20], &[7; 20]].concat(), b"GET / HTTP/1.1\r\n\r\n".to_vec()]
        }
        _ => Vec::new(),
    }
}
