//! Collects the request headers that the proxy itself interprets.

use super::{Framing, HeadError};
use crate::http1::forwarded::{LOOP, OWN_NAME, is_proxy_header};

/// Summary of the headers that validation, routes and the access log depend on.
#[derive(Default)]
pub(super) struct HeaderSummary<'a> {
    pub(super) hosts: usize,
    pub(super) host: Option<&'a [u8]>,
    pub(super) user_agent: Option<&'a [u8]>,
    pub(super) request_id: Option<&'a [u8]>,
    pub(super) traceparent: Option<&'a [u8]>,
    pub(super) forwarded_for: Option<&'a [u8]>,
    pub(super) has_several_forwarded_for: bool,
    pub(super) forwarded_proto: Option<&'a [u8]>,
    pub(super) forwarded_host: Option<&'a [u8]>,
    pub(super) content_length: Option<&'a [u8]>,
    pub(super) transfer_encoding: Option<&'a [u8]>,
    pub(super) referer: Option<&'a [u8]>,
    pub(super) upgrade_token: bool,
    pub(super) websocket: bool,
    pub(super) has_websocket_key: bool,
    /// `Connection: close`.
    pub(super) close: bool,
    pub(super) expects_continue: bool,
    pub(super) is_loop: bool,
    pub(super) authenticates_connection: bool,
    /// The request has hop-by-hop headers other than `Connection` and `Keep-Alive`.
    pub(super) hop_by_hop: bool,
}

impl<'a> HeaderSummary<'a> {
    pub(super) fn collect(headers: &[httparse::Header<'a>]) -> Result<Self, HeadError> {
        let mut fields = Self::default();
        for header in headers {
            let is = |name: &str| header.name.eq_ignore_ascii_case(name);
            // Compare the length first, because most headers match none of these names.
            match header.name.len() {
                2 if is("te") => fields.hop_by_hop = true,
                4 if is("host") => {
                    fields.hosts += 1;
                    fields.host = Some(header.value);
                }
                6 if is("expect") => {
                    fields.expects_continue = true;
                    fields.hop_by_hop = true;
                }
                7 if is("upgrade") => {
                    fields.websocket |= has_token(header.value, "websocket");
                    fields.hop_by_hop = true;
                }
                7 if is("trailer") => fields.hop_by_hop = true,
                7 if is("referer") => fields.referer = Some(header.value),
                8 if is(LOOP.as_str()) => fields.is_loop |= has_token(header.value, &OWN_NAME),
                10 if is("connection") => {
                    // The next proxy removes the headers that `Connection` lists. A client must not have the forwarding
                    // headers or `Host` removed in that way, because its request would then seem to come from this
                    // proxy.
                    let mut names = header.value.split(|&byte| byte == b',').map(<[u8]>::trim_ascii);
                    if names.any(|name| is_proxy_header(name) || name.eq_ignore_ascii_case(b"host")) {
                        return Err(HeadError::ProtectedHeader);
                    }

                    fields.upgrade_token |= has_token(header.value, "upgrade");
                    fields.close |= has_token(header.value, "close");
                    fields.hop_by_hop |= !only_tokens(header.value, ["close", "keep-alive"]);
                }
                10 if is("user-agent") => _ = fields.user_agent.get_or_insert(header.value),
                11 if is("traceparent") => _ = fields.traceparent.get_or_insert(header.value),
                12 if is("x-request-id") => _ = fields.request_id.get_or_insert(header.value),
                13 if is("authorization") => fields.authenticates_connection |= is_connection_scheme(header.value),
                14 if is("content-length") => set_once(&mut fields.content_length, header.value)?,
                15 if is("x-forwarded-for") => {
                    fields.has_several_forwarded_for |= fields.forwarded_for.replace(header.value).is_some();
                }
                16 if is("x-forwarded-host") => _ = fields.forwarded_host.get_or_insert(header.value),
                17 if is("x-forwarded-proto") => _ = fields.forwarded_proto.get_or_insert(header.value),
                16 if is("proxy-connection") => fields.hop_by_hop = true,
                17 if is("transfer-encoding") => set_once(&mut fields.transfer_encoding, header.value)?,
                17 if is("sec-websocket-key") => fields.has_websocket_key = true,
                19 if is("proxy-authorization") => fields.hop_by_hop = true,
                _ => {}
            }
        }

        Ok(fields)
    }

    /// Determines the body framing according to RFC 9112 §6, without any of the leniency that it permits.
    pub(super) fn framing(&self, http_11: bool) -> Result<Framing, HeadError> {
        match (self.content_length, self.transfer_encoding) {
            (None, None) => Ok(Framing::Length(0)),
            (Some(length), None) => decimal(length).map(Framing::Length).ok_or(HeadError::Framing),
            (None, Some(coding)) if http_11 && coding.eq_ignore_ascii_case(b"chunked") => Ok(Framing::Chunked),
            _ => Err(HeadError::Framing),
        }
    }
}

/// Returns whether an `Authorization` value uses NTLM, Negotiate (RFC 4559) or one of their variants.
fn is_connection_scheme(value: &[u8]) -> bool {
    value.get(..4).is_some_and(|start| [b"ntlm", b"nego", b"kerb"].iter().any(|name| start.eq_ignore_ascii_case(*name)))
}

fn set_once<'a>(slot: &mut Option<&'a [u8]>, value: &'a [u8]) -> Result<(), HeadError> {
    match slot.replace(value) {
        None => Ok(()),
        Some(_) => Err(HeadError::Framing),
    }
}

/// Parses a number that consists only of digits: no sign, whitespace or list.
fn decimal(value: &[u8]) -> Option<u64> {
    let digits = value.iter().all(u8::is_ascii_digit);
    digits.then(|| str::from_utf8(value).ok()?.parse().ok()).flatten()
}

/// Returns whether a comma-separated list contains `token`, ignoring case.
pub(crate) fn has_token(list: &[u8], token: &str) -> bool {
    list.split(|&b| b == b',').any(|item| item.trim_ascii().eq_ignore_ascii_case(token.as_bytes()))
}

/// Returns whether a comma-separated list contains only the given tokens, ignoring case.
fn only_tokens(list: &[u8], tokens: [&str; 2]) -> bool {
    let items = list.split(|&b| b == b',').map(<[u8]>::trim_ascii).filter(|item| !item.is_empty());
    items.into_iter().all(|item| tokens.iter().any(|token| item.eq_ignore_ascii_case(token.as_bytes())))
}
