//! Checks that every metric and label used in an alert exists.

use std::collections::BTreeSet;

use super::prometheus::Prometheus;

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Returns the series selectors of a query, such as `roompin_x{state="ready"}`, without ranges.
pub fn selectors(expr: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (at, _) in expr.match_indices("roompin_") {
        let rest = &expr[at..];
        let name = &rest[..rest.find(|c| !is_name_char(c)).unwrap_or(rest.len())];
        let braces = rest[name.len()..].strip_prefix('{').and_then(|inner| inner.split_once('}'));
        found.insert(braces.map_or_else(|| name.to_owned(), |(inner, _)| format!("{name}{{{inner}}}")));
    }
    found
}

/// Returns the labels that a query groups or matches by, and those that its annotations use.
pub fn labels(expr: &str, annotations: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for word in ["by (", "on (", "ignoring (", "without ("] {
        for (at, _) in expr.match_indices(word) {
            let inner = expr[at + word.len()..].split(')').next().unwrap_or_default();
            found.extend(inner.split(',').map(|label| label.trim().to_owned()));
        }
    }
    for (at, word) in annotations.match_indices("$labels.") {
        let rest = &annotations[at + word.len()..];
        found.insert(rest[..rest.find(|c| !is_name_char(c)).unwrap_or(rest.len())].to_owned());
    }
    found
}

/// Checks every rule of a group. `absent` lists the starts of the selectors that may have no series, each with a reason.
pub async fn check(prometheus: &Prometheus, group: &str, absent: &[(&str, &str)]) {
    prometheus.until("the rules are evaluated", "count({__name__=~\"roompin_.*build_info\"})").await;
    let (mut errors, rules) = (Vec::new(), prometheus.rules(group).await);
    assert!(rules.len() > 5, "{rules:?}");
    for rule in &rules {
        let (name, expr) = (rule["name"].as_str().unwrap(), rule["query"].as_str().unwrap());
        if !rule["lastError"].is_null() {
            errors.push(format!("{name}: {}", rule["lastError"]));
        }
        let mut existing_labels: BTreeSet<String> = BTreeSet::new();
        let selectors = selectors(expr);
        assert!(!selectors.is_empty(), "{name}: {expr}");
        for selector in &selectors {
            let may_be_absent = absent.iter().any(|(allowed, _)| selector.starts_with(allowed));
            // The other series of the metric show which labels an absent one would have.
            let metric = selector.split('{').next().unwrap_or_default();
            let series = if may_be_absent { prometheus.query(metric).await } else { prometheus.series(selector).await };
            let series = series.unwrap_or_else(|error| panic!("{name}: {error}"));
            for one in &series {
                existing_labels.extend(one["metric"].as_object().into_iter().flatten().map(|(label, _)| label.clone()));
            }
            if series.is_empty() && !may_be_absent {
                errors.push(format!("{name}: there is no series {selector}"));
            }
        }
        let annotations = rule["annotations"].to_string();
        if !existing_labels.is_empty() {
            // Kubernetes service discovery adds this label to every series.
            existing_labels.insert("pod".to_owned());
            let missing = labels(expr, &annotations).into_iter().filter(|label| !existing_labels.contains(label));
            errors.extend(missing.map(|label| format!("{name}: none of its series has the label {label}")));
        }
    }
    assert!(errors.is_empty(), "{group}:\n{}", errors.join("\n"));
    println!("{group}: {} alerts, all their series and labels exist", rules.len());
}
