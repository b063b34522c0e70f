//! Parses log filters. The level names of syslog, journald and HAProxy are accepted too.

/// Each `tracing` level with its accepted names.
const LEVELS: [(&str, &[&str]); 6] = [
    ("off", &["off", "none"]),
    ("error", &["error", "err", "crit", "critical", "alert", "emerg", "emergency", "fatal"]),
    ("warn", &["warn", "warning"]),
    ("info", &["info", "information", "notice"]),
    ("debug", &["debug"]),
    ("trace", &["trace", "all"]),
];

/// Words that are accepted as module names when a directive has no level. Any other word without a level counts as a
/// module name only if it contains an underscore or a path separator.
const MODULES: [&str; 8] = ["common", "controller", "h2", "hyper", "kube", "pingora", "proxy", "rustls"];

/// Converts a user's log filter to a `tracing` filter, such as `info` or `warn,proxy=debug`.
///
/// # Errors
/// Fails if a directive is a single word that is neither a level nor a known module. `tracing` would treat that word as
/// a module name, so a mistyped level would silence all logs.
pub fn parse(text: &str) -> Result<String, String> {
    let level = |word: &str| {
        let matches = |aliases: &[&str]| aliases.iter().any(|known| known.eq_ignore_ascii_case(word));
        LEVELS.iter().find(|(_, aliases)| matches(aliases)).map(|(level, _)| *level)
    };

    let directive = |directive: &str| {
        let directive = directive.trim();
        if let Some((module, word)) = directive.rsplit_once('=')
            && let Some(level) = level(word.trim())
        {
            return Ok(format!("{module}={level}"));
        }

        let is_module = directive.contains(['=', '[', ':', '_']) || MODULES.contains(&directive);
        match level(directive) {
            Some(level) => Ok(level.to_owned()),
            None if is_module || directive.is_empty() || directive.parse::<u8>().is_ok() => Ok(directive.to_owned()),
            None => {
                let levels: Vec<_> = LEVELS.iter().map(|(level, _)| *level).collect();
                let word: String = directive.chars().take(40).collect();
                Err(format!("\"{word}\" is not a log level; use {}", levels.join(", ")))
            }
        }
    };

    Ok(text.split(',').map(directive).collect::<Result<Vec<_>, _>>()?.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_aliases_are_accepted_and_typos_rejected() {
        for (written, expected) in [
            ("err", "error"),
            ("WARNING", "warn"),
            ("notice", "info"),
            (" Info , proxy=Warning", "info,proxy=warn"),
            ("warn,proxy=debug,hyper_util::client", "warn,proxy=debug,hyper_util::client"),
            ("proxy[{room=1}]=debug", "proxy[{room=1}]=debug"),
            ("proxy", "proxy"),
            ("proxy::app=off", "proxy::app=off"),
            ("3", "3"),
            ("", ""),
        ] {
            assert_eq!(parse(written).as_deref(), Ok(expected), "{written}");
        }
        for invalid in ["inof", "info,verbose", "quiet please"] {
            let error = parse(invalid).unwrap_err();
            assert!(error.ends_with("is not a log level; use off, error, warn, info, debug, trace"), "{error}");
        }
    }
}
