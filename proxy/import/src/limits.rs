//! Limits on the input of `import`, and the errors for exceeding them.

use std::fmt;

use common::text::InvalidText;

use crate::draft::{Draft, ShardAddress};

/// Maximum size of one of HAProxy's configuration files.
pub(crate) const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// Maximum size of a map or CA file: about 500,000 map entries.
pub(crate) const MAX_MAP_BYTES: u64 = 16 << 20;
/// Maximum depth of nested `.if` blocks.
pub(crate) const MAX_IF_DEPTH: usize = 100;
/// Maximum number of opening parentheses in a condition. It bounds the parser's recursion.
pub(crate) const MAX_PARENTHESES: usize = 64;
/// Maximum number of ports taken from one range of a `bind` line.
pub(crate) const MAX_RANGE_PORTS: usize = 16;

/// Maximum number of sections.
pub(crate) const MAX_SECTIONS: usize = 10_000;
/// Maximum number of DNS names that `server-template` lines make the import resolve.
pub(crate) const MAX_LOOKUPS: usize = 16;
/// Maximum number of values in the conditions of all rules, and of comparisons needed to convert the rules into routes.
pub(crate) const MAX_RULE_VALUES: usize = 1_000_000;
pub(crate) const MAX_COMPARISONS: usize = 1_000_000_000;
/// Maximum number of entries in a map of host names. Each becomes a rule that is evaluated for every host.
pub(crate) const MAX_MAP_HOSTS: usize = 10_000;
/// Maximum number of TCP frontends that are examined for a port shared with TURN, and of words in such a frontend.
/// Other TCP frontends are reported as not imported.
pub(crate) const MAX_TCP_FRONTENDS: usize = 256;
pub(crate) const MAX_FRONTEND_WORDS: usize = 4096;
/// Maximum number of entries in `routes` that the proxy's configuration accepts.
pub(crate) const MAX_ROUTES: usize = 1000;

// The limits of `rooms.prefer.tenants`, `shards.static`, `shards.dns` and `shards.dns[].servers`. The importer checks
// them itself, because for a much longer list `check` would only report that the file is too large.
pub(crate) const MAX_TENANTS: usize = 10_000;
pub(crate) const MAX_STATIC_SHARDS: usize = 4096;
pub(crate) const MAX_DNS_SHARDS: usize = 256;
pub(crate) const MAX_NAMESERVERS: usize = 64;

/// An error that aborts the whole import.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ImportError {
    /// `file` is an index into the imported files.
    #[error(".if is nested deeper than the limit of {MAX_IF_DEPTH} levels")]
    IfDepth { file: usize, line: usize },
    #[error(
        "this is a configuration of {proxy}, and import reads only those of HAProxy. Write Roompin's configuration \
         with `roompin-proxy init DOMAIN SHARD...`. Roompin cannot learn on which shards {proxy} has placed the \
         running conferences, so switch when there are none (docs/migrate-haproxy.md#coming-from-another-proxy)"
    )]
    OtherProxy { file: usize, proxy: OtherProxy },
    #[error(
        "this ConfigMap holds no HAProxy configuration as a literal block (`haproxy.cfg: |`). Import the output of \
         `kubectl get configmap NAME -o jsonpath='{{.data.haproxy\\.cfg}}'`"
    )]
    ConfigMap { file: usize },
    #[error("--domain must be a host such as meet.example.org")]
    InvalidDomain,
    #[error("found {count} {what}, and the limit is {limit}")]
    TooMany { what: &'static str, count: usize, limit: usize },
    #[error("the rules distinguish too many hosts, paths and networks; the limit is {MAX_ROUTES} routes")]
    TooManyRules,
    #[error("the input has no HTTP backend '{0}' with servers")]
    UnknownBackend(String),
}

/// A proxy whose configuration `import` does not convert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherProxy {
    Nginx,
    Apache,
    Caddy,
    Traefik,
}

impl fmt::Display for OtherProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nginx => "nginx",
            Self::Apache => "Apache",
            Self::Caddy => "Caddy",
            Self::Traefik => "Traefik",
        })
    }
}

/// Error for a file that HAProxy's configuration refers to. The message is printed after the file name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FileError {
    #[error("cannot be read here")]
    Unreadable,
    #[error("has {size} bytes, and the limit is {} MiB", limit >> 20)]
    TooLarge { size: u64, limit: u64 },
    #[error("cannot be read: {0}")]
    InvalidText(InvalidText),
    #[error("has a carriage return without a line feed, after which HAProxy ignores the rest of the line")]
    CarriageReturn,
}

/// Refuses a draft with more shards or name servers than a configuration can hold.
pub(crate) fn check(draft: &Draft) -> Result<(), ImportError> {
    let fixed = draft.shards.iter().filter(|shard| matches!(shard.address, ShardAddress::Fixed(_))).count();
    let named = draft.shards.len() - fixed + draft.srv.len();
    let nameservers = if named > 0 { draft.nameservers.len() } else { 0 };

    for (what, count, limit) in [
        ("servers with an IP address (shards.static)", fixed, MAX_STATIC_SHARDS),
        ("servers with a DNS name (shards.dns)", named, MAX_DNS_SHARDS),
        ("name servers (shards.dns[].servers)", nameservers, MAX_NAMESERVERS),
    ] {
        if count > limit {
            return Err(ImportError::TooMany { what, count, limit });
        }
    }
    Ok(())
}
