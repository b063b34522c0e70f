//! Determines the address of the admin port and the token from options, the environment and the configuration file.

use std::{
    env,
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use proxy_config::{Admin, address::parse_listen, defaults::ADMIN_ADDRESS, secret};

use super::client::{CtlError, Target};
use crate::cli::ADMIN_PORT_BESIDE_JITSI;

/// Timeout for testing whether a port of this machine belongs to a proxy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_PROBE_BYTES: u64 = 2048;

/// Options that `ctl` and `reload` share.
#[derive(Args, Debug, Default)]
pub(crate) struct Connection {
    /// Address of the admin port. Defaults to the first of: the file in --config, ROOMPIN_ADMIN, a proxy on
    /// 127.0.0.1:9090, and the default configuration file. If the command is `reload`, or if the default file names
    /// port 9091, that file comes before 127.0.0.1:9090.
    #[arg(short, long, value_name = "HOST:PORT", global = true)]
    address: Option<String>,
    /// File with the admin token (admin.token_file). Alternatively, set ROOMPIN_TOKEN to the token.
    #[arg(short, long, value_name = "FILE", env = "ROOMPIN_TOKEN_FILE", global = true)]
    token_file: Option<PathBuf>,
    /// Configuration file that provides the address and the token. If no address is given, it defaults to the file in
    /// ROOMPIN_CONFIG, or else to /etc/roompin/roompin.yaml.
    #[arg(short, long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
}

/// Which admin port to use if no option names one, and the port in the default configuration file differs from the
/// default address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prefer {
    /// The port in the file. A reload must never reach a proxy that was started with another file.
    File,
    /// The default address, if a proxy has it. Scripts written for earlier releases rely on this, for example
    /// to reach a forwarded port.
    DefaultAddress,
}

impl Connection {
    pub(crate) fn with_file(self, file: Option<PathBuf>) -> Self {
        Self { config: file.or(self.config), ..self }
    }

    /// Returns the admin port that the options and the environment select.
    pub(super) fn target(&self, prefer: Prefer) -> Result<Target, CtlError> {
        let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
        self.resolve(variable, &crate::cli::default_config_file(), ADMIN_ADDRESS, prefer)
    }

    fn resolve(
        &self,
        variable: impl Fn(&str) -> Option<String>,
        default_file: &Path,
        default_address: SocketAddr,
        prefer: Prefer,
    ) -> Result<Target, CtlError> {
        let address = self.address.clone().or_else(|| variable("ROOMPIN_ADMIN").filter(|_| self.config.is_none()));
        let mut problem = None;
        let admin = match &self.config {
            Some(file) => Some(Admin::load(file).map_err(|errors| CtlError::Usage(errors.to_string()))?),
            None if address.is_none() && default_file.exists() => {
                let admin = Admin::load(default_file).map_err(|errors| problem = Some(errors.to_string())).ok();
                admin.filter(|admin| {
                    let configured = reachable(admin.address);
                    let is_certain = configured == default_address || configured.port() == ADMIN_PORT_BESIDE_JITSI;
                    if prefer == Prefer::File || is_certain || !may_be_proxy(default_address) {
                        return true;
                    }
                    let file = default_file.display();
                    problem = Some(format!("connecting to {default_address}; for {configured}, add --config {file}"));
                    false
                })
            }
            None => None,
        };

        let read_token = |file: &Path| secret::read_token(file).map_err(|error| format!("{} {error}", file.display()));
        let token = match &self.token_file {
            Some(file) => Some(read_token(file).map_err(CtlError::Token)?),
            None => variable("ROOMPIN_TOKEN").or_else(|| {
                read_token(admin.as_ref()?.token_file.as_ref()?).map_err(|error| problem = Some(error)).ok()
            }),
        };

        let file = address.is_none().then(|| self.config.as_deref().unwrap_or(default_file).to_owned());
        let address = match address {
            Some(address) => normalize(&address),
            None => admin.map_or(default_address, |admin| reachable(admin.address)).to_string(),
        };
        Ok(Target { address, token, problem, file })
    }
}

/// Returns whether a port accepts connections, and does not respond like another program. A forwarded port can be slow.
fn may_be_proxy(address: SocketAddr) -> bool {
    let Ok(mut stream) = TcpStream::connect_timeout(&address, PROBE_TIMEOUT) else { return false };

    let mut response = Vec::new();
    let _ = stream.set_read_timeout(Some(PROBE_TIMEOUT));
    let _ = stream.write_all(format!("GET /v1/shards HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes());
    let _ = stream.take(MAX_PROBE_BYTES).read_to_end(&mut response);

    let response = String::from_utf8_lossy(&response);
    response.is_empty() || response.split(' ').nth(1) == Some("200") && response.contains("application/json")
}

/// Returns the address at which a local client reaches a socket that listens on `listen`.
fn reachable(listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, listen.port()).into() } else { listen }
}

/// Converts a URL, or a port of this machine, to `HOST:PORT`.
fn normalize(address: &str) -> String {
    let address = address.trim().trim_start_matches("http://").trim_end_matches('/');
    match parse_listen(address) {
        Some(listen) if listen.ip().is_unspecified() => reachable(listen).to_string(),
        _ if address.eq_ignore_ascii_case("localhost") => ADMIN_ADDRESS.to_string(),
        _ => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use socket2::{Domain, Socket, Type};

    use super::*;

    #[test]
    fn port_and_url_forms_are_normalized() {
        for address in ["localhost", "9090", ":9090", "*:9090", "0.0.0.0:9090", "http://127.0.0.1:9090/"] {
            assert_eq!(normalize(address), "127.0.0.1:9090");
        }
        assert_eq!(normalize("proxy.example:9090"), "proxy.example:9090");
    }

    #[tokio::test]
    async fn other_program_on_the_default_port_is_recognised() {
        for (path, expected) in [("/v1/shards", true), ("/other", false)] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let routes = axum::Router::new().route(path, axum::routing::get(async || axum::Json([0])));
            tokio::spawn(axum::serve(listener, routes).into_future());

            assert_eq!(tokio::task::spawn_blocking(move || may_be_proxy(address)).await.unwrap(), expected);
        }
    }

    #[test]
    fn default_file_is_used_only_if_it_describes_the_proxy() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("roompin.yaml");
        // A bound socket that does not listen refuses connections, and keeps other tests from taking its port.
        let default_socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        default_socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
        let default = default_socket.local_addr().unwrap().as_socket().unwrap();
        let configured = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let resolve = |connection: &Connection, admin: Option<&str>| {
            let variable = |name: &str| admin.filter(|_| name == "ROOMPIN_ADMIN").map(str::to_owned);
            let target = connection.resolve(variable, &file, default, Prefer::DefaultAddress).unwrap();
            (target.address, target.token, target.problem.is_some())
        };
        let implicit = Connection::default();
        assert_eq!(resolve(&implicit, None), (default.to_string(), None, false), "no file");

        fs::write(&file, "admin: {").unwrap();
        assert_eq!(resolve(&implicit, None), (default.to_string(), None, true), "invalid file");

        fs::write(&file, format!("admin: {{address: {}, token_file: token}}\nthreads: x", configured.port())).unwrap();
        assert_eq!(resolve(&implicit, None), (configured.to_string(), None, true), "unreadable token");

        fs::write(directory.path().join("token"), "secret\n").unwrap();
        let from_file = (configured.to_string(), Some("secret".into()), false);
        assert_eq!(resolve(&implicit, None), from_file);
        assert_eq!(resolve(&implicit, Some("other:1")), ("other:1".into(), None, false), "the token stays local");
        let explicit = Connection { config: Some(file.clone()), ..Connection::default() };
        assert_eq!(resolve(&explicit, Some("other:1")), from_file);

        default_socket.listen(8).unwrap();
        assert_eq!(resolve(&implicit, None), (default.to_string(), None, true), "the default address is open");
        let reload = implicit.resolve(|_| None, &file, default, Prefer::File).unwrap();
        assert_eq!(reload.address, configured.to_string());

        fs::write(&file, "admin: {address: \"127.0.0.1:9091\"}").unwrap();
        assert_eq!(resolve(&implicit, None).0, "127.0.0.1:9091", "a bridge that is starting does not respond");
    }
}
