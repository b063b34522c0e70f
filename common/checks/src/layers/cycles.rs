//! Checks that the non-test files of certain modules have no import cycles.
//!
//! A file imports another if it names an item that is defined there, directly or through a re-export. `mod` and
//! `pub use` declarations are not imports. To break a cycle, move the shared items into a file of their own.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{Segments, Source};

/// The modules to check, by crate. An empty path stands for the whole crate.
const ACYCLIC: &[(&str, &[&str])] = &[
    ("controller/import", &[""]),
    ("controller/kubernetes", &["reconcile", "clients", "rest"]),
    ("controller/objects", &["validate", "build", "checks", "resources", "components"]),
    ("controller/plan", &[""]),
    ("controller/rest", &[""]),
    ("loadtest", &["stub"]),
    ("proxy", &["cli::ctl"]),
    ("proxy/config", &[""]),
    ("proxy/import", &[""]),
    ("proxy/meetings", &["meeting_check"]),
];

/// The modules whose submodules must have no cycles either, if each is taken together with all of its files.
const ACYCLIC_SUBMODULES: [&str; 3] = ["components", "meeting_check", "rest"];

/// The non-test files of a crate, by module path.
type Files = BTreeMap<Segments, Source>;

/// Loads the files of a crate. `read` receives a path relative to `src`.
fn load(read: impl Fn(&str) -> String) -> Files {
    let (mut files, mut pending) = (Files::new(), vec![Segments::new()]);
    while let Some(module) = pending.pop() {
        let source = Source::parse(&read(&file_name(&module)));
        pending.extend(source.modules.iter().map(|child| [&module, std::slice::from_ref(child)].concat()));
        files.insert(module, source);
    }
    files
}

fn file_name(module: &[String]) -> String {
    if module.is_empty() { "lib.rs".to_owned() } else { format!("{}.rs", module.join("/")) }
}

/// Returns the module that defines the item that `path` names in `from`, and the item's name. Returns `None` for
/// modules, local names and items of other crates.
fn resolve(files: &Files, from: &[String], path: &[String]) -> Option<(Segments, String)> {
    let mut module = from.to_vec();
    for (at, name) in path.iter().enumerate() {
        let (source, rest) = (&files[&module], &path[at + 1..]);
        // A re-exported function can have the name of its module.
        let is_module = source.modules.contains(name) && !(rest.is_empty() && source.bindings.contains_key(name));
        match name.as_str() {
            "crate" => module.clear(),
            "self" => {}
            "super" => drop(module.pop()),
            "*" if at > 0 => panic!("{}: replace the glob import with a list of names", file_name(from)),
            _ if is_module => module.push(name.clone()),
            _ => {
                return match source.bindings.get(name) {
                    // An item that has the name of its crate, as in `use anyhow::anyhow`.
                    Some(target) if target[0] == *name && !source.modules.contains(name) => None,
                    Some(target) => resolve(files, &module, &[target, rest].concat()),
                    None => (at > 0).then(|| (module, name.clone())),
                };
            }
        }
    }
    None
}

/// Describes the import cycles between the files of the module `root`. Each description names one item for
/// each import. Files whose module paths have the same first `depth` segments count as one.
fn cycles(files: &Files, root: &str, depth: usize) -> Vec<String> {
    let prefix: Segments = root.split_terminator("::").map(str::to_owned).collect();
    let is_inside = |module: &Segments| module.starts_with(&prefix);
    let shorten = |module: &Segments| module[..depth.min(module.len())].to_vec();

    let mut imports = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (from, source) in files.iter().filter(|(module, _)| is_inside(module)) {
        let targets = source.paths.iter().filter_map(|path| resolve(files, from, path));
        let others =
            targets.map(|(to, item)| (shorten(&to), item)).filter(|(to, _)| is_inside(to) && *to != shorten(from));
        imports.entry(shorten(from)).or_default().extend(others);
    }
    assert!(!imports.is_empty(), "module {root} does not exist");

    // Depth-first search. An import of a file on the current trail closes a cycle.
    let (mut cycles, mut visited) = (Vec::new(), BTreeSet::new());
    let mut trails: Vec<_> = imports.keys().rev().map(|module| vec![module]).collect();
    while let Some(trail) = trails.pop() {
        let last = trail[trail.len() - 1];
        if let Some(start) = trail[..trail.len() - 1].iter().position(|module| *module == last) {
            let describe = |pair: &[&Segments]| format!(" -> {} ({})", file_name(pair[1]), imports[pair[0]][pair[1]]);
            cycles.push(file_name(last) + &trail[start..].windows(2).map(describe).collect::<String>());
        } else if visited.insert(last) {
            trails.extend(imports[last].keys().map(|next| [&trail[..], &[next]].concat()));
        }
    }
    cycles
}

#[test]
fn files_have_no_import_cycles() {
    let mut found = Vec::new();
    for (name, roots) in ACYCLIC {
        let files = load(|file| testkit::repository::read(format!("{name}/src/{file}")));
        let of_files = roots.iter().flat_map(|root| cycles(&files, root, usize::MAX));
        let of_submodules =
            roots.iter().filter(|root| ACYCLIC_SUBMODULES.contains(root)).flat_map(|root| cycles(&files, root, 2));
        found.extend(of_files.chain(of_submodules).map(|cycle| format!("{name}: {cycle}")));
    }
    assert!(found.is_empty(), "files must not import each other in a cycle: {found:#?}");
}

#[test]
fn cycle_is_found_through_any_kind_of_path() {
    let cycles_with = |code: &str| {
        let files = load(|file| match file {
            "lib.rs" => "mod m;".to_owned(),
            "m.rs" => "mod a; mod b; pub use self::a::{A, A as Alias}; pub struct Shared;".to_owned(),
            "m/a.rs" => "pub struct A(super::b::B, super::Shared);".to_owned(),
            _ => code.to_owned(),
        });
        cycles(&files, "m", usize::MAX)
    };
    for code in [
        "use super::a::A;",
        "use crate::{m::{Shared, Alias}};",
        "use super::{a::{self as other}}; fn f() { other::A::new() }",
        "fn f<'a>() { g('\"', \"\\\"//\", r#\"\"\"#, ..super::A) }",
        "#[cfg(test)] mod tests; pub(super) struct B(crate::m::A);",
    ] {
        assert_eq!(cycles_with(code), ["m/a.rs -> m/b.rs (B) -> m/a.rs (A)"], "{code}");
    }
    for code in [
        "use super::Shared;",
        "// super::A",
        "pub use super::a::f; fn g(f: u8) {}",
        "#[cfg(test)] mod tests { use super::super::A; }",
    ] {
        assert!(cycles_with(code).is_empty(), "{code}");
    }
}
