//! `roompin-proxy import`: converts an HAProxy configuration for Jitsi into a Roompin configuration.
//!
//! After the import, a request gets the same result as from HAProxy, or else the report marks the responsible line as
//! needing a decision by the operator. An unknown line is never fatal, and the result passes `roompin-proxy check`. If
//! a marked line may restrict access, the result does not start.

pub mod command;
mod context;
mod draft;
mod format;
mod limits;
mod next_steps;
mod preprocess;
mod report;
mod sections;
#[cfg(test)]
mod tests;
mod tokens;
mod translate;
mod units;
mod verdict;
mod words;

use std::path::Path;

use proxy_config::{
    Config, Finding,
    new_site::{self, Key},
};

use self::{
    context::{ImportContext, Selection},
    draft::{DEFAULT_PEER_NAME, Draft, quoted},
    limits::ImportError,
    sections::read,
    verdict::Note,
};

/// Result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Imported {
    /// The input of [`draft::complete`], which passes `check`. `None` if there is no shard or no valid result.
    yaml: Option<String>,
    /// Values that `check` rejects, with the reasons. They are commented out in `yaml`.
    refused: Vec<String>,
    /// A verdict for every line, in input order.
    notes: Vec<Note>,
    /// Number of servers imported as shards, and number of SRV names.
    shards: (usize, usize),
    /// Number of routes.
    routes: usize,
    /// Whether the report has steps for adding the certificate of a site whose TLS HAProxy passes through.
    lacks_certificate: bool,
    /// The keys that the result names.
    keys: Vec<Key>,
    /// Whether the result does not start, because it lacks a rule that may restrict access.
    is_closed: bool,
    /// Value of `jitsi.domain`.
    domain: Option<String>,
}

/// Converts the contents of HAProxy's configuration files, given in the order that HAProxy reads them. `join` is this
/// replica's name in HAProxy's `peers` section, if it is to join the running HAProxy.
///
/// # Errors
/// If the input is not HAProxy's, exceeds a limit, or lacks the selected backend.
fn import(
    texts: &[&str],
    file: &str,
    join: Option<&str>,
    selection: Selection<'_>,
    context: &ImportContext<'_>,
) -> Result<Imported, ImportError> {
    let texts = texts.iter().enumerate().map(|(file, text)| format::configuration(text, file));
    let (blocks, directives) = read(&texts.collect::<Result<Vec<_>, _>>()?, context.environment)?;
    let mut draft = Draft::default();
    let mut notes = translate::all(&blocks, join.unwrap_or(DEFAULT_PEER_NAME), selection, context, &mut draft)?;
    limits::check(&draft)?;

    notes.extend(directives);
    notes.sort_by_key(|note| (note.file, note.line));

    draft.is_closed = notes.iter().any(|note| note.is_lost_restriction);
    draft.has_room_key = new_site::gets_room_key(context.output_path);
    draft.domain = domain(&draft, context)?;

    let shards = (draft.shards.len(), draft.srv.len());
    let mut refused = Vec::new();
    if draft.lacks_frontend {
        refused.push("listen: the TCP frontend on port 443 was not translated, and there is no other".to_owned());
    }

    let is_unlisted = draft.table.is_some() && !draft.peers.is_empty() && draft.peer_listen.is_none();
    if let Some(name) = join
        && is_unlisted
    {
        refused.push(format!(
            "--join: HAProxy refuses this replica until its peers section has the line `peer {name} ADDRESS:PORT`; \
             add it, reload HAProxy and import again"
        ));
    }

    let is_usable = shards != (0, 0) && !draft.lacks_frontend;
    let yaml = if is_usable { render(&mut draft, file, join, context.output_path, &mut refused) } else { None };
    let routes = draft.routes.iter().map(|route| route.entries().len()).sum();
    let keys = draft.keys();
    let Draft { lacks_certificate, is_closed, domain, .. } = draft;
    Ok(Imported { yaml, refused, notes, shards, routes, lacks_certificate, keys, is_closed, domain })
}

/// Returns the domain that the operator has named, or else the `Host` header of the health check, or else the only host
/// that the rules send to the shards.
fn domain(draft: &Draft, context: &ImportContext<'_>) -> Result<Option<String>, ImportError> {
    let is_valid = |host: &str| context.check(&format!("jitsi: {{ domain: {} }}", quoted(&host))).is_ok();
    if let Some(domain) = context.domain {
        return if is_valid(domain) { Ok(Some(domain.to_owned())) } else { Err(ImportError::InvalidDomain) };
    }

    let is_public = |host: &&String| host.contains('.') && host.contains(char::is_alphabetic) && is_valid(host);
    Ok(draft.checks.plain_host.iter().chain(&draft.domain).find(is_public).cloned())
}

/// Renders a draft as a valid configuration, and lists the values that had to be left out in `refused`. If one of them
/// restricts access, the draft is closed.
fn render(
    draft: &mut Draft,
    file: &str,
    join: Option<&str>,
    output_path: &Path,
    refused: &mut Vec<String>,
) -> Option<String> {
    let mut rejected = Vec::new();
    let yaml = comment_out_invalid(&draft.yaml(file, join), output_path, &mut rejected);

    let restricts = |field: &str| field.starts_with("rooms.banned") || field.starts_with("front.deny");
    if !draft.is_closed && rejected.iter().any(|(field, _)| restricts(field)) {
        draft.is_closed = true;
        return render(draft, file, join, output_path, refused);
    }

    refused.extend(rejected.into_iter().map(|(subject, message)| format!("{subject}: {message}")));
    yaml
}

/// Comments out the values that `check` rejects, and lists their fields and the reasons in `refused`.
///
/// Returns `None` in the cases where commenting out is not acceptable:
/// - A TLS setting or a route is rejected. Without it, traffic would be unencrypted or unrestricted.
/// - A list is rejected as a whole. Shortening it would drop arbitrary items.
/// - The file has no shards, or is rejected as a whole.
fn comment_out_invalid(yaml: &str, output_path: &Path, refused: &mut Vec<(String, String)>) -> Option<String> {
    let mut lines: Vec<String> = yaml.lines().map(str::to_owned).collect();
    loop {
        let text = lines.join("\n") + "\n";
        let Err(errors) = Config::parse(&text, output_path) else { return Some(text) };

        for (index, Finding { at, field, message }) in errors.findings.iter().enumerate() {
            let line_index = usize::try_from(at.as_ref()?.line).ok()?.checked_sub(1)?;
            let line = lines.get_mut(line_index)?;
            let is_item = line.trim_start().starts_with("- ");
            let is_essential = field.starts_with("tls") || field.starts_with("routes") || field.contains(".tls");

            // Later errors may be consequences of the first one, so they are left for the next parse. Errors in list
            // items are handled immediately: they are independent, and there may be too many to parse the file again
            // for each.
            let is_independent = !is_essential && is_item && field.contains('[');
            if index > 0 && !is_independent {
                continue;
            }

            let subject = if field.is_empty() { format!("the result ({} bytes)", text.len()) } else { field.clone() };
            let reason = (subject, message.clone());
            if refused.last() != Some(&reason) {
                refused.push(reason);
            }

            if field.starts_with("haproxy") && !field.contains('[') {
                // Comment out the whole `haproxy` section, because it is incomplete if a field is missing. It extends
                // to the end of the file.
                let section = lines.iter().rposition(|line| line == "haproxy:")?;
                lines[section..].iter_mut().for_each(|line| line.insert(0, '#'));
                break;
            }

            // An error about a list as a whole has the position of the first item, but a field without an index.
            let is_whole_list = is_item && !field.contains('[');
            let must_stay = is_essential || is_whole_list || matches!(field.as_str(), "" | "shards");
            if must_stay || line.starts_with('#') {
                return None;
            }
            line.insert(0, '#');
        }
    }
}
