//! A real Prometheus with the shipped rules, `ctl status`, the URL for uptime monitors and the mail alarm must agree:
//! maintenance raises no critical alarm, and an outage does until it ends.

use std::{fs, time::Duration};

use futures_util::future::join_all;
use testkit::{Prometheus, http_status, repository::file};
use tokio::{process::Command, time::sleep};

use super::{
    run,
    shard::{OPEN, Shards},
    until_status,
};
use crate::{
    support::{TestProxy, cluster::TestCluster, poll_until, proxy::rooms, shards::named, until},
    upgrade::upgrades::Upgrades,
};

/// Two shards with the module, behind two replicas.
struct Site {
    job: String,
    shards: Shards,
    cluster: TestCluster,
}

#[derive(Clone, Copy, Debug)]
enum Outage {
    Proxies,
    Prosody,
    Jicofo,
    Bridges,
    AllDrained,
    FullTableOnOneReplica,
    ReplicasApart,
}

impl Site {
    async fn start(job: String) -> Self {
        let mut site = Self { job, shards: Shards::start(OPEN, OPEN).await, cluster: TestCluster::with(Vec::new()) };
        let sections = site.sections(2);

        site.cluster.start_replicas(2, |_, config| (config.shards, config.probes) = (sections.clone(), "")).await;
        site
    }

    fn sections(&self, shards: usize) -> String {
        let list = named(&[("a", self.shards.0.address()), ("b", self.shards.1.address())][..shards]);
        let key = self.shards.0.prosody.key_file().display();
        format!(
            "{list}jitsi: {{domain: meet.example}}\nshard_module: {{key_file: {key}}}\nsnapshot: {{path: pins}}\n\
             upgrade: {{socket: upgrade.sock}}\n"
        )
    }

    fn configuration(&self, replica: usize, shards: usize) -> String {
        let mut config = self.cluster.replica_config(self.cluster.mesh_addresses());
        (config.shards, config.probes) = (self.sections(shards), "");
        self.cluster.render_config(self.cluster.replicas[replica].mesh, &config)
    }

    fn proxy(&mut self, replica: usize) -> &mut TestProxy {
        &mut self.cluster.replicas[replica].proxy
    }

    async fn ctl(&self, command: &str) {
        let (code, output) = run(self.cluster.proxy(0), &format!("ctl {command}")).await;
        assert_eq!(code, 0, "{command}: {output}");
    }

    async fn reload_all(&self, configuration: impl Fn(usize) -> String) {
        for replica in 0..2 {
            assert!(self.cluster.proxy(replica).reload(&configuration(replica)).await);
        }
    }

    fn critical_alerts(&self, more: &str) -> String {
        format!(r#"ALERTS{{job="{}", severity="critical", {more}}}"#, self.job)
    }

    async fn url_status(&self) -> Option<u16> {
        http_status(&format!("{}/roompin:health", self.cluster.proxy(0).base())).await
    }

    /// Waits until the first replica shows `text`, and nothing is critical or about to fire.
    async fn expect_calm(&self, prometheus: &Prometheus, text: &str) {
        let proxy = self.cluster.proxy(0);
        poll_until(text, async || run(proxy, "ctl status").await, |(code, output)| *code < 2 && output.contains(text))
            .await;

        // Let Prometheus scrape this state, and evaluate its rules.
        sleep(Duration::from_secs(4)).await;
        let alerts = async || prometheus.query(&self.critical_alerts("")).await;
        poll_until(text, alerts, |alerts| alerts.as_ref().is_ok_and(Vec::is_empty)).await.unwrap();
        until(text, async || self.url_status().await == Some(200)).await;
    }

    /// Lets the mail alarm check twice, which confirms a change. Returns the mails that it has sent.
    async fn mail(&self) -> String {
        let proxy = self.cluster.proxy(0);
        let directory = proxy.file("alarm");
        if fs::create_dir(&directory).is_ok() {
            // This stands in for `sendmail`, and prints the mail.
            let write = "printf '#!/bin/sh\\ncat\\n' >sendmail && chmod +x sendmail";
            assert!(Command::new("sh").args(["-c", write]).current_dir(&directory).status().await.unwrap().success());
        }

        let mut command = Command::new(file("deploy/debian/roompin-alarm"));
        command
            .args(["check", "admin@example.org", env!("CARGO_BIN_EXE_roompin-proxy"), "ctl"])
            .env("ROOMPIN_ADMIN", proxy.admin().to_string())
            .env("STATE_DIRECTORY", &directory)
            .env("PATH", format!("{}:/usr/bin:/bin", directory.display()));

        let outputs = [command.output().await.unwrap(), command.output().await.unwrap()];
        String::from_utf8(outputs.map(|output| [output.stdout, output.stderr].concat()).concat()).unwrap()
    }

    /// Starts or ends an outage.
    async fn set(&mut self, outage: Outage, is_on: bool) {
        let fault = |name| if is_on { name } else { "" };
        let Shards(a, b) = &mut self.shards;

        match outage {
            Outage::Proxies if is_on => (0..2).for_each(|replica| self.proxy(replica).process.kill()),
            Outage::Proxies => {
                (0..2).for_each(|replica| self.proxy(replica).process.restart());
                self.cluster.ready().await;
            }
            Outage::Prosody if is_on => [a, b].into_iter().for_each(|it| it.prosody.process.kill()),
            Outage::Prosody => [a, b].into_iter().for_each(|it| it.prosody.process.restart()),
            Outage::Jicofo => [a, b].into_iter().for_each(|it| it.set_fault(fault("jicofo-stopped"))),
            Outage::Bridges => [a, b].into_iter().for_each(|it| it.set_fault(fault("bridge-stopped"))),
            Outage::AllDrained => {
                for shard in ["a", "b"] {
                    self.ctl(&format!("{} {shard}", if is_on { "drain" } else { "ready" })).await;
                }
            }
            Outage::FullTableOnOneReplica => {
                self.cluster.proxy(1).visit("standup").await;
                let limit = fault("rooms: {max_pins: 1}\n");
                assert!(self.cluster.proxy(1).reload(&(self.configuration(1, 2) + limit)).await);
            }
            Outage::ReplicasApart => {
                let is_kept = |line: &&str| !is_on || !line.starts_with("cluster:");
                let text = self.configuration(1, 2).lines().filter(is_kept).collect::<Vec<_>>().join("\n");
                self.proxy(1).write(&text);
                self.proxy(1).restart().await;
            }
        }
    }
}

async fn outage_alarms_until_it_ends(site: &mut Site, outage: Outage, prometheus: &Prometheus) {
    let (alert, code, url, text) = match outage {
        Outage::Proxies => ("RoompinAllReplicasGone", 69, None, "is the proxy running"),
        Outage::Prosody | Outage::AllDrained => ("RoompinNoShardReady", 2, Some(503), "no shard accepts new rooms"),
        Outage::Jicofo | Outage::Bridges => ("RoompinFindings", 2, Some(503), "no meeting can start"),
        Outage::FullTableOnOneReplica => {
            ("RoompinTableFull", 2, Some(503), "or lower rooms.ttl.\n          Reported by")
        }
        Outage::ReplicasApart => ("RoompinReplicasApart", 2, Some(503), "so rooms split"),
    };
    site.expect_calm(prometheus, "Healthy").await;
    assert!(site.mail().await.contains(": healthy\n"), "{outage:?}");
    site.set(outage, true).await;

    let firing = site.critical_alerts(&format!(r#"alertname="{alert}", alertstate="firing""#));
    prometheus.until(alert, &firing).await;
    until_status(site.cluster.proxy(0), code, text).await;
    assert_eq!(site.url_status().await, url, "{outage:?}");
    let mail = site.mail().await;
    assert!(mail.contains(text), "{outage:?}: {mail}");
    assert_eq!(site.mail().await, "", "{outage:?}");
    assert!(!prometheus.series(&firing).await.unwrap().is_empty(), "{outage:?}");

    site.set(outage, false).await;
    site.expect_calm(prometheus, "2 of 2 shards ready").await;
    assert!(site.mail().await.contains("shards ready"), "{outage:?}");
}

/// Follows the procedures of `operations.md` that concern shards and rooms.
async fn maintain_shards(site: &mut Site, prometheus: &Prometheus) {
    site.cluster.proxy(0).visit_all(&rooms("room", 30)).await;
    for (command, text) in [
        ("move standup b", "Healthy"),
        ("unpin standup", "Healthy"),
        ("weight a 0", "ctl weight a configured"),
        ("weight a configured", "Healthy"),
        ("evacuate a", "ctl ready a"),
        ("down a", "the shard is down"),
        ("drain a", "the shard is draining"),
    ] {
        site.ctl(command).await;
        site.expect_calm(prometheus, text).await;
    }

    site.shards.0.prosody.process.kill();
    site.expect_calm(prometheus, "INFO      a: the shard is down").await;

    // The Debian guide reboots a machine without draining its shard.
    site.ctl("ready a").await;
    site.expect_calm(prometheus, "WARNING   a: the shard is down").await;

    // A standing warning must not hide the next one.
    assert!(site.mail().await.contains("the shard is down"));
    assert!(!site.cluster.proxy(1).reload("nonsense: 1\n").await);
    site.expect_calm(prometheus, "the last reload was refused").await;
    assert!(site.mail().await.contains("the last reload was refused"));

    site.shards.0.prosody.process.restart();
    site.expect_calm(prometheus, "2 of 2 shards ready").await;

    site.ctl("down b").await;
    site.reload_all(|replica| site.configuration(replica, 1)).await;
    site.expect_calm(prometheus, "1 of ").await;
    site.reload_all(|replica| site.configuration(replica, 2)).await;
    site.ctl("ready b").await;
    site.expect_calm(prometheus, "2 of 2 shards ready").await;
}

/// Follows the procedures of `operations.md` that concern the proxies. A backup only reads files.
async fn maintain_proxies(site: &mut Site, prometheus: &Prometheus) {
    assert!(!site.cluster.proxy(1).reload("nonsense: 1\n").await);
    site.expect_calm(prometheus, "the last reload was refused").await;

    let [old, new] = ["key", "new"].map(|name| site.cluster.key(name).display().to_string());
    for (first, second) in [(&old, &new), (&new, &old), (&old, &new)] {
        let keys = format!("{first}\", previous_key_file: \"{second}");
        site.reload_all(|replica| site.configuration(replica, 2).replace(&old, &keys)).await;
        site.expect_calm(prometheus, "Healthy").await;
    }

    site.proxy(1).process.terminate().await;
    site.expect_calm(prometheus, "1 replica").await;
    site.proxy(1).restart().await;
    site.expect_calm(prometheus, "2 replicas").await;

    // A reboot of the only proxy, or a new rooms.key_file, stops all replicas.
    site.set(Outage::Proxies, true).await;
    sleep(Duration::from_secs(70)).await;
    site.set(Outage::Proxies, false).await;
    site.expect_calm(prometheus, "2 replicas").await;

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(site.cluster.proxy(1)).await;
    site.expect_calm(prometheus, "Healthy").await;
}

#[tokio::test]
#[ignore = "needs Prometheus, Prosody and nginx: make test-all"]
async fn outages_raise_every_critical_alarm_and_maintenance_raises_none() {
    use Outage::*;
    let outages = [Proxies, Prosody, Jicofo, Bridges, AllDrained, FullTableOnOneReplica, ReplicasApart];

    // Each outage has a site of its own, so that the alerts' two minutes pass only once.
    let jobs = outages.iter().map(|outage| format!("{outage:?}")).chain(["shards".into(), "replicas".into()]);
    let mut sites = join_all(jobs.map(Site::start)).await;
    let targets: Vec<_> = sites.iter().map(|site| [0, 1].map(|replica| site.cluster.proxy(replica).admin())).collect();
    let jobs: Vec<_> = sites.iter().zip(&targets).map(|(site, targets)| (site.job.as_str(), &targets[..])).collect();
    let prometheus = Prometheus::start(&jobs).await;

    let [failing @ .., shards, replicas] = &mut sites[..] else { unreachable!() };
    tokio::join!(
        join_all(failing.iter_mut().zip(outages).map(|(site, outage)| outage_alarms_until_it_ends(
            site,
            outage,
            &prometheus
        ))),
        maintain_shards(shards, &prometheus),
        maintain_proxies(replicas, &prometheus),
    );

    for site in [shards, replicas] {
        let fired = format!("max_over_time({}[1h])", site.critical_alerts(r#"alertstate="firing""#));
        assert_eq!(prometheus.query(&fired).await, Ok(Vec::new()));
    }
}
