//! Header fields, in a form that is the same for every protocol and transport.

use http::{HeaderMap, HeaderName, HeaderValue};

/// The name and the value of a field that a parser has accepted.
pub(crate) type Field<'a> = (&'a [u8], &'a [u8]);

/// Fields that the configuration sets. An empty value removes the field.
pub(crate) type Configured = [(HeaderName, HeaderValue)];

/// A header section that is being built.
pub(crate) trait FieldSink {
    fn add(&mut self, name: &[u8], value: &[u8]);

    /// Adds the fields that `write` produces, with `configured` in place of those of the same names.
    fn add_edited(&mut self, configured: &Configured, write: impl FnOnce(&mut Except<'_, Self>)) {
        write(&mut Except { sink: self, configured });

        for (name, value) in configured.iter().filter(|(_, value)| !value.is_empty()) {
            self.add(name.as_ref(), value.as_bytes());
        }
    }
}

/// Passes on the fields that the configuration does not set.
pub(crate) struct Except<'a, S: ?Sized> {
    sink: &'a mut S,
    configured: &'a Configured,
}

impl<S: FieldSink + ?Sized> FieldSink for Except<'_, S> {
    #[inline]
    fn add(&mut self, name: &[u8], value: &[u8]) {
        if !self.configured.iter().any(|(replaced, _)| is_same_name(name, replaced.as_ref())) {
            self.sink.add(name, value);
        }
    }
}

/// The lines of an HTTP/1 head.
impl FieldSink for Vec<u8> {
    #[inline]
    fn add(&mut self, name: &[u8], value: &[u8]) {
        self.extend_from_slice(name);
        self.extend_from_slice(b": ");
        self.extend_from_slice(value);
        self.extend_from_slice(b"\r\n");
    }
}

/// The fields of an HTTP/2 head. The `http` crate accepts every field that the parsers do.
impl FieldSink for HeaderMap {
    fn add(&mut self, name: &[u8], value: &[u8]) {
        if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name), HeaderValue::from_bytes(value)) {
            self.append(name, value);
        }
    }
}

/// Fields in their order of arrival, stored in two allocations.
#[derive(Debug)]
pub(crate) struct FieldList {
    text: Vec<u8>,
    /// The offsets in `text` at which each name and its value end.
    ends: Vec<(usize, usize)>,
}

impl FieldList {
    pub(crate) fn with_capacity(bytes: usize, fields: usize) -> Self {
        Self { text: Vec::with_capacity(bytes), ends: Vec::with_capacity(fields) }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Field<'_>> {
        self.ends.iter().scan(0, |start, &(middle, end)| {
            Some((&self.text[std::mem::replace(start, end)..middle], &self.text[middle..end]))
        })
    }
}

impl FieldSink for FieldList {
    #[inline]
    fn add(&mut self, name: &[u8], value: &[u8]) {
        self.text.extend_from_slice(name);
        self.text.extend_from_slice(value);
        self.ends.push((self.text.len() - value.len(), self.text.len()));
    }
}

/// Returns whether `text` is this name or token, ignoring case.
#[inline]
pub(crate) fn is(text: &[u8], known: &str) -> bool {
    text.eq_ignore_ascii_case(known.as_bytes())
}

/// Compares two field names, ignoring case and treating `_` as `-`. CGI and WSGI servers, and
/// Prosody, cannot tell such names apart.
#[inline]
pub(crate) fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    let fold = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    one.len() == other.len() && one.iter().map(fold).eq(other.iter().map(fold))
}

/// Returns the values of all fields with this name.
pub(crate) fn values<'a>(fields: impl Iterator<Item = Field<'a>>, name: &str) -> impl Iterator<Item = &'a [u8]> {
    fields.filter(move |(own, _)| is(own, name)).map(|(_, value)| value)
}

/// Returns the items of a comma-separated list.
pub(crate) fn tokens(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.split(|&byte| byte == b',').map(<[u8]>::trim_ascii).filter(|item| !item.is_empty())
}

/// Parses a number that consists only of digits: no sign, whitespace or list.
pub(crate) fn decimal(value: &[u8]) -> Option<u64> {
    let digits = value.iter().all(u8::is_ascii_digit);
    digits.then(|| str::from_utf8(value).ok()?.parse().ok()).flatten()
}

/// The options in a message's `Connection` fields (RFC 9110 §7.6.1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectionOptions<'a> {
    close: bool,
    keep_alive: bool,
    pub(crate) upgrade: bool,
    /// The names of further fields that apply only to this connection.
    pub(crate) names: Vec<&'a [u8]>,
}

impl<'a> ConnectionOptions<'a> {
    pub(crate) fn add(&mut self, list: &'a [u8]) {
        for token in tokens(list) {
            match token.len() {
                5 if is(token, "close") => self.close = true,
                7 if is(token, "upgrade") => self.upgrade = true,
                10 if is(token, "keep-alive") => self.keep_alive = true,
                _ => self.names.push(token),
            }
        }
    }

    /// Returns whether the connection may carry another message (RFC 9112 §9.3).
    pub(crate) fn persists(&self, is_http_10: bool) -> bool {
        !self.close && (self.keep_alive || !is_http_10)
    }

    /// Returns whether a field applies only to the connection on which it arrived. No option can remove the length of a
    /// message.
    #[inline]
    pub(crate) fn is_hop_by_hop(&self, name: &[u8]) -> bool {
        let is_standard = match name.len() {
            2 => is(name, "te"),
            7 => is(name, "upgrade") || is(name, "trailer"),
            10 => is(name, "connection") || is(name, "keep-alive"),
            14 if is(name, "content-length") => return false,
            16 => is(name, "proxy-connection"),
            17 => is(name, "transfer-encoding"),
            19 => is(name, "proxy-authorization"),
            _ => false,
        };
        is_standard || self.names.iter().any(|listed| listed.eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_fields_replace_or_remove_every_occurrence() {
        let configured =
            [("server", ""), ("x-a", "new")].map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let mut head = Vec::new();
        head.add_edited(&configured, |sink| {
            for name in ["Server", "X-A", "x_a", "X-Ab", "SERVER"] {
                sink.add(name.as_bytes(), b"old");
            }
        });
        assert_eq!(String::from_utf8(head).unwrap(), "X-Ab: old\r\nx-a: new\r\n");
    }
}
