//! Generates the full example of the configuration.

use proxy_config::manual::{Entry, InExample, Manual, Shape};
use testkit::repository::{assert_matches_golden_file, file};

const HEAD: &str = "\
# Every field of the proxy's configuration. docs/reference/fields.md describes them.
#
# Active fields show their defaults. Optional fields and sections are commented out with a `#` in the first column, and
# show their default or an example. Remove that `#` to enable them.
";

struct Line {
    text: String,
    is_commented_out: bool,
}

/// Returns the lines of a setting, including those of its children.
fn lines(entry: &Entry) -> Vec<Line> {
    let Entry { name, example, .. } = entry;
    if entry.in_example == InExample::Comment {
        return vec![Line { text: format!("# {example}"), is_commented_out: false }];
    }

    let (value, mut nested) = match example.strip_prefix('\n') {
        Some(yaml) => (String::new(), block(yaml)),
        None if example.is_empty() => (String::new(), children(entry)),
        None => (format!(" {example}"), Vec::new()),
    };
    assert!(!value.is_empty() || !nested.is_empty(), "{name} has no default to show, so it needs `.example(…)`");

    let is_commented_out = entry.in_example != InExample::Active;
    for line in &mut nested {
        line.text.insert_str(0, "  ");
        line.is_commented_out |= is_commented_out;
    }
    [Line { text: format!("{name}:{value}"), is_commented_out }].into_iter().chain(nested).collect()
}

/// Splits a block of YAML, in which a `#` in the first column comments a line out.
fn block(yaml: &str) -> Vec<Line> {
    let line = |text: &str| Line { text: text.trim_start_matches('#').into(), is_commented_out: text.starts_with('#') };
    yaml.lines().map(line).collect()
}

fn children(entry: &Entry) -> Vec<Line> {
    if entry.shape != Shape::Sections {
        return entry.children.0.iter().flat_map(lines).collect();
    }

    let (second, first) = entry.children.0.iter().partition(|child| child.in_example == InExample::SecondItem);
    [first, second].into_iter().flat_map(list_item).collect()
}

fn list_item(fields: Vec<&Entry>) -> Vec<Line> {
    let mut item: Vec<_> = fields.into_iter().flat_map(lines).collect();
    for (index, line) in item.iter_mut().enumerate() {
        line.text.insert_str(0, if index == 0 { "- " } else { "  " });
    }
    item
}

#[test]
fn full_example_is_current() {
    let mut example = HEAD.to_owned();
    for entry in &Manual::of_file().0 {
        example.push('\n');
        for Line { text, is_commented_out } in lines(entry) {
            example += &format!("{}{text}\n", if is_commented_out { "#" } else { "" });
        }
    }

    assert_matches_golden_file(&example, &file("deploy/examples/full.yaml"));
}
