//! Checks that every query of a dashboard returns data.

use std::{collections::BTreeSet, fs};

use serde_json::Value;

use super::prometheus::Prometheus;
use crate::repository::file;

/// Returns each query with the title of its panel, with Grafana's variables substituted.
pub fn queries(path: &str) -> Vec<(String, String)> {
    let dashboard: Value = serde_json::from_str(&fs::read_to_string(file(path)).unwrap()).unwrap();
    let names: Vec<_> =
        dashboard["templating"]["list"].as_array().unwrap().iter().map(|one| one["name"].clone()).collect();
    let mut queries = Vec::new();
    let top_level = dashboard["panels"].as_array().unwrap();
    // A collapsed row contains its panels.
    let collapsed = top_level.iter().filter_map(|row| row["panels"].as_array()).flatten();
    for panel in top_level.iter().chain(collapsed) {
        let title = panel["title"].as_str().unwrap();
        for target in panel["targets"].as_array().into_iter().flatten() {
            assert_eq!(
                target["datasource"]["uid"], "${datasource}",
                "{title}: the data source must be a variable, because it differs between installations"
            );
            let mut expr = target["expr"].as_str().unwrap().to_owned();
            for interval in ["$__rate_interval", "$__interval"] {
                expr = expr.replace(interval, "30s");
            }
            for name in &names {
                expr = expr.replace(&format!("${}", name.as_str().unwrap()), ".*");
            }
            assert!(!expr.contains('$'), "{title}: undefined dashboard variable: {expr}");
            queries.push((title.to_owned(), expr));
        }
    }
    // The queries that fill the dashboard's variable drop-downs.
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        if variable["type"] == "query" {
            let definition = variable["definition"].as_str().unwrap();
            let inner = definition.strip_prefix("label_values(").and_then(|rest| rest.strip_suffix(')')).unwrap();
            let (series, label) = inner.rsplit_once(", ").unwrap();
            let series =
                names.iter().fold(series.to_owned(), |s, n| s.replace(&format!("${}", n.as_str().unwrap()), ".*"));
            queries.push((format!("variable {label}"), format!("count by ({label}) ({series})")));
        }
    }
    queries
}

/// Runs every query. `empty` lists the panels that may be empty in this test, each with a reason.
pub async fn check(prometheus: &Prometheus, path: &str, empty: &[(&str, &str)]) {
    let (mut errors, mut seen, queries) = (Vec::new(), BTreeSet::new(), queries(path));
    assert!(queries.len() > 20, "{queries:?}");
    for (title, expr) in &queries {
        seen.insert(title.as_str());
        let may_be_empty = empty.iter().any(|(allowed, _)| allowed == title);
        match if may_be_empty { prometheus.query(expr).await } else { prometheus.series(expr).await } {
            Err(error) => errors.push(format!("{title}: {error}: {expr}")),
            Ok(series) if series.is_empty() && !may_be_empty => {
                errors.push(format!("{title}: no data: {expr}"));
            }
            Ok(_) => {}
        }
    }
    errors
        .extend(empty.iter().filter(|(title, _)| !seen.contains(title)).map(|(title, _)| format!("no panel {title}")));
    assert!(errors.is_empty(), "{path}:\n{}", errors.join("\n"));
    println!("{path}: {} queries, all returned data except in {} panels", queries.len(), empty.len());
}
