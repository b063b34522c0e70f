//! Normalisation and matching of request paths, so that all spellings of a path match the same route.

use std::borrow::Cow;

use percent_encoding::percent_decode;

use crate::info::HeadError;

/// A path in the form in which routes are matched.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NormalPath<'a> {
    pub(super) bytes: Cow<'a, [u8]>,
    /// Whether the original path had a `.` or `..` segment.
    pub(super) had_dot_segments: bool,
}

impl NormalPath<'_> {
    /// Returns whether percent-decoding has produced a control character. A server could see a shorter path in that
    /// case, because some control characters end a C string or the match of a regular expression.
    pub(super) fn has_control_characters(&self) -> bool {
        matches!(&self.bytes, Cow::Owned(bytes) if bytes.iter().any(u8::is_ascii_control))
    }

    /// Returns the path as Java servers see it, without the `;name=value` parameters of its segments. Returns `None` if
    /// it has none.
    pub(super) fn without_parameters(&self) -> Option<Vec<u8>> {
        // A borrowed path has passed `is_normal`, so it has no semicolon.
        if matches!(self.bytes, Cow::Borrowed(_)) || !self.bytes.contains(&b';') {
            return None;
        }

        let mut bytes = self.bytes.split(|&byte| byte == b'/').map(segment_name).collect::<Vec<_>>().join(&b'/');
        bytes.dedup_by(|next, previous| *next == b'/' && *previous == b'/');
        Some(bytes)
    }
}

/// A value of `routes[].path` or `routes[].exact_path`.
#[derive(Debug)]
pub(super) struct PathPattern {
    /// The normalised path, without a leading `/*`.
    pub(super) bytes: Vec<u8>,
    is_exact: bool,
    /// Whether any number of directories may precede `bytes`. Allowing only one directory would not be enough, because
    /// a shard's nginx removes leading directories repeatedly.
    is_at_any_depth: bool,
    ignores_case: bool,
}

impl PathPattern {
    pub(super) fn new(text: &str, is_exact: bool, ignores_case: bool) -> Self {
        let below = text.strip_prefix("/*");
        let path = below.unwrap_or(text).as_bytes();
        let bytes = if is_exact { normalise(path).bytes.into_owned() } else { normalise_prefix(path) };
        let bytes = if ignores_case { fold_case(&bytes) } else { bytes };
        Self { bytes, is_exact, is_at_any_depth: below.is_some(), ignores_case }
    }

    /// Returns the length of the prefix of `sent` that this pattern matches. `sent` is the path as the client sent it,
    /// before normalisation, and must have no dot segments.
    fn matched_length(&self, sent: &[u8]) -> Option<usize> {
        if self.is_exact {
            return self.matches(&normalise(sent).bytes).then_some(sent.len());
        }

        let is_escape = |at: usize| matches!(sent[at..], [b'%', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
        let ends: Vec<_> = (1..=sent.len()).filter(|&end| !(end.saturating_sub(2)..end).any(is_escape)).collect();
        ends.get(ends.partition_point(|&end| !self.matches(&normalise_prefix(&sent[..end])))).copied()
    }

    /// Returns whether a normalised path matches.
    pub(super) fn matches(&self, path: &[u8]) -> bool {
        let folded = self.ignores_case.then(|| fold_case(path));
        let own = &self.bytes[..];
        let path = folded.as_deref().unwrap_or(path);
        if self.is_at_any_depth {
            return if self.is_exact { path.ends_with(own) } else { memchr::memmem::find(path, own).is_some() };
        }

        // Most routes differ in the byte after the leading slash, and comparing it first saves a call of `memcmp`.
        let may_match = own.get(1).is_none_or(|byte| path.get(1) == Some(byte));
        may_match && if self.is_exact { path == own } else { path.starts_with(own) }
    }
}

/// Replaces the longest prefix of `sent` that one of `patterns` matches with `replacement`. The rest of the path stays
/// as the client sent it. `is_own` returns whether a normalised path belongs to the route that has these patterns.
///
/// # Errors
/// Fails if the new path has dot segments, which could lead out of the replacement's directory. Also fails if a path
/// that belongs to another route would be rewritten to the same result. For example, with the pattern `/pad` and the
/// replacement `/`, the path `/padadmin` must not become `/admin` and bypass a route for `/pad/admin`.
pub(super) fn replace_prefix(
    sent: &[u8],
    patterns: &[PathPattern],
    replacement: &[u8],
    is_own: impl Fn(&[u8]) -> bool,
) -> Result<Vec<u8>, HeadError> {
    let length = patterns.iter().filter_map(|pattern| pattern.matched_length(sent)).max();
    let (matched, mut rest) = sent.split_at(length.ok_or(HeadError::Prefix)?);

    if replacement.ends_with(b"/") && !rest.is_empty() {
        rest = &rest[rest.iter().take_while(|&&byte| byte == b'/').count()..];
        let equivalent = rebuild(&[matched, b"/", rest].concat());
        if !is_own(&equivalent.bytes) || equivalent.without_parameters().is_some_and(|plain| !is_own(&plain)) {
            return Err(HeadError::Prefix);
        }
    }

    let path = [replacement, rest].concat();
    if normalise(&path).had_dot_segments { Err(HeadError::Prefix) } else { Ok(path) }
}

/// Converts a path to lower case for case-insensitive matching. It is converted to upper case first, so that letters
/// such as `ſ` (long s) match their ordinary forms.
fn fold_case(path: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(path).to_uppercase().chars().flat_map(char::to_lowercase).collect::<String>().into_bytes()
}

/// Normalises a path as nginx does: decodes it once, merges slashes and resolves dot segments. Some servers also treat
/// a backslash as a slash, or ignore parameters in `..;x`, so the same is done here.
pub(super) fn normalise(path: &[u8]) -> NormalPath<'_> {
    if is_normal(path) { NormalPath { bytes: path.into(), had_dot_segments: false } } else { rebuild(path) }
}

/// Normalises a path prefix, whose last segment may be incomplete: `/.` is a prefix of `/.git`.
fn normalise_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut bytes = rebuild(&[prefix, b"x"].concat()).bytes.into_owned();
    bytes.pop_if(|last| *last == b'x');
    bytes
}

/// Returns `true` only if normalisation would not change the path, and the path has no parameters.
fn is_normal(path: &[u8]) -> bool {
    // The loop has no early exit, so that the compiler can vectorise it.
    let is_special = |(&previous, &byte): (&u8, &u8)| {
        (byte == b'%') | (byte == b';') | (byte == b'\\') | ((previous == b'/') & ((byte == b'/') | (byte == b'.')))
    };
    path.strip_prefix(b"/").is_some_and(|rest| !path.iter().zip(rest).fold(false, |any, pair| any | is_special(pair)))
}

/// Returns a path segment without its parameters.
fn segment_name(segment: &[u8]) -> &[u8] {
    segment.split(|&byte| byte == b';').next().unwrap_or_default()
}

fn rebuild(path: &[u8]) -> NormalPath<'static> {
    let decoded: Cow<'_, [u8]> = percent_decode(path).into();
    let mut bytes = Vec::with_capacity(decoded.len() + 1);
    let mut had_dot_segments = false;
    let mut is_directory = true;

    for segment in decoded.split(|byte| matches!(byte, b'/' | b'\\')) {
        let name = segment_name(segment);
        let is_dots = matches!(name, b"." | b"..");
        had_dot_segments |= is_dots;
        is_directory = is_dots || segment.is_empty();

        if name == b".." {
            bytes.truncate(memchr::memrchr(b'/', &bytes).unwrap_or(0));
        } else if !is_directory {
            bytes.push(b'/');
            bytes.extend_from_slice(segment);
        }
    }

    if is_directory {
        bytes.push(b'/');
    }
    NormalPath { bytes: bytes.into(), had_dot_segments }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

    use super::*;

    #[test]
    fn known_paths_are_normalised() {
        for (path, expected, had_dot_segments) in [
            ("", "/", false),
            ("/a/.well-known/b.", "/a/.well-known/b.", false),
            ("//a///b//", "/a/b/", false),
            ("/%61%2Fb%5Cc\\d", "/a/b/c/d", false),
            ("/%2561/%/%zz", "/%61/%/%zz", false),
            ("/a/./b/.", "/a/b/", true),
            ("/../../a/b/..", "/a/", true),
            ("/a/%2e%2E%2fb", "/b", true),
            ("/a/..;x=1/b;y", "/b;y", true),
            ("/a/.../b", "/a/.../b", false),
        ] {
            assert_eq!(normalise(path.as_bytes()), NormalPath { bytes: expected.as_bytes().into(), had_dot_segments });
        }
        assert_eq!(
            ["/.", "/a//%62", "/a/"].map(|prefix| normalise_prefix(prefix.as_bytes())),
            [&b"/."[..], b"/a/b", b"/a/"]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn every_spelling_of_a_path_has_the_same_normal_form(
            segments in vec(
                (
                    select(&["/", "//", "/./", "/x/../", "/x//y/..//../", "\\"][..]),
                    "[a-c][a-c.;]{0,3}",
                ),
                1..5,
            ),
            is_encoded in vec(any::<bool>(), 80),
        ) {
            let plain: String = segments.iter().map(|(_, name)| format!("/{name}")).collect();
            let spelled: String = segments.iter().map(|(separator, name)| format!("{separator}{name}")).collect();
            let encode = |(byte, encode): (u8, bool)| if encode { format!("%{byte:02x}") } else { char::from(byte).into() };
            let encoded: String = spelled.bytes().zip(is_encoded).map(encode).collect();
            let normal = normalise(encoded.as_bytes());
            prop_assert_eq!(&*normal.bytes, plain.as_bytes());
            prop_assert_eq!(normal.had_dot_segments, segments.iter().any(|(separator, _)| separator.contains('.')));
        }

        #[test]
        fn quick_check_agrees_with_full_normalisation(parts in vec(select(&["/", "/", ".", "a", "%", "2e", "2f", ";", "\\"][..]), 0..12)) {
            let path = parts.concat();
            let normal = normalise(path.as_bytes());
            prop_assert_eq!(&normal, &rebuild(path.as_bytes()));
            let text = format!("{}/", String::from_utf8_lossy(&normal.bytes).trim_end_matches('/'));
            prop_assert!(text.starts_with('/') && !["//", "/./", "/../", "\\"].iter().any(|part| text.contains(part)));
        }
    }
}
