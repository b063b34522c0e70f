//! Extracts the TLS server names from the condition of a `use_backend` rule in a TCP frontend.

use proxy_config::Peer;

use crate::sections::Line;

/// Returns the names and wildcards that a rule matches, in lower case. Returns `None` if the rule tests anything else.
/// `section` contains the definitions of its ACLs.
pub(super) fn of_rule(section: &[Line], rule: &Line) -> Option<Vec<String>> {
    let [_, _, keyword, condition @ ..] = &rule.words[..] else { return None };
    if keyword != "if" {
        return None;
    }

    let mut names = Vec::new();
    for mut terms in condition.split(|word| matches!(word.as_str(), "or" | "OR" | "||")) {
        let mut acls = Vec::new();
        while let Some((word, rest)) = terms.split_first() {
            let tests: Vec<&[String]> = if word == "{" {
                let end = rest.iter().position(|word| word == "}")?;
                terms = &rest[end + 1..];
                vec![&rest[..end]]
            } else {
                terms = rest;
                let definitions = section.iter().filter(|line| line.word(0) == "acl" && line.word(1) == word);
                definitions.filter_map(|line| line.words.get(2..)).collect()
            };
            if !matches!(tests[..], [test] if is_client_hello(test)) {
                acls.push(tests);
            }
        }

        let [tests] = &acls[..] else { return None };
        for test in Some(tests).filter(|tests| !tests.is_empty())? {
            names.extend(of_test(test)?);
        }
    }

    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    Some(names)
}

/// Whether a test is true for every connection that has a server name.
fn is_client_hello(test: &[String]) -> bool {
    matches!(test, [fetch, value] if matches!(fetch.as_str(), "req.ssl_hello_type" | "req_ssl_hello_type") && value == "1")
}

fn of_test(test: &[String]) -> Option<Vec<String>> {
    let mut words = test.iter().map(String::as_str).peekable();
    words.next().filter(|fetch| matches!(fetch.trim_end_matches(",lower"), "req.ssl_sni" | "req_ssl_sni"))?;

    let mut is_suffix = false;
    while let Some(flag) = words.next_if(|word| word.starts_with('-')) {
        match flag {
            "-i" | "--" => {}
            "-m" => is_suffix = words.next().filter(|method| ["str", "end"].contains(method))? == "end",
            _ => return None,
        }
    }

    let name = |word: &str| {
        let name = if is_suffix { word.strip_prefix('.')? } else { word };
        let is_name = matches!(format!("{name}:1").parse(), Ok(Peer::Name { .. })) && !name.ends_with('.');
        is_name.then(|| format!("{}{}", if is_suffix { "*." } else { "" }, name.to_ascii_lowercase()))
    };
    words.map(name).collect::<Option<Vec<_>>>().filter(|names| !names.is_empty())
}

/// Whether `pattern` is `name`, or a wildcard for it.
pub(super) fn matches(pattern: &str, name: &str) -> bool {
    pattern == name || pattern.strip_prefix('*').is_some_and(|suffix| name.ends_with(suffix))
}
