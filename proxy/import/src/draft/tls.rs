//! Renders the `tls:` section.

use std::{
    fmt::{self, Write as _},
    net::SocketAddr,
};

use super::quoted_list;

/// TLS settings of the listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tls {
    pub(crate) listen: Vec<SocketAddr>,
    /// The entries of `tls.certificates`, as YAML fields.
    pub(crate) certificates: Vec<String>,
    pub(crate) min_version: Option<&'static str>,
    pub(crate) http2: Option<bool>,
    /// The value of `tls.turn`, as YAML.
    pub(crate) turn: Option<String>,
    /// The entries of `tls.passthrough`, as YAML fields.
    pub(crate) passthrough: Vec<String>,
}

impl Tls {
    pub(super) fn write(&self, out: &mut String) -> fmt::Result {
        if self.listen.is_empty() {
            return Ok(());
        }

        writeln!(out, "tls:\n  listen: {}\n  certificates:", quoted_list(&self.listen))?;
        for entry in &self.certificates {
            writeln!(out, "    - {{ {entry} }}")?;
        }

        if let Some(address) = &self.turn {
            writeln!(out, "  turn: {address}")?;
        }
        if !self.passthrough.is_empty() {
            writeln!(out, "  passthrough:")?;
        }
        for entry in &self.passthrough {
            writeln!(out, "    - {{ {entry} }}")?;
        }

        if let Some(version) = self.min_version {
            writeln!(out, "  min_version: {version}")?;
        }
        self.http2.map_or(Ok(()), |http2| writeln!(out, "  http2: {http2}"))
    }
}
