//! Collects series in any order, and writes them in the Prometheus text format.

use std::{collections::BTreeMap, fmt::Write as _};

/// The text of each metric family, by name.
#[derive(Default)]
pub(super) struct Exposition(BTreeMap<String, String>);

impl Exposition {
    /// Adds a series to `haproxy_SECTION_NAME`. As in HAProxy, a name that ends in `_total` is a counter. Label values
    /// are not escaped, because the names of shards and proxies have no special characters.
    pub(super) fn add(&mut self, section: &str, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        let name = format!("haproxy_{section}_{name}");
        let text = self.0.entry(name.clone()).or_insert_with(|| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n")
        });

        let pairs: Vec<_> = labels.iter().map(|(label, value)| format!("{label}=\"{value}\"")).collect();
        let labels = if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) };
        // An empty sum is -0.0; adding 0.0 makes it print as 0. Writing into a String cannot fail.
        let _ = writeln!(text, "{name}{labels} {}", value + 0.0);
    }

    /// Adds one series for each of `states`, with the value 1 for `current` and 0 for the others.
    pub(super) fn add_states(
        &mut self,
        (section, name, help): (&str, &str, &str),
        labels: &[(&str, &str)],
        states: &[&str],
        current: &str,
    ) {
        for &state in states {
            self.add(section, name, help, &[labels, &[("state", state)]].concat(), f64::from(state == current));
        }
    }

    pub(super) fn into_text(self) -> String {
        self.0.into_values().collect()
    }
}
