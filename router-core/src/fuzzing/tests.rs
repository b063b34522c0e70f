use super::ALL;
use crate::{
    cluster::fuzzing::seeds,
    media::tests::{request, success},
};

/// Returns the seed corpus of a fuzz target.
fn seed_corpus(name: &str) -> Vec<Vec<u8>> {
    let texts = |texts: &[&str]| texts.iter().map(|text| text.as_bytes().to_vec()).collect();
    match name {
        "message" => seeds::message(),
        "gossip" => seeds::gossip(),
        "conversation" => seeds::conversation(),
        "stun" => vec![request(1, "k7m2q+1f9c0a:tOQd"), request(2, ":"), success(3)],
        "agent" => texts(&[
            "up ready 100%\n",
            "drain\r\n",
            "maint,weight:10",
            "weight:50%\tmaxconn:200",
            "down#no memory left\n",
            "STOPPED fail 0%",
        ]),
        "target" => texts(&[
            "/http-bind?room=Caf%C3%A9",
            "/a/b/xmpp-websocket?x=1&room=caf%25c3%25a9&room=other",
            "/tenant/Some%20Room",
            "/conference-request/v1?room=",
            "/_api/room-info?r%6fom=%E2%84%AB+x",
            "/libs/app.bundle.min.js?v=5",
            "/colibri-ws/jvb/1/2?room=%ff%fe",
        ]),
        _ => panic!("no seeds for {name}"),
    }
}

#[test]
fn fuzz_targets_do_not_panic() {
    testkit::fuzz::drive_all(&ALL, seed_corpus);
}
