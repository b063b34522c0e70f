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
    /// A selector matches nothing.
    #[error("the selector {selector} matches no Service in the namespace {namespace}")]
    NoService {
        /// The configured selector.
        selector: String,
        /// The namespace that was searched.
        namespace: String,
    },
    /// A ready pod lacks the label that names its shard. The pod is skipped.
    #[error("pod {pod} has no label {label}")]
    NoLabel {
        /// The pod.
        pod: String,
        /// The configured `pod_label`.
        label: String,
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
    /// Returns what the operator should do.
    pub(crate) fn cure(&self) -> &'static str {
        match self {
            Self::NoService { .. } => "Compare selector and namespace with the labels of the shards' Services.",
            Self::NoLabel { .. } => "Correct pod_label, or give the pod that label with its shard's name.",
            Self::Name { .. } => "Rename the SRV target, or correct the label that names the shard.",
            Self::NoAddress { .. } => "Start its web server, or correct its address record or the source's port.",
            Self::State { .. } => "Correct the Service's label.",
            Self::TooMany { .. } => "Divide the shards between several sources, or list fewer addresses.",
            _ => "Check the name under shards, and the DNS or Kubernetes API server.",
        }
    }

    /// Returns the value for the `kind` label of `roompin_discovery_errors_total`, from a fixed set.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Timeout { .. } => "timeout",
            Self::Response { .. } => "response",
            Self::NoSuchName { .. } => "nxdomain",
            Self::NoRecords { .. } | Self::NoService { .. } => "empty",
            Self::Transport { .. } => "transport",
            Self::Setup { .. } => "setup",
            Self::Name { .. } | Self::NoLabel { .. } => "name",
            Self::NoAddress { .. } => "address",
            Self::State { .. } => "state",
            Self::Api { .. } => "response",
            Self::TooMany { .. } => "bound",
        }
    }
}
