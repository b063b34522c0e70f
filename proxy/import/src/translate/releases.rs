//! Translates backends that are selected by a map: the live release, and the releases of tenants. They become
//! preferences (`rooms.prefer`), and each shard gets the name of its backend as its release.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use router_core::shard::Label;

use super::super::{
    draft::Draft,
    limits::{FileError, MAX_TENANTS},
    report::Report,
    sections::{Block, Line, LineId},
};
use crate::verdict::{LineVerdict, carried, not_carried};

/// The key that is looked up in a map.
#[derive(Clone, Debug, PartialEq, Eq)]
enum LookupKey {
    /// A constant string.
    Constant(String),
    /// The tenant in the path.
    Tenant,
}

/// A map lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Lookup {
    lookup_key: LookupKey,
    file: String,
    fallback: Option<String>,
}

/// The entries of a map file.
#[derive(Debug)]
pub(super) struct Map {
    /// Keys and values in file order.
    pub(super) entries: Vec<(String, String)>,
    /// The index of each key's first entry.
    first: HashMap<String, usize>,
}

/// The releases found in the configuration.
#[derive(Debug, Default)]
pub(super) struct Releases {
    /// The `use_backend` lines that select the live release.
    live: HashSet<LineId>,
    /// Names of the backends that are imported as releases. Empty if no map selects a backend.
    names: BTreeSet<String>,
    /// The tenants in the draft, in lower case.
    tenants: HashSet<String>,
    /// The verdict for each tenant map that has been imported, by file name.
    tenant_maps: HashMap<String, LineVerdict>,
}

impl Releases {
    /// Finds the releases. `backends` names the backends that contain shards, and `read` returns the contents of a
    /// file.
    pub(super) fn of(
        blocks: &[&Block],
        backends: &BTreeSet<&str>,
        read: &dyn Fn(&str) -> Result<String, FileError>,
        draft: &mut Draft,
        report: &mut Report,
    ) -> Self {
        let mut this = Self::default();
        let lines = || blocks.iter().flat_map(|block| &block.lines);

        let variable = |line: &Line| {
            let name = line.word(1).strip_prefix("set-var(")?.strip_suffix(')')?;
            Some((name.to_ascii_lowercase(), Lookup::of(line.word(2))?))
        };
        let variables: BTreeMap<String, Lookup> = lines().filter_map(variable).collect();

        let mut maps = HashMap::new();
        let mut variable_verdicts = HashMap::new();
        for line in lines().filter(|line| line.word(0) == "use_backend") {
            let Some(expression) = line.word(1).strip_prefix("%[").and_then(|text| text.strip_suffix(']')) else {
                continue;
            };
            let name =
                expression.strip_prefix("var(").and_then(|name| name.split(')').next()).map(str::to_ascii_lowercase);
            let found = name.as_ref().and_then(|name| variables.get(name)).cloned().or_else(|| Lookup::of(expression));
            let Some(lookup) = found else { continue };

            let file = &lookup.file;
            let map = maps.entry(file.clone()).or_insert_with(|| read(file).map(|text| Map::parse(&text)));
            let verdict = match map {
                Ok(map) => this.apply_lookup(&lookup, map, backends, draft),
                Err(error) => {
                    let remedy = match error {
                        FileError::Unreadable => "provide",
                        FileError::TooLarge { .. } => "shorten",
                        FileError::InvalidText(_) | FileError::CarriageReturn => "convert",
                    };
                    not_carried(format!(
                        "backend selection by map (tenants or releases): {file} {error}, so new rooms go to shards of \
                         any backend; {remedy} it, or set rooms.prefer manually"
                    ))
                }
            };

            if matches!(lookup.lookup_key, LookupKey::Constant(_)) && !verdict.needs_decision() {
                this.live.insert(line.id());
            }
            variable_verdicts.extend(name.map(|name| (name, verdict.clone())));

            report.translate(line, |tokens| {
                let sample = tokens.word().trim_start_matches("%[").trim_end_matches(']');
                // The condition `if { SAMPLE -m found }` needs no translation, because a preference also applies only
                // if the map has an entry.
                if line.words.get(2..).is_some_and(|condition| condition == ["if", "{", sample, "-m", "found", "}"]) {
                    tokens.rest();
                }
                verdict
            });
        }

        for line in lines() {
            if let Some(verdict) = variable(line).and_then(|(name, _)| variable_verdicts.get(&name)) {
                report.translate(line, |tokens| {
                    let _variable_and_lookup = [tokens.take(), tokens.take()];
                    verdict.clone()
                });
            }
        }

        if !this.names.is_empty() {
            let default_release = lines().find(|line| line.word(0) == "default_backend").map(|line| line.word(1));
            let default_release =
                default_release.filter(|name| backends.contains(name)).and_then(|name| this.release(name));
            draft.live_release = draft.live_release.take().or(default_release);

            // Any of these backends may become the live release later, so all get a release name.
            backends.iter().for_each(|name| _ = this.release(name));
        }

        this
    }

    fn apply_lookup(
        &mut self,
        lookup: &Lookup,
        map: &Map,
        backends: &BTreeSet<&str>,
        draft: &mut Draft,
    ) -> LineVerdict {
        match &lookup.lookup_key {
            LookupKey::Constant(word) => {
                let value = map.first.get(word).map(|&index| &map.entries[index].1);
                let value = value.or(lookup.fallback.as_ref()).filter(|name| backends.contains(name.as_str()));
                let Some(release) = value.and_then(|value| self.release(value)) else {
                    return not_carried(format!(
                        "{} names no backend of shards, so new rooms go to all of them",
                        lookup.file
                    ));
                };

                let verdict = carried(format!(
                    "rooms.prefer.release: {release}, as {} currently specifies; change this field to switch the live \
                     release",
                    lookup.file
                ));
                draft.live_release = Some(release);
                verdict
            }
            LookupKey::Tenant => {
                if let Some(verdict) = self.tenant_maps.get(&lookup.file) {
                    return verdict.clone();
                }

                let verdict = self.add_tenants(&lookup.file, map, backends, draft);
                self.tenant_maps.insert(lookup.file.clone(), verdict.clone());
                verdict
            }
        }
    }

    /// Adds all tenants of a map to the draft, or none if they exceed the limit. A tenant's first entry wins.
    fn add_tenants(&mut self, file: &str, map: &Map, backends: &BTreeSet<&str>, draft: &mut Draft) -> LineVerdict {
        let mut added = Vec::new();
        let mut keys = HashSet::new();
        for (tenant, backend) in map.entries.iter().filter(|(_, backend)| backends.contains(backend.as_str())) {
            let tenant = tenant.trim_matches('/');
            let key = tenant.to_ascii_lowercase();
            if let Some(release) = self.release(backend)
                && !tenant.is_empty()
                && !self.tenants.contains(&key)
                && keys.insert(key)
            {
                added.push((tenant.to_owned(), release));
            }
        }

        let count = draft.tenants.len() + added.len();
        if count > MAX_TENANTS {
            return not_carried(format!(
                "with {file} there are {count} tenants, and the limit of rooms.prefer.tenants is {MAX_TENANTS}, so \
                 none of this map is imported; remove the tenants that use the default release"
            ));
        }

        self.tenants.extend(keys);
        draft.tenants.extend(added);
        carried(format!("rooms.prefer.tenants, as {file} currently specifies"))
    }

    /// Registers a backend as a release and returns its name. Returns `None` if the name is not a valid label.
    fn release(&mut self, backend: &str) -> Option<String> {
        Label::new(backend).ok()?;
        self.names.insert(backend.to_owned());
        Some(backend.to_owned())
    }

    /// Returns the release of a section's servers.
    pub(super) fn of_block(&self, block: &Block) -> Option<String> {
        self.names.get(&block.name).cloned()
    }

    /// Whether a `use_backend` line sends every request to the live release.
    pub(super) fn selects_live_release(&self, line: &Line) -> bool {
        self.live.contains(&line.id())
    }
}

impl Lookup {
    /// Parses an expression such as `str(live_release),map(live_release.map)` or
    /// `req.hdr(X-Group),lower,map(tenants.map,usual)`.
    fn of(expression: &str) -> Option<Self> {
        let (before, after) = expression.split_once(",map(").or_else(|| expression.split_once(",map_str("))?;
        let mut arguments = after.split(')').next()?.split(',').map(str::trim);
        let file = arguments.next().filter(|file| !file.is_empty())?.to_owned();
        let fallback = arguments.next().map(str::to_owned);

        let plain = before.to_ascii_lowercase().replace(' ', "");
        let is_tenant = ["group", "tenant"].iter().any(|word| plain.contains(word))
            || ["path,field(2,/)", "path,lower,field(2,/)", "path,word(1,/)", "path,lower,word(1,/)"]
                .contains(&plain.as_str());
        let word = before.trim().strip_prefix("str(").and_then(|word| word.strip_suffix(')'));
        let lookup_key =
            word.map(|word| LookupKey::Constant(word.to_owned())).or_else(|| is_tenant.then_some(LookupKey::Tenant))?;

        Some(Self { lookup_key, file, fallback })
    }
}

impl Map {
    /// Takes the first two words of each line as key and value.
    pub(super) fn parse(text: &str) -> Self {
        let entry = |line: &str| {
            let mut words = line.split_whitespace();
            let key = words.next().filter(|key| !key.starts_with('#'))?;
            Some((key.to_owned(), words.next()?.to_owned()))
        };
        let entries: Vec<_> = text.lines().filter_map(entry).collect();

        // Iterate in reverse, so that the first entry for a key overwrites the later ones.
        let first = entries.iter().enumerate().rev().map(|(index, (key, _))| (key.clone(), index)).collect();
        Self { entries, first }
    }
}
