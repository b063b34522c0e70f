//! Escaping for values in a container's `env`, where the kubelet replaces `$$` with `$`, and `$(NAME)` with the value
//! of the variable `NAME`.
//!
//! A `$` that the kubelet would not interpret is not escaped, because escaping it would change existing pod templates
//! and so restart their pods.

/// Escapes a value so that the container receives it unchanged.
pub(crate) fn literal(value: &str) -> String {
    escape(value, |_| false)
}

/// Escapes an entry of `spec.variables`. `$(NAME)` remains a reference, because existing resources may rely on it.
pub(crate) fn with_references(value: &str) -> String {
    // `$(…)` with a `$` inside the parentheses is escaped instead of being kept as a reference. The kubelet copies an
    // unknown reference verbatim, so a doubled `$` inside it would stay doubled.
    escape(value, |rest| rest.split_once(')').is_none_or(|(name, _)| !name.contains('$')))
}

/// Doubles each `$` that the kubelet would interpret, except in references for which `keep_reference` returns true.
/// That function receives the text starting at the opening parenthesis.
fn escape(value: &str, keep_reference: impl Fn(&str) -> bool) -> String {
    let mut escaped = String::new();
    for (index, character) in value.char_indices() {
        escaped.push(character);
        if character == '$' {
            let before = &value[..index];
            let rest = &value[index + 1..];
            let is_interpreted =
                before.ends_with('$') || rest.starts_with('$') || (rest.starts_with('(') && !keep_reference(rest));
            if is_interpreted {
                escaped.push('$');
            }
        }
    }
    escaped
}
