//! Reader for the items of `shards.kubernetes`.

use std::collections::HashMap;

use crate::{
    KubernetesSource, ServicePort,
    report::clip,
    section::{Field, Section},
};

/// Maximum length of a label key: a 253-character prefix, a slash and a 63-character name.
const MAX_LABEL: usize = 317;
/// Maximum length of a label selector.
const MAX_SELECTOR: usize = 1024;

/// Reads one source. `watched` contains the selectors read so far, each with the path of the item that defined it.
pub(super) fn source(
    mut s: Section<'_>,
    watched: &mut HashMap<(Option<String>, String), String>,
) -> Option<KubernetesSource> {
    let source = KubernetesSource::read_fields(&mut s);
    if !s.all_valid(&["namespace", "selector"]) {
        return None;
    }
    if let Some(first) = watched.insert((source.namespace.clone(), source.selector.clone()), s.full_path().to_owned()) {
        s.error("selector", format!("is already watched by {first}"));
        return None;
    }
    Some(source)
}

/// Reads a namespace, which must be an RFC 1123 label.
pub(crate) fn namespace(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = text.len() <= 63 && text.chars().all(is_allowed) && !text.starts_with('-') && !text.ends_with('-');
    if !is_valid {
        return Err(format!("must be a namespace of up to 63 characters (a–z, 0–9, '-'), not \"{}\"", clip(text)));
    }
    Ok(text.to_owned())
}

/// Reads a label selector. Only invalid characters and unbalanced parentheses are rejected here; the API server
/// validates the rest.
pub(crate) fn selector(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_SELECTOR)?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "./_-=!,() ".contains(c);
    let is_balanced = text.matches('(').count() == text.matches(')').count();
    if !text.chars().all(is_allowed) || !is_balanced {
        return Err(format!("must be a label selector, such as app=jitsi-web,tier!=test, not \"{}\"", clip(text)));
    }
    Ok(text.to_owned())
}

pub(crate) fn label_key(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_LABEL)?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/');
    if !text.chars().all(is_allowed) || text.matches('/').count() > 1 {
        return Err(format!("must be a label key, such as app.kubernetes.io/instance, not \"{}\"", clip(text)));
    }
    Ok(text.to_owned())
}

/// Reads a port number from 1 to 65535, or a port name.
pub(crate) fn service_port(field: &Field<'_>) -> Result<ServicePort, String> {
    let text = field.text()?;
    if text.chars().all(|c| c.is_ascii_digit()) {
        return field.number(1, u16::MAX).map(ServicePort::Number);
    }

    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if text.len() > 63 || !text.chars().all(is_allowed) {
        return Err(format!("must be a port number or name, such as 80 or http, not \"{}\"", clip(text)));
    }
    Ok(ServicePort::Name(text.to_owned()))
}
