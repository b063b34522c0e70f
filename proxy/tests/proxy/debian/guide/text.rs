//! Extracts the marked blocks of the guide.

use serde_json::{Map, Value};

use crate::support::DOMAIN;

const GUIDE: &str = concat!(
    include_str!("../../../../../docs/install-debian.md"),
    include_str!("../../../../../docs/second-server.md"),
    include_str!("../../../../../docs/separate-proxy.md"),
    include_str!("../../../../../docs/debian-options.md")
);

/// Returns the text of all blocks with this name, with the tests' domain in place of the example's.
pub(super) fn blocks(name: &str) -> String {
    let marker = format!("<!-- guide: {name} -->\n```");
    let block = |rest: &str| Some(rest.split_once('\n')?.1.split_once("```")?.0.replace("meet.example.org", DOMAIN));
    let text: String = GUIDE.split(&marker).skip(1).map(|rest| block(rest).expect("a closed code block")).collect();
    assert!(!text.is_empty(), "the guide has no block named {name}");
    text
}

/// Returns the top-level fields of a YAML block.
pub(super) fn sections(name: &str) -> Map<String, Value> {
    serde_saphyr::from_str(&blocks(name)).unwrap()
}

#[test]
fn every_block_is_marked_and_used() {
    let markers = GUIDE.split("<!-- guide: ").skip(1).map(|rest| rest.split_once(" -->").unwrap().0);
    // Outputs and diagrams cannot be run, and the tests build their own packages.
    let exempt = ["```text", "```mermaid", "```sh\nmake package-proxy"];
    let unmarked: usize = exempt.into_iter().map(|start| GUIDE.matches(start).count()).sum();
    assert_eq!((markers.clone().count() + unmarked) * 2, GUIDE.matches("```").count());

    let tests = concat!(include_str!("../guide.rs"), include_str!("restore.rs"), include_str!("two_machines.rs"));
    for name in markers {
        assert!(tests.contains(&format!("\"{name}\"")), "no test runs the block {name}");
    }
}
