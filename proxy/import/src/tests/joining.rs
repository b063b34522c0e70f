//! Checks that the result can run beside HAProxy, and can be restarted for the switch.

use super::*;

const BASE: &str = "global\nstats socket ipv4@127.0.0.1:9091\n\
    frontend stats\nbind :9090\nstats enable\n\
    listen meet\nbind 10.0.0.80:80\nstick-table type string len 128 size 1k peers all\nstick on urlp(room)\n\
    server a 10.0.1.1:80\nserver b 10.0.1.2:80\n\
    peers all\npeer haproxy 10.0.0.5:1024\n";

fn joined(lines: &str) -> (Config, Imported) {
    let imported = imported(&format!("{BASE}{lines}\n"), Some("roompin-1"), Path::new("/"));
    let loaded = Config::parse(imported.yaml.as_ref().unwrap(), Path::new("roompin.yaml")).unwrap();

    (loaded.config, imported)
}

#[test]
fn admin_port_avoids_haproxys_ports_only_on_haproxys_machine() {
    for (host, port) in [("10.0.0.21", 9090), ("10.0.0.5", 9092), ("10.0.0.80", 9092), ("127.0.0.1", 9092)] {
        let (config, _) = joined(&format!("peer roompin-1 {host}:1025"));

        assert_eq!(config.admin.address.port(), port, "{host}");
    }
}

#[test]
fn other_replicas_are_cluster_peers_and_not_haproxy_peers() {
    let (config, imported) = joined("peer roompin-1 10.0.0.21:1024\npeer roompin-2 10.0.0.22:1024");
    let yaml = imported.yaml.unwrap();

    assert_eq!(config.haproxy.unwrap().peers.len(), 1);
    assert!(yaml.contains("10.0.0.22:7946") && !yaml.contains("10.0.0.5:7946"), "{yaml}");
    assert!(imported.notes.last().unwrap().verdict.needs_decision());
}

#[test]
fn missing_peer_line_is_a_decision() {
    let (_, imported) = joined("");

    assert!(imported.refused.concat().contains("`peer roompin-1 ADDRESS:PORT`"), "{:?}", imported.refused);
}

#[test]
fn drain_window_fits_into_the_stop_timeout_of_systemd() {
    for (time, seconds) in [("30s", 30), ("15m", 20)] {
        let (config, _) = joined(&format!("global\nhard-stop-after {time}"));

        assert_eq!(config.shutdown.drain_window.as_secs(), seconds, "{time}");
    }
}

#[test]
fn table_that_truncates_ordinary_room_names_is_a_decision() {
    for (len, truncates) in [("", true), ("len 48", true), ("len 64", false)] {
        let imported = imported(&BASE.replace("len 128", len), None, Path::new("/"));
        let table = imported.notes.iter().find(|note| note.text.starts_with("stick-table")).unwrap();

        assert_eq!(table.verdict.needs_decision(), truncates, "{table}");
        assert_eq!(table.to_string().contains("truncates room names"), truncates, "{table}");
    }
}
