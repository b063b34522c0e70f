//! Runs the generated parts of the TURN server with the real programs: coturn, its test client, the shell and the
//! proxy's configuration parser.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    process::Stdio,
    time::Duration,
};

use controller_api::Jitsi;
use controller_objects::{
    build::{self, JitsiInput, JitsiSecrets, Kinds, Object},
    validate::{self, Defaults},
};
use k8s_openapi::api::core::v1::Container;
use rand::{SeedableRng, rngs::StdRng};
use testkit::{Port, Process, eventually};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream, UdpSocket},
    process::{Child, Command},
    time::timeout,
};

use crate::deploy::parse;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const SECRET: &str = "SharedWithProsody1";

fn built(kind: &str, name: &str) -> Object {
    let jitsi: Jitsi = serde_saphyr::from_str(include_str!("../data/turn.yaml")).unwrap();
    let model = validate::jitsi(&jitsi, &Defaults::default(), None).unwrap();
    let secrets = JitsiSecrets::generate(&mut StdRng::seed_from_u64(1));
    let objects = build::jitsi(JitsiInput { model: &model, secrets: &secrets, kinds: Kinds::default() });
    objects.all().into_iter().find(|object| object.kind() == kind && object.name() == name).unwrap().clone()
}

fn coturn_container() -> Container {
    built("Deployment", "meet-media").pod_template().unwrap().spec.as_ref().unwrap().containers[1].clone()
}

/// Returns a container's command with a port of the test in place of the pod's port, in decimal and in hexadecimal.
fn with_port(words: &[String], pod_port: u16, port: u16) -> Command {
    let replace = |word: &String| {
        word.replace(&format!("={pod_port}"), &format!("={port}"))
            .replace(&format!(":{pod_port:04X} "), &format!(":{port:04X} "))
    };
    let mut command = Command::new(&words[0]);
    command.args(words[1..].iter().map(replace)).kill_on_drop(true);
    command
}

/// Starts coturn's test client with `peer` as its destination. Like the router, the function forwards the client's
/// connections to coturn after a PROXY protocol header.
async fn client(coturn: SocketAddr, peer: &str, peer_port: u16) -> Child {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut client, source)) = listener.accept().await {
            let addresses = [127, 0, 0, 1, 127, 0, 0, 1];
            let ports = [source.port().to_be_bytes(), port.to_be_bytes()].concat();
            let header = [&b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c"[..], &addresses, &ports].concat();
            tokio::spawn(async move {
                let mut server = TcpStream::connect(coturn).await?;
                server.write_all(&header).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    let arguments = format!("-t -c -n 50 -u test -W {SECRET} -e {peer} -r {peer_port} -p {port} 127.0.0.1");
    let mut command = Command::new("turnutils_uclient");
    command.args(arguments.split(' ')).stdout(Stdio::piped()).kill_on_drop(true);
    command.spawn().expect("turnutils_uclient is missing; run `make test-tools`")
}

#[tokio::test]
async fn coturn_relays_only_to_its_own_pod_and_restarts_until_sigterm() {
    let (container, directory, port) = (coturn_container(), tempfile::tempdir().unwrap(), Port::reserve());
    let address = port.address();
    let mut start = with_port(&[container.command.unwrap(), container.args.unwrap()].concat(), 3479, address.port());
    start.current_dir(directory.path());
    let without_secret = start.env("TURN_CREDENTIALS", "").output().await.unwrap();
    assert!(String::from_utf8_lossy(&without_secret.stderr).contains("TURN_CREDENTIALS: must not be empty"));

    let probe = container.startup_probe.unwrap().exec.unwrap().command.unwrap();
    let is_listening = async || with_port(&probe, 3479, address.port()).status().await.unwrap().success();
    assert!(!is_listening().await);
    start.env("TURN_CREDENTIALS", SECRET);
    // Killing the container's shell would leave coturn running.
    let mut coturn = Process::start("coturn", directory, start.into_std()).terminate_on_drop();
    eventually("the startup probe succeeds", WAIT_TIMEOUT, async || is_listening().await).await;

    let router = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let _allowed = client(address, "192.0.2.1", router.local_addr().unwrap().port()).await;
    timeout(WAIT_TIMEOUT, router.recv(&mut [0; 2048])).await.unwrap().unwrap();

    let other = UdpSocket::bind("127.0.0.2:0").await.unwrap();
    let denied = client(address, "127.0.0.2", other.local_addr().unwrap().port()).await;
    let output = timeout(WAIT_TIMEOUT, denied.wait_with_output()).await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("error 403"), "{output:?}");

    let pid = || fs::read_to_string(coturn.directory().join("turnserver.pid")).ok().filter(|pid| pid.ends_with('\n'));
    eventually("coturn has written its process ID", WAIT_TIMEOUT, async || pid().is_some()).await;
    let crashed = pid().unwrap();
    assert!(Command::new("/bin/sh").args(["-c", &format!("kill -KILL {crashed}")]).status().await.unwrap().success());
    let has_restarted = async || pid().is_some_and(|pid| pid != crashed) && is_listening().await;
    eventually("coturn has restarted", WAIT_TIMEOUT, has_restarted).await;

    coturn.terminate().await;
    eventually("coturn has exited", WAIT_TIMEOUT, async || !is_listening().await).await;
}

#[tokio::test]
async fn pre_stop_hook_waits_until_the_router_has_exited() {
    let mut words = coturn_container().lifecycle.unwrap().pre_stop.unwrap().exec.unwrap().command.unwrap();
    words[2].insert_str(0, "sleep() { echo poll; }\n");
    let port = Port::reserve();
    let router = TcpListener::bind(port.address()).await.unwrap();
    let mut hook = with_port(&words, 9090, port.address().port()).stdout(Stdio::piped()).spawn().unwrap();
    let mut polls = BufReader::new(hook.stdout.take().unwrap()).lines();
    for _ in 0..6 {
        let poll = timeout(WAIT_TIMEOUT, polls.next_line()).await.unwrap().unwrap();
        assert!(poll.is_some(), "the hook ended while the router was running");
    }
    drop(router);
    assert!(timeout(WAIT_TIMEOUT, hook.wait()).await.unwrap().unwrap().success());
}

#[test]
fn proxy_parses_the_configuration_of_a_router_with_turn() {
    let directory = tempfile::tempdir().unwrap();
    let mount = directory.path().join("turn");
    fs::create_dir(&mount).unwrap();
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=turn.example.org \
                   -addext subjectAltName=DNS:turn.example.org -keyout tls.key -out tls.crt";
    let output = std::process::Command::new("openssl").args(request.split(' ')).current_dir(mount).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let config = built("ConfigMap", "meet-media-config").document();
    parse(config["data"]["roompin.yaml"].as_str().unwrap(), directory.path());
}
