//! The CPU time that one replica spends on checking many shards over TLS. `loadtest/README.md` has the method.

use std::{env, fs, time::Duration};

use testkit::cpu_time;
use tokio::time::sleep;

use super::shard::{OPEN, Shards};
use crate::support::{Port, TestProxy, nginx};

const SHARDS: usize = 100;
/// At the start, the first checks of all names reach the same two shards at once.
const WARM_UP: Duration = Duration::from_secs(40);
/// A multiple of the time after which the health checks make new connections.
const DURATION: Duration = Duration::from_secs(120);

#[tokio::test]
#[ignore = "a benchmark that takes 3 minutes"]
async fn checking_many_shards() {
    let shards = Shards::start(OPEN, OPEN).await;
    let certificate = rcgen::generate_simple_self_signed(["meet.example".to_owned()]).unwrap();
    let ports = [Port::reserve(), Port::reserve()];

    let mut terminators = Vec::new();
    for (port, shard) in ports.iter().zip([&shards.0, &shards.1]) {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("tls.crt"), certificate.cert.pem()).unwrap();
        fs::write(directory.path().join("tls.key"), certificate.signing_key.serialize_pem()).unwrap();
        terminators.push(nginx(directory, port.address(), shard.address(), true).await);
    }

    let list: Vec<_> = (0..SHARDS).map(|n| format!("{{name: s{n}, address: '{}'}}", ports[n % 2].address())).collect();
    let configuration = format!(
        "shards: {{static: [{}], tls: {{ca: {}}}}}\njitsi: {{domain: meet.example}}\nshard_module: {{key_file: {}}}\n",
        list.join(", "),
        terminators[0].directory().join("tls.crt").display(),
        shards.0.prosody.key_file().display(),
    );

    let program = env::var("ROOMPIN_PROXY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_roompin-proxy").into());
    let mut proxy = TestProxy::launch_binary(program.as_ref(), &configuration);
    proxy.ready().await;
    sleep(WARM_UP).await;

    let before = cpu_time(proxy.process.id()).unwrap();
    sleep(DURATION).await;
    let used = cpu_time(proxy.process.id()).unwrap() - before;
    println!("{SHARDS} shards: {:.1} % of a core", 100.0 * used.div_duration_f64(DURATION));

    for n in 0..SHARDS {
        let shard = proxy.shard(&format!("s{n}")).await;
        assert!(shard["state"] == "ready" && shard["module"] == "connected", "{shard}");
    }
}
