//! The module restores meetings from the records of earlier releases, which the proxies can hold during an upgrade.

use std::convert::identity;

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    hmac,
};
use serde_json::{Value, json};
use testkit::repository::{read, released};

use super::{
    ROOMS, SUBJECT,
    site::{KEY, MODERATOR, PARTICIPANT, Person},
};
use crate::support::{Prosody, proxy::client};

fn derive_key(purpose: &[u8]) -> LessSafeKey {
    let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes()), purpose);
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, derived.as_ref()).unwrap())
}

/// Polls the feed in version 1 of its protocol, without the proxy's code.
async fn poll(shard: &Prosody, request: &Value) -> Value {
    let nonce: [u8; 12] = rand::random();
    let mut body = request.to_string().into_bytes();
    let key = derive_key(b"roompin request");
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut body).unwrap();

    let request = client().post(shard.base() + "/http-bind").header("Roompin-Feed", "1");
    let response = request.body([&nonce[..], &body].concat()).send().await.unwrap();
    let mut response = response.error_for_status().unwrap().bytes().await.unwrap().to_vec();

    let key = derive_key(&[&b"roompin response"[..], &nonce].concat());
    let (nonce, data) = response.split_first_chunk_mut().unwrap();
    let text = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), data).unwrap();
    serde_json::from_slice(text).unwrap()
}

/// Acts as a replica that has these records. It never returns.
async fn answer_lookups(shard: &Prosody, records: &Value) {
    let mut request = json!({"follower": "test", "active": true, "answers": {}});
    loop {
        let page = poll(shard, &request).await;

        request["boot"] = page["boot"].clone();
        request["cursor"] = page["cursor"].clone();
        for (room, lookup) in page["lookups"].as_object().unwrap() {
            request["answers"][lookup.as_str().unwrap()] = json!({"pinned": true, "record": records[room]});
        }
    }
}

async fn assert_restored(shard: &Prosody) {
    for (room, refusal) in ROOMS {
        let person = async |name| Person::log_in(shard.base(), name, room).await;
        assert_eq!(person("stranger").await.enter("").await, refusal);
        assert_eq!(person("kicked").await.enter("").await, refusal);

        let mut member = person("member").await;
        assert_eq!(member.enter("").await, PARTICIPANT);
        member.until("the subject", |stanza| stanza.child("subject").is_some_and(|it| it.text == SUBJECT)).await;
        member.until("the approval to speak", |stanza| format!("{stanza:?}").contains("approved")).await;

        assert_eq!(person("host").await.enter("").await, MODERATOR);
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn records_of_earlier_releases_restore_rules_and_seats() {
    for path in released("module-page.json") {
        let page: Value = serde_json::from_str(&read(path)).unwrap();
        let shard = Prosody::as_jitsi("a", Prosody::MODULE, Some(KEY), identity).await;

        tokio::select! {
            () = answer_lookups(&shard, &page["records"]) => {}
            () = assert_restored(&shard) => {}
        }
    }
}
