//! Parsing of webhook paths.

/// Maximum length of a pod or namespace name.
const MAX_NAME_LEN: usize = 253;

/// Prefix of all webhook paths.
pub(in crate::rest) const PATH_PREFIX: &str = "/webhook/";

/// Pod that a report is for, as named in the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rest) struct Target<'a> {
    /// Namespace of the pod, if the path includes it.
    pub(in crate::rest) namespace: Option<&'a str>,
    /// Name of the pod.
    pub(in crate::rest) pod: &'a str,
    /// Webhook secret of the pod, if the path includes it.
    pub(in crate::rest) secret: Option<&'a str>,
}

/// Parses `/webhook/<pod>/v1/status`, `/webhook/<namespace>/<pod>/v1/status` or
/// `/webhook/<namespace>/<pod>/<secret>/v1/status`. Jibri also posts to `/v1/session/status` for sessions started over
/// HTTP. Those reports are not used.
pub(in crate::rest) fn parse(path: &str) -> Option<Target<'_>> {
    let inner = path.strip_prefix(PATH_PREFIX)?.strip_suffix("/v1/status")?;
    let mut parts = inner.split('/');
    let target = match [(); 4].map(|()| parts.next()) {
        [Some(pod), None, None, None] => Target { namespace: None, pod, secret: None },
        [Some(namespace), Some(pod), None, None] => Target { namespace: Some(namespace), pod, secret: None },
        [Some(namespace), Some(pod), Some(secret), None] => {
            Target { namespace: Some(namespace), pod, secret: Some(secret) }
        }
        _ => return None,
    };

    let is_secret =
        |text: &str| !text.is_empty() && text.len() <= 128 && text.bytes().all(|c| c.is_ascii_alphanumeric());
    let valid = target.namespace.is_none_or(is_name) && is_name(target.pod) && target.secret.is_none_or(is_secret);
    valid.then_some(target)
}

/// Returns whether `text` is a valid pod or namespace name. This prevents path injection into API server requests.
fn is_name(text: &str) -> bool {
    let inner = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-' || c == b'.';
    let edge = |c: Option<&u8>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    let bytes = text.as_bytes();
    bytes.len() <= MAX_NAME_LEN && bytes.iter().all(|c| inner(*c)) && edge(bytes.first()) && edge(bytes.last())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_three_webhook_paths_are_parsed() {
        let target = |namespace, pod, secret| Some(Target { namespace, pod, secret });
        assert_eq!(parse("/webhook/jibri-1/v1/status"), target(None, "jibri-1", None));
        assert_eq!(parse("/webhook/meet/jibri-1/v1/status"), target(Some("meet"), "jibri-1", None));
        assert_eq!(parse("/webhook/meet/jibri-1/a0B/v1/status"), target(Some("meet"), "jibri-1", Some("a0B")));
        // A pod may be called v1.
        assert_eq!(parse("/webhook/v1/v1/status"), target(None, "v1", None));
        for path in [
            "/webhook/jibri-1/v1/session/status",
            "/webhook//v1/status",
            "/webhook/v1/status",
            "/webhook/a/b/c/d/v1/status",
            "/webhook/a//c/v1/status",
            "/webhook/a/b/v1/status/",
            "/webhook/../v1/status",
            "/webhook/a%2fb/v1/status",
            "/webhook/A/v1/status",
            "/webhook/-a/v1/status",
            "/webhook/meet/jibri-1/se-cret/v1/status",
            "/webhook/jibri-1/v2/status",
            "/v1/status",
            "",
        ] {
            assert_eq!(parse(path), None, "{path}");
        }
        assert_eq!(parse(&format!("/webhook/{}/v1/status", "a".repeat(254))), None);
    }
}
