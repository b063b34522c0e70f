//! Finds the access restrictions that the result does not enforce in full.
//!
//! The purpose of a rule cannot be known. A rule against a crawler looks like one that admits only the staff, so every
//! rule that may keep a client out counts.

use super::{
    condition::Acls,
    headers::is_forwarding_header,
    input::Input,
    roles::{Role, Roles},
};
use crate::{report::Report, sections::Line};

/// The beginnings of the samples that identify the requested site, or the protocol.
const SITE_SAMPLES: [&str; 10] = [
    "ssl_fc",
    "dst",
    "req.ssl_",
    "req_ssl_",
    "payload",
    "req.payload",
    "req.len",
    "req.proto_http",
    "nbsrv",
    "always_",
];
/// The headers that identify the requested site, or the protocol.
const SITE_HEADERS: [&str; 4] = ["(host)", "(x-forwarded-proto)", "(upgrade)", "(connection)"];
/// The beginnings of the samples that identify a resource of a site.
const RESOURCE_SAMPLES: [&str; 6] = ["path", "base", "method", "url_beg", "url_end", "url_dir"];
/// Samples that identify the client in the expression of a `use_backend` line.
const CLIENT_SAMPLES: [&str; 5] = ["[src", "http_auth", "cook(", "ssl_c_", "(authorization)"];

/// Actions that can send a request to another resource.
const REWRITES: [&str; 6] = ["set-path", "set-pathq", "set-uri", "replace-path", "replace-pathq", "replace-uri"];

/// Marks the lines of imported sections that may restrict access, and whose translation is missing or weaker.
pub(super) fn mark_lost_restrictions(input: &Input<'_>, roles: &Roles, report: &mut Report) {
    for (at, is_imported) in imported_sections(input, roles, report).into_iter().enumerate() {
        if !is_imported {
            continue;
        }

        let acls = Acls::of(input, at);
        for line in input.lines(at) {
            let is_lost = match line.word(0) {
                // A `bind` line that is not carried over opens no port.
                "bind" => report.is_weakened(line) && report.is_converted(line),
                _ => report.is_weakened(line) && may_restrict(input, roles, at, line, &acls),
            };
            if is_lost {
                report.mark_lost_restriction(line);
            }
        }
    }
}

/// Returns, for each section, whether the result serves the clients that pass through it in HAProxy.
fn imported_sections(input: &Input<'_>, roles: &Roles, report: &Report) -> Vec<bool> {
    let mut imported = vec![false; input.blocks.len()];

    // A section precedes those that inherit from it.
    for (at, block) in input.blocks.iter().enumerate().rev() {
        let is_address = |line: &&Line| matches!(line.word(0), "bind" | "server");
        imported[at] |= match block.kind.as_str() {
            _ if input.statistics.contains(&at) => false,
            // The lines before the first section may continue a section in a file that was not given.
            "" => true,
            "frontend" | "listen" if input.is_http(at) => true,
            "backend" if input.is_http(at) => roles.of_backend(at) != Role::Unused,
            "frontend" | "backend" | "listen" => {
                block.lines.iter().filter(is_address).any(|it| report.is_converted(it))
            }
            _ => false,
        };

        if let Some(parent) = input.parent(at) {
            imported[parent] |= imported[at];
        }
    }

    imported
}

/// Whether a line of the section `at` may keep a client out.
fn may_restrict(input: &Input<'_>, roles: &Roles, at: usize, line: &Line, acls: &Acls<'_>) -> bool {
    if line.word(0) == "use_backend" {
        return selection_may_restrict(input, roles, at, line, acls);
    }

    let samples = acls.samples(&line.words);
    if line.refuses_clients() {
        // A limit on the size of a body applies to every client alike.
        let is_size = |sample: &str| sample == "req.body_size" || sample.contains("(content-length)");
        let is_about_request = |it: &String| is_size(it) || identifies_site(it) || identifies_resource(it);
        return !(samples.iter().any(|sample| is_size(sample)) && samples.iter().all(is_about_request));
    }

    if diverts_some_clients(line, &samples) {
        return true;
    }

    // A redirect or a fixed response can lead to a login page, unless it applies to a whole site.
    let leads_to_https = line.after("scheme") == Some("https");
    line.responds() && !leads_to_https && !samples.iter().all(|sample| identifies_site(sample))
}

/// Whether a line sends only some clients to another server or resource, or lets only some of them send a header.
fn diverts_some_clients(line: &Line, samples: &[String]) -> bool {
    let is_request_rule = line.word(0) == "http-request";
    let rewrites = is_request_rule && REWRITES.contains(&line.word(1));
    let removes_header = is_request_rule && line.word(1) == "del-header" && !is_forwarding_header(line.word(2));

    // A cookie in a `use-server` line usually selects a shard.
    let has_credentials = |sample: &String| {
        let is_cookie = sample.contains("cook(") && line.word(0) != "use-server";
        is_cookie
            || sample.contains("(authorization)")
            || ["src", "http_auth", "ssl_c_"].iter().any(|it| sample.starts_with(it))
    };

    (rewrites || removes_header || line.word(0) == "use-server") && samples.iter().any(has_credentials)
}

/// Whether a `use_backend` line may keep a client out, by sending it to a backend that refuses it, or by sending only
/// some clients to the site.
fn selection_may_restrict(input: &Input<'_>, roles: &Roles, at: usize, line: &Line, acls: &Acls<'_>) -> bool {
    let name = line.word(1);
    if CLIENT_SAMPLES.iter().any(|sample| name.to_ascii_lowercase().contains(sample)) {
        return true;
    }

    let backend = input.backend(name).or(input.tcp_backend(name));
    let refuses = |at: usize| input.servers(at).next().is_none() || input.lines(at).iter().any(Line::refuses_clients);
    if backend.is_some_and(refuses) {
        return true;
    }

    // A choice between shards keeps nobody out. An expression in place of a name selects a release.
    let is_shards = |at: usize| roles.of_backend(at) == Role::Shards;
    let default = input.effective(at, "default_backend").and_then(|line| input.backend(line.word(1)));
    let selects_shards = backend.map_or(name.contains('%'), is_shards);
    let others_reach_shards = is_shards(default.unwrap_or(at)) || name.contains('%');
    if selects_shards && others_reach_shards {
        return false;
    }

    !acls.samples(&line.words).iter().all(|sample| identifies_site(sample) || identifies_resource(sample))
}

fn identifies_site(sample: &str) -> bool {
    SITE_SAMPLES.iter().any(|start| sample.starts_with(start)) || SITE_HEADERS.iter().any(|name| sample.contains(name))
}

fn identifies_resource(sample: &str) -> bool {
    RESOURCE_SAMPLES.iter().any(|start| sample.starts_with(start))
}
