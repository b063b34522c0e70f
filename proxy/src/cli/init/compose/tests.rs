use clap::Parser;
use serde_json::{Value, json};

use super::*;
use crate::cli::init::args::SiteName;

const PAIR: Pair = Pair { own: Ipv4Addr::new(10, 0, 0, 12), other: Ipv4Addr::new(10, 0, 0, 11), is_first: false };

const JITSI: &str = "services:\n  web:\n    image: jitsi/web\n  'prosody': {image: jitsi/prosody}\n";

/// Returns Jitsi's project, in which `changes` replace the fields of services.
fn project(changes: &Value) -> Result<Project, String> {
    let mut services = json!({
        "web": {"image": "ghcr.io/jitsi/web:stable", "entrypoint": null, "networks": {"meet.jitsi": null}},
        "prosody": {"image": "jitsi/prosody@sha256:1", "environment": {"TZ": null}, "networks": {"meet.jitsi": {}}},
    });
    for (name, fields) in changes.as_object().unwrap() {
        for (field, value) in fields.as_object().unwrap() {
            services[name][field] = value.clone();
        }
    }
    Project::parse(json!({"name": "my_jitsi", "services": services}).to_string().as_bytes())
}

#[test]
fn services_and_their_network_are_found_among_others() {
    let both = json!({"front": null, "meet.jitsi": null, "traefik": null});
    let project = project(&json!({
        "web": {"image": "nginx"},
        "meet": {"image": "example.org:5000/jitsi-web", "networks": both},
        "prosody": {"networks": both},
        "visitors": {"image": "jitsi/prosody", "environment": {"PROSODY_MODE": "visitors"}},
    }));

    let Project { web, prosody, network, .. } = project.unwrap();
    assert_eq!([web, prosody, network], ["meet", "prosody", "meet.jitsi"]);
}

#[test]
fn port_of_the_site_comes_from_the_project() {
    let project = project(&json!({"web": {"environment": {"PUBLIC_URL": "https://meet.example.org:8443/"}}})).unwrap();

    for (given, expected) in [("meet.example.org", "meet.example.org:8443"), ("other.example.org", "other.example.org")]
    {
        assert_eq!(project.site(&SiteName::parse(given).unwrap()).authority(), expected);
    }
}

#[test]
fn what_would_break_is_refused_with_its_cure() {
    let pad = json!({"environment": {"ETHERPAD_URL_BASE": "http://pad:9001"}});

    for (changes, only_for_two, cure) in [
        (json!({"web": {"networks": {}}}), false, "Remove network_mode"),
        (json!({"prosody": {"image": "other"}}), false, "no service with Jitsi's image prosody"),
        (json!({"second": {"image": "jitsi/web"}}), false, "use a separate proxy"),
        (json!({"prosody": {"entrypoint": ["/own"]}}), false, "/etc/cont-init.d"),
        (json!({"web": {"volumes": [{"target": "/config", "read_only": true}]}}), false, "Remove ':ro'"),
        (json!({"prosody": {"labels": {"rule": "Path(`/xmpp-websocket`)"}}}), false, "Remove that route"),
        (json!({"roompin": {"image": "other"}}), false, "Rename"),
        (
            json!({"web": pad, "etherpad": {"networks": {"n": {"aliases": ["pad"]}}}}),
            true,
            "one host's private address",
        ),
    ] {
        let refusal = |is_pair| project(&changes).map_or_else(|error| error, |it| it.obstacles(is_pair).concat());

        assert!(refusal(true).contains(cure), "{changes}: {}", refusal(true));
        assert_eq!(refusal(false).is_empty(), only_for_two, "{changes}");
    }
    assert_eq!(project(&json!({"web": pad})).unwrap().obstacles(true), [""; 0]);
}

#[test]
fn two_hosts_need_private_addresses_of_which_one_is_this_host() {
    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        init: Init,
    }

    for (hosts, expected) in [
        ("10.0.0.11 10.0.0.12 --address 10.0.0.12", format!("{:?}", Some(PAIR))),
        ("10.0.0.11 10.0.0.12", "--address".into()),
        ("10.0.0.11 10.0.0.12 --address 10.0.0.13", "--address".into()),
        ("10.0.0.11 10.0.0.11 --address 10.0.0.11", "--address".into()),
        ("10.0.0.11 203.0.113.12 --address 10.0.0.11", "203.0.113.12 is not in a private network".into()),
    ] {
        let command = Command::parse_from(format!("init meet.example.org --compose . {hosts}").split(' '));
        let result = pair(&command.init).map_or_else(|error| error, |pair| format!("{pair:?}"));
        assert!(result.contains(&expected), "{hosts}: {result}");
    }
}

#[test]
fn second_host_is_added_and_removed_without_losing_an_edit_or_its_name() {
    let project = project(&json!({})).unwrap();
    let alone = text::configuration(&project, None, "threads: 3\n");

    let paired = text::replace_hosts(&alone, &project, Some(PAIR)).unwrap();
    assert!(
        paired.contains("shard: shard-2, host: roompin-shard-of-myjitsi")
            && paired.contains("shard-1, address: \"10.0.0.11:8481\"")
    );
    assert_eq!(check_without_files(&paired).0, []);
    assert_eq!(text::replace_hosts(&paired, &project, None).unwrap(), alone.replace("shard-1", "shard-2"));
}

#[test]
fn gateway_without_a_url_of_its_own_is_sent_through_the_proxy() {
    let with_url = |url: Option<&str>| {
        project(&json!({"jigasi": {"environment": {"JIGASI_SIP_URI": "a@sip.test", "BOSH_URL_PATTERN": url}}})).unwrap()
    };
    let projects = [with_url(None), with_url(Some("https://own.test")), project(&json!({})).unwrap()];
    assert_eq!(projects.each_ref().map(Project::has_local_gateway), [true, false, false]);

    let variables = text::gateway_variables(&projects[0], "meet.test:8443");
    assert!(variables.contains("='https://meet.test:8443{subdomain}/http-bind?room={roomName}&roompin=gateway'"));
    assert!(variables.contains("=http://roompin-shard-of-myjitsi:8481{subdomain}/http-bind?room={roomName}\""));
    assert!(variables.trim().lines().all(|line| line.contains("roompin.yml")), "the guide's removal needs this");
}

#[test]
fn override_follows_the_files_that_compose_reads_if_they_define_jitsi() {
    let usual = [("docker-compose.yml", JITSI), ("docker-compose.override.yml", "")];
    let named = [("a.yml", JITSI)];
    let beside = [("docker-compose.yml", "services:\n  web:\n#  prosody:\n"), ("a.yml", JITSI)];
    let extended = Some("COMPOSE_FILE=${COMPOSE_FILE}:roompin.yml");

    for (env, files, expected) in [
        (
            "#COMPOSE_FILE=a.yml\n",
            &usual[..],
            Some("COMPOSE_FILE=docker-compose.yml:docker-compose.override.yml:roompin.yml"),
        ),
        ("export COMPOSE_FILE = a.yml\r\n", &named, extended),
        ("COMPOSE_FILE='/srv/jitsi/a.yml'\nCOMPOSE_FILE=${COMPOSE_FILE}:b.yml", &beside, extended),
        ("COMPOSE_FILE=a.yml:roompin.yml", &usual, Some("")),
        ("TZ=UTC", &named, None),
        ("TZ=UTC", &beside, None),
        ("COMPOSE_FILE=docker-compose.yml # Not a.yml", &beside, None),
    ] {
        let read = |name: &str| files.iter().find(|(own, _)| *own == name).map(|(_, text)| (*text).to_owned());
        let lines = activation::lines(env, ["web", "prosody"], read);
        assert_eq!(lines.as_deref().map(|it| it.lines().last().unwrap_or_default()), expected, "{env}");
    }
}

#[test]
fn front_that_can_reach_prosody_is_named() {
    let (network, published) = (json!({"meet.jitsi": null}), json!([{"target": 443, "protocol": "tcp"}]));

    for (changes, expected) in [
        (json!({"front": {"image": "own", "networks": network, "ports": published}}), true),
        (json!({"front": {"image": "nginx:stable", "networks": network}}), true),
        (json!({"front": {"image": "nginx", "networks": {"other": null}, "ports": published}}), false),
        (json!({"jicofo": {"image": "jitsi/jicofo", "networks": network, "ports": published}}), false),
        (json!({"roompin-turn": {"image": "coturn", "networks": network, "ports": published}}), false),
    ] {
        let notes = project(&changes).unwrap().notes().concat();
        assert_eq!(notes.starts_with("If the service front sends /xmpp-websocket"), expected, "{changes}");
        assert_eq!(notes.is_empty(), !expected, "{changes}");
    }
}

#[test]
fn copy_of_the_directory_names_the_config_of_the_other_host() {
    let mount = json!([{"type": "bind", "source": "/home/ann/.jitsi-meet-cfg/web", "target": "/config"}]);
    let project = project(&json!({"web": {"volumes": mount}})).unwrap();
    let path = tempfile::tempdir().unwrap();
    std::fs::write(path.path().join("compose.yml"), JITSI).unwrap();
    std::fs::create_dir_all(path.path().join("roompin/shard")).unwrap();

    let peer = r#"{"url": "", "is_first": true, "address": "10.0.0.11", "config": "/home/ann/.jitsi-meet-cfg"}"#;
    std::fs::write(path.path().join(directory::PEER), peer).unwrap();
    let directory = Directory::open(path.path(), &project).unwrap();

    assert_eq!(directory.copied_config(PAIR).unwrap().as_deref(), project.config_directory());
    assert_eq!(directory.copied_config(Pair { own: PAIR.other, other: PAIR.own, is_first: true }).unwrap(), None);
}

/// `init` writes the configuration again, so a byte that it misread would be lost.
#[test]
fn existing_files_are_decoded_or_refused() {
    let path = tempfile::tempdir().unwrap();
    let configuration = path.path().join(directory::CONFIGURATION);
    std::fs::create_dir_all(configuration.parent().unwrap()).unwrap();
    std::fs::write(path.path().join(".env"), "\u{feff}COMPOSE_FILE=a.yml\n").unwrap();
    std::fs::write(path.path().join("a.yml"), JITSI).unwrap();
    let directory = Directory::open(path.path(), &project(&json!({})).unwrap()).unwrap();
    assert!(directory.has_own_env());

    std::fs::write(&configuration, b"\xff\xfe#\0\xe9\0").unwrap();
    assert_eq!(directory.configuration().unwrap().unwrap(), "#é");

    std::fs::write(&configuration, b"\n# caf\xe9\n").unwrap();
    let error = directory.configuration().unwrap_err().to_string();
    assert!(error.ends_with("roompin.yaml: line 2 is not UTF-8 text; save the file as UTF-8"), "{error}");
}
