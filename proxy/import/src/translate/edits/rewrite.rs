//! Recognises the `set-path` and `replace-path` rules that replace a literal prefix.

use crate::{draft::Pattern, tokens::Tokens, translate::condition::check_path};

/// One way in which a regular expression can continue after its literal prefix. The elements are the kind of match
/// (prefix or exact), the text that is matched after the prefix, and the part of that text that the rewrite keeps.
type Continuation = (fn(String) -> Pattern, &'static str, &'static str);

const ANYTHING: Continuation = (Pattern::Prefix, "", "");
const END: Continuation = (Pattern::Exact, "", "");
const SLASH: Continuation = (Pattern::Prefix, "/", "");
const KEPT_SLASH: Continuation = (Pattern::Prefix, "/", "/");

/// A supported form of rewrite: the suffix of the regular expression, the suffix of the replacement string, and the
/// continuations that this pair stands for.
type Form = (&'static str, &'static str, &'static [Continuation]);

const REGSUB: &[Form] =
    &[("/?", "", &[SLASH, ANYTHING]), ("(/|$)", "", &[SLASH, END]), ("$", "", &[END]), ("", "", &[ANYTHING])];
const REPLACE_PATH: &[Form] = &[
    ("/?(.*)", r"\1", &[SLASH, ANYTHING]),
    ("(/)?(.*)", r"\2", &[SLASH, ANYTHING]),
    ("(/?)(.*)", r"\2", &[SLASH, ANYTHING]),
    ("(/|$)(.*)", r"\2", &[SLASH, END]),
    ("(/.*)?$", r"\1", &[KEPT_SLASH, END]),
    ("(/.*)", r"\1", &[KEPT_SLASH]),
    ("(.*)", r"\1", &[ANYTHING]),
    ("$", "", &[END]),
];

/// Replaces the start of the paths that match `from`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::translate) struct Replacement {
    from: Pattern,
    to: String,
    /// Whether HAProxy also removes a slash that follows `from`.
    drops_slash: bool,
}

impl Replacement {
    fn rest<'p>(&self, path: &'p Pattern) -> &'p str {
        let rest = path.as_path().strip_prefix(self.from.as_path()).unwrap_or_default();
        rest.strip_prefix('/').filter(|_| self.drops_slash).unwrap_or(rest)
    }

    /// The value of `replace_prefix` in a route for `path`.
    pub(in crate::translate) fn prefix_for(&self, path: &Pattern) -> String {
        let rest = self.rest(path);
        let start = self.to.strip_suffix('/').filter(|_| rest.starts_with('/')).unwrap_or(&self.to);
        let joined = format!("{start}{rest}");
        if joined.starts_with('/') { joined } else { format!("/{joined}") }
    }

    /// Describes how HAProxy's rewrite of `path` differs from the route's, if it does. HAProxy can double a slash or
    /// omit the leading slash, which a route never does.
    pub(super) fn difference(&self, path: &Pattern) -> Option<String> {
        let theirs = format!("{}{}", self.to, self.rest(path));
        let ours = self.prefix_for(path);
        (theirs != ours)
            .then(|| format!("HAProxy turns {} into '{theirs}', and the route into '{ours}'", path.as_path()))
    }

    /// Returns the pattern that the paths in `path` match after the replacement.
    pub(super) fn result(&self, path: &Pattern) -> Pattern {
        let text = self.prefix_for(path);
        if matches!(path, Pattern::Exact(_)) { Pattern::Exact(text) } else { Pattern::Prefix(text) }
    }
}

#[derive(Default)]
pub(super) struct Rewrite {
    /// The replacements in order of precedence: the first one that matches a path applies.
    replacements: Vec<Replacement>,
    /// A path that replaces the whole path.
    constant: Option<String>,
    /// Whether the rule can also change paths for which it has no replacement.
    pub(super) matches_more: bool,
    /// The path patterns that may need their own route because of this rule.
    pub(super) paths: Vec<Pattern>,
}

impl Rewrite {
    /// Consumes the arguments of an action. Returns `None` if it does more than replace a prefix.
    pub(super) fn parse(action: &str, tokens: &mut Tokens<'_>) -> Option<Self> {
        let argument = tokens.word();
        if action == "replace-path" {
            let expression = argument.strip_suffix('$').filter(|rest| rest.ends_with(".*)")).unwrap_or(argument);
            return Self::of(REPLACE_PATH, expression, tokens.word());
        }
        if let Some(prefix) = argument.strip_suffix("%[path]") {
            return Self::of(REGSUB, "^", prefix);
        }
        if is_literal(argument) {
            return Some(Self { constant: Some(argument.into()), matches_more: true, ..Self::default() });
        }

        let arguments = argument.strip_prefix("%[path,regsub(")?.strip_suffix(")]")?;
        let (expression, to) = arguments.split_once(',')?;
        Self::of(REGSUB, expression.trim_matches(['"', '\'']), to.trim_matches(['"', '\'']))
    }

    fn of(forms: &[Form], expression: &str, to: &str) -> Option<Self> {
        let expression = expression.replace(r"\/", "/").replace(r"\-", "-");
        let (start, to, continuations) = forms.iter().find_map(|(end, reference, continuations)| {
            Some((expression.strip_suffix(end)?, to.strip_suffix(reference)?, *continuations))
        })?;

        let literal = start.strip_prefix('^').unwrap_or(start).replace(r"\.", ".");
        if !is_literal(&literal) || !is_literal(to) {
            return None;
        }

        let matches_more = !start.starts_with('^') || start.replace(r"\.", "").contains('.');
        let mut rewrite = Self { matches_more, ..Self::default() };

        for (pattern, matched, kept) in continuations {
            let (from, to) = match pattern(format!("{literal}{matched}")) {
                Pattern::Prefix(text) if text.is_empty() && !to.ends_with('/') => (Pattern::Any, format!("{to}/")),
                Pattern::Prefix(text) if text == "/" => (Pattern::Any, format!("{to}{kept}")),
                from => (from, format!("{to}{kept}")),
            };
            let text = Some(from.as_path()).filter(|text| !text.is_empty())?;
            check_path(text, false).ok()?;

            if matches!(from, Pattern::Prefix(_)) && !text.ends_with('/') {
                rewrite.paths.push(Pattern::Prefix(format!("{text}/")));
            }
            rewrite.paths.push(from.clone());

            // A route never doubles a slash, so the replacement for `/pad` makes an equal one for `/pad/` redundant.
            let is_redundant = |last: &mut Replacement| to.ends_with('/') && last.to == to && from.covers(&last.from);
            let drops_slash = rewrite.replacements.pop_if(is_redundant).is_some();
            rewrite.replacements.push(Replacement { from, to, drops_slash });
        }

        Some(rewrite)
    }

    pub(super) fn replacement(&self, path: &Pattern) -> Option<Replacement> {
        match (&self.constant, path) {
            (Some(to), Pattern::Exact(_)) => {
                Some(Replacement { from: path.clone(), to: to.clone(), drops_slash: false })
            }
            _ => self.replacements.iter().find(|replacement| replacement.from.covers(path)).cloned(),
        }
    }
}

/// Whether the text is empty, or a path without operators or expressions.
fn is_literal(text: &str) -> bool {
    text.is_empty() || text.starts_with('/') && text.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.~:@".contains(c))
}
