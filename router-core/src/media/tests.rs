use super::*;

pub(super) const MEDIA: &[u8] = &[0x80; 100];

fn stun(kind: [u8; 2], id: u8, attributes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(attributes.len()).unwrap().to_be_bytes();
    [&kind[..], &length, &[0x21, 0x12, 0xa4, 0x42], &[id; 12], attributes].concat()
}

/// Builds a binding request in which a padded attribute precedes USERNAME.
pub(crate) fn request(id: u8, username: &str) -> Vec<u8> {
    let length = u16::try_from(username.len()).unwrap().to_be_bytes();
    let mut attributes = [&[0x80, 0x22, 0, 1, b'x', 0, 0, 0, 0, 6][..], &length, username.as_bytes()].concat();
    attributes.resize(attributes.len().next_multiple_of(4), 0);
    stun([0, 1], id, &attributes)
}

pub(crate) fn success(id: u8) -> Vec<u8> {
    stun([1, 1], id, &[])
}

pub(super) fn client(address: &str) -> Client {
    Client { address: address.parse().unwrap(), via: [192, 0, 2, 1].into() }
}

pub(super) fn bridges() -> Bridges {
    let bridge = |(name, last): (&str, u8)| (name.to_owned().try_into().unwrap(), ([10, 0, 0, last], 10_000).into());
    [("first", 1), ("second", 2)].map(bridge).into()
}

/// Creates a flow table that uses the source port in place of a socket.
fn flows(flows: usize, asking_per_source: usize) -> Flows<u16> {
    let flows = Flows::new(Bounds { flows, asking_per_source });
    flows.set_bridges(bridges());
    flows
}

impl Flows<u16> {
    fn send_from_client(&self, from: &str, bytes: &[u8], ms: u64) -> Result<u16, Dropped> {
        self.from_client(client(from), bytes, Timestamp(ms), |port, _| Ok(port))
    }

    fn open(&self, from: &str, username: &str, ms: u64) -> u16 {
        let (port, id) = (self.send_from_client(from, &request(0, username), ms).unwrap(), ms.to_le_bytes()[0]);
        self.from_bridge(client(from), port, &request(id, "c:b"), Timestamp(ms)).unwrap();
        assert_eq!(self.send_from_client(from, &success(id), ms), Ok(port));
        port
    }

    fn sweep_first_bridge(&self, ms: u64) -> Census {
        self.sweep(Timestamp(ms)).remove("first").unwrap()
    }
}

const A: &str = "198.51.100.1:5000";

#[test]
fn flow_opens_only_50_ms_after_response_to_check() {
    let flows = flows(100, 100);
    let (first_request, hello) = (request(1, "first+x:c"), [22; 44]);
    let port = flows.send_from_client(A, &first_request, 0).unwrap();
    let down = |bytes: &[u8], ms| flows.from_bridge(client(A), port, bytes, Timestamp(ms)).map(drop);
    assert_eq!((first_request.len(), down(&request(2, "c:first+x"), 0)), (44, Ok(())));
    assert_eq!([(); 3].map(|()| down(&hello, 0)), [Ok(()); 3]);
    assert_eq!(down(&hello, 0), Err(Dropped::Amplification));
    for not_a_response in [success(1), stun([1, 0x11], 2, &[]), hello.into()] {
        assert_eq!(flows.send_from_client(A, &not_a_response, 0), Ok(port));
    }
    flows.send_from_client(A, &success(2), 1000).unwrap();
    assert_eq!((flows.send_from_client(A, MEDIA, 1049), down(MEDIA, 1049)), (Err(Dropped::Early), Err(Dropped::Early)));
    assert_eq!((flows.send_from_client(A, MEDIA, 1050), down(MEDIA, 1050)), (Ok(port), Ok(())));
    assert_eq!(
        flows.sweep_first_bridge(1050).traffic,
        [Traffic { packets: 6, bytes: 248 }, Traffic { packets: 5, bytes: 276 }]
    );
}

#[test]
fn offer_of_another_client_with_the_same_address_is_refused() {
    let flows = flows(100, 100);
    flows.send_from_client(A, &request(0, "first+x:c"), 0).unwrap();
    assert!(!flows.owns(client(A), MEDIA), "a pending flow owns nothing");

    flows.open(A, "first+x:c", 0);
    let owns = |packet: Vec<u8>| flows.owns(client(A), &packet);
    assert_eq!([request(1, "first+x:c"), success(0), MEDIA.into()].map(owns), [true; 3]);
    assert_eq!([request(1, "first+y:d"), success(1), vec![22; 44]].map(owns), [false; 3]);
}

#[test]
fn ice_restart_switches_media_once_new_flow_is_open() {
    let flows = flows(100, 100);
    let (old, new) = (flows.open(A, "first+x:c", 0), flows.open(A, "second+y:c", 1000));
    assert_eq!([1049, 1050].map(|ms| flows.send_from_client(A, MEDIA, ms)), [Ok(old), Ok(new)]);
    assert_eq!(
        flows.send_from_client(A, &success(0), 2000),
        Ok(old),
        "a response goes to the flow that sent the check"
    );
}

#[test]
fn media_is_held_after_missed_check_until_client_responds() {
    let flows = flows(100, 100);
    let port = flows.open(A, "first+x:c", 0);
    let check = |id, ms| flows.from_bridge(client(A), port, &request(id, "c:b"), Timestamp(ms)).unwrap();
    let passes = |ms| flows.send_from_client(A, MEDIA, ms).is_ok();
    check(1, 5000);
    assert_eq!([7499, 9000].map(passes), [true, true]);
    check(2, 10_000);
    assert!(!passes(12_500));
    check(3, 13_000);
    flows.send_from_client(A, &success(3), 13_000).unwrap();
    assert_eq!([13_049, 13_050].map(passes), [false, true]);
    check(4, 15_000);
    assert_eq!([20_000, 25_999, 26_000].map(passes), [false, false, true]);
}

#[test]
fn port_is_quarantined_for_three_minutes() {
    let flows = flows(100, 100);
    let port = flows.open(A, "first+x:c", 0);
    assert_eq!((flows.sweep_first_bridge(59_999).open, flows.sweep_first_bridge(60_000).ended), (1, vec![End::Idle]));
    assert_ne!(flows.send_from_client(A, &request(0, "first+x:c"), 60_000).unwrap(), port);
    assert_eq!(
        (flows.sweep_first_bridge(69_999).asking, flows.sweep_first_bridge(70_000).ended),
        (1, vec![End::BridgeSilent])
    );
    assert_eq!([239_999, 240_000].map(|ms| flows.sweep_first_bridge(ms).resting), [1, 0]);
    assert_eq!(flows.open(A, "first+x:c", 240_000), port);
}

#[test]
fn limits_reject_new_flows_and_forged_flows_are_evicted_quickly() {
    let flows = flows(12, 2);
    let send_request = |from| flows.send_from_client(from, &request(0, "first+x:c"), 0).err();
    let results = ["[2001:db8::1]:1", "[2001:db8::2]:1", "[2001:db8::3]:1", "[2001:db8:0:1::1]:1", A].map(send_request);
    assert_eq!(results, [None, None, Some(Dropped::SourceFull), None, Some(Dropped::AskingFull)]);
    assert_eq!([249, 250].map(|ms| flows.sweep_first_bridge(ms).asking), [3, 0]);
    for port in 1..=12 {
        flows.open(&format!("198.51.100.1:{port}"), "first+x:c", 250);
    }
    assert_eq!(send_request(A), Some(Dropped::Full));
}

#[test]
fn media_passes_after_restore_with_earlier_clock() {
    let (old, new) = (flows(9, 9), flows(9, 9));
    let port = old.open(A, "first+x:c", 3_600_000);
    assert_eq!(new.restore(old.save(), Timestamp(0), |_, port, _| Ok(port)), 1);
    assert_eq!(new.send_from_client(A, MEDIA, 50), Ok(port));
}

/// Pads a STUN message to `len` bytes with an unknown attribute.
fn padded(message: &[u8], len: usize) -> Vec<u8> {
    let padding = vec![0; len - message.len() - 4];
    let header = [[0x80, 0xff], u16::try_from(padding.len()).unwrap().to_be_bytes()].concat();
    stun([message[0], message[1]], message[8], &[&message[20..], &header, &padding].concat())
}

/// Replaces the router by one that has restored its state file.
fn restarted(old: &Flows<u16>, ms: u64) -> Flows<u16> {
    let (new, file) = (flows(100, 100), serde_json::to_string(&old.save()).unwrap());
    assert_eq!(new.restore(serde_json::from_str(&file).unwrap(), Timestamp(ms), |_, port, _| Ok(port)), 1);
    new
}

/// The packet sizes are those of Firefox and ice4j.
#[test]
fn amplification_credit_covers_check_retransmissions_after_restart() {
    let flows = flows(100, 100);
    let port = flows.send_from_client(A, &padded(&request(1, "first+x:c"), 112), 0).unwrap();
    flows.from_bridge(client(A), port, &padded(&success(1), 120), Timestamp(0)).unwrap();
    assert_eq!(flows.sweep_first_bridge(50_000).asking, 1);
    let flows = restarted(&flows, 50_000);
    let check = padded(&request(2, "c:first+x"), 128);
    assert_eq!([(); 7].map(|()| flows.from_bridge(client(A), port, &check, Timestamp(50_000))), [Ok(None); 7]);
    flows.send_from_client(A, &success(2), 59_999).unwrap();
    assert_eq!(flows.sweep_first_bridge(60_000).open, 1);
}

#[test]
fn traffic_to_unverified_client_stays_within_amplification_limit() {
    for (request_len, requests) in [(48, 1), (112, 1), (1200, 1), (48, 50)] {
        let flows = flows(100, 100);
        let (mut responses, mut checks) = (0, 0);
        for id in 0..requests {
            let port = flows.send_from_client(A, &padded(&request(id, "first+x:c"), request_len), 0).unwrap();
            let delivered = |packet: &[u8]| {
                (0..1000).filter(|_| flows.from_bridge(client(A), port, packet, Timestamp(0)).is_ok()).count()
                    * packet.len()
            };
            responses += delivered(&success(id));
            checks += delivered(&request(id, "c:b"));
        }
        let received = request_len * usize::from(requests);
        assert!(responses <= 3 * received, "{responses} bytes for {received}");
        let bound = 3 * received + 7 * request_len;
        assert!((bound - 40..=bound).contains(&(responses + checks)), "{responses} + {checks} bytes for {received}");
    }
}

#[test]
fn accepted_flow_times_out_sooner_near_flow_limit() {
    for (max_flows, timeout) in [(100, 60_000), (4, 10_000)] {
        let flows = flows(max_flows, 100);
        let port = flows.send_from_client(A, &request(1, "first+x:c"), 0).unwrap();
        flows.from_bridge(client(A), port, &success(1), Timestamp(0)).unwrap();
        assert_eq!(
            (flows.sweep_first_bridge(timeout - 1).asking, flows.sweep_first_bridge(timeout).ended),
            (1, vec![End::Unanswered])
        );
    }
}

#[test]
fn clients_that_the_bridge_rejects_or_ignores_do_not_block_new_calls_from_their_address() {
    for rejected in [true, false] {
        let flows = flows(20_000, 256);
        for ms in (0..30_000).step_by(250) {
            for lost in 1..=256 {
                let from = format!("198.51.100.1:{lost}");
                let port = flows.send_from_client(&from, &request(1, &format!("first+{lost}:c")), ms).unwrap();
                if rejected {
                    flows.from_bridge(client(&from), port, &stun([1, 0x11], 1, &[]), Timestamp(ms)).unwrap();
                }
            }
            assert_eq!(flows.sweep_first_bridge(ms + 250).resting, 0, "repeated requests must not use up the ports");
            flows.open(&format!("198.51.100.1:{}", 1000 + ms), "second+new:c", ms + 250);
        }
    }
}

#[test]
fn stalled_flows_of_one_address_never_fill_the_router() {
    // With 780 open flows, the limit on all flows is reached before the limit on pending flows.
    for open in [0, 780] {
        let flows = flows(800, 8);
        (0..open).for_each(|port| _ = flows.open(&format!("203.0.113.1:{port}"), "second+x:c", 0));
        for round in 0..100 {
            let send = |port| {
                flows.send_from_client(
                    &format!("198.51.100.1:{}", round * 9 + port),
                    &request(0, "first+x:c"),
                    round * 250,
                )
            };
            assert_eq!((0..9).filter_map(|port| send(port).err()).collect::<Vec<_>>(), [Dropped::SourceFull]);
            flows.sweep_first_bridge(round * 250 + 250);
        }
    }
}

#[test]
fn state_file_of_the_first_release_with_media_is_restored() {
    let file = r#"{"bridges":{"bridge1":"127.0.0.1:31006"},"flows":[[{"address":"127.0.0.1:31007","via":"127.0.0.1"},
        {"ufrag":"bridge1+0123456789","bridge":"bridge1","address":"127.0.0.1:31006","port":52338,"began":1798252385174,
        "seen":1798252385174,"answered":1798252385174,"heard":true}]],"resting":{}}"#;
    let (flows, now) = (flows(100, 100), Timestamp(1_798_252_386_000));
    assert_eq!(flows.restore(serde_json::from_str(file).unwrap(), now, |_, port, _| Ok(port)), 1);
    let client = Client { via: [127, 0, 0, 1].into(), ..client("127.0.0.1:31007") };
    assert_eq!(flows.from_bridge(client, 52_338, MEDIA, now), Ok(None));
    assert_eq!(flows.from_client(client, MEDIA, now, |port, _| Ok(port)), Ok(52_338));
}
