//! Reads a few settings from a shard's `config.js`, without running it. A setting that depends on code is unknown.

mod tokens;

use std::collections::BTreeMap;

use self::tokens::Token::{self, End, Symbol, Text, Word};
use crate::config::Jitsi;

const SETTINGS: [&str; 9] = [
    "config.hosts.domain",
    "config.hosts.anonymousdomain",
    "config.hosts.muc",
    "config.hosts.focus",
    "config.websocket",
    "config.bosh",
    "config.conferenceRequestUrl",
    "config.deploymentInfo.shard",
    "config.prejoinConfig.enabled",
];
const MAX_DEPTH: usize = 8;
const MAX_VALUE_BYTES: usize = 300;

/// The settings that a shard gives to browsers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SiteConfig {
    /// The settings whose values are known. Only values that need no escaping in a URL or in XML are stored. An empty
    /// string means that the setting is known to be unset.
    values: BTreeMap<&'static str, String>,
    /// The line of the first property that follows another without a comma.
    pub(super) missing_comma: Option<usize>,
    /// Whether `config.js` contains Roompin's `roompin-e2ee` script.
    pub(crate) has_script: bool,
}

impl SiteConfig {
    pub(crate) fn parse(source: &str) -> Self {
        let site = Self { has_script: source.contains("roompin-e2ee"), ..Self::default() };
        let mut parser = Parser { source, tokens: &tokens::split(source), is_conditional: false, site };

        parser.statements();
        parser.site
    }

    pub(crate) fn is_known(&self) -> bool {
        !self.values.is_empty()
    }

    /// Returns a setting, such as `hosts.muc`, if it is known and set.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn is_unset(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(String::is_empty)
    }

    /// Returns the host and the path of a setting that is an absolute URL.
    pub(crate) fn url(&self, name: &str) -> Option<(&str, &str)> {
        let (_, rest) = self.get(name)?.split_once("//")?;
        let (host, path) = rest.split_at(rest.find('/')?);
        Some((host.trim_end_matches(":443"), path))
    }

    pub(super) fn websocket_path(&self) -> &str {
        self.url("websocket").map_or("/xmpp-websocket", |(_, path)| path)
    }

    pub(super) fn xmpp_domain<'a>(&'a self, jitsi: &'a Jitsi) -> &'a str {
        jitsi.xmpp_domain.as_deref().or(self.get("hosts.domain")).unwrap_or(jitsi.host_name())
    }

    /// Returns Jicofo's XMPP address.
    pub(super) fn focus(&self, jitsi: &Jitsi) -> String {
        self.get("hosts.focus").map_or_else(|| format!("focus.{}", self.xmpp_domain(jitsi)), String::from)
    }
}

struct Parser<'a> {
    source: &'a str,
    tokens: &'a [(Token<'a>, usize)],
    /// Whether the current statement might not run.
    is_conditional: bool,
    site: SiteConfig,
}

impl<'a> Parser<'a> {
    fn peek<const N: usize>(&self) -> [Token<'a>; N] {
        std::array::from_fn(|index| self.tokens.get(index).map_or(End, |(token, _)| *token))
    }

    fn skip(&mut self, count: usize) {
        self.tokens = self.tokens.get(count..).unwrap_or_default();
    }

    fn statements(&mut self) {
        let mut depth = 0_usize;
        let mut previous = End;

        while let Some(&(token, _)) = self.tokens.first() {
            self.skip(1);
            match token {
                Symbol('{' | '(' | '[') => depth += 1,
                Symbol('}' | ')' | ']') => depth = depth.saturating_sub(1),
                Word("config") => {
                    self.is_conditional =
                        depth > 0 || matches!(previous, Word("else") | Symbol(')' | '.' | '?' | ':' | '>'));
                    self.assignment(previous);
                }
                _ => {}
            }

            previous = token;
        }
    }

    /// Parses the property path after the identifier `config`, and records any assignment to it or deletion of it.
    /// `previous` is the token before `config`.
    fn assignment(&mut self, previous: Token<'_>) {
        let mut path = String::from("config");
        loop {
            let (name, length) = match self.peek() {
                [Symbol('.'), Word(name), _] => (name, 2),
                [Symbol('['), Text(name), Symbol(']')] => (name, 3),
                _ => break,
            };
            path = child(&path, name);
            self.skip(length);
        }

        match (previous, self.peek()) {
            (Word("delete"), _) => self.set(&path, Some("")),
            // The value becomes unknown if it is the first argument of a function, because one such as `Object.assign`
            // may change it, or if it is changed with `+=`.
            (Symbol('('), [Symbol(','), _]) | (_, [Symbol('+'), Symbol('=')]) => self.set(&path, None),
            (_, [Symbol('='), next]) if next != Symbol('=') => {
                self.skip(1);
                self.value(&path, 0);
            }
            _ => {}
        }
    }

    /// Parses the value that is assigned to `path`. Object literals and concatenations of literals are recorded; any
    /// other expression makes the setting unknown.
    fn value(&mut self, path: &str, depth: usize) {
        if self.peek() == [Symbol('{')] && depth < MAX_DEPTH {
            self.set(path, Some(""));
            self.skip(1);
            return self.properties(path, depth);
        }

        let text = self.concatenation();
        let is_plain = |text: &&str| {
            text.len() <= MAX_VALUE_BYTES && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/[]".contains(c))
        };
        self.set(path, text.as_deref().filter(is_plain));
    }

    fn concatenation(&mut self) -> Option<String> {
        let mut text = String::new();

        loop {
            let [operand, next] = self.peek();
            match operand {
                Text(part) | Word(part @ ("true" | "false")) => text.push_str(part),
                Word(number) if number.bytes().all(|byte| byte.is_ascii_digit()) => text.push_str(number),
                // Jitsi's `config.js` puts the tenant into `subdir` and `subdomain`. Both are empty without a tenant.
                Word("subdir" | "subdomain" | "undefined" | "null") => {}
                _ => return None,
            }

            self.skip(1);
            match next {
                Symbol('+') => self.skip(1),
                Symbol(',' | ';' | '}') | Word(_) | End => return Some(text),
                _ => return None,
            }
        }
    }

    /// Parses the properties of an object literal, from after its opening brace up to and including its closing one.
    fn properties(&mut self, path: &str, depth: usize) {
        loop {
            match self.peek() {
                [Symbol('}') | End, _] => return self.skip(1),
                [Symbol(','), _] => self.skip(1),
                [Word(name) | Text(name), Symbol(':')] => {
                    self.skip(2);
                    self.value(&child(path, name), depth + 1);
                    self.skip_expression();
                }
                _ => {
                    self.set(path, None);
                    self.skip_expression();
                }
            }
        }
    }

    /// Skips the rest of a property's value. Records a missing comma if the next property begins without one.
    fn skip_expression(&mut self) {
        let mut depth = 0_usize;
        let mut is_ternary = false;

        while let Some(&(_, offset)) = self.tokens.first() {
            match self.peek() {
                [Symbol(',' | '}'), _] if depth == 0 => return,
                [Word(_) | Text(_), Symbol(':')] if depth == 0 && !is_ternary => {
                    self.site.missing_comma.get_or_insert_with(|| self.source[..offset].matches('\n').count() + 1);
                    return;
                }
                [Symbol('?'), _] => is_ternary = true,
                [Text(template), _] if template.contains("${") => is_ternary = true,
                [Symbol('{' | '(' | '['), _] => depth += 1,
                [Symbol('}' | ')' | ']'), _] => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.skip(1);
        }
    }

    /// Assigns `value` to the setting at `path` and to all settings nested under it. They become unknown instead if
    /// `value` is `None` or the current statement might not run.
    fn set(&mut self, path: &str, value: Option<&str>) {
        let is_affected =
            |setting: &&str| setting.strip_prefix(path).is_some_and(|it| it.is_empty() || it.starts_with('.'));

        for name in SETTINGS.into_iter().filter(is_affected).filter_map(|setting| setting.strip_prefix("config.")) {
            match value.filter(|_| !self.is_conditional) {
                Some(value) => self.site.values.insert(name, value.into()),
                None => self.site.values.remove(name),
            };
        }
    }
}

/// Appends `name` to `path`. Both are cut to 40 characters, which no setting's path exceeds.
fn child(path: &str, name: &str) -> String {
    format!("{path:.40}.{name:.40}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "\u{feff}/* websocket: 'a' */ var config = {\r
        hosts: { // anonymousdomain: 'guest.meet.test',\r
            'domain': \"meet.test\", muc: 'conference.' + subdomain + 'meet.test',
        },
        pattern: /['/]/, list: [{ websocket: 'b' }], size: wide ? 1 : 2, ratio: 16 / 9,
        websocket: `wss://meet.test:443/` + subdir + 'xmpp-websocket'
    };\n";

    #[test]
    fn later_statements_override_a_setting_or_make_it_unknown() {
        let original = Some("wss://meet.test:443/xmpp-websocket");

        for (statement, expected) in [
            (include_str!("../../../deploy/shard/rejoin.js"), original),
            ("if (config.websocket === 'a') config.websocketKeepAlive = 1", original),
            ("config['websocket'] = 'a'\nconfig.bosh = 'b'", Some("a")),
            ("delete config.websocket;", Some("")),
            ("if (test) config.websocket = 'a';", None),
            ("if (test) { f(); config.websocket = 'a'; }", None),
            ("config.websocket = 'wss://' + location.host;", None),
            ("config.websocket = `wss://${host}`;", None),
            ("config.websocket = \"'><a\";", None),
        ] {
            let site = SiteConfig::parse(&format!("{FILE}{statement}"));
            assert_eq!(site.values.get("websocket").map(String::as_str), expected, "{statement}");
            assert_eq!(site.get("hosts.muc"), Some("conference.meet.test"));
            assert!(site.is_unset("hosts.anonymousdomain") && site.missing_comma.is_none());
        }
        assert!(!SiteConfig::parse(&format!("{FILE}Object.assign(config, other);")).is_known());
    }

    #[test]
    fn missing_comma_is_found() {
        for (with, without, line) in [("\",", "\"", 3), ("},", "}", 5), ("9,", "9", 6)] {
            assert_eq!(SiteConfig::parse(&FILE.replace(with, without)).missing_comma, Some(line), "{with}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_file_yields_only_plain_values(source in r#"(config|config=\{|bosh:|\.bosh=|[\]\[{}()'"`/*\\,:+?<é\n]){0,60}"#) {
            let site = SiteConfig::parse(&source);
            prop_assert!(site.values.values().all(|value| !value.contains(['<', '\'', '\n'])));
        }
    }
}
