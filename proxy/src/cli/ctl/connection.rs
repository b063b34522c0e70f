//! Determines the address of the admin port and the token from options, the environment and the configuration file.

use std::{
    env,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use clap::Args;
use proxy_config::{Admin, address::parse_listen, defaults::ADMIN_ADDRESS, secret};

use super::client::{CtlError, Target};

/// Options that `ctl` and `reload` share.
#[derive(Args, Debug, Default)]
pub(crate) struct Connection {
    /// Address of the admin port. Defaults to the first of: the file in --config, ROOMPIN_ADMIN, the default
    /// configuration file, and 127.0.0.1:9090.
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

impl Connection {
    pub(crate) fn with_file(self, file: Option<PathBuf>) -> Self {
        Self { config: file.or(self.config), ..self }
    }

    /// Returns the admin port that the options and the environment select.
    pub(super) fn target(&self) -> Result<Target, CtlError> {
        let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
        self.resolve(variable, &crate::cli::default_config_file())
    }

    fn resolve(&self, variable: impl Fn(&str) -> Option<String>, default_file: &Path) -> Result<Target, CtlError> {
        let address = self.address.clone().or_else(|| variable("ROOMPIN_ADMIN").filter(|_| self.config.is_none()));
        let mut problem = None;
        let admin = match &self.config {
            Some(file) => Some(Admin::load(file).map_err(|errors| CtlError::Usage(errors.to_string()))?),
            None if address.is_none() && default_file.exists() => {
                // The default address could be that of another site's proxy.
                let unknown =
                    |errors| CtlError::Usage(format!("{errors}\nTo name the admin port yourself, use --address."));
                Some(Admin::load(default_file).map_err(unknown)?)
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
            None => admin.map_or(ADMIN_ADDRESS, |admin| reachable(admin.address)).to_string(),
        };
        Ok(Target { address, token, problem, file })
    }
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

    use super::*;

    #[test]
    fn port_and_url_forms_are_normalized() {
        for address in ["localhost", "9090", ":9090", "*:9090", "0.0.0.0:9090", "http://127.0.0.1:9090/"] {
            assert_eq!(normalize(address), "127.0.0.1:9090");
        }
        assert_eq!(normalize("proxy.example:9090"), "proxy.example:9090");
    }

    #[test]
    fn default_file_is_used_only_if_it_describes_the_proxy() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("roompin.yaml");
        let default = ADMIN_ADDRESS;
        let configured = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let resolve = |connection: &Connection, admin: Option<&str>| {
            let variable = |name: &str| admin.filter(|_| name == "ROOMPIN_ADMIN").map(str::to_owned);
            let target = connection.resolve(variable, &file).unwrap();
            (target.address, target.token, target.problem.is_some())
        };
        let implicit = Connection::default();
        assert_eq!(resolve(&implicit, None), (default.to_string(), None, false), "no file");

        fs::write(&file, "admin: {").unwrap();
        assert!(implicit.resolve(|_| None, &file).is_err(), "invalid file");

        fs::write(&file, format!("admin: {{address: {}, token_file: token}}\nthreads: x", configured.port())).unwrap();
        assert_eq!(resolve(&implicit, None), (configured.to_string(), None, true), "unreadable token");

        fs::write(directory.path().join("token"), "secret\n").unwrap();
        let from_file = (configured.to_string(), Some("secret".into()), false);
        assert_eq!(resolve(&implicit, None), from_file);
        assert_eq!(resolve(&implicit, Some("other:1")), ("other:1".into(), None, false), "the token stays local");
        let explicit = Connection { config: Some(file.clone()), ..Connection::default() };
        assert_eq!(resolve(&explicit, Some("other:1")), from_file);
    }
}
