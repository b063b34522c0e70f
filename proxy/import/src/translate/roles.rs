//! Determines which backends are the shards. The same HAProxy often also serves other sites, or a second Jitsi.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    net::SocketAddr,
};

use proxy_config::defaults;

use super::{
    address,
    address::loopback,
    input::Input,
    names::to_shard_name,
    ports,
    rules::{Action, Phase, Rules},
};
use crate::{context::Selection, limits::ImportError, report::Report, sections::Line};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The servers become shards.
    Shards,
    /// The servers become the targets of routes.
    Service,
    /// The servers are the shards of another Jitsi. Its instance uses the default ports plus this offset.
    Instance(u16),
    /// No rule selects the backend.
    Unused,
}

pub(super) struct Roles {
    roles: BTreeMap<usize, Role>,
    /// The backends with the role `Shards`.
    pub(super) shards: Vec<usize>,
    /// The offset from the default ports, if the generated configuration is for a second Roompin instance.
    pub(super) instance: Option<u16>,
}

/// The address on which a second instance receives requests from the first.
pub(super) fn instance_address(offset: u16) -> SocketAddr {
    loopback(defaults::LISTEN.port().saturating_add(offset))
}

impl Roles {
    pub(super) fn of(input: &Input<'_>, rules: &Rules<'_>, selection: Selection<'_>) -> Result<Self, ImportError> {
        let candidates: Vec<usize> =
            input.backends.iter().copied().filter(|at| input.servers(*at).next().is_some()).collect();
        let uses = Uses::of(input, rules);
        let mut groups = jitsis(input, &candidates, &uses);

        let main = match selection {
            Selection::Automatic => groups.iter().position(|group| group.iter().any(|at| uses.defaults.contains(at))),
            Selection::Backend(name) | Selection::Instance(name) => {
                let named = |name_of: fn(&str) -> String| {
                    candidates.iter().copied().find(|at| name_of(&input.blocks[*at].name) == name)
                };
                let backend = named(str::to_owned).or_else(|| named(to_shard_name));
                let backend = backend.ok_or_else(|| ImportError::UnknownBackend(name.to_owned()))?;
                groups.iter().position(|group| group.contains(&backend)).or_else(|| {
                    groups.push(vec![backend]);
                    Some(groups.len() - 1)
                })
            }
        };
        let main = main.unwrap_or(0);

        let role = |at: &usize| if uses.selected.contains(at) { Role::Service } else { Role::Unused };
        let mut roles: BTreeMap<_, _> = input.backends.iter().map(|at| (*at, role(at))).collect();
        let offsets: Vec<u16> = free_offsets(input).take(groups.len()).collect();
        for (index, (group, offset)) in groups.iter().zip(&offsets).enumerate() {
            if index == main {
                roles.extend(group.iter().map(|at| (*at, Role::Shards)));
            } else if group.iter().any(|at| is_keyed(input, *at)) {
                roles.extend(group.iter().map(|at| (*at, Role::Instance(*offset))));
            }
        }

        let instance = if matches!(selection, Selection::Instance(_)) { offsets.get(main).copied() } else { None };
        Ok(Self { roles, shards: groups.into_iter().nth(main).unwrap_or_default(), instance })
    }

    pub(super) fn is_backend(&self, at: usize) -> bool {
        self.roles.contains_key(&at)
    }

    pub(super) fn of_backend(&self, at: usize) -> Role {
        self.roles.get(&at).copied().unwrap_or(Role::Unused)
    }

    /// The backends with the role `Service`.
    pub(super) fn services(&self) -> impl Iterator<Item = usize> {
        self.roles.iter().filter(|(_, role)| **role == Role::Service).map(|(at, _)| *at)
    }

    /// Reports the backends that the generated configuration omits, and the rules that select only some of the shards.
    pub(super) fn explain(&self, input: &Input<'_>, rules: &Rules<'_>, report: &mut Report) {
        let name = |at: usize| to_shard_name(&input.blocks[at].name);
        let addresses = |at: &usize| input.servers(*at).map(server_address).collect::<BTreeSet<_>>();
        let shards_differ = self.shards.iter().map(addresses).collect::<BTreeSet<_>>().len() > 1;

        for rule in rules.all() {
            let Action::Backend(backend) = rule.action else { continue };
            match self.of_backend(backend) {
                Role::Instance(offset) => report.decide(rule.line, instance_advice(&name(backend), offset)),
                Role::Shards if shards_differ && rule.phase == Phase::UseBackend => report.decide(
                    rule.line,
                    "new rooms from these requests can go to any shard, not only to those of this backend; \
                     rooms.prefer can select shards by tenant, by parameter, or globally",
                ),
                _ => {}
            }
        }

        for (&at, role) in &self.roles {
            let reason = match role {
                Role::Shards | Role::Service => continue,
                Role::Instance(_) => format!("this line is imported with --instance {}", name(at)),
                Role::Unused => "no imported rule selects this backend".to_owned(),
            };

            // In a `listen` section, only the server lines are reported, because the other lines also configure its
            // listeners.
            let is_backend = input.blocks[at].kind == "backend";
            for line in input.lines(at).iter().filter(|line| is_backend || line.word(0).contains("server")) {
                report.translate(line, |tokens| tokens.not_needed(&reason));
            }

            let has_rule = || rules.all().any(|rule| rule.action == Action::Backend(at));
            if let (Role::Instance(offset), Some(line)) = (role, input.servers(at).next())
                && !has_rule()
            {
                report.decide(line, instance_advice(&name(at), *offset));
            }
        }
    }
}

fn instance_advice(name: &str, offset: u16) -> String {
    format!(
        "this backend is another Jitsi, and two Jitsis must not share shards. A route must forward its requests to a \
         second instance on {}, which you must create:\n  \
         repeat the import with: --instance {name} --out /etc/roompin/{name}.yaml\n  \
         systemctl enable --now roompin-proxy@{name}",
        instance_address(offset)
    )
}

/// How the frontends refer to the backends.
struct Uses {
    /// The backends of the translated rules.
    selected: HashSet<usize>,
    /// `selected`, and the backends of rules that could not be translated.
    named: HashSet<usize>,
    /// The backends that receive the requests that match no other rule.
    defaults: HashSet<usize>,
    /// Whether every backend must be treated as possibly in use, because an expression selects backends or because no
    /// rule names a backend.
    is_open: bool,
    /// Whether backends are selected by expressions, none of which depends on the host. The backends are then releases
    /// of one Jitsi.
    has_releases: bool,
}

impl Uses {
    fn of(input: &Input<'_>, rules: &Rules<'_>) -> Self {
        let backend = |action: &Action| if let Action::Backend(at) = action { Some(*at) } else { None };
        let listens = || input.frontends.iter().copied().filter(|at| input.blocks[*at].kind == "listen");
        let selected: HashSet<_> = rules.all().filter_map(|rule| backend(&rule.action)).chain(listens()).collect();
        let dropped = || rules.sections.values().flat_map(|section| &section.dropped);
        let defaults = rules.all().filter(|rule| rule.phase == Phase::DefaultBackend);

        let lines = || input.frontends.iter().flat_map(|at| input.lines(*at));
        let expressions = || lines().filter(|line| line.word(0) == "use_backend" && line.word(1).contains('%'));
        let depends_on_host = |line: &Line| input.keys.depends_on_host(line.word(1));

        Self {
            named: selected.iter().copied().chain(dropped().filter_map(backend)).collect(),
            defaults: defaults.filter_map(|rule| backend(&rule.action)).chain(listens()).collect(),
            is_open: selected.is_empty() && dropped().next().is_none() || expressions().next().is_some(),
            has_releases: expressions().next().is_some() && !expressions().any(depends_on_host),
            selected,
        }
    }
}

/// Whether a backend selects its server by a room parameter.
fn is_keyed(input: &Input<'_>, at: usize) -> bool {
    let balance = input.effective(at, "balance");
    input.lines(at).iter().chain(balance).any(|line| input.keys.is_room_key(line))
}

/// Returns the backends of each Jitsi.
fn jitsis(input: &Input<'_>, candidates: &[usize], uses: &Uses) -> Vec<Vec<usize>> {
    let keyed = candidates.iter().copied().filter(|at| is_keyed(input, *at));
    let keyed: Vec<usize> = keyed.filter(|at| uses.is_open || uses.named.contains(at)).collect();
    if !keyed.is_empty() {
        return group(input, &keyed, uses);
    }

    if uses.has_releases || input.frontends.is_empty() {
        let unnamed = |at: &usize| !uses.named.contains(at) || uses.defaults.contains(at);
        return vec![candidates.iter().copied().filter(unnamed).collect()];
    }

    let rank = |at: &usize| {
        let names = input.servers(*at).map(|line| line.word(1)).chain([input.blocks[*at].name.as_str()]);
        let is_jitsi = names.map(str::to_ascii_lowercase).any(|name| name.contains("jitsi") || name.contains("meet"));
        (!is_jitsi, !uses.defaults.contains(at), !uses.selected.contains(at))
    };
    candidates
        .iter()
        .copied()
        .filter(|at| uses.is_open || uses.named.contains(at))
        .min_by_key(rank)
        .map(|at| vec![at])
        .into_iter()
        .collect()
}

/// Groups the backends that share a server other than a backup, or that a map may select as releases.
fn group(input: &Input<'_>, keyed: &[usize], uses: &Uses) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    // The group of each server address. `None` stands for the releases.
    let mut group_of: HashMap<Option<&str>, usize> = HashMap::new();
    for &at in keyed {
        let servers = input.servers(at).filter(|line| !line.has("backup")).map(|line| Some(server_address(line)));
        let is_release = uses.has_releases && (!uses.named.contains(&at) || uses.defaults.contains(&at));
        let links: Vec<_> = servers.chain(is_release.then_some(None)).collect();

        let linked: BTreeSet<usize> = links.iter().filter_map(|link| group_of.get(link).copied()).collect();
        let index = linked.first().copied().unwrap_or(groups.len());
        groups.resize_with(groups.len().max(index + 1), Vec::new);

        for &other in linked.iter().skip(1) {
            let members = std::mem::take(&mut groups[other]);
            groups[index].extend(members);
            group_of.values_mut().filter(|group| **group == other).for_each(|group| *group = index);
        }

        groups[index].push(at);
        group_of.extend(links.into_iter().map(|link| (link, index)));
    }

    groups.retain(|group| !group.is_empty());
    groups
}

fn server_address(line: &Line) -> &str {
    line.word(if line.word(0) == "server" { 2 } else { 3 })
}

/// Returns the offsets that can be added to the default listen and admin ports without colliding with a listener or a
/// local server.
fn free_offsets(input: &Input<'_>) -> impl Iterator<Item = u16> {
    let mut taken = ports::in_use(input);
    taken.extend(input.binds.iter().filter_map(|(_, line)| address::socket(line.word(1))).map(|it| it.port()));

    // The first instance takes the next free ports if its default ones are in use.
    let first = [defaults::LISTEN, defaults::ADMIN_ADDRESS].map(|default| ports::first_free(default, &taken).port());
    taken.extend(first);

    let ports = [defaults::LISTEN.port(), defaults::ADMIN_ADDRESS.port()];
    (1..=u16::MAX - ports[1]).filter(move |offset| ports.iter().all(|port| !taken.contains(&(port + offset))))
}
