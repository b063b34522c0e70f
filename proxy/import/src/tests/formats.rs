//! Checks the forms in which HAProxy's configuration is stored, and the files of other proxies.

use super::*;

const PLAIN: &str = include_str!("kubernetes.cfg");
const METADATA: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: haproxy\ndata:\n";

/// Returns the result, and the lines that need a decision with their numbers, reduced by `offset`.
fn outcome(text: &str, offset: usize) -> (Option<String>, Vec<(usize, String)>) {
    let Imported { yaml, notes, .. } = imported(text, None, Path::new("/"));
    let decisions = notes.into_iter().filter(|note| note.verdict.needs_decision());
    (yaml, decisions.map(|note| (note.line - offset, note.text)).collect())
}

#[test]
fn every_form_gives_the_same_result_and_report() {
    let indented: String = PLAIN.lines().map(|line| format!("    {line}\n")).collect();
    let config_map = format!("{METADATA}  hosts.map: |\n    a b\n  haproxy.cfg: |-\n{indented}immutable: true\n");

    for (text, offset) in [
        (PLAIN.replace('\n', "\r"), 0),
        (PLAIN.replace('\n', "\r\n"), 0),
        (format!("```haproxy\n{PLAIN}```\n"), 1),
        (config_map.replace("haproxy.cfg: |-", "config: |"), 8),
        (config_map, 8),
    ] {
        assert_eq!(outcome(&text, offset), outcome(PLAIN, 0), "{text}");
    }
}

#[test]
fn common_kubernetes_configuration_needs_decisions_only_about_its_statistics() {
    let lines: Vec<_> = outcome(PLAIN, 0).1.into_iter().map(|(_, text)| text).collect();

    assert_eq!(
        lines,
        ["bind *:9090", "http-request use-service prometheus-exporter if { path /metrics }", "stats uri /stats"]
    );
}

#[test]
fn config_map_with_a_quoted_file_is_refused_with_the_command_that_extracts_it() {
    let error = run(format!("{METADATA}  haproxy.cfg: \"backend b\\n  server a 10.0.0.1:80\\n\"\n"), &[]).unwrap_err();

    assert!(error.contains(r"-o jsonpath='{.data.haproxy\.cfg}'"), "{error}");
}

#[test]
fn files_of_other_proxies_are_named() {
    for (text, name) in [
        ("upstream shards {\n  hash $arg_room consistent;\n  server 10.0.0.1:80;\n}\n", "nginx"),
        // HAProxy has the keywords `listen` and `server` too.
        ("listen 80;\nserver 10.0.0.1:80 10.0.0.2:80;\n", "nginx"),
        ("events {} http { server { location / { proxy_pass http://a; } } }", "nginx"),
        ("<VirtualHost *:443>\n  ProxyPass / balancer://shards/\n</VirtualHost>\n", "Apache"),
        ("meet.example.org {\n  reverse_proxy 10.0.0.1:80\n}\n", "Caddy"),
        ("http:\n  services:\n    meet:\n      loadBalancer:\n", "Traefik"),
    ] {
        let error = run(text, &[]).unwrap_err();

        assert!(error.contains(&format!("haproxy.cfg: this is a configuration of {name},")), "{error}");
        assert!(error.contains("switch when there are none"), "{error}");
    }

    assert!(run("backend b\n  server a 10.0.0.1:80\n  proxy_pass http://a;\n", &[]).is_ok());
}

#[test]
fn configuration_in_a_legacy_encoding_is_refused_with_its_line() {
    let text = b"backend b\n  http-request deny if { url_param(room) caf\xe9 }\n  server s 10.0.0.1:80\n";
    let error = run(text, &[]).unwrap_err();

    assert!(error.contains("haproxy.cfg: ") && error.contains("line 2 is not UTF-8 text; save"), "{error}");
}

#[test]
fn list_in_a_legacy_encoding_is_reported_and_its_rule_is_not_lost_silently() {
    let list = tempfile::NamedTempFile::new().unwrap();
    fs::write(&list, b"/a\n/caf\xe9\n").unwrap();
    let list = list.path().display();

    let text = format!("listen l\n  bind :80\n  http-request deny if {{ path -f {list} }}\n  server s 10.0.0.1:80\n");
    let (yaml, report) = run(text, &[]).unwrap();

    assert!(report.contains(&format!("{list} cannot be read: line 2 is not UTF-8 text")), "{report}");
    assert!(yaml.contains("unconverted_access_rules"), "{yaml}");
}

#[test]
fn header_values_keep_characters_outside_ascii() {
    let import = |value: &str| {
        let rule = format!("http-response set-header X-Site {value}");
        run(format!("listen l\n  bind :80\n  {rule}\n  server s 10.0.0.1:80\n"), &[]).unwrap()
    };

    for value in ["'Zürich €'", r"Z\xc3\xbcrich\ \xE2\x82\xAC"] {
        let (yaml, report) = import(value);
        let headers = checked(&yaml).config.front.response_headers;
        assert_eq!(headers.first().map(|(_, value)| value.as_bytes()), Some("Zürich €".as_bytes()), "{report}");
        assert!(!report.contains("X-Site"), "{report}");
    }

    let (_, report) = import(r"Z\xfcrich");
    assert!(report.contains("haproxy.cfg:3:") && report.contains("bytes that are not UTF-8"), "{report}");
}
