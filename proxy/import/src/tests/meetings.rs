//! Checks the settings that meetings depend on: the meeting check, the rejoin, and the headers for the shards.

use super::*;

const BASE: &str = "defaults\nmode http\nfrontend web\nbind :80\n#frontend\ndefault_backend meet\n\
    backend meet\n#shards\nstick on urlp(room)\nserver a 10.0.0.1:80\nserver b 10.0.0.2:80\n";
const HEALTH_CHECK: &str = "option httpchk\nhttp-check send uri /about/health hdr Host";

#[test]
fn known_domain_turns_on_the_meeting_check_and_the_rejoin() {
    let with_check = BASE.replace("#shards", &format!("timeout tunnel 1h\n{HEALTH_CHECK} check.example"));
    let by_host = BASE.replace("default_backend meet", "use_backend meet if { hdr(host) -i rule.example }");

    for (text, arguments, domain) in [
        (BASE, &["--domain", "given.example"][..], "given.example"),
        (BASE, &["--domain", "given.example", "--instance", "meet"], "given.example"),
        (&with_check, &["--domain", "given.example"], "given.example"),
        (&with_check, &[], "check.example"),
        (&by_host, &[], "rule.example"),
    ] {
        let (yaml, report) = run(text, arguments).unwrap();
        let config = checked(&yaml).config;

        assert_eq!(config.jitsi.unwrap().domain, domain);
        assert!(config.tunnels.rejoin.is_automatic, "{yaml}");
        assert!(report.contains(&format!("are on, for {domain}.")), "{report}");
        assert!(report.contains("sudo roompin-shard setup --name NAME --proxy ADDRESS --key-file FILE"), "{report}");
    }
}

#[test]
fn uncertain_domain_is_not_guessed_and_the_report_says_what_is_off() {
    let by_hosts = |hosts: &str| BASE.replace("default_backend meet", &format!("use_backend meet if {{ {hosts} }}"));

    for text in [
        BASE.to_owned(),
        BASE.replace("#shards", &format!("{HEALTH_CHECK} localhost")),
        BASE.replace("#frontend", "use_backend meet if { hdr(host) a.example }"),
        by_hosts("hdr(host) a.example b.example"),
        by_hosts("hdr_end(host) .example.org"),
        by_hosts("hdr(host) a.example").replace(":80\n#frontend", ":8443"),
    ] {
        let (yaml, report) = run(&text, &[]).unwrap();
        let config = checked(&yaml).config;

        assert!(config.jitsi.is_none() && !config.tunnels.rejoin.is_automatic, "{text}\n{yaml}");
        assert!(report.contains("silent rejoin are OFF") && report.contains("--domain HOST"), "{report}");
        assert!(report.ends_with("a decision\n"), "{report}");
    }
}

#[test]
fn invalid_domain_writes_nothing() {
    let error = run(BASE, &["--domain", "meet.example.org/room"]).unwrap_err();

    assert_eq!(error, "nothing was written: --domain must be a host such as meet.example.org");
}

#[test]
fn constant_headers_reach_the_shards() {
    const REGION: &str = "front:\n  request_headers: { X-Proxy-Region: asia }";
    const NONE: &str = "\"0.0.0.0:80\"\nrooms:";

    for (frontend, shards, result, decision) in [
        ("http-request set-header X-Proxy-Region asia", "", REGION, ""),
        ("", "http-request set-header X-Proxy-Region asia", REGION, ""),
        ("http-request set-header x-proxy-region eu", "http-request set-header X-Proxy-Region asia", REGION, ""),
        ("http-request set-header X-Proxy-Region asia unless { ssl_fc }", "", REGION, ""),
        ("http-request add-header X-Proxy-Region asia", "", REGION, "replaces"),
        (r"reqadd X-Proxy-Region:\ asia", "", REGION, "replaces"),
        ("http-request del-header X-User", "", r#"request_headers: { X-User: "" }"#, ""),
        ("http-request set-header X-Proxy-Region asia if { path_beg /a }", "", NONE, "all the same value"),
        ("http-request set-header X-Proxy-Region %[src]", "", NONE, "constant"),
        ("http-request set-header Host a.example", "", NONE, "own configuration"),
        ("http-request set-header X-Forwarded-Port 443", "", NONE, "own configuration"),
        ("http-request set-header Roompin-Key a", "", NONE, "own configuration"),
    ] {
        let text = BASE.replace("#frontend", frontend).replace("#shards", shards);
        assert_import(&text, Path::new("/"), result, decision);
    }
}

#[test]
fn header_that_differs_between_listeners_is_not_set() {
    let second = "frontend eu\nbind :81\nhttp-request set-header X-Proxy-Region eu\ndefault_backend meet\n";
    let text = BASE.replace("#frontend", "http-request set-header X-Proxy-Region asia") + second;
    let Imported { yaml, notes, .. } = imported(&text, None, Path::new("/"));

    assert!(!yaml.unwrap().contains("request_headers"));
    assert_eq!(notes.iter().filter(|note| matches!(note.verdict, LineVerdict::NotCarried(_))).count(), 2, "{notes:#?}");
}
