//! Measures a whole site: the CPU time that the proxy and a shard's real nginx need together.
//!
//! All sites run at once and are visited in turn, so that temporary slowness of the machine affects all of them.

use std::{fs, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, ensure};
use testkit::{cpu_time, stub::application::FILES};
use tokio::{process::Command, time::sleep};

use super::{
    Bench, Options,
    alternate::until_stopped,
    result::{SiteCost, SiteRun, VersusRun},
    rows::Better,
    summary::ratio_cell,
};
use crate::{
    haproxy::{KUBERNETES, TUNED_WITH_CACHE},
    launch::{self, Fleet, Host, Proxy, Replica, Shard},
    load::{self, Pace, RequestPlan, TunnelPlan, defaults, join},
    stats::median,
    table::{Cell, Table, format_number},
};

const SHARD_TEMPLATE: &str = include_str!("../../nginx/shard.conf.in");
const JITSI_RULES: &str = include_str!("../../nginx/meet.conf");
/// The script that derives a layout's directives from `deploy/`, so this measurement needs the repository.
const LAYOUT_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/nginx/layout");
/// Number of small requests on one connection, which nginx closes after 1,000. Round trips use the same number.
const BATCH: u64 = 900;
/// Number of first visits in a round for each batch of small requests and of round trips.
const VISITS_PER_BATCH: usize = 50;
/// Time for the servers to close the last connections.
const SETTLE_TIME: Duration = Duration::from_millis(50);

/// The ratios in the table, with the indexes of the two sites.
const RATIOS: [(&str, usize, usize); 4] = [
    ("Roompin ÷ HAProxy of Jitsi's charts", 0, 1),
    ("Roompin ÷ HAProxy with its cache", 0, 2),
    ("Debian layout ÷ plain Jitsi", 4, 3),
    ("Compose layout ÷ plain Jitsi", 5, 3),
];

/// The running servers of a site.
struct Site {
    /// The shard's nginx, followed by the proxy if there is one.
    servers: Vec<Replica>,
    /// The address at which clients connect.
    target: SocketAddr,
    _fleets: Vec<Fleet>,
}

impl Site {
    /// Returns the CPU time of all servers, and that of nginx alone, in µs.
    fn cpu_us(&self) -> anyhow::Result<[f64; 2]> {
        let of = |server: &Replica| anyhow::Ok(cpu_time(server.process.id())?.as_secs_f64() * 1e6);
        Ok([self.servers.iter().map(of).sum::<anyhow::Result<_>>()?, of(&self.servers[0])?])
    }
}

impl Bench {
    /// Measures each site, with fresh processes in every round. It uses Roompin's plain build if there is one.
    pub(super) async fn sites(&mut self, options: &Options) -> anyhow::Result<Vec<SiteRun>> {
        let roompin = Some(Proxy::Roompin(options.plain.as_ref().unwrap_or(&options.proxy).clone()));
        let haproxy = |template| Some(Proxy::Haproxy(options.haproxy.clone(), template));
        let plans = [
            ("Roompin in front of nginx", "plain", roompin.clone()),
            ("HAProxy of Jitsi's charts", "plain", haproxy(KUBERNETES)),
            ("HAProxy, tuned, with its cache", "plain", haproxy(TUNED_WITH_CACHE)),
            ("Plain Jitsi: nginx alone", "plain", None),
            ("Debian layout", "debian", roompin.clone()),
            ("Compose layout", "compose", roompin),
        ];
        let (visits, certificate) = (options.visits(), self.certificate(false));
        let mut runs = plans.each_ref().map(|(name, ..)| SiteRun { name: (*name).into(), visits, rounds: Vec::new() });

        for round in 1..=self.settings.rounds {
            self.next_step(&format!("whole site, round {round} of {}", self.settings.rounds));
            let mut sites = Vec::new();
            for (name, layout, proxy) in &plans {
                sites.push(self.start_site(&options.nginx, layout, proxy.clone()).await.context(*name)?);
            }

            let batches = visits.div_ceil(VISITS_PER_BATCH);
            let pace = Pace { max: BATCH, ..until_stopped(None) };
            let visit = async |target| join::first_visit(target, &certificate).await.map(|()| 1);
            let requests = async |target| {
                let plan = RequestPlan { connections: 1, rooms: 1, http2: true, ..defaults(&[target]) };
                let plan = RequestPlan { certificate: Some(certificate.clone()), pace: pace.clone(), ..plan };
                let run = load::requests(&plan, &Arc::default()).await?;
                Ok(if run.errors == 0 { run.requests } else { 0 })
            };
            let round_trips = async |target| {
                let plan =
                    TunnelPlan { tunnels: 1, message_bytes: self.settings.message_bytes, ..TunnelPlan::new(target) };
                let plan = TunnelPlan { certificate: Some(certificate.clone()), pace: pace.clone(), ..plan };
                let run = load::tunnels(&plan, &Arc::default()).await?;
                Ok(if run.errors == 0 { run.round_trips } else { 0 })
            };

            let visit = costs(&sites, &runs, visits, visit).await.context("first visits")?;
            let request = costs(&sites, &runs, batches, requests).await.context("small requests")?;
            let round_trip = costs(&sites, &runs, batches, round_trips).await.context("round trips")?;
            for (index, (run, site)) in runs.iter_mut().zip(sites).enumerate() {
                let ([visit_us, nginx_visit_us], [request_us, _], [round_trip_us, _]) =
                    (visit[index], request[index], round_trip[index]);
                run.rounds.push(SiteCost { visit_us, nginx_visit_us, request_us, round_trip_us });
                launch::kill_all(site.servers).await?;
            }
        }
        Ok(runs.into())
    }

    /// Starts a shard's nginx with the application, and the proxy. `layout` is an argument of [`LAYOUT_SCRIPT`].
    async fn start_site(&self, nginx: &Path, layout: &str, proxy: Option<Proxy>) -> anyhow::Result<Site> {
        let (host, proxy_host) = (Host::loopback(), Host::loopback());
        let shard = Shard { address: host.admin, ..self.shards[0] };
        let ports = [shard.address, proxy_host.serve, host.peer, proxy_host.peer].map(|it| it.port().to_string());
        let is_proxy_first = layout == "plain" && proxy.is_some();
        let target = if is_proxy_first { proxy_host.secure } else { host.secure };

        let nginx = self.fleet(Proxy::Nginx(nginx.into(), SHARD_TEMPLATE), vec![host], &self.shards[..1], "")?;
        let dir = nginx.dir.path();
        fs::write(dir.join("meet.conf"), JITSI_RULES)?;
        for file in &*FILES {
            let path = dir.join("application").join(&file.path);
            path.parent().map(fs::create_dir_all).transpose()?;
            fs::write(path, &file.content)?;
        }
        let script = Command::new(LAYOUT_SCRIPT).arg(layout).args(&ports).current_dir(dir).output().await;
        let script = script.context(LAYOUT_SCRIPT)?;
        ensure!(script.status.success(), "{LAYOUT_SCRIPT}: {}", String::from_utf8_lossy(&script.stderr));
        let shard_tls = fs::read_to_string(dir.join("site.conf"))?.contains(&format!("{} ssl", shard.address));

        let mut fleets = vec![nginx];
        if let Some(proxy) = proxy {
            let config = match proxy {
                Proxy::Roompin(_) if is_proxy_first => "threads: 1\n",
                Proxy::Roompin(_) => "threads: 1\nfront: { trusted_proxies: [127.0.0.1] }\n",
                _ => "",
            };
            fleets.push(Fleet { shard_tls, ..self.fleet(proxy, vec![proxy_host], &[shard], config)? });
        }
        let mut servers = Vec::new();
        for fleet in &fleets {
            servers.extend(fleet.start_all().await?);
        }
        Ok(Site { servers, target, _fleets: fleets })
    }
}

/// Runs `load` against each site in turn, `turns` times, and returns each site's [`Site::cpu_us`] per operation. `load`
/// returns its number of operations, or 0 if one failed.
async fn costs(
    sites: &[Site],
    runs: &[SiteRun],
    turns: usize,
    load: impl AsyncFn(SocketAddr) -> anyhow::Result<u64>,
) -> anyhow::Result<Vec<[f64; 2]>> {
    let before: Vec<_> = sites.iter().map(Site::cpu_us).collect::<Result<_, _>>()?;
    let mut operations = vec![0; sites.len()];
    for index in (0..turns).flat_map(|_| 0..sites.len()) {
        let done = load(sites[index].target).await.with_context(|| runs[index].name.clone())?;
        ensure!(done > 0, "{}: an operation failed", runs[index].name);
        operations[index] += done;
    }

    sleep(SETTLE_TIME).await;
    let cost = |index: usize| {
        let after = sites[index].cpu_us()?;
        Ok([0, 1].map(|part| (after[part] - before[index][part]) / operations[index] as f64))
    };
    (0..sites.len()).map(cost).collect()
}

impl VersusRun {
    /// Builds the table of the whole sites. It has no rows if they were not measured.
    pub(crate) fn site_table(&self) -> Table {
        type Figure = fn(&SiteCost) -> f64;
        let columns: [(&str, Option<Better>, Figure); 4] = [
            ("First visits per CPU second", Some(Better::Higher), |cost| 1e6 / cost.visit_us),
            ("nginx's share, %", None, |cost| 100.0 * cost.nginx_visit_us / cost.visit_us),
            ("Small request, CPU µs", Some(Better::Lower), |cost| cost.request_us),
            ("WebSocket round trip, CPU µs", Some(Better::Lower), |cost| cost.round_trip_us),
        ];
        let visits = self.sites.first().map_or(0, |site| site.visits);
        let title = format!("Proxy and nginx together, {visits} visits");
        let mut table = Table::new([title.as_str()].into_iter().chain(columns.map(|(heading, ..)| heading)));
        let values = |site: &SiteRun, of| site.rounds.iter().map(of).collect::<Vec<f64>>();

        for site in &self.sites {
            let cells = columns.map(|(.., of)| Cell::number(format_number(median(&values(site, of)).unwrap_or(0.0))));
            table.rows.push([Cell::text(&site.name)].into_iter().chain(cells).collect());
        }
        for (label, ours, theirs) in RATIOS {
            let Some((ours, theirs)) = self.sites.get(ours).zip(self.sites.get(theirs)) else { continue };
            let cells = columns.map(|(_, better, of)| {
                better.map(|better| ratio_cell(better, &values(ours, of), &values(theirs, of))).unwrap_or_default()
            });
            table.rows.push([Cell::text(label)].into_iter().chain(cells).collect());
        }
        table
    }
}
