//! The guide's main path: a proxy on an existing server, a second machine, and the way back.

use super::{
    LONG_LIFETIME,
    internet::{BASE, CLIENT_ADDRESS, Internet, PUBLIC_ADDRESS, RELAY},
    shard,
    text::blocks,
    trust_authority, verify,
};
use crate::{
    debian::machine::Machine,
    media::namespace::{isolated_as_root, shell},
    prosody::conference::Conference,
    support::{Tunnel, until},
};

/// Does with certbot what Jitsi's script does with acme.sh, which Debian 12 lacks.
const INSTALLER: &str = "/usr/share/jitsi-meet/scripts/install-letsencrypt-cert.sh";
pub(super) const RENEW: &str = "certbot renew --force-renewal --no-random-sleep-on-renew";
const FILES: &str = "find /etc/nginx /etc/prosody /etc/jitsi -type f ! -name 'meet.test.???' | sort | xargs sha256sum";
const ACCOUNTS: &str = "/var/lib/prosody/meet%2etest/accounts";

pub(super) async fn server(number: u8, internet: &Internet) -> Machine {
    let machine = shard(number).await;
    trust_authority(&machine, internet).await;
    machine.write("/etc/letsencrypt/cli.ini", &format!("server = {}\n", Internet::directory())).await;
    machine.run(&format!("install -D /source/deploy/tests/guide/install-certificate {INSTALLER}")).await;
    machine.run("cp /packages/roompin{,-shard}_*.deb /").await;
    machine
}

/// Runs a renewal, and waits until the machine's port 443 has the new certificate.
async fn assert_renews(machine: &Machine, command: &str) {
    let stored = "openssl x509 -in /etc/jitsi/meet/meet.test.crt";
    let served = "openssl s_client -connect 127.0.0.1:443 -servername meet.test | openssl x509";

    let old = machine.run(stored).await;
    machine.run(command).await;
    let new = machine.run(stored).await;

    assert_ne!(old, new);
    until("the new certificate", async || machine.try_run(served).await.as_ref() == Ok(&new)).await;
}

/// Runs the guide's commands on the first machine, and carries the files that they copy to the second.
pub(super) async fn invite(first: &Machine, second: &Machine) {
    first.run(&format!("scp() {{ tar --create --file /root/sent \"${{@:1:$#-1}}\"; }}\n{}", blocks("invite"))).await;
    second.upload(&first.path("/root/sent"), "/root/sent");
    second.run("tar --extract --file /root/sent; [[ $(stat --format %a roompin-invitation.tgz) == 600 ]]").await;
}

async fn assert_changes_arrive(first: &Machine, second: &Machine) {
    let state = format!(
        "cd {ACCOUNTS}; stat --format '%n %U' *; cat /usr/share/jitsi-meet/logo.svg; grep -c Own /etc/prosody/conf.d/meet*
        openssl s_client -connect 127.0.0.1:443 -servername meet.test | openssl x509"
    );
    let prosody = "systemctl show --property MainPID prosody";
    let process = second.run(prosody).await;

    first.run(&format!("mv {ACCOUNTS}/{{ann,bob}}.dat; echo own >/usr/share/jitsi-meet/logo.svg")).await;
    first.run("echo '-- Own' >>/etc/prosody/conf.avail/meet.test.cfg.lua; systemctl restart prosody").await;
    assert_renews(first, RENEW).await;

    let expected = first.run(&state).await;
    until("the first machine's changes", async || second.try_run(&state).await.as_ref() == Ok(&expected)).await;

    let asks_for_restart = async || {
        let status = first.try_run("roompin-proxy ctl status").await;
        status.is_err_and(|text| text.contains("shard-2: a change waits for a restart of prosody"))
    };
    until("the request to restart", asks_for_restart).await;
    assert_eq!(second.run(prosody).await, process);

    second.run("systemctl restart prosody").await;
    first.run(&blocks("status")).await;
}

async fn assert_recorder_gets_both_shards(machine: &Machine) {
    let path = "/etc/jitsi/jibri/jibri.conf";
    machine.run("mkdir /etc/jitsi/jibri; systemd-run --unit jibri sleep infinity").await;
    machine.write(path, "xmpp-server-hosts = [\n  \"meet.test\"\n], flags = []").await;

    let text = machine.run(&format!("{}cat {path}", blocks("recorder"))).await;
    assert_eq!(text, "xmpp-server-hosts = [\"10.0.0.11\", \"10.0.0.12\"], flags = []\n");
}

fn assert_nginx_refuses_clients(address: &str) {
    for url in [format!("https://{address}:8443/http-bind"), format!("https://{address}:8480/")] {
        let headers = "--header 'Host: meet.test' --header 'X-Forwarded-For: 127.0.0.1'";
        let request = format!("curl --silent --http1.1 --insecure --noproxy '*' {headers} {url} || echo $?");
        assert_eq!(shell(&request).trim(), "52", "{url} must close the connection without a response");
    }
}

/// Requests twenty rooms through the public address, and returns their shards, or the status of each failure.
fn shards_of_rooms() -> String {
    let options = format!("--silent --insecure --noproxy '*' --connect-to ::{PUBLIC_ADDRESS}: --output /dev/null");
    let format = "--write-out '%{http_code}:%header{x-jitsi-shard} ' --header 'X-Forwarded-For: 192.0.2.9'";
    shell(&format!("for room in $(seq 20); do curl {options} {format} https://meet.test/http-bind?room=r$room; done"))
}

/// Holds the WebSockets of 500 participants, each of whom has one to Prosody and one to the bridge.
async fn assert_crowd_fits() {
    let mut tunnels = Vec::new();
    for number in 0..1000 {
        tunnels.push(Tunnel::open(RELAY.parse().unwrap(), &format!("/colibri-ws/shard-1/a/{number}")).await);
    }

    for tunnel in &mut tunnels {
        assert_eq!(tunnel.shard_name().await, "shard-1");
    }
}

async fn assert_dead_proxy_splits_no_room(first: &Machine, second: &Machine) {
    second.run(": >/var/log/nginx/access.log").await;
    let shards = shards_of_rooms();
    assert!(shards.contains("200:shard-1") && shards.contains("200:shard-2"), "{shards}");

    first.run("systemctl stop roompin-proxy").await;
    assert_eq!(shards_of_rooms(), shards);
    let logged = second.run("journalctl --unit roompin-proxy | grep /http-bind | tail -n 1").await;
    assert!(logged.contains(CLIENT_ADDRESS), "{logged}");
    assert!(!second.run("cat /var/log/nginx/access.log").await.contains("room=r"), "only the client's nginx logs it");

    // This path takes the most connections.
    assert_crowd_fits().await;

    second.run("systemctl stop roompin-proxy").await;
    assert_eq!(shards_of_rooms(), "502: ".repeat(20));

    for machine in [first, second] {
        machine.run("systemctl start roompin-proxy").await;
    }
    first.run(&blocks("status")).await;
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn one_server_becomes_two_and_one_again() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let (first, second) = tokio::join!(server(1, &internet), server(2, &internet));
        second.run("ip address add 203.0.113.12/24 dev eth0").await;
        first.run(&format!("ip address add {PUBLIC_ADDRESS}/24 dev eth0\n{INSTALLER} admin@example.org")).await;
        first.run(&format!("runuser -u prosody -- install -D /dev/null {ACCOUNTS}/ann.dat")).await;
        let original = first.run(FILES).await;

        first.run(&blocks("first machine")).await;
        let conference = Conference::with_participants(BASE, "guide", 2, 1).await;
        conference.together().await;
        assert_renews(&first, RENEW).await;
        assert_nginx_refuses_clients("10.0.0.11");
        first.run(&format!("grep '^{CLIENT_ADDRESS} .*POST /http-bind' /var/log/nginx/access.log")).await;

        invite(&first, &second).await;
        second.run(&blocks("join")).await;

        // The domain leads only to the first machine, which passes the second's challenge on.
        assert_renews(&second, &format!("{INSTALLER} admin@example.org")).await;
        verify(&first).await;
        for machine in [&first, &second] {
            assert!(machine.run(&blocks("status")).await.contains("would survive the loss"));
        }
        assert_nginx_refuses_clients("10.0.0.12");
        conference.exchange_messages("two machines").await;
        conference.assert_undisturbed();

        let published = format!("curl --silent --insecure --noproxy '*' https://{PUBLIC_ADDRESS}/roompin-shard/site");
        assert_eq!(shell(&format!("{published} -H 'Host: meet.test' -o /dev/null -w '%{{http_code}}'")), "403");

        assert_recorder_gets_both_shards(&second).await;

        assert_dead_proxy_splits_no_room(&first, &second).await;

        assert_changes_arrive(&first, &second).await;

        drop(second);
        assert_renews(&first, RENEW).await;

        let refusal = first.try_run("roompin-shard undo").await.unwrap_err();
        assert!(refusal.contains("setup --alone"), "{refusal}");
        first.run(&blocks("alone")).await;
        first.run("sed -i /Own/d /etc/prosody/conf.avail/meet.test.cfg.lua").await;
        first.run(&blocks("removal")).await;
        assert_eq!(first.run(FILES).await, original);
        assert_renews(&first, RENEW).await;
        Conference::with_participants(BASE, "plain", 2, 1).await.together().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn all_sites_work_while_the_operator_changes_nginx_and_breaks_the_proxy() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let machine = server(1, &internet).await;
        machine.run(&format!("ip address add {PUBLIC_ADDRESS}/24 dev eth0")).await;
        machine.run("/source/deploy/tests/guide/live-server").await;
    })
    .await;
}
