//! Translates HAProxy directives into Roompin settings.
//!
//! The translators run in passes, because the meaning of a line depends on others: the listeners come first, then the
//! rules that select backends, then the backends. A line that no translator accepts is reported as needing a decision
//! by the operator.

mod access;
mod address;
mod bans;
mod bind;
mod certificates;
mod checks;
mod condition;
mod edits;
mod error_pages;
mod global;
mod headers;
mod input;
mod keys;
mod known;
mod names;
mod passthrough;
mod peers;
mod ports;
mod releases;
mod roles;
mod routes;
mod rules;
mod server_options;
mod servers;
mod settings;
mod steps;
mod sticky;

use proxy_config::defaults;

use self::{
    address::loopback,
    bind::Listener,
    edits::Edits,
    input::Input,
    keys::Keys,
    ports::is_port_443,
    releases::Releases,
    roles::{Role, Roles},
    rules::Rules,
};
use crate::{
    context::{ImportContext, Selection},
    draft::Draft,
    limits::ImportError,
    report::Report,
    sections::Block,
    verdict::{Note, not_carried},
};

const TCP_ADVICE: &str = "this TCP section is not imported. Keep HAProxy for it, or give the service its own address. To \
    share port 443 with TURN, set tls.turn or tls.passthrough.";
const REJECT_ADVICE: &str = "this TCP section is not imported, so Roompin does not reject these clients. If Roompin \
    takes over the port, keep the rule in the HTTP section that you import, or list the networks in front.deny.";
const PASSTHROUGH_ADVICE: &str = "this TCP frontend is not imported. If it passes Jitsi's TLS through, Roompin needs a \
    certificate to see the rooms: in a copy of the input, set `mode http`, add `ssl crt FILE` to this line and `ssl` \
    with a `verify` option to Jitsi's servers, and repeat the import. Move other servers to tls.passthrough.";

/// Translates all sections. `own_name` is this replica's name among HAProxy's peers.
pub(crate) fn all(
    blocks: &[Block],
    own_name: &str,
    selection: Selection<'_>,
    context: &ImportContext<'_>,
    draft: &mut Draft,
) -> Result<Vec<Note>, ImportError> {
    let report = &mut Report::default();
    let (blocks, turn_servers) = passthrough::terminating::rewrite(&Input::new(blocks, context), draft, report);
    let input = &Input::new(&blocks, context);
    global::read(input, draft, report);

    let mut listeners = bind::read(input, draft, report);
    for server in turn_servers.into_iter().filter(|_| draft.tls.listen.is_empty()) {
        report.decide(server, "tls.turn is missing from the result, because no TLS listener was imported");
    }

    let mut tcp_binds = input.binds.iter().filter(|(at, _)| !input.is_http(*at));
    draft.lacks_frontend = input.frontends.is_empty() && tcp_binds.any(|(_, line)| is_port_443(line));

    let mut rules = Rules::default();
    for &frontend in &input.frontends {
        bans::read(input, frontend, draft, report);
        rules.read(input, frontend, report)?;
    }

    let roles = Roles::of(input, &rules, selection)?;
    if let Some(&frontend) = input.frontends.first().or(roles.shards.first())
        && listeners.is_empty()
    {
        listeners.push(Listener { address: ports::choose_listen_address(input, draft), tls: false, frontend });
    }

    for &backend in input.backends.iter().filter(|at| roles.of_backend(**at) != Role::Unused) {
        if roles.of_backend(backend) == Role::Shards {
            bans::read(input, backend, draft, report);
        }
        rules.read(input, backend, report)?;
    }

    // Sections that only concern other backends must not influence the settings for rooms.
    let for_rooms = input.proxies().filter(|at| blocks[*at].kind != "backend" || roles.shards.contains(at));
    let for_rooms: Vec<&Block> = for_rooms.map(|at| &blocks[at]).collect();
    let names = roles.shards.iter().map(|at| blocks[*at].name.as_str()).collect();
    let releases = Releases::of(&for_rooms, &names, context.read, draft, report);

    let peers = sticky::read(input, &roles, &Keys::of(&for_rooms), own_name, draft, report);
    peers::read(input, peers, own_name, draft, report);
    roles.explain(input, &rules, report);

    rules.distrust_proxies(draft, report);
    rules.extract_deny_lists(input, &listeners, draft, report);
    let edits = Edits::read(input, &rules, &roles, report);
    let table = routes::Table::of(&rules, &edits, &roles, &releases, &listeners, report)?;
    edits.write_shard_headers(draft, report);
    edits.report_unused(report);
    draft.domain = table.only_host();

    let targets = servers::read(input, &roles, &releases, &listeners, &table.forwarded, draft, report);
    let headers = headers::read(input, &rules, &roles, &listeners, &table.forwarded, draft, report);
    checks::read(input, &roles, draft, report);
    error_pages::read(input, &roles, draft, report);
    let timeouts = settings::read(input, &roles, draft, report);

    draft.routes = table.into_routes(&targets, &headers, &timeouts);
    passthrough::encrypted::explain(input, draft, report);
    remaining_lines(input, report);
    access::mark_lost_restrictions(input, &roles, report);

    ports::choose_admin_address(input, draft, report);
    if let Some(offset) = roles.instance {
        keep_only_instance(input, &roles, offset, draft, report);
    }
    Ok(std::mem::take(report).into_notes())
}

/// Gives a verdict to every line that has none.
fn remaining_lines(input: &Input<'_>, report: &mut Report) {
    for (at, block) in input.blocks.iter().enumerate() {
        for line in &block.lines {
            report.translate(line, |tokens| match block.kind.as_str() {
                "" => not_carried("this line precedes the first section"),
                "defaults" if !input.is_http(at) => tokens.not_needed("no HTTP section inherits from this section"),
                "defaults" | "frontend" | "backend" | "listen" => match known::without_effect(tokens) {
                    Some(verdict) => verdict,
                    None if input.is_http(at) => known::verdict(tokens),
                    None if is_port_443(line) && !line.has("ssl") => not_carried(PASSTHROUGH_ADVICE),
                    None if matches!(line.word(0), "bind" | "server" | "server-template") => not_carried(TCP_ADVICE),
                    None if passthrough::rejects(line) => not_carried(REJECT_ADVICE),
                    None => tokens.not_needed("this TCP section is not imported; see its bind and server lines"),
                },
                "mailers" | "ring" | "traces" | "userlist" | "cache" | "http-errors" => {
                    tokens.not_needed("this section has no effect by itself; see the lines that refer to it")
                }
                kind => not_carried(format!("Roompin has no equivalent of a section '{kind}'")),
            });
        }
    }
}

/// Reduces the draft to the configuration of a second Roompin instance, which receives its requests from a route of the
/// first instance. Lines of the other frontends and backends are left out of the report.
fn keep_only_instance(input: &Input<'_>, roles: &Roles, offset: u16, draft: &mut Draft, report: &mut Report) {
    draft.remove_edge();
    draft.instance = offset;
    draft.listen = vec![roles::instance_address(offset)];
    draft.admin = Some(loopback(defaults::ADMIN_ADDRESS.port().saturating_add(offset)));

    let others = input.blocks.iter().enumerate().filter(|(at, block)| {
        matches!(block.kind.as_str(), "frontend" | "backend" | "listen") && !roles.shards.contains(at)
    });
    others.flat_map(|(_, block)| &block.lines).for_each(|line| report.omit(line));
}
