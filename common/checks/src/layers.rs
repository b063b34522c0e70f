//! Checks that crates, and the modules of large crates, use only those in lower layers.

mod cycles;
mod source;

use std::{
    fs,
    path::{Path, PathBuf},
};

use testkit::repository::{file, read};

/// Layers from top to bottom. The members of a layer must not use each other.
type Layers = &'static [&'static [&'static str]];

/// The crates of each program, by directory. Cargo rules out only cycles, and would let the core use a leaf.
const PROGRAMS: [(&str, Layers); 2] = [
    (
        "proxy",
        &[
            &["import", "status"],
            &["acme", "meetings"],
            &["haproxy", "http", "media"],
            &["routing"],
            &["base"],
            &["config"],
        ],
    ),
    ("controller", &[&["kubernetes", "machines"], &["rest"], &["objects"], &["import", "plan"], &["api"]]),
];

const ROUTING: Layers =
    &[&["fixtures"], &["routing"], &["replicas"], &["shards"], &["moves", "snapshot"], &["tunnel_registry"]];

const HTTP: Layers = &[
    &["list_reload", "serve"],
    &["tunnel"],
    &["exchange"],
    &["access_log", "join_steps", "upstream"],
    &["shared", "ProxyState"],
    &["file_cache", "grace", "meetings"],
    &["pool", "settings"],
    &["routes", "rules", "http2"],
    &["bosh", "room_api", "http1"],
    &["info", "tls"],
    &["forwarded", "limits"],
    &["fields", "workers"],
];

const MEETINGS: Layers =
    &[&["meeting_hooks"], &["media_loss", "xmpp"], &["meetings"], &["meeting_check"], &["shard_module"]];

const OBJECTS: Layers = &[
    &["validate"],
    &["build"],
    &["components", "contains", "kinds"],
    &["checks", "resources"],
    &["model", "quantity", "webhook"],
];

const KUBERNETES: Layers = &[
    &["rest"],
    &["adopt"],
    &["reconcile"],
    &["audit", "observe", "status"],
    &["apply", "events"],
    &["clients", "crds", "kube_client", "lease", "metrics"],
];

const ROUTER_CORE: Layers = &[
    &["cluster", "media"],
    &["router"],
    &["table"],
    &["pin"],
    &["registry"],
    &["placement"],
    &["preference"],
    &["shard_set"],
    &["agent_check", "health", "replica"],
    &["shard"],
    &["bans"],
    &["room"],
    &["time"],
];

const LOADTEST: Layers = &[
    &["cli"],
    &["demo", "jitsi", "report"],
    &["chaos", "measure", "versus"],
    &["conferences", "crowd"],
    &["observer"],
    &["launch", "load", "participant"],
    &["http"],
    &["haproxy", "machine", "netns", "process", "progress", "result", "runtime", "stats", "stub", "table"],
    &["frame", "xmpp"],
];

/// Returns the first path segment of `rest`, or the first segment of each item if `rest` starts with a `{…}` group.
fn names(rest: &str) -> Vec<&str> {
    let identifier_len = |text: &'_ str| text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let Some(group) = rest.strip_prefix('{') else { return vec![&rest[..identifier_len(rest)]] };
    let (mut names, mut depth, mut at_item_start) = (Vec::new(), 0, true);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => at_item_start = true,
            _ if depth == 0 && at_item_start && c.is_alphabetic() => {
                names.push(&group[at..at + identifier_len(&group[at..])]);
                at_item_start = false;
            }
            _ => {}
        }
    }
    names
}

/// Lists the imports between the modules in `src` as (importing module, imported module, source location).
fn imports(src: &Path) -> Vec<(String, String, String)> {
    let (mut all, mut directories) = (Vec::new(), vec![src.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            if ["tests", "fuzzing"].contains(&name.as_str()) {
                continue;
            }
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let inside = path.strip_prefix(src).unwrap().with_extension("");
            let module: Vec<_> = inside.iter().map(|part| part.to_str().unwrap()).collect();
            if ["lib", "main"].contains(&module[0]) {
                continue;
            }
            let text = fs::read_to_string(&path).unwrap();
            let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            let code: Vec<_> = text.lines().map(|line| line.split("//").next().unwrap()).collect();
            let code = code.join("\n");
            // A sibling module can be named by an absolute path, or through `super`.
            for prefix in ["crate::".to_owned(), "super::".repeat(module.len())] {
                for (at, _) in code.match_indices(prefix.as_str()) {
                    if code[..at].ends_with("::") {
                        continue;
                    }
                    let line = code[..at].lines().count();
                    for name in names(&code[at + prefix.len()..]).into_iter().filter(|name| *name != module[0]) {
                        all.push((module[0].to_owned(), name.to_owned(), format!("{}:{line}", path.display())));
                    }
                }
            }
        }
    }
    all
}

/// Checks uses of the form (user, used, source location).
fn check(uses: Vec<(String, String, String)>, layers: Layers) {
    assert!(!uses.is_empty(), "found no use among {layers:?}");

    for (from, to, place) in uses {
        let row = |name: &str| {
            let row = layers.iter().position(|row| row.contains(&name));
            row.unwrap_or_else(|| panic!("{place}: {name} is missing from the list of layers"))
        };
        assert!(row(&from) < row(&to), "{place}: {from} may use only lower layers, and not {to}");
    }
}

/// Returns the name and directory of each internal crate of a program.
fn internal_crates(program: &str) -> impl Iterator<Item = (String, PathBuf)> {
    let entries = fs::read_dir(file(program)).unwrap().map(Result::unwrap);
    let crates = entries.filter(|entry| entry.path().join("src/lib.rs").exists());
    crates.map(|entry| (entry.file_name().into_string().unwrap(), entry.path()))
}

#[test]
fn crates_depend_only_on_lower_layers() {
    for (program, layers) in PROGRAMS {
        let mut uses = Vec::new();
        for (name, directory) in internal_crates(program) {
            let manifest = read(directory.join("Cargo.toml"));
            let lines = manifest.lines().take_while(|line| *line != "[dev-dependencies]");
            let used = lines.filter_map(|line| line.strip_prefix(program)?.strip_prefix('-'));
            uses.extend(used.map(|rest| (name.clone(), names(rest)[0].to_owned(), directory.display().to_string())));
        }
        check(uses, layers);
    }
}

#[test]
fn modules_import_only_from_lower_layers() {
    for (name, layers) in [
        ("router-core", ROUTER_CORE),
        ("proxy/routing", ROUTING),
        ("proxy/http", HTTP),
        ("proxy/meetings", MEETINGS),
        ("controller/objects", OBJECTS),
        ("controller/kubernetes", KUBERNETES),
        ("loadtest", LOADTEST),
    ] {
        check(imports(&file(name).join("src")), layers);
    }
}
