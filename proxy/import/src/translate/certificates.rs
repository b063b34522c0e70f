//! Translates the certificates of listeners: `crt` with a file or directory, `crt-list` and `crt-store`.

use std::{
    collections::{HashMap, HashSet},
    path::Path,
};

use super::input::Input;
use crate::{
    context::ImportContext,
    draft::{Draft, quoted, quoted_list},
    limits::FileError,
    report::Report,
    sections::Line,
    tokens::Tokens,
    verdict::{carried, not_carried},
};

/// The certificate entries that one `crt` or `crt-list` option yields.
#[derive(Clone, Default)]
struct Source {
    /// Entries of `tls.certificates`, as YAML fields.
    entries: Vec<String>,
    problems: Vec<String>,
    /// Whether an entry of a `crt-list` requires a client certificate.
    verifies_clients: bool,
}

/// Collects the entries of `tls.certificates`.
pub(super) struct Certificates<'a> {
    context: &'a ImportContext<'a>,
    /// Value of the global `crt-base`.
    base: &'a str,
    /// The chain and key files of the `crt-store` sections, by the name that refers to them.
    stored: HashMap<String, (String, Option<String>)>,
    /// Cached results, since many listeners may name the same file.
    sources: HashMap<(&'a str, &'a str), Source>,
    /// The entries of each `bind` line.
    lines: Vec<(&'a Line, Vec<String>)>,
}

impl<'a> Certificates<'a> {
    /// Translates the `crt-store` sections.
    pub(super) fn new(input: &Input<'a>, report: &mut Report) -> Self {
        let global = |keyword| input.global(keyword).map_or("", |line| line.word(1));
        let base = global("crt-base");
        let global_key_base = global("key-base");

        let mut stored = HashMap::new();
        for block in input.blocks.iter().filter(|block| block.kind == "crt-store") {
            let mut chain_base = base;
            let mut key_base = global_key_base;
            for line in &block.lines {
                report.translate(line, |tokens| {
                    match line.word(0) {
                        "crt-base" => chain_base = tokens.word(),
                        "key-base" => key_base = tokens.word(),
                        "load" => {
                            let [chain, key, alias] = load(tokens);
                            let Some(chain) = chain else { return not_carried("this line names no certificate") };
                            let files = (join(chain_base, chain), key.map(|key| join(key_base, key)));
                            let name = alias.unwrap_or(chain);
                            if block.name.is_empty() {
                                stored.insert(name.to_owned(), files.clone());
                            }
                            stored.insert(format!("@{}/{name}", block.name), files);
                        }
                        _ => return not_carried("unknown keyword"),
                    }
                    carried("tls.certificates, if a listener refers to it")
                });
            }
        }

        Self { context: input.context, base, stored, sources: HashMap::new(), lines: Vec::new() }
    }

    /// Adds the `crt` and `crt-list` options of a `bind` line. Fails if they yield no usable certificate.
    pub(super) fn add(&mut self, options: &[(&'a str, &'a str)], tokens: &mut Tokens<'a>) -> Result<(), String> {
        let mut all = Source::default();
        for &(keyword, name) in options {
            let source = self.sources.get(&(keyword, name)).cloned().unwrap_or_else(|| self.source(keyword, name));
            self.sources.insert((keyword, name), source.clone());
            all.entries.extend(source.entries);
            all.problems.extend(source.problems);
            if source.verifies_clients {
                tokens.weaken(format!("{name}: Roompin requests no client certificates, so every client can connect"));
            }
        }

        if all.entries.is_empty() {
            all.problems.push("Roompin needs a certificate for TLS.".into());
            return Err(all.problems.join("\n"));
        }

        all.problems.into_iter().for_each(|problem| tokens.decide(problem));
        self.lines.push((tokens.line, all.entries));
        Ok(())
    }

    /// Writes the entries, and reports the listeners that get other certificates than they have in HAProxy.
    pub(super) fn write(self, draft: &mut Draft, report: &mut Report) {
        let mut seen = HashSet::new();
        let all = self.lines.iter().flat_map(|(_, entries)| entries);
        draft.tls.certificates = all.filter(|entry| seen.insert(*entry)).cloned().collect();

        for (line, _) in self.lines.iter().filter(|(_, entries)| *entries != draft.tls.certificates) {
            report.decide(line, "all TLS listeners share one list of certificates, and its first one is the default");
        }
    }

    fn source(&self, keyword: &str, name: &str) -> Source {
        let mut source = Source::default();
        if keyword == "crt" {
            self.push(name, &[], &mut source);
            return source;
        }

        let file = join(self.base, name);
        let text = match (self.context.read)(&file) {
            Err(FileError::Unreadable) => (self.context.read)(name),
            result => result,
        };
        let text = match text {
            Ok(text) => text,
            Err(error) => return Source { problems: vec![format!("{file} {error}")], ..source },
        };

        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (chain, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
            let (options, names) = rest.split_once(']').unwrap_or(("", rest));
            let (excluded, names): (Vec<_>, Vec<_>) =
                names.split_whitespace().partition(|name| name.starts_with('!') || *name == "*");
            if !options.is_empty() || !excluded.is_empty() {
                source.problems.push(format!("{file}: options and the filters ! and * are not translated: {line}"));
            }
            source.verifies_clients |= options.split_whitespace().any(|word| word == "required");
            self.push(chain, &names, &mut source);
        }
        source
    }

    fn push(&self, name: &str, names: &[&str], source: &mut Source) {
        match self.entry(name, names) {
            Ok(entry) => source.entries.push(entry),
            Err(problem) => source.problems.push(problem),
        }
    }

    /// Returns the entry of `tls.certificates` for a file, a directory or a certificate in a `crt-store`. Fails if a
    /// file is missing or the entry fails validation.
    fn entry(&self, name: &str, names: &[&str]) -> Result<String, String> {
        let (chain, key) = self.stored.get(name).cloned().unwrap_or_else(|| (join(self.base, name), None));
        let locate =
            |file: &str| (self.context.locate)(file).ok_or_else(|| format!("{file} {}", FileError::Unreadable));
        let path = locate(&chain)?;

        let field = if path.is_dir() { "directory" } else { "chain" };
        let mut entry = format!("{}: {}", field, quoted(&path.display()));
        if let Some(key) = key {
            entry += &format!(", key: {}", quoted(&locate(&key)?.display()));
        }
        if !names.is_empty() {
            entry += &format!(", names: {}", quoted_list(names));
        }

        self.context.check(&format!("tls: {{ listen: \"[::]:0\", certificates: [{{ {entry} }}] }}"))?;
        Ok(entry)
    }
}

/// Consumes the options of a `load` line, and returns its `crt`, `key` and `alias`.
fn load<'a>(tokens: &mut Tokens<'a>) -> [Option<&'a str>; 3] {
    let mut values = [None; 3];
    while let Some(word) = tokens.take() {
        match ["crt", "key", "alias"].iter().position(|option| *option == word) {
            Some(index) => values[index] = tokens.take(),
            None => tokens.skip(word),
        }
    }
    values
}

/// Resolves a file name against a directory such as `crt-base`.
pub(super) fn join(base: &str, file: &str) -> String {
    Path::new(base).join(file).display().to_string()
}
