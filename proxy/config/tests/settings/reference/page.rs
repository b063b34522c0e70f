//! Generates the reference page of the configuration.

use proxy_config::manual::{Entry, Manual};
use testkit::reference::page;

const HEAD: &str = "\
# Configuration fields

This page lists every field of `roompin.yaml`. [Proxy configuration](configuration.md) has an example, and explains the
[syntax of values](configuration.md#syntax). In a field's name, `[]` stands for each entry of a list.";

fn heading(path: &str) -> &str {
    path.split_once(['.', '[']).map_or(path, |(section, _)| section)
}

fn table(fields: &[(String, &Entry)]) -> String {
    let rows = fields.iter().map(|(path, entry)| {
        let Entry { about, values, default, haproxy, .. } = entry;
        assert!(!values.is_empty(), "{path} needs `.values(…)`");
        vec![format!("`{path}`"), (*about).to_owned(), values.clone(), default.clone(), (*haproxy).to_owned()]
    });
    page::table(&["Field", "Meaning", "Values", "Default", "HAProxy"], rows)
}

#[test]
fn page_is_current() {
    let manual = Manual::of_file();
    let (rare, fields): (Vec<_>, Vec<_>) = manual.paths().into_iter().partition(|(_, entry)| entry.is_rare);
    let is_top_level = |(path, entry): &(String, &Entry)| !path.contains('.') && entry.children.0.is_empty();
    let (top_level, nested): (Vec<_>, Vec<_>) = fields.into_iter().partition(is_top_level);

    let mut body = format!("## Top-level fields\n\n{}", table(&top_level));
    for section in nested.chunk_by(|(one, _), (next, _)| heading(one) == heading(next)) {
        body += &format!("## {}\n\n{}", heading(&section[0].0), table(section));
    }
    body += "## Rarely needed\n\nThese fields tune internals, or turn off a protection. Their defaults suit almost every site.\n\n";
    body += &table(&rare);
    page::check("fields.md", HEAD, &body);
}
