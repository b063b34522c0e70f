use super::*;

fn candidate_names(name: &str, search: &[&str], ndots: usize) -> Vec<String> {
    let search: Vec<_> = search.iter().map(|suffix| Name::from_str_relaxed(suffix).unwrap()).collect();
    candidates(name, &search, ndots).unwrap().iter().map(ToString::to_string).collect()
}

#[test]
fn name_is_unchanged_with_trailing_dot_or_empty_search_list() {
    assert_eq!(candidate_names("web.jitsi.", &["svc.cluster.local"], 5), ["web.jitsi."]);
    assert_eq!(candidate_names("web.jitsi", &[], 5), ["web.jitsi."]);
}

#[test]
fn kubernetes_search_list() {
    let search = ["jitsi.svc.cluster.local", "svc.cluster.local"];
    assert_eq!(
        candidate_names("_http._tcp.web", &search, 5),
        ["_http._tcp.web.jitsi.svc.cluster.local.", "_http._tcp.web.svc.cluster.local.", "_http._tcp.web."]
    );
    assert_eq!(
        candidate_names("_http._tcp.web.jitsi.svc.cluster.local", &search, 5)[0],
        "_http._tcp.web.jitsi.svc.cluster.local."
    );
}

#[test]
fn local_domain_is_used_only_without_search_list() {
    let name = |text| Name::from_str_relaxed(text).unwrap();
    let own = Some(name("example.org"));
    assert_eq!(search_list(vec![name("svc.cluster.local")], own.clone()), [name("svc.cluster.local")]);
    assert_eq!(search_list(Vec::new(), own), [name("example.org")]);
}

#[test]
fn names_are_canonical_and_the_root_is_empty() {
    assert_eq!(canonical(&Name::from_str_relaxed("Web-0.Test.").unwrap()), "web-0.test");
    assert_eq!(canonical(&Name::root()), "");
}

#[test]
fn invalid_name_is_an_error() {
    assert!(candidates(&"a".repeat(64), &[], 1).is_err());
}

#[tokio::test]
async fn unknown_name_is_reported_without_a_search_suffix() {
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut servers = Servers::new("", &[socket.local_addr().unwrap()]).unwrap();
    (servers.search, servers.ndots) = (vec![Name::from_str_relaxed("example.net").unwrap()], 1);

    tokio::spawn(async move {
        let mut message = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut message).await {
            // These flags turn the query into a response with the code NXDOMAIN.
            message[2..4].copy_from_slice(&[0x81, 0x83]);
            socket.send_to(&message[..length], client).await.unwrap();
        }
    });

    let Err(LookupError::Negative(error, _)) = servers.srv("_http._tcp.example.org").await else {
        panic!("not negative")
    };
    assert_eq!(error.to_string(), "SRV _http._tcp.example.org.: no such name");
}
