//! The providers' flags, and the set of providers that they enable.

use std::{collections::BTreeMap, convert::Infallible, fmt, str::FromStr, sync::Arc, time::Duration};

use clap::Args;

use super::{
    custom::{Custom, Scripts},
    digitalocean::DigitalOcean,
    input::{self, SetupError},
    oracle::{Oracle, Urls},
    provider::Cloud,
};

const CUSTOM: &str = "custom";
const DIGITALOCEAN: &str = "digitalocean";
const ORACLE: &str = "oracle";
/// A provider that jitsi-autoscaler has but Roompin lacks. Its users need the `custom` provider with a launch script.
const NOMAD: &str = "nomad";
const MAX_SCRIPT_TIMEOUT_MS: u64 = 3_600_000;
/// The default launch script, which is the same as in jitsi-autoscaler.
const DEFAULT_LAUNCH_SCRIPT: &str = "./scripts/custom-launch.sh";

/// A flag value that is hidden from `Debug` output.
#[derive(Clone)]
struct Secret(String);

impl FromStr for Secret {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

// Paths are strings because jitsi-autoscaler treats an empty variable as unset, whereas clap rejects an empty path.
/// Flags for the providers. Environment variables without the ROOMPIN_ prefix have the same names as in
/// jitsi-autoscaler.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Clouds")]
pub struct CloudArgs {
    /// Providers to enable, separated by commas: custom, digitalocean, oracle. Defaults to the CLOUD_PROVIDER
    /// environment variable, or to every provider whose script or configuration file is set.
    #[arg(long, value_name = "NAMES", env = "CLOUD_PROVIDERS")]
    cloud_providers: Option<String>,
    /// Provider to enable if --cloud-providers is not set.
    #[arg(long, hide = true, value_name = "NAME", env = "CLOUD_PROVIDER")]
    cloud_provider: Option<String>,
    /// Program that launches a machine and prints its ID. Defaults to ./scripts/custom-launch.sh.
    #[arg(long, value_name = "FILE", env = "CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_FILE_PATH")]
    launch_script: Option<String>,
    /// Program that prints the existing machines as JSON.
    #[arg(long, value_name = "FILE", env = "ROOMPIN_LIST_SCRIPT")]
    list_script: Option<String>,
    /// Program that prints one group's machines in jitsi-autoscaler's format. That format does not show who owns a
    /// machine, so the program is used only without --list-script and --delete-script.
    #[arg(long, value_name = "FILE", env = "CUSTOM_CONFIGURATION_LIST_SCRIPT_FILE_PATH")]
    group_list_script: Option<String>,
    /// Program that deletes a machine. Without it, machines of the custom provider must delete themselves.
    #[arg(long, value_name = "FILE", env = "ROOMPIN_DELETE_SCRIPT")]
    delete_script: Option<String>,
    /// Number of milliseconds after which a script and its child processes are killed. 0 selects the maximum, which is
    /// one hour.
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 60_000,
        env = "CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_TIMEOUT_MS",
        value_parser = clap::value_parser!(u64).range(..=MAX_SCRIPT_TIMEOUT_MS))]
    script_timeout_ms: u64,
    /// JSON file with the fields of a new droplet for each instance type.
    #[arg(long, value_name = "FILE", env = "DIGITALOCEAN_CONFIGURATION_FILE_PATH")]
    digitalocean_config: Option<String>,
    /// DigitalOcean API token. Prefer the environment variable or a file, because all local users can read a command
    /// line.
    #[arg(long, value_name = "TOKEN", env = "DIGITALOCEAN_API_TOKEN", hide_env_values = true)]
    digitalocean_token: Option<Secret>,
    /// File that contains the DigitalOcean API token. Takes precedence over --digitalocean-token.
    #[arg(long, value_name = "FILE", env = "ROOMPIN_DIGITALOCEAN_TOKEN_FILE")]
    digitalocean_token_file: Option<String>,
    /// Address of the DigitalOcean API.
    #[arg(long, value_name = "URL", default_value = "https://api.digitalocean.com", env = "ROOMPIN_DIGITALOCEAN_URL")]
    digitalocean_url: String,
    /// Oracle Cloud configuration file, such as ~/.oci/config.
    #[arg(long, value_name = "FILE", env = "OCI_CONFIGURATION_FILE_PATH")]
    oracle_config: Option<String>,
    /// Profile in the Oracle Cloud configuration file. Defaults to DEFAULT.
    #[arg(long, value_name = "NAME", env = "OCI_CONFIGURATION_PROFILE")]
    oracle_profile: Option<String>,
    /// Address of Oracle's compute API. The text {region} is replaced with the group's region.
    #[arg(
        long,
        value_name = "URL",
        env = "ROOMPIN_ORACLE_COMPUTE_URL",
        default_value = "https://iaas.{region}.oraclecloud.com"
    )]
    oracle_compute_url: String,
    /// Address of Oracle's identity API. The text {region} is replaced with the group's region.
    #[arg(
        long,
        value_name = "URL",
        env = "ROOMPIN_ORACLE_IDENTITY_URL",
        default_value = "https://identity.{region}.oci.oraclecloud.com"
    )]
    oracle_identity_url: String,
}

fn non_empty(value: Option<&String>) -> Option<&str> {
    value.map(|value| value.trim()).filter(|value| !value.is_empty())
}

impl CloudArgs {
    /// Reads the providers' files and creates the enabled providers, without sending a request. `owner` is the value of
    /// the `roompin` tag.
    pub fn clouds(&self, owner: &str) -> Result<Clouds, SetupError> {
        let mut clouds = Clouds::default();
        let enabled = self.enabled();
        for name in &enabled {
            let cloud: Arc<dyn Cloud> = match name.as_str() {
                CUSTOM => Arc::new(self.custom(owner)?),
                DIGITALOCEAN => Arc::new(self.digitalocean(owner)?),
                ORACLE => Arc::new(self.oracle(owner)?),
                NOMAD if enabled.iter().any(|other| other != NOMAD) => {
                    tracing::warn!("ignoring the unsupported provider nomad; use custom with a launch script instead");
                    continue;
                }
                _ => {
                    return Err(SetupError::Invalid(format!(
                        "--cloud-providers (CLOUD_PROVIDERS): {name:?} is not supported; use digitalocean, oracle, or \
                         custom with a launch script"
                    )));
                }
            };
            clouds.insert(name, cloud);
        }

        if clouds.0.is_empty() {
            return Err("no cloud is configured: set --launch-script, --digitalocean-config or --oracle-config".into());
        }
        Ok(clouds)
    }

    fn enabled(&self) -> Vec<String> {
        if let Some(names) = non_empty(self.cloud_providers.as_ref()).or(non_empty(self.cloud_provider.as_ref())) {
            return names.split(',').map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect();
        }

        [(CUSTOM, &self.launch_script), (DIGITALOCEAN, &self.digitalocean_config), (ORACLE, &self.oracle_config)]
            .into_iter()
            .filter(|(_, file)| non_empty(file.as_ref()).is_some())
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    fn custom(&self, owner: &str) -> Result<Custom, SetupError> {
        let optional = |flag, path: Option<&String>| non_empty(path).map(|path| input::program(flag, path)).transpose();
        let launch = non_empty(self.launch_script.as_ref()).unwrap_or(DEFAULT_LAUNCH_SCRIPT);
        let mut scripts = Scripts {
            lists_one_group: false,
            launch: input::program("--launch-script (CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_FILE_PATH)", launch)?,
            list: optional("--list-script (ROOMPIN_LIST_SCRIPT)", self.list_script.as_ref())?,
            delete: optional("--delete-script (ROOMPIN_DELETE_SCRIPT)", self.delete_script.as_ref())?,
        };

        let flag = "--group-list-script (CUSTOM_CONFIGURATION_LIST_SCRIPT_FILE_PATH)";
        if scripts.list.is_none() && scripts.delete.is_none() {
            scripts.list = optional(flag, self.group_list_script.as_ref())?;
            scripts.lists_one_group = true;
        } else if non_empty(self.group_list_script.as_ref()).is_some() {
            tracing::warn!("{flag} has no effect together with --list-script or --delete-script");
        }

        Ok(Custom::new(scripts, self.script_timeout(), owner))
    }

    /// Returns the timeout of scripts. In jitsi-autoscaler, 0 disables the timeout, so here it selects the maximum.
    fn script_timeout(&self) -> Duration {
        Duration::from_millis(if self.script_timeout_ms == 0 { MAX_SCRIPT_TIMEOUT_MS } else { self.script_timeout_ms })
    }

    fn digitalocean(&self, owner: &str) -> Result<DigitalOcean, SetupError> {
        let config = non_empty(self.digitalocean_config.as_ref())
            .ok_or("digitalocean requires --digitalocean-config (DIGITALOCEAN_CONFIGURATION_FILE_PATH)")?;
        let token = match non_empty(self.digitalocean_token_file.as_ref()) {
            // The error omits the path, because the operator may have passed the token itself instead of a path.
            Some(path) => input::read(&input::path(path)).map_err(|source| SetupError::File {
                what: "--digitalocean-token-file (ROOMPIN_DIGITALOCEAN_TOKEN_FILE)".to_owned(),
                source,
            })?,
            None => self.digitalocean_token.as_ref().map(|token| token.0.clone()).unwrap_or_default(),
        };

        DigitalOcean::new(&self.digitalocean_url, token.trim(), &input::path(config), owner)
    }

    fn oracle(&self, owner: &str) -> Result<Oracle, SetupError> {
        let config = non_empty(self.oracle_config.as_ref())
            .ok_or("oracle requires --oracle-config (OCI_CONFIGURATION_FILE_PATH)")?;
        let urls = Urls { compute: self.oracle_compute_url.clone(), identity: self.oracle_identity_url.clone() };
        Oracle::new(urls, &input::path(config), non_empty(self.oracle_profile.as_ref()), owner)
    }
}

/// The enabled providers, by the name that a group's `cloud` field uses.
#[derive(Clone, Default)]
pub struct Clouds(BTreeMap<String, Arc<dyn Cloud>>);

impl Clouds {
    pub(crate) fn insert(&mut self, name: &str, cloud: Arc<dyn Cloud>) {
        self.0.insert(name.to_owned(), cloud);
    }

    /// Returns the provider with this name.
    ///
    /// # Errors
    /// Returns a message that lists the enabled providers.
    pub(crate) fn get(&self, name: &str) -> Result<&Arc<dyn Cloud>, String> {
        self.0.get(name).ok_or_else(|| {
            let enabled: Vec<_> = self.0.keys().map(String::as_str).collect();
            format!("cloud: {name:?} is not enabled; the enabled providers are: {}", enabled.join(", "))
        })
    }
}

#[cfg(test)]
mod tests;
