//! The kinds of health checks.

use std::sync::Arc;

use proxy_config::{HttpProbe, ProbeTiming, TcpProbe, defaults::BOSH_PATH};
use router_core::{
    agent_check::AgentReply,
    registry::{ProbeKind, Sign},
};

use super::ProbeError;

/// A request target to which a web server responds with an error, even if it closes the connection for unknown hosts.
pub(super) const INVALID_PATH: &str = "%";

/// The kind and configuration of a health check.
#[derive(Clone)]
pub(super) enum Check {
    Tcp(TcpProbe),
    Http(Arc<HttpProbe>),
    Agent(ProbeTiming),
}

impl Check {
    pub(super) fn timing(&self) -> &ProbeTiming {
        match self {
            Self::Tcp(TcpProbe { timing, .. }) | Self::Agent(timing) => timing,
            Self::Http(probe) => &probe.timing,
        }
    }

    /// Returns whether the error counts as a success, because it only says that the shard lacks an optional path.
    pub(super) fn tolerates(&self, error: &ProbeError) -> bool {
        error.sign() == Sign::NoPage && matches!(self, Self::Http(probe) if probe.may_lack)
    }

    /// Returns whether an error of this check comes from the web server. On another path or port, it may be the verdict
    /// of a program such as signal-sidecar.
    pub(super) fn reaches_web_server(&self) -> bool {
        match self {
            Self::Tcp(probe) => probe.port.is_none(),
            Self::Http(probe) => probe.port.is_none() && (probe.path.ends_with('/') || probe.path.ends_with(BOSH_PATH)),
            Self::Agent(_) => false,
        }
    }

    /// Returns the separate port that this check uses, or `None` if it uses the port of the shard's address.
    pub(super) fn port(&self, agent_port: Option<u16>) -> Option<u16> {
        match self {
            Self::Tcp(probe) => probe.port,
            Self::Http(probe) => probe.port,
            Self::Agent(_) => agent_port,
        }
    }

    pub(super) fn kind(&self) -> ProbeKind {
        match self {
            Self::Tcp(_) => ProbeKind::Tcp,
            Self::Http(_) => ProbeKind::Http,
            Self::Agent(_) => ProbeKind::Agent,
        }
    }
}

/// The result of a successful health check.
pub(super) enum Success {
    Connected,
    Status(u16),
    Agent(AgentReply),
}

impl Success {
    pub(super) fn status(&self) -> Option<u16> {
        match self {
            Self::Status(status) => Some(*status),
            Self::Connected | Self::Agent(_) => None,
        }
    }
}
