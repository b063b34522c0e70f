//! Forwarding and dropping of media packets, and how both are reported to operators.

use testkit::stub::ice::{MEDIA, Peer, request, success};

use super::{Router, namespace::isolated};
use crate::{operators::ctl::ctl_text, page::browser::Browser, support::until};

#[tokio::test]
async fn clients_with_equal_ports_get_separate_flows_and_the_right_source_address() {
    for (host, third) in [("0.0.0.0", ["127.0.0.4:0", "127.0.0.1"]), ("[::]", ["[::1]:0", "::1"])] {
        let router = Router::start(host, "").await;
        let one = router.call("127.0.0.2:0", "127.0.0.1", 0).await;
        let two = router.call(&format!("127.0.0.3:{}", one.client.address.port()), "127.0.0.9", 0).await;
        assert_ne!(one.inner, two.inner);
        let calls = [one, two, router.call(third[0], third[1], 1).await];
        // Queue more than one batch of packets, in various sizes.
        let packet = |number: u8| vec![0x80 + number; [700, 700, 700, 90, 1200][usize::from(number % 5)]];
        router.proxy.process.signal("STOP");
        for (number, call) in (0..40).flat_map(|number| calls.iter().map(move |call| (number, call))) {
            router.bridges[call.bridge].socket.send_to(&packet(number), call.inner).unwrap();
        }
        router.proxy.process.signal("CONT");
        for call in &calls {
            (0..40).for_each(|number| assert_eq!(call.client.receive().unwrap(), (packet(number), call.outer)));
        }
    }
}

#[tokio::test]
async fn media_is_dropped_until_the_client_responds_to_a_check() {
    let router = Router::start("127.0.0.1", "").await;
    let (client, bridge, outer) = (Peer::bind("127.0.0.1:0").unwrap(), &router.bridges[0], router.port.address());
    let inner = client.reach(bridge, outer, &request("first+1:c")).unwrap();
    let check = request("c:first+1");
    bridge.socket.send_to(MEDIA, inner).unwrap();
    bridge.reach(&client, inner, &check).unwrap();
    client.reach(bridge, outer, &success(&request("c:guessed"))).unwrap();
    router.until_flows("asking", 1).await;
    client.socket.send_to(MEDIA, outer).unwrap();
    client.reach(bridge, outer, &success(&check)).unwrap();
    router.dropped("early", 2).await;
    router.until_flows("open", 1).await;
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn forged_and_unknown_packets_are_dropped_and_reported() {
    let router = Router::start("127.0.0.1", "").await;
    let (call, attacker) = (router.call("127.0.0.1:0", "127.0.0.1", 0).await, Peer::bind("127.0.0.1:0").unwrap());
    let names = ["third+1:c", "first:c", "FIRST+1:c", "127.0.0.1+1:c", "c:first+1", "first+1:second+2"].map(request);
    for packet in names.iter().map(Vec::as_slice).chain([MEDIA, &[], &[0x80; 3000]]) {
        attacker.socket.send_to(packet, call.outer).unwrap();
    }
    attacker.socket.send_to(b"not the bridge", call.inner).unwrap();
    for (reason, count) in [("unknown_bridge", 5), ("relay", 1), ("no_flow", 2), ("too_long", 1)] {
        router.dropped(reason, count).await;
    }
    // Imitates a packet that spoofs the client's address.
    call.client.reach(&router.bridges[1], call.outer, &request("second+1:c")).unwrap();
    router.assert_media_flows(&call);

    let browser = Browser::open(&router.proxy.admin_url("/")).await;
    browser.until_text("#media-dropped", "2 no_flow, 1 relay, 1 too_long, 5 unknown_bridge").await;
    browser.until_text("#bridge-rows", "second").await;
    browser.screenshot("proxy-media").await;
    assert_eq!(browser.accessibility_violations().await, [""; 0]);
    browser.close().await;
    router.proxy.metric_reaches(r#"roompin_media_packets_total{bridge="first",direction="to_client"}"#, 4.0).await;
    let table = ctl_text(router.proxy.admin(), &["media"]).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(table.contains(" 2260 2260 second") && table.ends_with("unknown_bridge 5"), "{table}");
    assert_eq!(router.proxy.metrics().await.promtool_problems(), "");
}

#[tokio::test]
async fn flood_stays_within_the_limits_and_interrupts_no_call() {
    let router = Router::start("127.0.0.1", "max_flows: 40\n  source_asking: 4").await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    let before = router.proxy.process.descriptors();
    for source in 2..22 {
        for _ in 0..50 {
            Peer::bind(format!("127.0.0.{source}:0"))
                .unwrap()
                .socket
                .send_to(&request("second+1:c"), call.outer)
                .unwrap();
        }
        router.assert_media_flows(&call);
        // At most 10 flows are pending, but a sweep frees their slots before it closes their sockets.
        assert!(router.proxy.process.descriptors() <= before + 20);
    }
    router.dropped("source_full", 40).await;
    router.dropped("asking_full", 40).await;
    router
        .proxy
        .metric_reaches(r#"roompin_media_flows_ended_total{bridge="second",reason="bridge_silent"}"#, 10.0)
        .await;
    router.until_flows("asking", 0).await;

    // The end of the flood may have taken the slots again since that sweep, so repeat the request as a real client does.
    let client = Peer::bind("127.0.0.2:0").unwrap();
    let bridge = &router.bridges[0];
    bridge.socket.set_nonblocking(true).unwrap();
    until("a new client reaches its bridge", async || {
        client.socket.send_to(&request("first+1:c"), call.outer).unwrap();
        bridge.receive().is_ok()
    })
    .await;
}

#[tokio::test]
async fn batched_packets_arrive_unchanged_and_in_order() {
    let router = Router::start("[::]", "").await;
    let calls = [router.call("127.0.0.1:0", "127.0.0.2", 1).await, router.call("[::1]:0", "::1", 0).await];
    let lengths = [90, 1100, 1100, 1099, 1099, 1200, 80, 80, 2047].into_iter().chain([500; 20]);
    let packets: Vec<_> = lengths.zip(0x80..).map(|(length, byte)| vec![byte; length]).collect();
    let directions = calls.iter().flat_map(|call| {
        let bridge = &router.bridges[call.bridge];
        [(&call.client, call.outer, bridge, call.inner), (bridge, call.inner, &call.client, call.outer)]
    });
    router.proxy.process.signal("STOP");
    for packet in &packets {
        directions.clone().for_each(|(sender, to, ..)| _ = sender.socket.send_to(packet, to).unwrap());
    }
    router.proxy.process.signal("CONT");
    for (.., receiver, from) in directions {
        packets.iter().for_each(|packet| assert_eq!(receiver.receive().unwrap(), (packet.clone(), from)));
    }
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn responses_come_from_a_public_address_that_is_only_a_local_route() {
    isolated(&["route add local 192.0.2.7 dev lo", "route add local 2001:db8::/96 dev lo"], async {
        let router = Router::start("[::]", "").await;
        router.call("127.0.0.1:0", "192.0.2.7", 0).await;
        router.call("[::1]:0", "2001:db8::7", 0).await;
    })
    .await;
}
