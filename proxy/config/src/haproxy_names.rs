//! Reader for the `metrics` section.

use crate::section::{Field, Section, Switch};

/// The `metrics.haproxy_names` section: frontend and backend names in the HAProxy-compatible metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyNames {
    /// Value of the `proxy` label of `haproxy_frontend_*`. Default `frontend`.
    pub frontend: String,
    /// Value of the `proxy` label of `haproxy_backend_*` and `haproxy_server_*`, and of the `name` label of
    /// `haproxy_sticktable_*`. Default `shards`.
    pub backend: String,
}

impl Default for HaproxyNames {
    fn default() -> Self {
        Self { frontend: "frontend".into(), backend: "shards".into() }
    }
}

/// Reads the section. Returns `None` if it is absent or `off`.
pub(crate) fn read(mut s: Section<'_>) -> Option<HaproxyNames> {
    let Switch::On(mut s) = s.switch("haproxy_names") else {
        return None;
    };
    let HaproxyNames { frontend, backend } = HaproxyNames::default();
    Some(HaproxyNames { frontend: s.read("frontend", frontend, name), backend: s.read("backend", backend, name) })
}

/// Reads a name of letters, digits, `-`, `_`, `.` and `:` (section 4 of HAProxy's manual). Names are written to the
/// metrics output without escaping.
fn name(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    if text.len() <= 64 && text.chars().all(plain) {
        Ok(text.to_owned())
    } else {
        Err("must be 1 to 64 letters, digits, '-', '_', '.' or ':'".into())
    }
}
