//! Parses sample expressions that fetch a room or tenant from a request (HAProxy configuration manual, 7.1 and 7.3).

use proxy_config::list_file::Entry;
use router_core::bans::Pattern;

/// The value that a sample fetches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Room,
    Tenant,
}

/// A sample expression, such as `urlp_beg(room),lower` or `hdr(X-Room),map(FILE)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) subject: Option<Subject>,
    /// Match method (`str`, `beg` and so on), unless `-m` overrides it.
    pub(super) method: String,
    /// File and match method of the map lookup, if there is one.
    pub(super) map: Option<(String, String)>,
    /// The name in `var(name)`, in lower case.
    pub(super) variable: Option<String>,
}

impl Sample {
    pub(super) fn of(text: &str) -> Option<Self> {
        let (call, converters) = text.split_once(')')?;
        let (function, argument) = call.split_once('(')?;
        let argument = argument.split(',').next()?.to_ascii_lowercase();

        let methods = ["beg", "end", "sub", "str", "reg", "dom", "dir", "len"];
        let suffix = function.rsplit_once('_').filter(|(_, suffix)| methods.contains(suffix));
        let (function, method) = suffix.unwrap_or((function, "str"));

        let room = argument.contains("room");
        let tenant = argument.contains("group") || argument.contains("tenant");
        let subject = match function.strip_prefix("req.").unwrap_or(function) {
            "urlp" | "url_param" if room => Some(Subject::Room),
            // A header or variable with "stick" in its name is assumed to hold the stick-table key. That key combines
            // the room and tenant names, so it cannot be converted into a room ban or a tenant ban.
            "hdr" | "fhdr" | "var" if argument.contains("stick") => None,
            "hdr" | "fhdr" | "var" if room => Some(Subject::Room),
            "hdr" | "fhdr" | "var" if tenant => Some(Subject::Tenant),
            _ => None,
        };

        let map = converters.split_once(",map").and_then(|(_, map)| {
            let (method, file) = map.split_once('(')?;
            let method = method.strip_prefix('_').unwrap_or("str");
            Some((file.split([',', ')']).next()?.to_owned(), method.to_owned()))
        });
        let variable = (function == "var").then_some(argument);
        Some(Self { subject, method: method.to_owned(), map, variable })
    }
}

/// Converts a literal that is matched against a room or tenant name into a `rooms.banned` pattern.
pub(super) fn pattern(word: &str, method: &str, subject: Subject) -> Option<String> {
    let name = word.trim_matches('/');
    let text = match (subject, method) {
        (Subject::Room, "str") => name.to_owned(),
        (Subject::Room, "beg") => format!("{name}*"),
        (Subject::Room, "end") => format!("*{name}"),
        (Subject::Room, "sub") => format!("*{name}*"),
        (Subject::Tenant, "str") => format!("{name}/*"),
        _ => return None,
    };
    Pattern::parse(&text).is_ok().then_some(text)
}

/// Describes how to write the names from a file as `rooms.banned` patterns.
pub(super) fn form(method: &str, subject: Subject) -> &'static str {
    match (subject, method) {
        (Subject::Room, "str") => "as they are",
        (Subject::Room, "beg") => "as NAME*",
        (Subject::Room, "end") => "as *NAME",
        (Subject::Room, "sub") => "as *NAME*",
        (Subject::Tenant, "str") => "as TENANT/*",
        _ => "where a name with a leading or trailing * can express them",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_yields_subject_match_method_and_map() {
        let of = |text: &str| Sample::of(text).map(|sample| (sample.subject, sample.method, sample.map));
        let map = |file: &str, method: &str| Some((file.to_owned(), method.to_owned()));
        let (room, tenant) = (Some(Subject::Room), Some(Subject::Tenant));
        for (text, expected) in [
            ("urlp(room)", (room, "str", None)),
            ("url_param(room),lower", (room, "str", None)),
            ("urlp_beg(room)", (room, "beg", None)),
            ("req.hdr(X-Room),lower,map_sub(/maps/a.map,no)", (room, "str", map("/maps/a.map", "sub"))),
            ("var(req.tenant),map(/maps/t.map)", (tenant, "str", map("/maps/t.map", "str"))),
            ("hdr(X-StickToken)", (None, "str", None)),
            ("hdr_sub(User-Agent)", (None, "sub", None)),
        ] {
            assert_eq!(of(text), Some((expected.0, expected.1.to_owned(), expected.2)), "{text}");
        }
        assert_eq!(of("path_beg"), None);
        assert_eq!(Sample::of("var(Req.Ban_Room)").unwrap().variable.as_deref(), Some("req.ban_room"));
    }

    #[test]
    fn literals_are_converted_to_ban_patterns() {
        assert_eq!(pattern("spam", "sub", Subject::Room).as_deref(), Some("*spam*"));
        assert_eq!(pattern("acme/", "str", Subject::Tenant).as_deref(), Some("acme/*"));
        for (word, method, subject) in [
            ("^a", "reg", Subject::Room),
            ("a", "beg", Subject::Tenant),
            ("", "str", Subject::Room),
            ("a*b", "str", Subject::Room),
        ] {
            assert_eq!(pattern(word, method, subject), None, "{word} {method}");
        }
    }
}
