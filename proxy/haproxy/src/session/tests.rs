//! Tests with two connected sessions, and with bytes captured from HAProxy 2.6.

use super::*;

fn definition(name: &str, data: u64) -> Definition {
    let expire = Some(Duration::from_secs(300));
    Definition { id: 3, name: name.into(), key_type: STRING_KEY, key_size: 129, data, expire }
}

const BOTH: u64 = 1 << SERVER_ID | 1 << SERVER_KEY;

/// Feeds `bytes` to the session and returns the resulting events.
fn receive(session: &mut Session, mut bytes: &[u8]) -> Result<Vec<Event>, ProtocolError> {
    let mut events = Vec::new();
    while let Some((event, length)) = session.take(bytes)? {
        events.extend(event);
        bytes = &bytes[length..];
    }
    assert!(bytes.is_empty(), "unparsed input: {bytes:?}");
    Ok(events)
}

/// Returns a session whose first resync has ended, so that it treats updates as live.
fn resynced(table: &str) -> Session {
    let mut session = Session::new(table, SharedDefinition::default());
    let received = receive(&mut session, &message::RESYNC_FINISHED);
    assert!(matches!(received.as_deref(), Ok([Event::ResyncEnd(_)])), "{received:?}");
    session
}

fn server(id: u32, text: &str) -> Server {
    Server { id: Some(id), text: Some(text.into()) }
}

#[test]
fn updates_round_trip_between_sessions() {
    let (mut one, mut other) = (resynced("nodes"), resynced("nodes"));
    let define = definition("nodes", BOTH).write();
    for session in [&mut one, &mut other] {
        let expire = Some(Duration::from_secs(300));
        assert_eq!(receive(session, &define), Ok(vec![Event::Defined { expire }]));
    }
    let mut bytes = Vec::new();
    let sent = [("a", server(1, "s1"), None), ("b/c", server(2, "s2"), Some(Duration::from_millis(90_000)))];
    for (key, server, left) in &sent {
        assert!(one.write_update(&mut bytes, key.as_bytes(), server, *left));
    }
    let received = receive(&mut other, &bytes).unwrap();
    let expected = sent.map(|(key, server, left)| {
        Event::UpdateIn(UpdateIn { key: key.as_bytes().into(), server, left, truncated: false })
    });
    assert_eq!(received[1..], expected, "after the definition");
    assert_eq!(other.acknowledge(), Some(message::ack(1, 2)));
    assert_eq!(other.acknowledge(), None, "nothing new");
    assert_eq!(receive(&mut one, &message::ack(1, 2)), Ok(vec![]));
}

#[test]
fn update_is_not_sent_for_unknown_table_or_oversized_key() {
    let mut session = Session::new("nodes", SharedDefinition::default());
    let mut out = Vec::new();
    assert!(!session.write_update(&mut out, b"a", &server(1, "s1"), None));
    receive(&mut session, &definition("nodes", BOTH).write()).unwrap();
    for (length, sent) in [(0, false), (127, true), (128, false), (500, false)] {
        assert_eq!(session.write_update(&mut out, &vec![b'a'; length], &server(1, "s1"), None), sent, "{length}");
    }
}

/// Returns the result of a resync from a peer that has `tables`, when `table` is the configured one.
fn resync_result(table: &str, tables: &[Definition]) -> ResyncResult {
    let mut session = Session::new(table, SharedDefinition::default());
    let bytes = tables.iter().flat_map(Definition::write).chain(message::RESYNC_FINISHED).collect::<Vec<_>>();
    match receive(&mut session, &bytes).unwrap().pop() {
        Some(Event::ResyncEnd(resync_result)) => resync_result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn table_without_servers_or_string_keys_is_unusable() {
    let unusable = |why: &str| ResyncResult::Unusable(why.into());
    let rates = definition("nodes", 1 << 2 | 1 << 3);
    let why = "it stores no servers; is there a 'stick on' or 'stick store-request' for it?";
    assert_eq!(resync_result("nodes", &[rates]), unusable(why));
    let addresses = Definition { key_type: 4, key_size: 4, ..definition("nodes", BOTH) };
    assert_eq!(resync_result("nodes", std::slice::from_ref(&addresses)), unusable("its keys are not strings"));
    // Updates of an unusable table are still parsed, but produce no events.
    let mut session = Session::new("nodes", SharedDefinition::default());
    receive(&mut session, &addresses.write()).unwrap();
    let update = [&[10, 0x80, 14][..], &[0, 0, 0, 1, 127, 0, 0, 1], &[5, 4, 1, 2, b's', b'1']].concat();
    assert_eq!(receive(&mut session, &update), Ok(vec![]));
}

#[test]
fn table_matches_any_of_its_names_or_error_lists_the_others() {
    let at = |id, name| Definition { id, ..definition(name, BOTH) };
    for name in ["mypeers/rooms", "/rooms", "rooms"] {
        assert_eq!(resync_result(name, &[at(1, "pads"), at(2, "/rooms")]), ResyncResult::Complete, "{name}");
    }
    // The backend's table takes precedence if both exist.
    let mut session = resynced("rooms");
    let other = |table: &Definition| {
        let server = DictEntry::New(1, b"s1");
        Update { number: Some(1), left: None, key: b"room", server_id: Some(1), server }.write(table)
    };
    let (section, backend) = (at(1, "/rooms"), at(2, "rooms"));
    receive(&mut session, &[section.write(), backend.write()].concat()).unwrap();
    assert_eq!(receive(&mut session, &[section.write(), other(&section)].concat()).unwrap(), []);
    assert_eq!(receive(&mut session, &[backend.write(), other(&backend)].concat()).unwrap().len(), 2);
    let missing = |there: &str| ResyncResult::Unusable(format!("its peers section has no such table, {there}"));
    assert_eq!(resync_result("room", &[at(1, "pads"), at(2, "/rooms")]), missing("only pads, /rooms"));
    assert_eq!(resync_result("rooms", &[]), missing("no table at all"));
}

#[test]
fn server_dictionary_is_shared_between_tables() {
    let mut session = resynced("nodes");
    let entry = |number, text: Option<&'static str>, table: &Definition| {
        let server = match text {
            Some(text) => DictEntry::New(number, text.as_bytes()),
            None => DictEntry::Known(number),
        };
        Update { number: Some(7), left: None, key: b"room", server_id: Some(4), server }.write(table)
    };
    let (nodes, others) = (definition("nodes", BOTH), Definition { id: 4, ..definition("others", BOTH) });
    let bytes = [nodes.write(), entry(1, Some("s1"), &nodes), others.write(), entry(1, Some("s2"), &others)].concat();
    assert_eq!(receive(&mut session, &bytes).unwrap().len(), 2);
    let bytes = [nodes.write(), entry(1, None, &nodes)].concat();
    let received = receive(&mut session, &bytes).unwrap();
    assert!(matches!(&received[1], Event::UpdateIn(entry) if entry.server == server(4, "s2")), "{received:?}");
    // Dictionary IDs that were never assigned or are out of range.
    assert!(
        matches!(&receive(&mut session, &entry(9, None, &nodes)).unwrap()[..], [Event::UpdateIn(w)] if w.server.text.is_none())
    );
    assert_eq!(receive(&mut session, &entry(129, None, &nodes)), Err(ProtocolError::Malformed));
}

#[test]
fn rates_are_skipped_and_implicit_update_ids_increment() {
    let mut session = resynced("t");
    // Server ID, gpc0, conn_rate (three integers), server key, and an unknown later data type.
    let data = BOTH | 1 << 2 | 1 << 5 | 1 << 23;
    receive(&mut session, &definition("t", data).write()).unwrap();
    let values = [&[1, b'k'][..], &[9], &[1], &[1, 2, 3], &[5, 1, 3, b'a', b'b', b'c'], &[44, 44]].concat();
    let first = [&[10, 0x80, 19][..], &[0, 0, 1, 0], &values].concat();
    let next = [&[10, 0x81, 15][..], &values].concat();
    let timed = [&[10, 0x86, 19][..], &[0, 0, 0x27, 0x10], &values].concat();
    let received = receive(&mut session, &[first, next, timed].concat()).unwrap();
    let entry =
        |left| Event::UpdateIn(UpdateIn { key: b"k"[..].into(), server: server(9, "abc"), left, truncated: false });
    assert_eq!(received, [entry(None), entry(None), entry(Some(Duration::from_secs(10)))]);
    assert_eq!(session.acknowledge(), Some(message::ack(3, 258)));
}

#[test]
fn control_messages_parse_and_malformed_input_fails() {
    let mut session = Session::new("t", SharedDefinition::default());
    receive(&mut session, &definition("t", BOTH).write()).unwrap();
    let received = receive(&mut session, &[0, 0, 0, 1, 0, 2, 0, 3, 0, 4, 1, 0, 7, 7, 10, 0xf0, 1, 1]).unwrap();
    let ends = [ResyncResult::Complete, ResyncResult::Partial].map(Event::ResyncEnd);
    assert_eq!(received[..3], [&[Event::ResyncRequested], &ends[..]].concat());
    assert_eq!(received[3..], [Event::Refused]);
    let mut session = Session::new("t", SharedDefinition::default());
    assert_eq!(session.take(&[10, 0x80, 0xff, 0xff, 0xff]), Ok(None), "the length is incomplete");
    assert_eq!(session.take(&[10, 0x80, 0xff, 0xff, 0xff, 7]), Err(ProtocolError::TooLong));
    assert_eq!(session.take(&[10, 0x80, 2, 1, 1]), Err(ProtocolError::Malformed), "no table is defined");
    assert_eq!(session.take(&[0xff, 0]), Err(ProtocolError::Malformed));
    assert_eq!(ProtocolError::TooLong.error_message(), [1, 1]);
}

#[test]
fn new_session_uses_definition_from_another_peer() {
    let shared_definition = SharedDefinition::default();
    let mut one = Session::new("nodes", Arc::clone(&shared_definition));
    let define = definition("nodes", BOTH).write();
    receive(&mut one, &define).unwrap();
    let mut fresh = Session::new("nodes", shared_definition);
    let mut sent = Vec::new();
    assert!(fresh.write_update(&mut sent, b"a", &server(1, "s1"), None));
    assert_eq!(receive(&mut resynced("nodes"), &sent).unwrap().len(), 2, "a definition and an update");
    // Once the peer has defined its table, this replica resends its own definition only if the two definitions differ.
    receive(&mut fresh, &define).unwrap();
    let length = sent.len();
    assert!(fresh.write_update(&mut sent, b"b", &server(1, "s1"), None));
    let again = receive(&mut resynced("nodes"), &sent[..length]).unwrap().len();
    assert_eq!(again, 2);
    receive(&mut fresh, &Definition { key_size: 201, ..definition("nodes", BOTH) }.write()).unwrap();
    let mut other = Vec::new();
    assert!(fresh.write_update(&mut other, &[b'c'; 150], &server(1, "s1"), None), "its keys are longer");
    assert!(matches!(receive(&mut resynced("nodes"), &other).unwrap()[0], Event::Defined { .. }));
}

#[test]
fn replayed_updates_are_ignored_but_acknowledged() {
    let mut session = Session::new("nodes", SharedDefinition::default());
    let nodes = definition("nodes", BOTH);
    let update = |number, left: Option<u64>| {
        let server = DictEntry::New(1, b"s1");
        let left = left.map(Duration::from_secs);
        Update { number: Some(number), left, key: b"room", server_id: Some(1), server }.write(&nodes)
    };
    let before = [nodes.write(), update(41, None)].concat();
    assert_eq!(receive(&mut session, &before).unwrap().len(), 1, "the definition");
    let all = [update(41, Some(240)), message::RESYNC_FINISHED.to_vec()].concat();
    let received = receive(&mut session, &all).unwrap();
    assert!(
        matches!(&received[..], [Event::UpdateIn(entry), Event::ResyncEnd(ResyncResult::Complete)] if entry.left.is_some())
    );
    assert_eq!(receive(&mut session, &update(41, None)), Ok(vec![]), "repeated");
    assert_eq!(session.acknowledge(), Some(message::ack(3, 41)), "unacknowledged updates would be sent again");
    let received = receive(&mut session, &update(42, None)).unwrap();
    assert!(matches!(&received[..], [Event::UpdateIn(entry)] if entry.left.is_none()), "a request");
}
