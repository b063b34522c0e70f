//! Starts stub shards for the proxies under test.

use std::{
    env,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
};

use testkit::{Process, stub::StubShard};

use super::{READY_TIMEOUT, Shard, ShardState};

/// Starts stub shards in this process, and returns them with their entries for the proxy configuration.
pub(crate) async fn stubs(count: usize) -> anyhow::Result<(Vec<StubShard>, Vec<Shard>)> {
    let (mut stubs, mut shards) = (Vec::new(), Vec::new());
    for number in 1..=count {
        let stub = StubShard::start(&format!("shard-{number}"), (Ipv4Addr::LOCALHOST, 0).into()).await?;
        shards.push(Shard { number, address: stub.addr, state: ShardState::Ready });
        stubs.push(stub);
    }
    Ok((stubs, shards))
}

/// Starts stub shards as child processes, so that they do not share the load generator's thread. `options` are
/// further options of the `stub` command.
pub(crate) async fn stub_processes(count: usize, options: &[&str]) -> anyhow::Result<(Vec<Process>, Vec<Shard>)> {
    stub_processes_at(Ipv4Addr::LOCALHOST, count, options).await
}

/// Like [`stub_processes`], on the given address.
pub(crate) async fn stub_processes_at(
    ip: Ipv4Addr,
    count: usize,
    options: &[&str],
) -> anyhow::Result<(Vec<Process>, Vec<Shard>)> {
    let (mut processes, mut shards) = (Vec::new(), Vec::new());
    for number in 1..=count {
        let (process, address) = stub_process(&format!("shard-{number}"), (ip, 0).into(), options).await?;
        shards.push(Shard { number, address, state: ShardState::Ready });
        processes.push(process);
    }
    Ok((processes, shards))
}

/// Starts one stub shard as a child process, and returns it with its address.
pub(crate) async fn stub_process(
    name: &str,
    listen: SocketAddr,
    options: &[&str],
) -> anyhow::Result<(Process, SocketAddr)> {
    let mut command = Command::new(env::current_exe()?);
    // Omit the `X-Jitsi-Shard` header, so that every proxy under test incurs the cost of adding it.
    command.args(["stub", "--no-jitsi-header", "--feed", "--name", name, "--listen", &listen.to_string()]);
    command.args(options);

    let mut process = Process::spawn(name, command)?;
    let address = process.poll(READY_TIMEOUT, async |output| address(output)).await?;
    Ok((process, address))
}

/// Parses the address from the startup line of `roompin-loadtest stub`.
fn address(output: &str) -> Option<SocketAddr> {
    let (line, _) = output.split_once(" serves http://")?.1.split_once('\n')?;
    line.parse().ok()
}
