//! Generates the configuration file of a replica.

use std::{fmt::Write as _, fs, io, path::PathBuf};

use super::{Fleet, Host, Proxy, Shard};
use crate::haproxy::{self, TemplateValues};

impl Fleet {
    /// Writes a replica's configuration.
    pub(crate) fn configure(&self, number: usize) -> io::Result<PathBuf> {
        let (file, text) = match self.proxy {
            Proxy::Haproxy(_, template) => (self.file(number, "cfg"), self.haproxy(number, template)),
            Proxy::Nginx(_, template) => (self.file(number, "conf"), self.nginx(number, template)),
            Proxy::Roompin(_) => (self.file(number, "yaml"), self.roompin(number)),
        };
        fs::write(&file, text)?;
        Ok(file)
    }

    fn roompin(&self, number: usize) -> String {
        let Host { serve, secure, admin, peer, .. } = &self.hosts[number - 1];
        let dir = self.dir.path().display();
        let turn = self.turn.map_or_else(String::new, |turn| format!(", turn: \"{turn}\""));
        let mut text = match self.certificate.as_ref().map(|file| file.display()) {
            Some(file) => format!(
                "listen: [\"{serve}\", \"{secure}\"]\n\
                 tls: {{ listen: [\"{secure}\"], certificates: [{{ chain: {file}, key: {file} }}]{turn} }}\n"
            ),
            None => format!("listen: [\"{serve}\"]\n"),
        };
        text.push_str("shards:\n  static:\n");
        // Writing into a String cannot fail.
        for shard in &self.shards {
            let (name, address, state) = (shard.name(), shard.address, shard.state_name());
            let _ = writeln!(text, "    - {{ name: {name}, address: \"{address}\", state: {state} }}");
        }
        if self.shard_tls {
            text.push_str("  tls: { verify: false, sni: localhost, alpn: [http/1.1] }\n");
        }
        let token = if admin.ip().is_loopback() { String::new() } else { format!(", token_file: \"{dir}/token\"") };
        let names = if self.lists_room_names { ", room_names: true" } else { "" };
        let _ = writeln!(text, "admin: {{ address: \"{admin}\"{token}{names} }}");
        if self.peers {
            let all: Vec<_> = self.hosts.iter().map(|replica_host| format!("\"{}\"", replica_host.peer)).collect();
            let all = all.join(", ");
            let _ = writeln!(text, "cluster: {{ listen: \"{peer}\", peers: [{all}], key_file: \"{dir}/key\" }}");
        }
        let log = if self.access_log { "log: { access: requests }\n" } else { "log: { level: warn, access: off }\n" };
        if !self.extra_config.contains("snapshot:") {
            text.push_str("snapshot: off\n");
        }
        text + log + &self.extra_config.replace("@NAME@", &Self::name(number))
    }

    fn haproxy(&self, number: usize, template: &str) -> String {
        let peers: Vec<_> =
            (1..).zip(&self.hosts).map(|(number, replica_host)| (Self::name(number), replica_host.peer)).collect();
        let server =
            |shard: &Shard| (shard.name(), shard.address, format!("id {} {}", shard.haproxy_id(), self.extra_config));
        let shards: Vec<_> = self.shards.iter().map(server).collect();
        let (replica_host, socket) = (&self.hosts[number - 1], self.file(number, "sock"));
        let values = TemplateValues {
            listen: replica_host.serve,
            socket: &socket,
            peers: &peers,
            shards: &shards,
            table: self.table_size,
        };
        let mut front = format!("    bind {}\n", replica_host.serve);
        let text = haproxy::render(template, &values);
        let (before, after) = text.split_once(&front).expect("invariant: a template has one frontend");
        let (mut turn_section, secure) = (String::new(), replica_host.secure);
        match (self.certificate.as_ref().map(|file| file.display()), self.turn) {
            (Some(file), Some(turn)) => {
                turn_section = format!(
                    "\nlisten turn\n    mode tcp\n    bind {secure} ssl crt {file}\n    server coturn {turn} send-proxy-v2\n"
                );
            }
            (Some(file), None) => front += &format!("    bind {secure} ssl crt {file} alpn h2,http/1.1\n"),
            (None, _) => {}
        }
        if self.closes_idle {
            front += "    timeout http-keep-alive 10s\n";
        }
        if self.access_log {
            let target = if haproxy::has_log_ring(template) { "ring@access" } else { "stdout format raw" };
            let _ = writeln!(front, "    log {target} local0\n    option httplog");
        }
        format!("{before}{front}{after}{turn_section}")
    }

    fn nginx(&self, number: usize, template: &str) -> String {
        let Host { serve, secure, .. } = &self.hosts[number - 1];
        let lines = |line: fn(&Shard) -> String| self.shards.iter().map(line).collect::<Vec<_>>().join("\n");
        let tls = self.certificate.as_ref().map_or_else(String::new, |file| {
            format!("listen {secure} ssl http2 backlog=4096; ssl_certificate {file:?}; ssl_certificate_key {file:?};")
        });
        template
            .replace(
                "@ACCESS_LOG@",
                if self.access_log { "/dev/stdout combined buffer=32k flush=100ms" } else { "off" },
            )
            .replace("@SERVERS@", &lines(|shard| format!("server {};", shard.address)))
            .replace("@SHARD_NAMES@", &lines(|shard| format!("{} {};", shard.address, shard.name())))
            .replace("@LISTEN@", &serve.to_string())
            .replace("@READY_PATH@", haproxy::READY_PATH)
            .replace("@BUFFER@", if self.large_bodies { "256k" } else { "32k" })
            .replace("@TLS@", &tls)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{NGINX_PROXY, READY_TIMEOUT, loopback_hosts, stubs},
        *,
    };

    #[tokio::test]
    #[ignore = "needs HAProxy and nginx: make test-all"]
    async fn other_proxies_set_same_headers_as_roompin() {
        let (stubs, shards) = stubs(2).await.unwrap();
        stubs.iter().for_each(|stub| stub.set_jitsi_header(false));
        let certificate = testkit::tls::loopback_pem_file(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let templates = [haproxy::KUBERNETES, haproxy::CONSISTENT_HASH, haproxy::TUNED_FOR_LARGE_BODIES];
        let haproxies = templates.map(|template| Proxy::Haproxy("haproxy".into(), template));
        for proxy in haproxies.into_iter().chain([Proxy::Nginx("/usr/sbin/nginx".into(), NGINX_PROXY)]) {
            let fleet = Fleet::new(proxy, loopback_hosts(2), shards.clone(), "inter 500ms").unwrap();
            let fleet = Fleet { certificate: Some(certificate.path().to_owned()), access_log: true, ..fleet };
            let mut replicas = fleet.start_all().await.unwrap();
            let (replica, replica_host) = (&mut replicas[0], &fleet.hosts[0]);
            let response =
                replica.http.get(format!("http://{}/_head?room=x", replica_host.serve)).send().await.unwrap();
            assert_eq!(response.headers()["x-jitsi-shard"], response.headers()["x-stub-shard"]);
            let (head, host) = (response.text().await.unwrap(), format!("x-forwarded-host: {}", replica_host.serve));
            for header in ["x-forwarded-for: 127.0.0.1", "x-real-ip: 127.0.0.1", "x-forwarded-proto: http", &host] {
                assert!(head.contains(&format!("{header}\n")), "{header}: {head}");
            }
            assert_eq!(fleet.log_dropped(replica, "GET /_head?room=x").await.unwrap(), 0);
            let quiet = async |output: &str| (!output.contains("WARNING")).then_some(());
            replica.process.poll(READY_TIMEOUT, quiet).await.unwrap();
        }
    }
}
