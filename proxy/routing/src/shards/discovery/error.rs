//! Errors of discovery sources.

/// Reason why a source could not list some or all of its shards. Messages include the query; [`DiscoveryError::kind`]
/// does not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiscoveryError {
    /// No server responded before the timeout.
    #[error("{query}: query timed out")]
    Timeout {
        /// Record type and name of the query.
        query: String,
    },
    /// The servers returned an error code, such as SERVFAIL or REFUSED.
    #[error("{query}: the DNS server returned {code}")]
    Response {
        /// Record type and name of the query.
        query: String,
        /// The DNS response code.
        code: String,
    },
    /// The name does not exist. This counts as an empty list, so known shards are removed after the hold-down.
    #[error("{query}: no such name")]
    NoSuchName {
        /// Record type and name of the query.
        query: String,
    },
    /// The name has no records of this type. This counts as an empty list, so known shards are removed after the
    /// hold-down.
    #[error("{query}: no records")]
    NoRecords {
        /// Record type and name of the query.
        query: String,
    },
    /// The servers are unreachable or sent a malformed response.
    #[error("{query}: {why}")]
    Transport {
        /// Record type and name of the query.
        query: String,
        /// The underlying error message.
        why: String,
    },
    /// The resolver or the Kubernetes client cannot be created: `/etc/resolv.conf`, the kubeconfig or the service
    /// account's files are missing or invalid, or the DNS name is invalid.
    #[error("cannot query {name}: {why}")]
    Setup {
        /// The configured DNS name, or a description of the API.
        name: String,
        /// The underlying error message.
        why: String,
    },
    /// A target's name is not a valid shard name. The target is skipped.
    #[error("target {target}: {why}")]
    Name {
        /// The SRV target.
        target: String,
        /// The validation error.
        why: String,
    },
    /// A target has no address. The target is skipped.
    #[error("target {target} has no address")]
    NoAddress {
        /// The SRV target.
        target: String,
    },
    /// A state label has an unknown value. The shard keeps its previous state.
    #[error("target {target}: {why}")]
    State {
        /// The Service.
        target: String,
        /// The validation error.
        why: String,
    },
    /// The API server rejected a request.
    #[error("Kubernetes API request for {resource} failed: {code}")]
    Api {
        /// The requested resource type.
        resource: String,
        /// The HTTP status code and message.
        code: String,
    },
    /// A response has more records than the limit. The excess records are ignored.
    #[error("{found} records, only {taken} are used")]
    TooMany {
        /// Number of records in the response.
        found: usize,
        /// Number of records used.
        taken: usize,
    },
}

impl DiscoveryError {
    /// Returns the value for the `kind` label of `roompin_discovery_errors_total`, from a fixed set.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Timeout { .. } => "timeout",
            Self::Response { .. } => "response",
            Self::NoSuchName { .. } => "nxdomain",
            Self::NoRecords { .. } => "empty",
            Self::Transport { .. } => "transport",
            Self::Setup { .. } => "setup",
            Self::Name { .. } => "name",
            Self::NoAddress { .. } => "address",
            Self::State { .. } => "state",
            Self::Api { .. } => "response",
            Self::TooMany { .. } => "bound",
        }
    }
}
