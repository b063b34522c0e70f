//! Fuzz targets for untrusted input on the HAProxy peers port.

use proxy_config::HaproxyKey;

use super::{
    hello::{Hello, Status},
    session::{Event, Session, SharedDefinition},
    spelling,
};

/// Checks that a parsed hello (three lines) or status line survives a round trip.
pub fn hello(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let mut lines = text.lines();
    if let (Some(protocol), Some(to), Some(from)) = (lines.next(), lines.next(), lines.next())
        && let Ok(hello) = Hello::read([protocol, to, from])
    {
        let again = hello.write();
        let lines: Vec<_> = again.lines().collect();
        assert_eq!(Hello::read([lines[0], lines[1], lines[2]]), Ok(hello));
    }
    if let Some(status) = Status::read(text) {
        assert_eq!(Status::read(status.line().trim()), Some(status));
    }
}

/// Checks that messages parse to the same events however the input is split, and that received keys convert to room
/// names and back without a panic.
pub fn messages(data: &[u8]) {
    let whole = receive(&mut Session::new("t", SharedDefinition::default()), data, data.len().max(1));
    for step in [1, 7] {
        assert_eq!(
            receive(&mut Session::new("t", SharedDefinition::default()), data, step),
            whole,
            "cut every {step} bytes"
        );
    }
    for event in whole.0 {
        let Event::UpdateIn(update) = event else { continue };
        for key_format in [HaproxyKey::Room, HaproxyKey::TenantRoom] {
            if let Some(name) = spelling::room(key_format, &update.key) {
                assert!(!name.room().is_empty());
                let _ = spelling::keys(key_format, &name);
            }
        }
    }
}

/// Feeds `data` to the session in chunks of `step` bytes. Returns the events, and whether parsing ended with an error.
fn receive(session: &mut Session, data: &[u8], step: usize) -> (Vec<Event>, bool) {
    let (mut events, mut bytes) = (Vec::new(), Vec::new());
    for part in data.chunks(step) {
        bytes.extend_from_slice(part);
        loop {
            match session.take(&bytes) {
                Ok(Some((event, length))) => {
                    assert!(length > 0 && length <= bytes.len());
                    events.extend(event);
                    bytes.drain(..length);
                }
                Ok(None) => break,
                Err(_) => return (events, true),
            }
        }
    }
    (events, false)
}

/// Returns the seed corpus for the named fuzz target.
pub fn seeds(name: &str) -> Option<Vec<Vec<u8>>> {
    use std::time::Duration;

    use super::{
        message::{self, Definition, STRING_KEY},
        session::Server,
    };
    match name {
        "haproxy_hello" => {
            let hello = Hello { to: "roompin-1".into(), from: "haproxy-0".into() }.write();
            Some(vec![hello.into_bytes(), b"HAProxyS 2.0\r\na\r\nb 1 0\r\n".to_vec(), b"504".to_vec()])
        }
        "haproxy_messages" => {
            let data = 1 | 1 << 2 | 1 << 3 | 1 << 19;
            let expire = Some(Duration::from_secs(300));
            let table = Definition { id: 2, name: b"t".to_vec(), key_type: STRING_KEY, key_size: 129, data, expire };
            let mut bytes = table.write();
            let mut session = Session::new("t", SharedDefinition::default());
            let _ = session.take(&bytes);
            let server = Server { id: Some(4), text: Some("shard-1".into()) };
            let mut sent = Vec::new();
            session.write_update(&mut sent, b"%25c3%25b2", &server, None);
            session.write_update(&mut sent, b"8x8/group4", &server, Some(Duration::from_secs(9)));
            bytes.extend(&sent);
            bytes.extend(message::RESYNC_FINISHED);
            bytes.extend(message::ack(1, 2));
            let controls = [message::RESYNC_REQUEST, message::RESYNC_CONFIRM, message::HEARTBEAT, [1, 0]].concat();
            let rates = [
                10, 0x80, 24, 0, 0, 0, 7, 1, b'k', 9, 1, 2, 3, 4, 9, 1, 7, b's', b'h', b'a', b'r', b'd', b'-', b'2', 1,
                1, 1,
            ];
            Some(vec![[&table.write()[..], &rates].concat(), bytes, sent, controls])
        }
        _ => None,
    }
}
