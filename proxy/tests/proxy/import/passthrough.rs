//! Follows the steps that `import` prints for an HAProxy that divides a port between TURN and nginx by server name.

use std::fs;

use super::{Imported, mock::Mock, run_import, site::Site};
use crate::{
    support::{TestProxy, haproxy, nginx, stub, wire::get},
    tls::client::Tls,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy and nginx: make test-all"]
async fn printed_steps_keep_turn_and_the_site_on_one_port() {
    let mut site = Site::new();
    let [front, web] = [(); 2].map(|()| site.reserve());
    let [site_pem, turn_pem] = ["one", "two"].map(|name| site.directory().join(format!("certificates/{name}.pem")));

    let directory = tempfile::tempdir().unwrap();
    for file in ["tls.crt", "tls.key"] {
        fs::copy(&site_pem, directory.path().join(file)).unwrap();
    }
    let shard = stub("prosody").await;
    let _nginx = nginx(directory, web, shard.addr, true).await;
    let turn = Mock::start("turn", &turn_pem).await;

    let section = format!("backend nginx\nserver web {web} check\n");
    let text = format!(
        "defaults\nmode tcp\ntimeout connect 30s\ntimeout client 5m\ntimeout server 5m\n\
         frontend shared\nbind {front}\ntcp-request inspect-delay 30s\n\
         tcp-request content accept if {{ req.ssl_hello_type 1 }}\n\
         use_backend coturn if {{ req.ssl_sni -i turn.example.org }}\ndefault_backend nginx\n\
         {section}backend coturn\nserver turn {}\n",
        turn.address
    );
    let _haproxy = haproxy("haproxy", front, |_| text.clone()).await;

    let output = run_import(&text, site.directory(), &[]);
    let report = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && report.ends_with("follow the steps above\n"), "{report}");

    let step = report.lines().skip_while(|line| !line.contains("replace the section 'backend nginx'")).skip(1);
    let printed: Vec<_> = step.take_while(|line| !line.contains("3. ")).chain([""]).collect();
    let copy = text.replace(&section, &printed.join("\n").replace("FILE", site_pem.to_str().unwrap()));
    let (_, arguments) = report.split_once("Import the copy with: ").unwrap();

    let imported = Imported::of(&copy, site.directory(), &arguments.split_whitespace().take(2).collect::<Vec<_>>());
    assert_eq!(imported.decisions(), [0; 0], "{}", imported.report);
    let proxy = TestProxy::start(&imported.yaml.replace(&front.to_string(), "@LISTEN@")).await;

    for host in ["meet.example.org", "turn.example.org"] {
        let client = Tls::new().host(host);
        let expected = client.wire(front).await.request(get("/http-bind?room=standup")).await;
        let actual = client.wire(proxy.front()).await.request(get("/http-bind?room=standup")).await;

        assert_eq!((actual.status, actual.header("server")), (200, expected.header("server")), "{host}");
        assert_eq!(client.server_certificate(proxy.front()).await, client.server_certificate(front).await, "{host}");
    }
    assert_eq!(proxy.pins().await.len(), 1);
}
