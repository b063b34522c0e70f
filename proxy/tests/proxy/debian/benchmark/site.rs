//! A proxy and two shards as `init` and `setup` configure them, and the resources that they use.

use std::{
    collections::BTreeMap,
    env, fs, thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};

use crate::{
    debian::machine::{BRIDGE, Machine},
    media::namespace::shell,
    support::until,
};

pub(super) const PROXY_ADDRESS: &str = "10.0.0.1:8080";
/// The clients take the place of a load balancer that terminates their TLS.
const CLIENT_ADDRESS: &str = "10.0.0.254";
/// Directories in Jitsi's `/usr/share`, and the files that the shards need from them.
const JITSI_FILES: [(&str, &str); 3] = [
    ("jitsi-meet-web-config", "jitsi-meet.example"),
    ("jitsi-meet/prosody-plugins", "mod_auth_jitsi-anonymous.lua"),
    ("jitsi-meet/prosody-plugins", "mod_jitsi_session.lua"),
];
const NGINX: &str = "^nginx: worker";
const PROSODY: &str = "bin/prosody";
/// The unit of the CPU times in `/proc`.
const TICK: Duration = Duration::from_millis(10);
const THROTTLE_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct Site {
    proxy: Machine,
    /// `shard-1`.
    pub(super) source: Machine,
    /// `shard-2`.
    destination: Machine,
}

/// The counters of the proxy and the destination at one time.
pub(super) struct Usage {
    /// The CPU times of nginx, Prosody and the proxy.
    cpu: [Duration; 3],
    /// The number of connections that nginx has accepted.
    accepted: usize,
    /// nginx's latest serial number. Its connections to Prosody also take one.
    connection: usize,
}

impl Site {
    pub(super) async fn start() -> Self {
        shell(&format!(
            "mount -t tmpfs tmpfs /run
            ip link add {BRIDGE} up address 02:00:00:00:00:fe type bridge
            ip address add {CLIENT_ADDRESS}/24 dev {BRIDGE}"
        ));
        let (proxy, source, destination) = tokio::join!(proxy(), shard(1), shard(2));
        if let Ok(options) = env::var("ROOMPIN_PROSODY_OPTIONS") {
            destination.write("/etc/prosody/conf.d/own.cfg.lua", &options).await;
        }

        let init = format!("roompin-proxy init meet.test 10.0.0.11 10.0.0.12 --behind {CLIENT_ADDRESS}");
        let advice = proxy.run(&init).await;
        let key = proxy.run("cat /etc/roompin/module.key").await;

        for (shard, name) in [(&source, "shard-1"), (&destination, "shard-2")] {
            let setup = advice.lines().find(|line| line.contains(&format!("setup --name {name}"))).expect(&advice);
            shard.run(&format!("dpkg --install /packages/roompin-shard_*.deb\n{setup} <<<'{key}'")).await;
        }

        proxy.run("systemctl start roompin-proxy; roompin-proxy ctl status --wait").await;
        Self { proxy, source, destination }
    }

    pub(super) async fn ctl(&self, arguments: &str) {
        self.proxy.run(&format!("roompin-proxy ctl {arguments}")).await;
    }

    /// Limits the destination's nginx to one `divisor`th of a core, by stopping its workers in proportion to the time
    /// that they have used. The machines have no CPU controller for `CPUQuota`.
    #[expect(clippy::disallowed_methods, reason = "on its own thread, busy clients do not delay it")]
    pub(super) fn throttle_nginx(&self, divisor: u32) {
        let workers = self.destination.processes(NGINX);

        thread::spawn(move || -> Option<()> {
            let send = |signal| workers.iter().try_for_each(|id| kill_process(Pid::from_raw(*id)?, signal).ok());
            let mut before = cpu_time(&workers)?;
            loop {
                let start = Instant::now();
                thread::sleep(THROTTLE_INTERVAL);
                let after = cpu_time(&workers)?;

                if let Some(pause) = ((after - before) * divisor).checked_sub(start.elapsed()) {
                    send(Signal::STOP)?;
                    thread::sleep(pause);
                    send(Signal::CONT)?;
                }
                before = after;
            }
        });
    }

    pub(super) async fn usage(&self) -> Usage {
        let programs = [(&self.destination, NGINX), (&self.destination, PROSODY), (&self.proxy, "roompin-proxy run")];

        Usage {
            cpu: programs.map(|(machine, pattern)| cpu_time(&machine.processes(pattern)).unwrap()),
            connection: self.nginx_numbers("connection").await[0],
            accepted: self.nginx_numbers("status").await[1],
        }
    }

    /// Describes the usage between two times. Stops the proxy, because nginx logs a WebSocket only when it is closed.
    pub(super) async fn finish(self, start: &Usage, end: &Usage) -> [String; 3] {
        let [nginx, prosody, proxy] = [0, 1, 2].map(|n| (end.cpu[n] - start.cpu[n]).as_secs_f64());
        let status = format!("/proc/{}/status", self.destination.processes(PROSODY)[0]);
        let memory = shell(&format!("awk '/VmHWM/ {{ printf \"%d\", $2 / 1024 }}' {status}"));

        self.proxy.run("systemctl kill --signal KILL roompin-proxy; systemctl stop roompin-proxy").await;
        until("nginx has no other connection", async || self.nginx_numbers("status").await[0] == 1).await;

        let log = self.destination.run("cat /var/log/nginx/handshakes.log").await;
        let requests = log.lines().filter_map(|line| line.split_once(' '));
        let mut handshakes: BTreeMap<usize, _> = requests.map(|(id, flag)| (id.parse().unwrap(), flag)).collect();
        handshakes.retain(|id, _| (start.connection..end.connection).contains(id));
        let resumed = handshakes.values().filter(|flag| **flag == "r").count();
        let full = handshakes.len() - resumed;
        let unused = (end.accepted - start.accepted).saturating_sub(handshakes.len());

        [
            format!("CPU time: nginx {nginx:.1} s, Prosody {prosody:.1} s, proxy {proxy:.1} s"),
            format!("peak memory of Prosody: {memory} MiB"),
            format!("TLS handshakes: {full} full, {resumed} resumed, and {unused} connections without a request"),
        ]
    }

    async fn nginx_numbers(&self, page: &str) -> Vec<usize> {
        let text = self.destination.run(&format!("curl --fail --insecure https://localhost/{page}")).await;
        text.split_whitespace().filter_map(|word| word.parse().ok()).collect()
    }
}

async fn proxy() -> Machine {
    let program = env::var("ROOMPIN_PROXY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_roompin-proxy").into());
    let machine = Machine::boot("proxy", "10.0.0.1").await;

    machine.run("dpkg --install /packages/roompin_*.deb").await;
    machine.upload(&program, "/usr/bin/roompin-proxy");
    machine
}

async fn shard(number: u8) -> Machine {
    let jitsi = env::var("JITSI").expect("JITSI names the directory with Jitsi's unpacked packages");
    let machine = Machine::boot(&format!("shard-{number}"), &format!("10.0.0.1{number}")).await;

    for (directory, name) in JITSI_FILES {
        machine.upload(&format!("{jitsi}/usr/share/{directory}/{name}"), &format!("/root/{name}"));
    }
    machine.run("/source/proxy/tests/proxy/debian/benchmark/install").await;
    machine
}

/// Returns the processes' total user and system time, or `None` if one of them has exited.
fn cpu_time(processes: &[i32]) -> Option<Duration> {
    let mut ticks = 0;
    for id in processes {
        let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
        ticks += times.map(|time| time.parse::<u32>().unwrap()).sum::<u32>();
    }
    Some(TICK * ticks)
}
