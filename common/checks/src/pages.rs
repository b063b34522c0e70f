//! Checks that links, configuration fields, resource fields and metrics mentioned in the documentation exist.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use testkit::repository::{file, find, read, released};

use crate::yaml;

/// Returns the path and text of every documentation page.
fn all() -> Vec<(PathBuf, String)> {
    find("", "md").into_iter().map(|path| (path.clone(), read(path))).collect()
}

/// Returns the text without fenced code blocks.
fn prose(text: &str) -> String {
    let mut fenced = false;
    let lines = text.lines().filter(|line| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        !fenced && !fence
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the contents of all inline code spans.
fn spans(text: &str) -> BTreeSet<String> {
    prose(text).split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns the HTML anchor that is generated for a heading.
fn anchor(heading: &str) -> String {
    let plain = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    plain.collect::<String>().trim().to_lowercase().replace(' ', "-")
}

fn anchors(text: &str) -> BTreeSet<String> {
    prose(text).lines().filter(|line| line.starts_with('#')).map(|line| anchor(line.trim_start_matches('#'))).collect()
}

/// Returns the broken links of a page.
fn broken(page: &Path, text: &str) -> Vec<String> {
    let (prose, mut wrong) = (prose(text), Vec::new());
    let targets = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    for target in targets.filter(|target| !target.starts_with("http")) {
        let (path, fragment) = target.split_once('#').unwrap_or((target, ""));
        let target_file = if path.is_empty() { page.to_owned() } else { page.parent().unwrap().join(path) };
        if !target_file.exists() {
            wrong.push(format!("{target}: no such file"));
        } else if !fragment.is_empty() && !anchors(&read(&target_file)).contains(fragment) {
            wrong.push(format!("{target}: no such heading"));
        }
    }
    wrong
}

#[test]
fn documentation_links_resolve() {
    let (mut links, mut wrong) = (0, Vec::new());
    for (path, text) in all() {
        links += prose(&text).matches("](").count();
        wrong.extend(broken(&path, &text).into_iter().map(|why| format!("{}: {why}", path.display())));
    }
    assert!(wrong.is_empty() && links > 100, "{links} links\n{}", wrong.join("\n"));
    // Verify that the check detects broken links.
    let here = file("README.md");
    let bad = "[a](docs/nothing.md) [b](README.md#nothing) [c](README.md#roompin)\n```\n[d](x)\n```\n";
    assert_eq!(broken(&here, bad), ["docs/nothing.md: no such file", "README.md#nothing: no such heading"]);
}

#[test]
fn sidebar_lists_every_page() {
    let sidebar = read("docs/SUMMARY.md");
    let pages = find("docs", "md").into_iter().map(|path| path.strip_prefix(file("docs")).unwrap().to_owned());

    for page in pages.filter(|page| !page.ends_with("SUMMARY.md")) {
        assert!(sidebar.contains(&format!("]({})", page.display())), "docs/SUMMARY.md lacks {}", page.display());
    }
}

/// The programs, the alerts and the resources' descriptions print references such as `docs/alerts.md#key-metrics`.
#[test]
fn references_that_this_and_earlier_releases_print_resolve() {
    let is_test = |path: &PathBuf| {
        ["common/released", "common/checks", "common/src/manual.rs"].iter().any(|it| path.starts_with(file(it)))
    };
    let sources = ["rs", "py", "lua", "yaml", "json", "html"].into_iter().flat_map(|extension| find("", extension));
    let is_boundary = |c: char| !c.is_ascii_alphanumeric() && !"/._-#".contains(c);

    let mut references = BTreeSet::new();
    for path in sources.filter(|path| !is_test(path)).chain(released("links.txt")) {
        let text = read(path).replace("/blob/HEAD/", " ");
        let words = text.split(is_boundary).map(|word| word.trim_end_matches(['.', '#']));
        references.extend(
            words.filter(|word| word.starts_with("docs/") && word.contains(".md")).map(|word| format!("[]({word})")),
        );
    }

    assert!(references.len() > 100, "{references:?}");
    assert_eq!(broken(&file("README.md"), &String::from_iter(references)), [""; 0]);
}

/// Without the option, `sed` replaces a link with a copy, and later changes to the original have no effect.
#[test]
fn commands_that_edit_a_file_keep_links() {
    let mut edits = 0;
    for (path, text) in all() {
        for line in text.lines().filter(|line| line.contains("sed -i") || line.contains("sed --in-place")) {
            assert!(line.contains("--follow-symlinks"), "{}: {line}", path.display());
            edits += 1;
        }
    }
    assert!(edits > 0, "no page edits a file with sed");
}

/// Asserts that everything the pages mention exists, and that more than `min_spans` spans were checked. `exists`
/// returns `None` for spans that it does not apply to.
fn check(min_spans: usize, exists: impl Fn(&str) -> Option<bool>) {
    let (mut seen, mut wrong) = (0, Vec::new());
    for (path, text) in all() {
        for span in spans(&text) {
            let exists = exists(&span);
            seen += usize::from(exists.is_some());
            if exists == Some(false) {
                wrong.push(format!("{}: {span}", path.display()));
            }
        }
    }
    assert!(wrong.is_empty() && seen > min_spans, "{seen} named\n{}", wrong.join("\n"));
}

/// Returns the field path in a span such as `log.level: debug`, if the span contains one.
fn field(span: &str) -> Option<&str> {
    let name = span.split(':').next().unwrap_or_default();
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '[' | ']');
    let is_file = [".cfg", ".conf", ".rs", ".txt", ".yaml"].iter().any(|end| name.ends_with(end));
    (name.contains('.') && name.chars().all(plain) && !is_file).then_some(name)
}

#[test]
fn configuration_fields_exist() {
    // Take the fields from the configuration reference, which another test compares with the parser.
    let page = read("docs/reference/fields.md");
    let fields: BTreeSet<_> =
        page.lines().filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0)).collect();
    let sections: BTreeSet<_> = fields.iter().filter_map(|field| field.split(['.', '[']).next()).collect();
    // The Helm chart's values have sections with the same names as the proxy's configuration, so accept their fields
    // too.
    let chart = yaml("deploy/helm/roompin/values.yaml");
    check(100, |span| {
        let name = field(span)?;
        let value = || chart.pointer(&format!("/{}", name.replace('.', "/"))).is_some();
        let ours = sections.contains(name.split('.').next()?);
        ours.then(|| fields.contains(name.replace("[0]", "[]").as_str()) || value())
    });
}

#[test]
fn resource_fields_exist() {
    let crd = yaml("deploy/crds/jitsis.yaml");
    let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let sections = ["jvb", "jibri", "sipJibri", "jigasi", "prosody", "jicofo", "web", "networkPolicy"];
    let values = yaml("deploy/helm/roompin/values.yaml");
    check(10, |span| {
        let name = field(span)?;
        let is_value_of_chart = values.pointer(&format!("/{}", name.replace('.', "/"))).is_some();
        let mut parts = name.split('.');
        let first = parts.next().filter(|first| sections.contains(first) && !is_value_of_chart)?;
        let found = parts.try_fold(&spec[first], |schema, part| schema.get("properties")?.get(part));
        // The field name may be followed by a value, as in `jvb.moveEndpoints: atOnce`.
        let value = span.split_once(": ").map(|(_, value)| value);
        let choices = found.and_then(|schema| schema["enum"].as_array());
        let chosen = choices.zip(value).is_none_or(|(choices, value)| choices.iter().any(|one| one == value));
        Some(found.is_some_and(|schema| !schema.is_null()) && chosen)
    });
}

/// Returns the metric names in a span. `a_{b,c}` expands to `a_b` and `a_c`, and trailing labels are ignored.
fn metrics(span: &str) -> Vec<String> {
    let other = |c: char| !c.is_ascii_lowercase() && !c.is_ascii_digit() && !matches!(c, '_' | '{' | '}' | ',');
    let name = span.split(other).next().unwrap_or_default();
    let (whole, rest) = name.split_once('{').unwrap_or((name, ""));
    let names = match rest.split_once('}') {
        Some((inner, tail)) if whole.ends_with('_') => {
            let tail = tail.split('{').next().unwrap_or_default();
            inner.split(',').map(|one| format!("{whole}{one}{tail}")).collect()
        }
        _ => vec![whole.to_owned()],
    };

    // These are a log target and the options of the Prosody module.
    let others = ["roompin_access", "roompin_brewery", "roompin_focus", "roompin_key_file", "roompin_seat_timeout"];
    let is_metric =
        |name: &String| name.starts_with("roompin_") && !name.ends_with('_') && !others.contains(&name.as_str());
    names.into_iter().filter(is_metric).collect()
}

#[test]
fn metrics_exist() {
    // Take the metrics from the metrics reference, which other tests compare with the programs.
    let page = read("docs/reference/metrics.md");
    let known: BTreeSet<_> =
        page.lines().filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0)).collect();
    let exists = |name: &String| {
        let family = ["_count", "_sum", "_bucket"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name);
        known.contains(family) || known.contains(name.as_str())
    };
    // The reference's own spans do not count towards the minimum.
    let min_spans = known.iter().filter(|name| name.starts_with("roompin_")).count() + 30;
    check(min_spans, |span| {
        Some(metrics(span)).filter(|names| !names.is_empty()).map(|names| names.iter().all(exists))
    });
}

#[test]
fn source_paths_exist() {
    check(20, |span| {
        let is_ours = ["common/", "controller/", "deploy/", "loadtest/", "proxy/", "router-core/", ".ci/"]
            .iter()
            .any(|start| span.starts_with(start));
        let is_path = span.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "/._-".contains(c));
        (is_ours && is_path).then(|| file(span).exists())
    });
}
