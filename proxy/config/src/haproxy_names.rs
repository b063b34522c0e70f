//! The `metrics` section.

use crate::{
    section::{Field, Section, Switch},
    setting::{
        kinds::{switch, text},
        settings,
    },
};

settings! {
    /// The `metrics` section.
    pub(crate) struct Metrics {
        /// Also exports metrics under the [names of HAProxy's exporter](admin-api.md#haproxy-compatible-metrics).
        pub(crate) haproxy_names: Option<HaproxyNames> =
            switch(HaproxyNames::manual).read_with(read).haproxy("`prometheus-exporter`"),
    }
}

settings! {
    /// The `metrics.haproxy_names` section: frontend and backend names in the HAProxy-compatible metrics.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct HaproxyNames {
        /// The `proxy` label of `haproxy_frontend_*`.
        pub frontend: String = text("frontend", name).values("name").example("http_in"),
        /// The `proxy` label of `haproxy_backend_*` and `haproxy_server_*`, and the `name` label of
        /// `haproxy_sticktable_*`.
        pub backend: String = text("shards", name).values("name").example("jitsi-meet"),
    }
}

fn read(metrics: &mut Section<'_>, name: &'static str) -> Option<HaproxyNames> {
    let Switch::On(mut s) = metrics.switch(name) else { return None };
    Some(HaproxyNames::read_fields(&mut s))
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
