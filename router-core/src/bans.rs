//! Banned room names, matched exactly or by prefix, suffix or substring.
//!
//! The result depends only on the name and the list, so replicas with the same list agree without communicating.

use std::str::FromStr;

use crate::room::RoomName;

/// Maximum length of a pattern before normalisation, in bytes.
pub(crate) const MAX_PATTERN: usize = 256;

/// A list of patterns for banned room names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bans {
    rooms: Matcher,
    full_names: Matcher,
}

/// The patterns of one scope. Each list is sorted, so that a lookup takes logarithmic time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Matcher {
    exact: Vec<Vec<u8>>,
    /// In this and the following lists, no entry is a prefix of another.
    prefixes: Vec<Vec<u8>>,
    /// Stored in reverse, so that they can be searched like prefixes.
    suffixes: Vec<Vec<u8>>,
    substrings: Vec<Vec<u8>>,
}

/// The part of a room's name that a pattern is matched against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Scope {
    /// The room name alone, in any tenant.
    Room,
    /// The full name `tenant/room`. Used for patterns that contain a slash.
    FullName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MatchKind {
    Exact,
    Prefix,
    Suffix,
    Substring,
}

/// One entry of the ban list: `room` or `tenant/room`, optionally with `*` at the start, the end or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    scope: Scope,
    kind: MatchKind,
    text: String,
}

/// Error from parsing a [`Pattern`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// The pattern has no name, so it would ban every room.
    #[error("must contain a name, not only '*'")]
    Empty,
    /// The pattern has a `*` in the middle.
    #[error("may have '*' only at the start or end")]
    Star,
    /// The pattern is longer than [`MAX_PATTERN`].
    #[error("must be at most {} bytes", MAX_PATTERN)]
    Long,
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.len() > MAX_PATTERN {
            return Err(PatternError::Long);
        }

        let (leading_star, rest) = text.strip_prefix('*').map_or((false, text), |rest| (true, rest));
        let (trailing_star, name) = rest.strip_suffix('*').map_or((false, rest), |name| (true, name));
        if name.contains('*') {
            return Err(PatternError::Star);
        }

        let kind = match (leading_star, trailing_star) {
            (false, false) => MatchKind::Exact,
            (false, true) => MatchKind::Prefix,
            (true, false) => MatchKind::Suffix,
            (true, true) => MatchKind::Substring,
        };

        // Normalise the pattern in the same way as room names in requests.
        let (scope, text) = match name.rsplit_once('/') {
            None => (Scope::Room, RoomName::new("", name).room().to_owned()),
            Some((tenant, room)) => {
                let name = RoomName::new(tenant, room);
                (Scope::FullName, format!("{}/{}", name.tenant(), name.room()))
            }
        };
        if text.trim_matches('/').is_empty() {
            return Err(PatternError::Empty);
        }

        Ok(Self { scope, kind, text })
    }
}

impl FromIterator<Pattern> for Bans {
    fn from_iter<T: IntoIterator<Item = Pattern>>(patterns: T) -> Self {
        let mut bans = Self::default();
        for Pattern { scope, kind, text } in patterns {
            let matcher = if scope == Scope::Room { &mut bans.rooms } else { &mut bans.full_names };
            match kind {
                MatchKind::Exact => matcher.exact.push(text.into()),
                MatchKind::Prefix => matcher.prefixes.push(text.into()),
                MatchKind::Suffix => matcher.suffixes.push(text.bytes().rev().collect()),
                MatchKind::Substring => matcher.substrings.push(text.into()),
            }
        }

        for Matcher { exact, prefixes, suffixes, substrings } in [&mut bans.rooms, &mut bans.full_names] {
            exact.sort_unstable();
            exact.dedup();
            for list in [prefixes, suffixes, substrings] {
                list.sort_unstable();
                list.dedup_by(|longer, shorter| longer.starts_with(shorter));
            }
        }
        bans
    }
}

impl Bans {
    /// Returns whether the room is banned.
    #[must_use]
    pub fn forbid(&self, name: &RoomName) -> bool {
        let room = name.room().bytes();
        self.rooms.matches(room.clone()) || self.full_names.matches(name.tenant().bytes().chain(*b"/").chain(room))
    }

    /// Returns whether the list has no patterns.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Matcher {
    /// Returns whether a pattern matches. The name is an iterator, so that a full name needs no allocation.
    fn matches(&self, mut name: impl DoubleEndedIterator<Item = u8> + Clone) -> bool {
        if self.exact.binary_search_by(|entry| entry.iter().copied().cmp(name.clone())).is_ok()
            || has_prefix_of(&self.prefixes, &name)
            || has_prefix_of(&self.suffixes, &name.clone().rev())
        {
            return true;
        }

        while !has_prefix_of(&self.substrings, &name) {
            if self.substrings.is_empty() || name.next().is_none() {
                return false;
            }
        }
        true
    }
}

/// Returns whether `text` starts with an entry of a sorted list in which no entry is a prefix of another.
fn has_prefix_of(list: &[Vec<u8>], text: &(impl Iterator<Item = u8> + Clone)) -> bool {
    list.binary_search_by(|entry| entry.iter().copied().cmp(text.clone().take(entry.len()))).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bans(patterns: &[&str]) -> Bans {
        patterns.iter().map(|pattern| pattern.parse::<Pattern>().unwrap()).collect()
    }

    #[test]
    fn patterns_match_normalised_names() {
        for (pattern, tenant, room, banned) in [
            ("spam", "", "spam", true),
            ("spam", "acme", "Spam", true),
            ("spam", "", "spam2", false),
            ("SP%C3%84M", "", "späm", true),
            ("spam*", "", "spam2", true),
            ("spam*", "", "no-spam", false),
            ("*spam", "acme", "no-spam", true),
            ("*spam", "", "spam2", false),
            ("*spam*", "", "no-spam-2", true),
            ("acme/spam", "acme", "spam", true),
            ("acme/spam", "", "spam", false),
            ("acme/spam", "other", "spam", false),
            ("Acme/*", "acme", "anything", true),
            ("acme/*", "acme2", "anything", false),
            // A leading slash matches only rooms without a tenant.
            ("/spam", "", "spam", true),
            ("/spam", "acme", "spam", false),
        ] {
            let name = RoomName::new(tenant, room);
            assert_eq!(bans(&["x-unrelated", "*y-unrelated", pattern]).forbid(&name), banned, "{pattern} {name}");
        }
        assert!(!Bans::default().forbid(&RoomName::new("a", "b")));
    }

    #[test]
    fn list_matches_exactly_when_one_of_its_patterns_does() {
        let words: Vec<String> = (2..64_u32).map(|n| format!("{n:b}")[1..].to_owned()).collect();
        for (step, (before, after)) in [(3, ("", "")), (5, ("", "*")), (7, ("*", "")), (11, ("*", "*"))] {
            let listed: Vec<_> = words.iter().skip(step).step_by(step).collect();
            let bans: Bans = listed.iter().map(|word| format!("{before}{word}{after}").parse().unwrap()).collect();
            for room in &words {
                let expected = listed.iter().any(|word| match (before, after) {
                    ("", "") => room == *word,
                    ("", _) => room.starts_with(*word),
                    (_, "") => room.ends_with(*word),
                    _ => room.contains(*word),
                });
                assert_eq!(bans.forbid(&RoomName::new("", room)), expected, "{before}word{after} {room}");
            }
        }
    }

    #[test]
    fn invalid_or_catch_all_pattern_is_rejected() {
        for (text, error) in [
            ("", PatternError::Empty),
            ("*", PatternError::Empty),
            ("**", PatternError::Empty),
            ("*/*", PatternError::Empty),
            ("a*b", PatternError::Star),
        ] {
            assert_eq!(text.parse::<Pattern>(), Err(error), "{text}");
        }
        assert_eq!("x".repeat(257).parse::<Pattern>(), Err(PatternError::Long));
    }
}
