//! TLS-ALPN-01, with an authority whose HTTP port is closed.

use std::net::SocketAddr;

use serde_json::json;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::{fixture::*, gateway::Gateway};
use crate::{
    support::{Port, TestProxy, cluster::TestCluster, pebble::Pebble, until},
    tls::{certificates::Certificates, client::Tls},
};

/// Returns an authority, and the listener that it takes for port 443.
async fn authority(closed: &Port) -> (Pebble, TcpListener) {
    let public = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let fields = json!({"tlsPort": public.local_addr().unwrap().port()});
    let pebble = Pebble::with(closed.address().port(), NINETY_DAYS, fields).await;
    pebble.resolve("meet.example", "127.0.0.1");
    (pebble, public)
}

fn tls_only(pebble: &Pebble, directory: &str, fields: &str) -> String {
    let acme = format!("directory: '{directory}', ca: '{}', challenge: tls-alpn-01, {fields}", pebble.ca().display());
    format!("tls: {{listen: \"@LISTEN@\", acme: {{{acme}}}}}\n")
}

/// Relays connections to the proxies in turn. Pebble connects three times for a validation, so it reaches them all.
fn balance(public: TcpListener, proxies: Vec<SocketAddr>) -> JoinSet<()> {
    JoinSet::from_iter([async move {
        for proxy in proxies.into_iter().cycle() {
            let mut client = public.accept().await.unwrap().0;
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut TcpStream::connect(proxy).await?).await });
        }
    }])
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn certificate_is_issued_with_port_80_closed() {
    let closed = Port::reserve();
    let (pebble, public) = authority(&closed).await;
    let (proxy, _stub) = TestProxy::with_stub(&tls_only(&pebble, &pebble.directory(), MEET)).await;
    let validator = Tls::new().alpn(&["acme-tls/1"]);
    let is_refused = async |client: Tls| {
        client.try_connect(proxy.front()).await.is_err_and(|error| error.to_string().contains("NoApplicationProtocol"))
    };
    // While the challenge is pending, nobody else gets its certificate.
    until("the challenge is served", async || !is_refused(validator.clone()).await).await;
    assert!(is_refused(validator.clone().host("other.example")).await);
    let browser = Tls::new().alpn(&["acme-tls/1", "h2"]).connect(proxy.front()).await;
    assert_eq!(browser.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));

    let _balancer = balance(public, vec![proxy.front()]);
    proxy.metric_reaches(ISSUED, 1.0).await;
    assert_eq!(issued_names(&chain(&proxy).await), ["meet.example"]);
    assert!(is_refused(validator).await);
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn two_replicas_behind_one_address_order_at_the_same_time() {
    let (closed, mut cluster) = (Port::reserve(), TestCluster::new(1).await);
    let (pebble, public) = authority(&closed).await;
    // The gateway serves one request at a time, so that pebble does not register the same account twice.
    let gateway = Gateway::start(&pebble).await;
    let more: &str = tls_only(&pebble, &gateway.directory, &replica_fields(&cluster)).leak();
    cluster.start_replicas(2, |_, config| config.more = more).await;
    until("both have ordered", async || pebble.orders() == 2).await;
    let _balancer = balance(public, cluster.fronts());
    for proxy in [cluster.proxy(0), cluster.proxy(1)] {
        proxy.metric_reaches(ISSUED, 1.0).await;
        assert_eq!(issued_names(&chain(proxy).await), ["meet.example"]);
        assert_eq!(proxy.metric(FAILED).await, 0.0);
    }
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn replica_answers_only_the_challenges_that_it_could_order_itself() {
    let (closed, mut cluster) = (Port::reserve(), TestCluster::new(1).await);
    let (pebble, public) = authority(&closed).await;
    let certificates = Certificates::new();
    certificates.issue("own", "meet.example");

    // Only the first replica reaches the authority.
    let fields = replica_fields(&cluster);
    let idle = tls_only(&pebble, &format!("https://{}/dir", closed.address()), &fields);
    let files = format!("{{chain: '{0}/own/tls.crt', key: '{0}/own/tls.key'}}", certificates.path().display());
    let sections = [
        tls_only(&pebble, &pebble.directory(), &fields),
        idle.clone(),
        idle.replace("tls-alpn-01", "http-01"),
        idle.replace("meet.example", "other.example"),
        format!("tls: {{listen: \"@LISTEN@\", certificates: [{files}]}}\n"),
    ]
    .map(|text| &*text.leak());
    cluster.start_replicas(sections.len(), |replica, config| config.more = sections[replica]).await;

    // The authority connects once the replicas have accepted the challenge.
    let _validation = public.accept().await.unwrap();
    let answers = async |replica: usize| {
        let result = Tls::new().alpn(&["acme-tls/1"]).try_connect(cluster.proxy(replica).front()).await;
        !result.is_err_and(|error| error.to_string().contains("NoApplicationProtocol"))
    };
    until("the challenge is shared", async || answers(1).await).await;
    assert_eq!([answers(2).await, answers(3).await, answers(4).await], [false; 3]);
}
