//! Decides which responses may be copied, and which copy belongs to a response. Performs no I/O.

use std::time::Duration;

use memchr::memmem;
use router_core::shard::ShardId;

use crate::{
    fields::{decimal, is, tokens},
    info::{Framing, RequestInfo},
    rules::response::ResponseHead,
};

pub(super) const LIFETIME: Duration = Duration::from_secs(60);
/// The lifetime of the first copy of a script's version. See [`generation`].
const FIRST_LIFETIME: Duration = Duration::from_secs(2);
/// Twice the size of the application's largest script.
pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;

/// The directories of Jitsi's static files. The page and `config.js`, which can differ between visitors, are elsewhere.
const DIRECTORIES: [&str; 7] = ["libs", "css", "lang", "sounds", "images", "fonts", "static"];

/// The client's fields that are sent when a copy is fetched. They identify no person. `Via` is included because nginx
/// does not compress a response to a request that has it.
pub(crate) const ANONYMOUS_FIELDS: [&str; 5] = ["host", "user-agent", "accept", "accept-encoding", "via"];

/// Returns whether a request asks for the whole of a file of the application, without credentials and without asking
/// for a fresh response.
pub(crate) fn is_application_file(request: &RequestInfo<'_>) -> bool {
    let needs_shard = |&(name, value): &(&[u8], &[u8])| {
        let is_directive = is(name, "cache-control") || is(name, "pragma");
        is(name, "authorization")
            || is(name, "range")
            || name.get(..3).is_some_and(|start| is(start, "if-"))
            || (is_directive && !value.is_empty())
    };

    request.method == b"GET"
        && directory_start(request.url.path).is_some()
        && request.url.query.is_none_or(|query| query.strip_prefix(b"v=").is_some_and(is_version))
        && request.framing == Framing::Length(0)
        && request.authority.is_none()
        && !request.fields.iter().any(needs_shard)
}

/// Returns the position of one of [`DIRECTORIES`] in a path, at its start or after a tenant.
fn directory_start(path: &[u8]) -> Option<usize> {
    let is_directory = |start: &usize| {
        let rest = &path[*start..];
        memchr::memchr(b'/', rest).is_some_and(|end| DIRECTORIES.iter().any(|name| name.as_bytes() == &rest[..end]))
    };
    memchr::memchr_iter(b'/', path).take(2).map(|slash| slash + 1).find(is_directory)
}

fn is_version(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(is_in_version)
}

fn is_in_version(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-".contains(byte)
}

/// What shows that a copy has the content which the shard would send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Identity {
    /// `ETag` or `Last-Modified`, which are part of the copy's key.
    Validator,
    /// The version in the URL. Jitsi's nginx sends scripts without validators, and responds to any version with the
    /// script that it has. So the shard's page must name the version, or a request for the next release's script would
    /// keep the old one in place after an upgrade.
    Version,
}

impl Identity {
    /// Returns `None` unless any shared cache may store this response (RFC 9111 §3), and its content can be identified.
    pub(crate) fn of(request: &RequestInfo<'_>, head: &ResponseHead) -> Option<Self> {
        let mut max_age = None;
        for directive in head.values("cache-control").flat_map(tokens) {
            let mut parts = directive.splitn(2, |&byte| byte == b'=');
            match (parts.next()?, parts.next()) {
                (name, Some(age)) if is(name, "max-age") || is(name, "s-maxage") => {
                    max_age = Some(decimal(age)?.min(max_age.unwrap_or(u64::MAX)));
                }
                (name, None) if is(name, "public") || is(name, "immutable") || is(name, "must-revalidate") => {}
                _ => return None,
            }
        }

        let length = head.value("content-length").and_then(decimal);
        let is_public = head.status == 200
            && head.value("set-cookie").is_none()
            && head.values("vary").flat_map(tokens).all(|name| is(name, "accept-encoding"));

        if !is_public || length > Some(MAX_FILE_BYTES) {
            None
        } else if head.value("etag").or(head.value("last-modified")).is_some() {
            Some(Self::Validator)
        } else {
            (request.url.query.is_some() && max_age >= Some(LIFETIME.as_secs())).then_some(Self::Version)
        }
    }
}

/// Returns the target of the page that refers to a requested file, and that reference.
pub(crate) fn page_of<'a>(request: &RequestInfo<'a>) -> Option<(Vec<u8>, &'a [u8])> {
    let (base, reference) = request.target.split_at_checked(directory_start(request.url.path)?)?;
    Some(([base, b"index.html"].concat(), reference))
}

/// Returns whether a page has this reference to a version of a file.
pub(crate) fn refers_to(page: &[u8], reference: &[u8]) -> bool {
    memmem::find_iter(page, reference).any(|start| !page.get(start + reference.len()).is_some_and(is_in_version))
}

/// Numbers the successive copies of a script's version, given the time since its first copy. Each generation lasts twice
/// as long as the previous one. The last generation has no end, so its copies expire after [`LIFETIME`].
///
/// An upgrade can replace the page before the scripts, and a browser caches a wrong script for a year. A copy that was
/// made during that gap must therefore expire soon after it.
pub(super) fn generation(age: Duration) -> u32 {
    let age = age.min(LIFETIME + FIRST_LIFETIME);
    (age.as_secs() / FIRST_LIFETIME.as_secs() + 1).ilog2()
}

/// A hash that identifies the content of a response. It has a fixed size, and nobody can find a collision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key(blake3::Hash);

impl Key {
    pub(crate) fn new(ShardId(shard): ShardId, request: &RequestInfo<'_>, head: &ResponseHead) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&shard.to_le_bytes());

        let representation = ["content-type", "content-encoding", "etag", "last-modified"];
        let values = representation.map(|name| head.value(name).unwrap_or_default());
        for part in [request.host, request.forwarded_host, request.target].into_iter().chain(values) {
            hasher.update(part).update(b"\n");
        }
        Self(hasher.finalize())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http1::head;

    fn request(target: &str, fields: &str) -> RequestInfo<'static> {
        head::parse(format!("GET {target} HTTP/1.1\r\nHost: a\r\n{fields}\r\n").leak().as_bytes()).unwrap()
    }

    #[test]
    fn only_plain_requests_for_static_files_may_get_a_copy() {
        for target in ["/libs/app.bundle.min.js?v=9008", "/acme/css/all.css", "/lang/main-de.json"] {
            assert!(is_application_file(&request(target, "Cookie: a=b\r\n")), "{target}");
        }
        for target in ["/", "/libs", "/config.js", "/a/b/libs/c.js", "/libs/a.js?jwt=b", "/libs/a.js?v=1&jwt=b"] {
            assert!(!is_application_file(&request(target, "")), "{target}");
        }
        for field in ["Authorization: Basic YQ==", "Range: bytes=0-", "If-None-Match: a", "Cache-Control: no-cache"] {
            assert!(!is_application_file(&request("/libs/a.js", &format!("{field}\r\n"))), "{field}");
        }
    }

    #[test]
    fn only_public_responses_that_can_be_identified_are_copied() {
        for (query, fields, expected) in [
            ("", "ETag: a\r\nVary: Accept-Encoding", Some(Identity::Validator)),
            ("", "Last-Modified: a\r\nContent-Length: 900", Some(Identity::Validator)),
            ("?v=1", "Cache-Control: max-age=31536000", Some(Identity::Version)),
            ("", "Cache-Control: max-age=31536000", None),
            ("?v=1", "Cache-Control: max-age=31536000, s-maxage=0", None),
            ("?v=1", "Server: nginx", None),
            ("", "ETag: a\r\nContent-Length: 17000000", None),
            ("", "ETag: a\r\nCache-Control: max-age=600\r\nCache-Control: Private", None),
            ("", "ETag: a\r\nCache-Control: private=\"x\"", None),
            ("", "ETag: a\r\nCache-Control: no-store", None),
            ("", "ETag: a\r\nCache-Control: no-cache", None),
            ("", "ETag: a\r\nSet-Cookie: a=b", None),
            ("", "ETag: a\r\nVary: Accept-Encoding, Cookie", None),
        ] {
            let response = format!("HTTP/1.1 200 OK\r\n{fields}\r\n\r\n");
            let (head, _) = ResponseHead::parse(response.as_bytes(), b"HEAD").unwrap().unwrap();
            assert_eq!(Identity::of(&request(&format!("/libs/a.js{query}"), ""), &head), expected, "{query} {fields}");
        }
    }

    #[test]
    fn new_version_is_fetched_again_at_doubling_intervals_for_about_a_minute() {
        let at = |seconds| generation(Duration::from_secs(seconds));
        let changes: Vec<_> = (1..3600).filter(|&seconds| at(seconds) != at(seconds - 1)).collect();
        assert_eq!(changes, [2, 6, 14, 30, 62]);
    }

    #[test]
    fn page_must_name_the_whole_version() {
        let (target, reference) = page_of(&request("/acme/libs/a.js?v=90", "")).unwrap();
        assert_eq!(target, b"/acme/index.html");
        assert!(refers_to(br#"<script src="libs/a.js?v=90">"#, reference));
        assert!(!refers_to(br#"<script src="libs/a.js?v=900">"#, reference));
    }
}
