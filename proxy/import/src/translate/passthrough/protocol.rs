//! Evaluates the conditions that a TCP frontend uses to distinguish protocols. Each condition is tested against a
//! typical client of each protocol.

use std::fmt::Write as _;

use crate::sections::Line;

/// A client's ALPN protocol, which may be empty, and the first bytes that it sends after the handshake.
#[derive(Clone, Copy)]
pub(super) struct Client {
    alpn: &'static str,
    pub(super) data: &'static [u8],
}

const GET: &[u8] = b"GET / HTTP/1.1\r\n";
/// The type, length and magic cookie of an Allocate request (RFC 8656).
const ALLOCATE: &[u8] = b"\x00\x03\x00\x08\x21\x12\xa4\x42";

pub(super) const WEB: [Client; 3] = [
    Client { alpn: "http/1.1", data: GET },
    Client { alpn: "h2", data: b"PRI * HTTP/2.0\r\n" },
    Client { alpn: "", data: GET },
];
pub(super) const TURN: [Client; 2] =
    [Client { alpn: "", data: ALLOCATE }, Client { alpn: "stun.turn", data: ALLOCATE }];
pub(super) const OTHER: Client = Client { alpn: "", data: b"SSH-2.0-client\r\n" };

/// Returns the index of the word that starts a rule's condition, or else the number of its words.
pub(super) fn condition_start(rule: &Line) -> usize {
    rule.words.iter().position(|word| word == "if" || word == "unless").unwrap_or(rule.words.len())
}

impl Client {
    /// Whether the condition of a rule in `section` holds. Returns `None` if that depends on more than the protocol.
    pub(super) fn matches(self, section: &[Line], rule: &Line) -> Option<bool> {
        let Some((keyword, condition)) = rule.words[condition_start(rule)..].split_first() else { return Some(true) };
        let decrypts = section.iter().any(|line| line.word(0) == "bind" && line.has("ssl"));
        let alternatives = condition.split(|word| matches!(word.as_str(), "or" | "OR" | "||"));
        any(alternatives.map(|terms| self.all_hold(section, terms, decrypts))).map(|holds| holds == (keyword == "if"))
    }

    fn all_hold(self, section: &[Line], mut terms: &[String], decrypts: bool) -> Option<bool> {
        let mut failures = Vec::new();
        let mut negated = false;

        while let Some((word, rest)) = terms.split_first() {
            terms = rest;
            let name = word.trim_start_matches('!');
            negated ^= (word.len() - name.len()) % 2 == 1;

            let acls = || section.iter().filter(|line| line.word(0) == "acl" && line.word(1) == name);
            let holds = match name {
                "" => continue,
                "{" => {
                    let end = rest.iter().position(|word| word == "}")?;
                    terms = &rest[end + 1..];
                    self.test(&rest[..end], decrypts)
                }
                _ if acls().next().is_some() => any(acls().map(|line| self.test(&line.words[2..], decrypts))),
                "HTTP" => Some(decrypts && self.is_http()),
                "TRUE" | "WAIT_END" | "REQ_CONTENT" => Some(true),
                _ => None,
            };

            failures.push(holds.map(|holds| holds == negated));
            negated = false;
        }

        any(failures.into_iter()).map(|fails| !fails)
    }

    fn is_http(self) -> bool {
        WEB.iter().any(|client| client.data == self.data)
    }

    fn test(self, words: &[String], decrypts: bool) -> Option<bool> {
        let (fetch, mut values) = words.split_first()?;
        let fetch = fetch.trim_start_matches("req.").trim_start_matches("req_");
        let (sample, mut method) = match (fetch, decrypts) {
            ("proto_http", _) => return Some(decrypts && self.is_http()),
            ("ssl_hello_type", _) if values == ["1"] => return Some(!decrypts),
            ("len", _) if values == ["gt", "0"] => return Some(true),
            ("ssl_fc_alpn", true) | ("ssl_alpn", false) => (self.alpn.as_bytes().to_vec(), "str"),
            (_, true) => match fetch.strip_suffix(",hex") {
                Some(fetch) => (hex(self.payload(fetch)?).into_bytes(), "str"),
                None => (self.payload(fetch)?.to_vec(), "bin"),
            },
            _ => return None,
        };

        let mut ignores_case = false;
        loop {
            match values {
                [flag, rest @ ..] if flag == "-i" => {
                    ignores_case = true;
                    values = rest;
                }
                [flag, name, rest @ ..] if flag == "-m" => {
                    method = name;
                    values = rest;
                }
                [flag, ..] if flag.starts_with('-') => return None,
                _ => break,
            }
        }

        let compare: fn(&str, &str) -> bool = match method {
            "found" => return Some(!sample.is_empty()),
            "bin" => return Some(values.iter().any(|value| value.eq_ignore_ascii_case(&hex(&sample)))),
            "str" => |text, value| text == value,
            "beg" => |text, value| text.starts_with(value),
            "sub" => |text, value| text.contains(value),
            _ => return None,
        };

        let fold = |text: &str| if ignores_case { text.to_ascii_lowercase() } else { text.to_owned() };
        let text = fold(&String::from_utf8_lossy(&sample));
        Some(values.iter().any(|value| compare(&text, &fold(value))))
    }

    /// Evaluates `payload(OFFSET,LENGTH)` on the client's first bytes. Returns `None` if the range extends beyond the
    /// bytes that identify a protocol.
    fn payload(self, fetch: &str) -> Option<&'static [u8]> {
        let (offset, length) = fetch.strip_prefix("payload(")?.strip_suffix(')')?.split_once(',')?;
        let length: usize = length.parse().ok().filter(|length| *length > 0)?;
        self.data.get(offset.parse().ok()?..ALLOCATE.len())?.get(..length)
    }
}

/// Returns the logical OR of values, where `None` means unknown.
fn any(values: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let values: Vec<_> = values.collect();
    if values.contains(&Some(true)) { Some(true) } else { (!values.contains(&None)).then_some(false) }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02X}");
        text
    })
}
