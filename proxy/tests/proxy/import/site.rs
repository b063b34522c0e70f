//! Adapts an HAProxy configuration to loopback: its listeners get reserved ports, and its servers become mocks.

use std::{
    collections::HashMap,
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use super::mock::Mock;
use crate::support::{Port, require};

pub(super) const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../import/src/tests");

/// Lines that need privileges, or that name sockets outside the test.
const REMOVED: [&str; 8] =
    ["log ", "chroot", "user", "daemon", "maxconn", "stats socket", "nameserver", "parse-resolv-conf"];

const INNER_LISTENER: &str = "127.0.0.1:8443";

/// The certificates and mock backends that HAProxy and Roompin share.
pub(super) struct Site {
    directory: TempDir,
    /// The mocks, by the address in the configuration.
    mocks: HashMap<String, Mock>,
    ports: Vec<Port>,
}

/// A configuration whose addresses are all on loopback. Its lines keep their numbers.
pub(super) struct Adapted {
    pub(super) text: String,
    pub(super) listeners: Vec<Listener>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    pub(super) tls: bool,
    pub(super) accept_proxy: bool,
}

impl Site {
    pub(super) fn new() -> Self {
        let site = Self { directory: tempfile::tempdir().unwrap(), mocks: HashMap::new(), ports: Vec::new() };
        fs::create_dir(site.certificates()).unwrap();
        for (name, host) in [("one", "meet.example.org"), ("two", "pad.example.org")] {
            let file = site.certificates().join(format!("{name}.pem"));
            fs::write(&file, testkit::tls::pem_for_host(host, 2100).concat()).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        }
        site
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn certificates(&self) -> PathBuf {
        self.directory().join("certificates")
    }

    pub(super) fn reserve(&mut self) -> SocketAddr {
        self.ports.push(Port::reserve());
        self.ports.last().unwrap().address()
    }

    /// Gives the configuration new listeners. Each mock is named after the first backend that has its server.
    pub(super) async fn adapt(&mut self, text: &str) -> Adapted {
        let text = text.replace("${CERTIFICATES}", &self.certificates().display().to_string());
        let text = text.replace("${FILES}", &format!("{EXAMPLES}/files"));
        let (mut adapted, mut section, mut ports) = (String::new(), "", Vec::new());
        let mut listeners = Vec::new();
        // A frontend that selects by server name forwards HTTPS to this listener of the same HAProxy.
        let inner = (text.contains("ssl_sni") && text.contains(INNER_LISTENER)).then(|| self.reserve().to_string());
        for line in text.lines().map(str::trim) {
            let words: Vec<&str> = line.split_whitespace().collect();
            let replaced = match words[..] {
                _ if REMOVED.iter().any(|start| line.starts_with(start)) => String::new(),
                ["backend" | "listen", name, ..] => {
                    section = name;
                    line.to_owned()
                }
                _ if inner.is_some() && words.contains(&INNER_LISTENER) => {
                    line.replace(INNER_LISTENER, inner.as_ref().unwrap())
                }
                ["bind", original, ref options @ ..] => {
                    let address = self.reserve();
                    let tls = options.contains(&"ssl") || inner.is_some() && original == "*:443";
                    let accept_proxy = options.contains(&"accept-proxy");
                    listeners.push(Listener { address, tls, accept_proxy });
                    ports.push((original.rsplit(':').next().unwrap(), address.port()));
                    format!("bind {address} {}", options.join(" "))
                }
                ["peer", name, ..] => format!("peer {} {}", name.replace(['"', '$', '{', '}'], ""), self.reserve()),
                ["server", name, original, ref options @ ..] => {
                    format!("server {name} {}", self.server(section, original, options).await)
                }
                ["server-template", name, _, original, ref options @ ..] => {
                    format!("server-template {name} 1 {}", self.server(section, original, options).await)
                }
                _ => line.to_owned(),
            };
            adapted += &(replaced.replace(" agent-check", "") + "\n");
        }
        for (original, port) in ports {
            adapted = adapted.replace(&format!("dst_port {original} "), &format!("dst_port {port} "));
        }
        Adapted { text: adapted, listeners }
    }

    async fn server(&mut self, section: &str, original: &str, options: &[&str]) -> String {
        if !self.mocks.contains_key(original) {
            self.mocks.insert(original.to_owned(), Mock::start(section, &self.certificates().join("one.pem")).await);
        }
        let host = if original.starts_with("localhost:") { "ipv4@localhost" } else { "127.0.0.1" };
        let options = options.iter().take_while(|word| **word != "resolvers").copied().collect::<Vec<_>>();
        format!("{host}:{} {}", self.mocks[original].address.port(), options.join(" "))
    }

    /// Empties the lines that the installed HAProxy rejects, such as those that name missing files.
    pub(super) async fn without_rejected_lines(&mut self, text: &str) -> String {
        let mut text = text.to_owned();
        loop {
            let adapted = self.adapt(&text).await.text;
            fs::write(self.directory().join("haproxy.cfg"), adapted).unwrap();
            let mut command = Command::new(require("haproxy", "haproxy"));
            let output = command.args(["-c", "-f", "haproxy.cfg"]).current_dir(self.directory()).output().unwrap();
            if output.status.success() {
                return text;
            }
            let errors = String::from_utf8_lossy(&output.stderr);
            let number = |line: &str| line.split_once("haproxy.cfg:")?.1.split(']').next()?.parse().ok();
            let rejected: Vec<usize> =
                errors.lines().filter(|line| line.contains("ALERT")).filter_map(number).collect();
            let reduced = without_lines(&text, &rejected);
            assert_ne!(reduced, text, "{errors}");
            text = reduced;
        }
    }
}

/// Empties the lines with these numbers.
pub(super) fn without_lines(text: &str, numbers: &[usize]) -> String {
    (1..)
        .zip(text.lines())
        .map(|(n, line)| if numbers.contains(&n) { "\n".into() } else { format!("{line}\n") })
        .collect()
}
