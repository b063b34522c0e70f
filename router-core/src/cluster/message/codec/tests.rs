use super::*;
use crate::{
    cluster::fuzzing::seeds::messages,
    pin::{DeciderId, Pin},
    room::RoomKey,
    shard::ShardName,
    time::Timestamp,
};

/// Covers each kind of message once. `fuzzing::message` checks the round trip for thousands of mutations of these
/// messages.
#[test]
fn messages_round_trip_and_reject_missing_or_extra_bytes() {
    for message in messages() {
        let mut bytes = message.encode();
        let cut = (0..bytes.len()).find(|end| Message::decode(&bytes[..*end]).is_ok());
        assert_eq!((Message::decode(&bytes), cut), (Ok(message.clone()), None));
        bytes.push(0);
        assert!(Message::decode(&bytes).is_err(), "{message:?}");
    }
}

#[test]
fn oversized_list_or_message_is_rejected() {
    assert_eq!(Message::decode(&[9, 0xff, 0xff, 0]), Err(DecodeError::Short));
    assert_eq!(Message::decode(&vec![1; MAX_MESSAGE + 1]), Err(DecodeError::TooLarge(MAX_MESSAGE + 1)));
}

/// Two releases share a cluster during a rolling update.
#[test]
fn claim_keeps_its_encoding() {
    let claim = Message::Claim { id: 5, key: RoomKey(7), relayed: true, preference: None };
    let mut bytes = vec![3, 0, 0, 0, 5];
    bytes.extend(7u128.to_be_bytes());
    bytes.extend([1, 0]);
    assert_eq!(claim.encode(), bytes);
    bytes[0] = 20;
    assert_eq!(Message::decode(&bytes), Err(DecodeError::Short), "a preference has four fields");
    bytes.extend([0, 1, 1, b'!', 0, 0]);
    assert_eq!(Message::decode(&bytes), Err(DecodeError::Label));
}

#[test]
fn largest_pins_message_fits_size_limit() {
    let name = ShardName::new(&"n".repeat(ShardName::MAX_LEN)).unwrap();
    let decider = DeciderId(u64::MAX);
    let pin = Pin { shard: name, epoch: 1, ended: false, created: Timestamp(1), decider, last_seen: Timestamp(1) };
    let pins = vec![(RoomKey(1), pin); 190];
    assert!(Message::Pins(pins).encode().len() <= MAX_MESSAGE);
}
