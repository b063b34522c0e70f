use std::path::Path;

use clap::Parser;
use proxy_config::{Login, check_without_files};
use proxy_meetings::meeting_check::{Access, Application, Survey, SurveyError};

use super::{
    args::{ShardArgument, SiteName},
    inquiry::{Attempt, Inquiry, TLS_PORTS, conclude},
    *,
};

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    init: Init,
}

fn options(arguments: &str) -> Init {
    Command::try_parse_from(["init"].into_iter().chain(arguments.split(' '))).unwrap().init
}

/// Returns a shard that serves Jitsi at the given ports, and nothing at the others.
fn inquiry(number: u8, ports: &[u16], login: Login) -> Inquiry {
    let survey = Survey {
        access: Some(Access { login, guests: true }),
        is_path_a_tenant: false,
        xmpp_domain: "meet.jitsi".into(),
        muc_domain: Some("muc.meet.jitsi".into()),
        application: Application::Rejoins,
    };
    let refused = SurveyError { has_found_site: false, cause: "refused".into(), cure: "" };
    let attempt = |(uses_tls, port)| {
        let result = if ports.contains(&port) { Ok(survey.clone()) } else { Err(refused.clone()) };
        Attempt { uses_tls, port, result }
    };

    let ip = IpAddr::from([10, 0, 0, 10 + number]);
    let attempts = TLS_PORTS.iter().map(|port| (true, *port)).chain([(false, 8000)]).map(attempt).collect();
    Inquiry { name: format!("shard-{number}"), host: ip.to_string(), ip, attempts }
}

fn plan(options: &Init, host: Host) -> Plan<'_> {
    let site = conclude(&[1, 2].map(|number| inquiry(number, &[443], Login::Password))).unwrap();
    let proxies = [IpAddr::from([10, 0, 0, 1])].into_iter().chain(options.replicas.clone()).collect();
    Plan { options, site, host, has_room_key: true, proxies, local_ports: None }
}

#[test]
fn arguments_are_accepted_as_people_paste_them() {
    for (text, host, port) in [
        ("a=10.0.0.1", "10.0.0.1", None),
        ("https://Shard.Example.org:8443/", "shard.example.org", Some(8443)),
        ("fd00::1", "[fd00::1]", None),
        ("[fd00::1]", "[fd00::1]", None),
        ("[fd00::1]:80", "[fd00::1]", Some(80)),
    ] {
        let shard = ShardArgument::parse(text).unwrap();
        assert_eq!((shard.host.as_str(), shard.port), (host, port), "{text}");
    }
    for text in ["", "=10.0.0.1", "a b=10.0.0.1", "10.0.0.1:0", "host:port", "0.0.0.0", "10.0.0.1,10.0.0.2"] {
        assert!(ShardArgument::parse(text).is_err(), "{text}");
    }

    let site = SiteName::parse("https://Meet.Example.org:8443/meet/").unwrap();
    assert_eq!((site.authority().as_str(), site.path.as_str()), ("meet.example.org:8443", "/meet"));
}

#[test]
fn refused_argument_is_shown_in_its_correct_form() {
    for (arguments, expected) in [
        ("meet.example.org 10.0.0.1,10.0.0.2", "commas: 10.0.0.1 10.0.0.2"),
        ("meet.example.org a --behind 10.0.0.1,10.0.0.2", "--behind 10.0.0.1 --behind 10.0.0.2"),
        ("meet.example.org a --replica 10.0.0.1,10.0.0.2", "--replica 10.0.0.1 --replica 10.0.0.2"),
        ("büro.example a", "xn--bro-hoa.example"),
    ] {
        let error = Command::try_parse_from(["init"].into_iter().chain(arguments.split(' '))).err().unwrap();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn shard_that_would_be_the_proxy_itself_is_refused() {
    let error = inquiry::inspect_site(&options("meet.example.org Meet.example.org")).await.err().unwrap();
    assert!(error.to_string().contains("will lead to the proxy"), "{error}");

    let options = options("meet.example.org 10.0.0.11 --acme a@example.org");
    let mut plan = plan(&options, Host::Systemd);
    plan.site.shards.truncate(1);

    for (port, is_refused) in [(80, true), (443, true), (8443, false)] {
        plan.site.shards[0].resolved = ([127, 0, 0, 1], port).into();
        assert_eq!(refuse_own_port(&plan).is_err(), is_refused, "{port}");
    }
}

#[test]
fn existing_certificate_can_be_combined_with_acme_and_a_cdn() {
    let options = options("meet.example.org a --certificate /a.pem --acme a@example.org --behind 203.0.113.0/24");
    let text = template::render(&plan(&options, Host::Systemd));

    for setting in ["chain: /a.pem", "email: a@example.org", "trusted_proxies: [203.0.113.0/24]"] {
        assert!(text.contains(setting), "{text}");
    }
}

/// The tests of `roompin-shard` edit the same file.
#[test]
fn shared_machine_gets_the_file_that_setup_expects() {
    let own = options("meet.test");
    let local_ports = Some(local::Ports { listen: 8482, shard: 8443, admin: 9091 });
    let mut plan = Plan { local_ports, ..plan(&own, Host::Systemd) };
    plan.site.shards.truncate(1);

    assert_eq!(template::render(&plan), include_str!("../../../../deploy/shard/tests/setup/roompin.yaml"));

    assert!(local::check(&own, Host::Systemd).is_ok() && local::check(&own, Host::Container).is_err());
    for rest in [" --acme a@example.org", " --replica 10.0.0.2", "/room", ":8443", " --config /etc/roompin/a.yaml"] {
        assert!(local::check(&options(&format!("meet.test{rest}")), Host::Systemd).is_err(), "{rest}");
    }
}

#[test]
fn shards_get_the_protocol_that_all_of_them_serve() {
    let addresses = |first: &[u16], second: &[u16]| {
        let site = conclude(&[inquiry(1, first, Login::Open), inquiry(2, second, Login::Open)])?;
        Ok::<_, String>(site.shards.iter().map(|shard| shard.address.clone()).collect::<Vec<_>>().join(" "))
    };

    assert_eq!(addresses(&[443, 8000], &[8443, 8000]).unwrap(), "10.0.0.11:443 10.0.0.12:8443");
    assert_eq!(addresses(&[443, 4444], &[443]).unwrap(), "10.0.0.11:4444 10.0.0.12:443");
    assert_eq!(addresses(&[443, 8000], &[8000]).unwrap(), "10.0.0.11:8000 10.0.0.12:8000");
    assert!(addresses(&[443], &[8000]).unwrap_err().ends_with("shard-1: HTTPS\n  shard-2: plain HTTP"));
    assert!(addresses(&[443], &[]).unwrap_err().starts_with("shard-2: found no Jitsi at 10.0.0.12\n  https://"));
}

#[test]
fn shards_that_differ_in_their_login_or_are_the_same_are_refused() {
    let error = conclude(&[inquiry(1, &[443], Login::Jwt), inquiry(2, &[443], Login::Open)]).err().unwrap();
    assert!(error.ends_with("same login\n  shard-1: jwt with guests\n  shard-2: open"), "{error}");

    let error = conclude(&[inquiry(1, &[443], Login::Jwt), inquiry(1, &[443], Login::Jwt)]).err().unwrap();
    assert!(error.contains("are the same shard"), "{error}");
}

#[test]
fn every_combination_of_options_is_valid_and_turns_everything_on() {
    let fronts = ["", " --acme a@example.org", " --behind localhost", " --behind 10.1.2.3/16 --behind ::1"];
    let sites = ["meet.example.org", "meet.example.org:8443/meet"];

    for (front, site) in fronts.into_iter().flat_map(|front| sites.map(|site| (front, site))) {
        for replicas in ["", " --replica 10.0.0.2 --replica fd00::3"] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("roompin.yaml");
            let options = options(&format!("{site} 10.0.0.11{front}{replicas}"));

            let (plan, mut files) = (plan(&options, Host::Directory), NewFiles::beside(&path).unwrap());
            files.add_keys(&template::keys(&plan)).unwrap();
            files.finish(&template::render(&plan)).unwrap();

            let loaded = Config::load(&path).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(loaded.warnings, [], "{site}{front}{replicas}");
            assert!(loaded.config.tunnels.rejoin.is_automatic && loaded.config.shard_module.is_some());
            assert!(loaded.config.rooms.fail_over_to_drained && loaded.config.rooms.key_file.is_some());
            assert!(loaded.config.snapshot.is_some() && loaded.config.jitsi.unwrap().login == Some(Login::Password));
            assert_eq!(loaded.config.cluster.is_some(), !replicas.is_empty());
            assert!(loaded.config.tls.and_then(|tls| tls.acme).is_none_or(|acme| acme.state.is_some()));
        }
    }
}

#[test]
fn text_from_the_command_line_stays_a_value() {
    let mut options = options("meet.example.org 10.0.0.11");
    options.acme = Some("a@example.org\nthreads: 1".into());

    let (errors, _) = check_without_files(&template::render(&plan(&options, Host::Systemd)));
    assert_eq!(errors.iter().map(|error| error.field.as_str()).collect::<Vec<_>>(), ["tls.acme.email"]);
}

#[test]
fn advice_names_all_trusted_addresses_and_ends_with_the_next_command() {
    let options = options("meet.example.org 10.0.0.11 --behind 10.0.0.100 --behind 127.0.0.1 --replica 10.0.0.2");
    let advice = |host, file: &str| {
        let written =
            new_site::Written { config_file: Path::new(file).into(), new_keys: Vec::new(), existing_keys: Vec::new() };
        advice::render(&plan(&options, host), &written)
    };

    let setup = "setup --name shard-2 --proxy 10.0.0.1 --proxy 10.0.0.2 --load-balancer 10.0.0.100 --key-file -";
    let text = advice(Host::Systemd, "/etc/roompin/roompin.yaml");
    assert!(text.contains(setup), "{text}");
    assert!(text.ends_with("  sudo systemctl start roompin-proxy && roompin-proxy ctl status --wait\n"), "{text}");
    assert!(advice(Host::Directory, "my site.yaml").contains("run --config 'my site.yaml' &"));
}
