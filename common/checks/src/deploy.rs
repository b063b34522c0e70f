//! Checks that the files in `deploy` agree with each other and with the workspace.

use testkit::repository::{read, root};

use crate::yaml;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The Helm chart, the kustomization and the manifest install the version that this source tree builds.
#[test]
fn deployment_files_use_the_crate_version() {
    let (chart, kustomize) =
        (yaml("deploy/helm/roompin/Chart.yaml"), yaml("deploy/kustomize/controller/kustomization.yaml"));
    for version in [&chart["version"], &chart["appVersion"], &kustomize["images"][0]["newTag"]] {
        assert_eq!(version, VERSION);
    }

    let manifest = read("deploy/install.yaml");
    let tags: Vec<_> = manifest.lines().filter_map(|line| Some(line.split_once("/roompin:")?.1)).collect();
    assert!(!tags.is_empty() && tags.iter().all(|tag| *tag == VERSION), "{tags:?}: run `make manifest`");
}

#[test]
fn programs_use_the_workspace_version() {
    for manifest in ["proxy/Cargo.toml", "controller/Cargo.toml", "loadtest/Cargo.toml"] {
        assert!(read(manifest).contains("\nversion.workspace = true\n"), "{manifest} has its own version");
    }
}

#[test]
fn shard_module_uses_the_crate_version() {
    let module = read("deploy/shard/roompin_feed.lib.lua");
    let versions: Vec<_> = module.lines().filter_map(|line| line.strip_prefix("local VERSION = ")).collect();
    assert_eq!(versions, [format!("\"{VERSION}\";")]);
}

#[test]
fn changelog_starts_with_the_crate_version() {
    let changelog = read("CHANGELOG.md");
    let heading = changelog.lines().find_map(|line| line.strip_prefix("## ")).unwrap();
    assert_eq!(heading.split(' ').next(), Some(VERSION));
}

#[test]
fn dockerfile_matches_workspace() {
    let text = read("deploy/Dockerfile");
    for needed in ["--locked", "USER 65532:65532", "/usr/local/bin/roompin-proxy /usr/local/bin/roompin-controller"] {
        assert!(text.contains(needed), "{needed}");
    }
    let manifest = read("Cargo.toml");
    let version = manifest.lines().find_map(|line| line.strip_prefix("rust-version = ")).unwrap().trim_matches('"');
    assert!(text.contains(&format!("rust:{version}")), "the builder is not Rust {version}");
    assert!(root().join("Cargo.lock").exists());
}

#[test]
fn rbac_rules_match_in_all_copies() {
    let rules = &yaml("deploy/helm/roompin/files/rules.yaml")["rules"];
    assert!(rules.as_array().unwrap().len() > 5);
    for copy in ["deploy/kustomize/base/role.yaml", "deploy/kustomize/overlays/cluster-wide/cluster-role.yaml"] {
        assert_eq!(&yaml(copy)["rules"], rules, "{copy} differs from the chart's rules: run `make manifest`");
    }
}

#[test]
fn every_alert_links_to_its_runbook() {
    let (alerts, page) = (yaml("deploy/prometheus/alerts.yaml"), read("docs/alerts.md"));
    let groups = alerts["groups"].as_array().unwrap();
    let rules: Vec<_> = groups.iter().flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert!(rules.len() > 20, "{} alerts", rules.len());
    for rule in rules {
        let name = rule["alert"].as_str().unwrap();
        let path = format!("docs/alerts.md#{}", name.to_lowercase());
        assert_eq!(rule["annotations"]["runbook"], path);
        assert_eq!(rule["annotations"]["runbook_url"], format!("https://github.com/roompin/roompin/blob/HEAD/{path}"));
        assert!(page.contains(&format!("\n### {name}\n")), "docs/alerts.md has no section for {name}");
    }
}

/// Helm 4 refuses to upgrade a field that kubectl has changed since the installation.
#[test]
fn kubernetes_guide_changes_its_jitsi_only_with_helm() {
    let guide = read("docs/install-kubernetes.md");
    let (steps, _) = guide.split_once("\n## Uninstall").unwrap();
    let others = ["docs/kubernetes-options.md", "docs/logins.md", "deploy/helm/examples/two-shards.yaml"];
    let others = others.map(read).concat();

    for line in steps.lines().chain(others.lines()).filter(|line| line.contains("kubectl")) {
        assert!([" scale ", " patch ", " edit "].iter().all(|verb| !line.contains(verb)), "{line}");
    }
}

#[test]
fn every_kind_of_finding_has_an_explanation() {
    let page = read("docs/reference/findings.md");
    let directory = std::fs::read_dir(root().join("proxy/status/src/findings")).unwrap();
    let code: String = directory.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();

    let calls = code.split(".finding(").skip(1).chain(code.split("shard_fault(").skip(1));
    let kinds = calls.filter_map(|call| call.trim_start().strip_prefix('"')?.split('"').next());
    let kinds: std::collections::BTreeSet<_> = kinds.filter(|kind| *kind != "k").collect();

    let explained = page.lines().filter_map(|line| line.strip_prefix("### ")).map(|name| name.trim_matches('`'));
    assert_eq!(kinds, explained.collect());
}
