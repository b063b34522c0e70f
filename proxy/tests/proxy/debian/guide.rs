//! Follows docs/install-debian.md and the guides that continue it on Debian machines with systemd, by running the
//! blocks marked with `<!-- guide: NAME -->`. Most tests need root and the package, so `make test-package` runs them.

mod internet;
mod restore;
mod text;
mod two_machines;

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use testkit::stub::ice::request;

use super::machine::Machine;
use crate::{
    media::{
        namespace::{isolated_as_root, shell},
        turn::{client::TurnClient, example},
    },
    prosody::{
        address::Spelling,
        conference::Conference,
        session::{Session, Transport},
    },
    support::{DOMAIN, Tunnel, poll_until, proxy::client, until},
};
use internet::{BASE, CLIENT_ADDRESS, Internet, PUBLIC_ADDRESS, RELAY};
use text::{blocks, sections};

/// Certificate lifetimes in seconds. The proxy renews the short one while the test runs.
const SHORT_LIFETIME: u64 = 30;
const LONG_LIFETIME: u64 = 90 * 86_400;

const PROSODY_SITE: &str = "/etc/prosody/conf.avail/meet.test.cfg.lua";

/// Boots a machine with Jitsi.
async fn shard(number: u8) -> Machine {
    let machine = Machine::boot(&format!("shard-{number}"), &format!("10.0.0.1{number}")).await;
    machine.run("/source/deploy/tests/guide/install-jitsi").await;
    until_prosody_responds(&machine).await;
    machine
}

async fn until_prosody_responds(shard: &Machine) {
    let request = "curl --fail --insecure --header 'Host: meet.test' https://localhost/http-bind";
    until("Prosody", async || shard.try_run(request).await.is_ok()).await;
}

/// Runs `init` on the proxy machine, and prepares both shards with its key.
async fn initialise(proxy: &Machine, shards: [&Machine; 2]) {
    let advice = proxy.run(&blocks("init")).await;
    let key = proxy.run("cat /etc/roompin/module.key").await;

    let prepare = async |shard: &Machine, name: &str| {
        let commands = blocks("shard").replace("shard-1", name);
        let (install, setup) = commands.trim().split_once('\n').unwrap();
        assert!(advice.contains(setup), "the guide differs from the output of init:\n{advice}");

        shard.run(&format!("cd /packages\n{install}\n{setup} <<<'{key}'")).await;
        until_prosody_responds(shard).await;

        // Jitsi's packages enable a login in `conf.avail`, so Prosody must still read that file.
        let site = shard.run("realpath /etc/prosody/conf.d/meet.test.cfg.lua").await;
        assert_eq!(site.trim(), PROSODY_SITE, "the guide has replaced the link");

        // systemd's limit of 1,024 files is too low for the participants of two shards.
        for process in ["^nginx: worker", "bin/prosody"] {
            let newest = shard.processes(process).pop().unwrap();
            let limit = shell(&format!("awk '/open files/ {{ print $4 }}' /proc/{newest}/limits"));
            assert!(limit.trim().parse::<u32>().unwrap() > 4000, "{process} can open {limit} files");
        }
    };
    tokio::join!(prepare(shards[0], "shard-1"), prepare(shards[1], "shard-2"));
}

async fn assert_unreadable_key_is_refused(proxy: &Machine) {
    let create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=meet.test -keyout /etc/a.key -out /etc/a.pem";
    let init = "roompin-proxy init meet.test 10.0.0.11 --certificate /etc/a.pem --key /etc/a.key";

    let error = proxy.try_run(&format!("{create}\n{init}")).await.unwrap_err();
    assert!(error.contains("cannot read /etc/a.key"), "{error}");
    assert_eq!(proxy.run("ls /etc/roompin").await, "");
}

/// Boots a machine, and installs the package. The first machine has the public address.
async fn proxy_machine(number: u8, internet: &Internet) -> Machine {
    let machine = Machine::boot(&format!("proxy-{number}"), &format!("10.0.0.{number}")).await;
    if number == 1 {
        machine.run(&format!("ip address add {PUBLIC_ADDRESS}/24 dev eth0")).await;
    }
    trust_authority(&machine, internet).await;
    machine.run(&format!("cd /packages\n{}", blocks("install"))).await;
    machine
}

/// Lets a machine reach the domain and the certificate authority.
async fn trust_authority(machine: &Machine, internet: &Internet) {
    machine.run(&format!("ip route add default via 10.0.0.254; echo {PUBLIC_ADDRESS} meet.test >>/etc/hosts")).await;
    machine.write("/usr/local/share/ca-certificates/pebble.crt", internet.trusted_certificates()).await;
    machine.run("cat /usr/local/share/ca-certificates/pebble.crt >>/etc/ssl/certs/ca-certificates.crt").await;
}

/// Replaces sections of the configuration with those of the named blocks.
async fn configure(proxy: &Machine, changes: &[&str]) {
    let text = proxy.run("cat /etc/roompin/roompin.yaml").await;
    let mut configuration: Map<String, Value> = serde_saphyr::from_str(&text).unwrap();
    configuration.extend(changes.iter().flat_map(|name| sections(name)));
    write_configuration(proxy, Value::Object(configuration)).await;
}

async fn write_configuration(proxy: &Machine, mut configuration: Value) {
    if let Some(acme) = configuration.pointer_mut("/tls/acme") {
        acme["directory"] = json!(Internet::directory());
    }
    proxy.write("/etc/roompin/roompin.yaml", &configuration.to_string()).await;
}

/// Waits until the guide's request succeeds, which requires a trusted certificate.
async fn verify(proxy: &Machine) {
    let response = poll_until("https", async || proxy.try_run(&blocks("verify")).await, Result::is_ok).await.unwrap();
    assert!(response.to_lowercase().contains("x-jitsi-shard: shard-"), "{response}");

    // The last meeting check may have run while Prosody was restarting.
    let shards = async || proxy.run("roompin-proxy ctl shards").await;
    poll_until("both shards pass", shards, |table| table.matches("no problem found").count() == 2).await;
}

/// Starts conferences of two WebSocket clients and one BOSH client until both shards have one.
async fn conferences() -> Vec<(String, Conference)> {
    let mut conferences: Vec<(String, Conference)> = Vec::new();
    while conferences.iter().all(|(shard, _)| *shard == conferences[0].0) {
        assert!(conferences.len() < 24, "all rooms are on one shard");
        let conference = Conference::with_participants(BASE, "guide", 2, 1).await;
        conferences.push((conference.together().await, conference));
    }
    conferences
}

/// Asserts that the certificate is replaced after `renew`, and that no participant is disconnected.
async fn assert_renewal_disconnects_nobody(internet: &Internet, renew: impl Future<Output = ()>) {
    let conferences = conferences().await;
    let first = internet.certificate().await.unwrap();
    renew.await;
    until("a new certificate", async || internet.certificate().await.is_some_and(|new| new != first)).await;
    for (shard, mut conference) in conferences {
        conference.join_and_wait(Transport::WebSocket, Some(Spelling::Twice)).await;
        assert_eq!(conference.together().await, shard);
        conference.exchange_messages("renewed").await;
        conference.assert_undisturbed();
    }
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn proxy_obtains_and_renews_its_certificate_during_conferences() {
    isolated_as_root(async {
        let internet = Internet::start(SHORT_LIFETIME).await;
        let (proxy, first, second) = tokio::join!(proxy_machine(1, &internet), shard(1), shard(2));
        initialise(&proxy, [&first, &second]).await;
        configure(&proxy, &[]).await;
        proxy.run(&blocks("start")).await;
        verify(&proxy).await;
        let status = proxy.run(&blocks("status")).await;
        assert!(status.contains("shard-2  ready  ok         ok") && status.contains("would survive"), "{status}");
        let shards = async || proxy.run("roompin-proxy ctl shards").await;
        poll_until("the shard modules", shards, |table| table.matches("  connected").count() == 2).await;
        assert_renewal_disconnects_nobody(&internet, async {}).await;

        for (name, shard) in [("shard-1", &first), ("shard-2", &second)] {
            shard.run(&format!("grep '^{CLIENT_ADDRESS} .*POST /http-bind' /var/log/nginx/access.log")).await;
            let mut bridge = Tunnel::open(RELAY.parse().unwrap(), &format!("/colibri-ws/{name}/a/b")).await;
            assert_eq!(bridge.shard_name().await, name);
        }
        let redirect = proxy.run("curl --silent --write-out '%{redirect_url}' --output /dev/null meet.test/a").await;
        assert_eq!(redirect, "https://meet.test/a");
        let logs = async || proxy.run(&blocks("logs")).await;
        poll_until("the bridge's access log line", logs, |logs| logs.contains("/colibri-ws/")).await;

        // The second shard also stands in for the shard of the second Jitsi.
        second.run("ip address add 10.0.0.13/24 dev eth0").await;
        configure(&proxy, &["routes"]).await;
        // That shard serves no meetings for the second domain.
        let commands = blocks("second instance").replace("jitsi: { domain: meet.example.net }\n", "");
        proxy.run(&format!("{commands}\nsystemctl reload roompin-proxy")).await;
        let get = "curl --silent --include --insecure https://localhost/a --header Host:";
        let page = proxy.run(&format!("{get}meet.example.net")).await;
        assert!(page.contains("shard-3") && page.contains("Jitsi Meet on shard-2"), "{page}");
        assert!(proxy.run(&format!("{get}www.example.org")).await.contains("https://meet.test/a"));
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn certbot_behind_a_route_renews_the_certificate_during_conferences() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let (proxy, first, second) = tokio::join!(proxy_machine(1, &internet), shard(1), shard(2));
        assert_unreadable_key_is_refused(&proxy).await;
        initialise(&proxy, [&first, &second]).await;
        proxy.write("/etc/letsencrypt/cli.ini", &format!("server = {}\n", Internet::directory())).await;
        configure(&proxy, &["certbot configuration"]).await;
        proxy.run(&blocks("certbot")).await;
        verify(&proxy).await;
        let renew = async { _ = proxy.run("certbot renew --force-renewal --no-random-sleep-on-renew").await };
        assert_renewal_disconnects_nobody(&internet, renew).await;
        assert_eq!(proxy.run("stat --format '%a %U:%G' /etc/roompin/meet.test.pem").await, "640 root:roompin\n");
    })
    .await;
}

/// Requests the TURN server from Prosody, and returns its address with the user name and password.
async fn advertised_turn_server() -> anyhow::Result<[String; 4]> {
    let mut session = Session::log_in(Transport::Bosh, &format!("{BASE}/http-bind?room=a"), None).await?;
    let response = session.send_iq("get", DOMAIN, "<services xmlns='urn:xmpp:extdisco:2' type='turns'/>").await?;
    let service = response.child("services").and_then(|services| services.child("service")).unwrap();
    Ok(["host", "port", "username", "password"].map(|name| service.attribute(name).unwrap().to_owned()))
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn credentials_from_prosody_reach_the_media_router_through_port_443() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let (proxy, first, second) = tokio::join!(proxy_machine(1, &internet), shard(1), shard(2));
        let example = |name| example(name).replace("meet.example.org", DOMAIN);
        initialise(&proxy, [&first, &second]).await;
        configure(&proxy, &[]).await;
        proxy.run(&blocks("start")).await;
        // The guide adds to the file that `init` wrote, so the site keeps its room key.
        let configuration = example("roompin.yaml") + "rooms: {key_file: room.key}\n";
        write_configuration(&proxy, serde_saphyr::from_str(&configuration).unwrap()).await;
        let output = proxy.run(&blocks("turn")).await;
        let secret = output.lines().find_map(|line| line.strip_prefix("static-auth-secret=")).unwrap();
        for shard in [&first, &second] {
            shard.write("/root/entry", &example("prosody.cfg.lua").replace("SECRET", secret)).await;
            shard.run(&format!("sed -i '/^external_services/r /root/entry' {PROSODY_SITE}")).await;
            shard.run("systemctl restart prosody").await;
        }
        verify(&proxy).await;

        let server = poll_until("Prosody", advertised_turn_server, Result::is_ok).await;
        let [host, port, username, password] = server.unwrap();
        assert_eq!([host, port], [DOMAIN, "443"]);
        let address = format!("{PUBLIC_ADDRESS}:443").parse().unwrap();
        let turn = tokio::sync::Mutex::new(TurnClient::allocate(address, &username, &password).await.unwrap());
        let flow = r#"curl --silent localhost:9090/metrics | grep '^roompin_media_flows{bridge="shard-\?2",state="asking"} 1'"#;
        // No bridge responds, so the flow expires unless the request is repeated.
        let find_flow = async || {
            turn.lock().await.send("192.0.2.1:10000".parse().unwrap(), &request("shard2+1f9c:tOQd")).await.unwrap();
            proxy.try_run(flow).await
        };
        poll_until("a flow", find_flow, Result::is_ok).await.unwrap();

        // The rule is loaded with coturn, and survives the flush in Debian's /etc/nftables.conf.
        proxy.run("nft list table inet roompin_turn; systemctl start nftables; nft list table inet roompin_turn").await;
    })
    .await;
}

async fn holds_address(proxy: &Machine) -> bool {
    proxy.run("ip address show dev eth0").await.contains(PUBLIC_ADDRESS)
}

/// Requests each room at the public address, and returns its shard.
async fn shards_of_rooms() -> Option<BTreeMap<u8, String>> {
    let mut shards = BTreeMap::new();
    for room in 0..20 {
        let response = client().get(format!("{BASE}/http-bind?room={room}")).send().await.ok()?;
        let response = response.error_for_status().ok()?;
        shards.insert(room, response.headers()["x-jitsi-shard"].to_str().unwrap().to_owned());
    }
    Some(shards)
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn keepalived_moves_the_address_and_rooms_keep_their_shards() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let (first, second, shards) = tokio::join!(proxy_machine(1, &internet), proxy_machine(2, &internet), async {
            tokio::join!(shard(1), shard(2))
        });
        initialise(&first, [&shards.0, &shards.1]).await;
        configure(&first, &[]).await;
        first.run(&blocks("start")).await;
        verify(&first).await;

        first.run(&blocks("keys")).await;
        let keys = first.run("tar --create --absolute-names /etc/roompin/* | base64").await;
        second.run(&format!("base64 --decode <<<'{keys}' | tar --extract --absolute-names")).await;
        first.run(&format!("ip address delete {PUBLIC_ADDRESS}/24 dev eth0")).await;
        for proxy in [&first, &second] {
            configure(proxy, &["cluster configuration"]).await;
            proxy.run(&blocks("keepalived")).await;
            until("the first machine holds the address", async || holds_address(&first).await).await;
        }
        // The second proxy gets its certificate although the challenge goes to the first.
        let own = "curl --silent --resolve meet.test:443:127.0.0.1 https://meet.test/";
        poll_until("the second certificate", async || second.try_run(own).await, Result::is_ok).await.unwrap();

        // Rooms that an operator has moved show that the pins are shared, because hashing would not find them.
        let mut rooms = poll_until("the rooms", shards_of_rooms, Option::is_some).await.unwrap();
        for (room, shard) in rooms.iter_mut().take(5) {
            *shard = if shard == "shard-1" { "shard-2" } else { "shard-1" }.to_owned();
            first.run(&format!("roompin-proxy ctl pin {room} {shard}")).await;
        }
        let stop = "systemctl stop roompin-proxy";
        let hang = "systemctl kill --signal STOP roompin-proxy";
        for (active, standby, failure) in [(&first, &second, stop), (&second, &first, hang)] {
            standby.run("systemctl start roompin-proxy; systemctl restart coturn").await;
            assert!(holds_address(active).await && !holds_address(standby).await);
            active.run(failure).await;
            until("the address moves", async || holds_address(standby).await && !holds_address(active).await).await;
            assert_eq!(poll_until("the rooms", shards_of_rooms, Option::is_some).await.unwrap(), rooms, "{failure}");

            let sockets = format!("ss --no-header --listening --udp src {PUBLIC_ADDRESS}:3478");
            until("coturn listens on the address", async || !standby.run(&sockets).await.is_empty()).await;
        }
    })
    .await;
}
