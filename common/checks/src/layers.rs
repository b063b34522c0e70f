//! Checks the layering of each crate: a module may import only modules in lower layers.

mod cycles;
mod source;

use std::{fs, path::Path};

use testkit::repository::file;

/// Layers from top to bottom. Modules in the same layer must not import each other.
const PROXY: &[&[&str]] = &[
    &["compat", "fixtures"],
    &["cli"],
    &["app"],
    &["acme", "upgrade"],
    &["admin"],
    &["findings"],
    &["meeting_hooks"],
    &["media_loss", "xmpp"],
    &["meetings"],
    &["meeting_check"],
    &["shard_module"],
    &["request"],
    &["haproxy", "media"],
    &["routing"],
    &["replicas"],
    &["shards"],
    &["moves", "snapshot"],
    &["tunnel_registry"],
    &["metrics"],
    &["events", "joining", "prediction"],
    &["local_error", "readiness"],
    &["log"],
    &["liveness"],
    &["carry", "config"],
    &["stream"],
    &["clock", "framing", "socket_options"],
];

/// Layers of the submodules of `request`.
const REQUEST: &[&[&str]] = &[
    &["list_reload", "serve"],
    &["forward", "tunnel"],
    &["access_log", "join_steps", "upstream"],
    &["shared", "ProxyState"],
    &["grace", "meetings"],
    &["pool", "settings"],
    &["routes"],
    &["http2", "info"],
    &["bosh", "room_api", "http1"],
    &["tls"],
    &["limits"],
    &["workers"],
];

const ROUTER_CORE: &[&[&str]] = &[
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

const CONTROLLER: &[&[&str]] = &[
    &["compat", "start"],
    &["server"],
    &["cli", "page"],
    &["machines"],
    &["rest"],
    &["adopt"],
    &["reconcile"],
    &["audit", "observe", "status"],
    &["apply", "validate"],
    &["build"],
    &["components"],
    &["checks", "resources"],
    &["events", "clients", "model"],
    &["crds", "lease", "metrics", "plan"],
    &["api", "jwt", "kube_client", "quantity", "random", "webhook"],
];

const LOADTEST: &[&[&str]] = &[
    &["cli", "compat"],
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

/// Lists the imports between the modules in `src` as (importing module, imported module, source location). `root` is
/// the path prefix of their parent module, or empty for the crate root.
fn imports(src: &Path, root: &str) -> Vec<(String, String, String)> {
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
            // A sibling module can be named by an absolute path, by a path nested in a `use` group, or through `super`.
            let prefixes = [format!("crate::{root}"), root.to_owned(), "super::".repeat(module.len())];
            for prefix in prefixes.iter().filter(|prefix| !prefix.is_empty()) {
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

fn check(src: &Path, root: &str, order: &[&[&str]]) {
    let row = |module: &str| {
        let row = order.iter().position(|row| row.contains(&module));
        row.unwrap_or_else(|| panic!("{module} is missing from the layer list for {}", src.display()))
    };
    let violations = imports(src, root).into_iter().filter(|(from, to, _)| row(from) >= row(to));
    let violations: Vec<_> = violations.map(|(from, to, place)| format!("{place}: {from} imports {to}")).collect();
    assert!(violations.is_empty(), "modules may import only from lower layers: {violations:#?}");
}

#[test]
fn modules_import_only_from_lower_layers() {
    let proxy = file("proxy/src");
    check(&proxy, "", PROXY);
    check(&proxy.join("request"), "request::", REQUEST);
    for (name, order) in [("router-core", ROUTER_CORE), ("controller", CONTROLLER), ("loadtest", LOADTEST)] {
        check(&file(name).join("src"), "", order);
    }
}
