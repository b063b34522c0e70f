//! Command-line parsing, and all subcommands except the server itself.

mod import;
mod machines;
mod preview;
mod recorders;

use std::{ffi::OsString, io::Write, net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum};
use controller_rest::{
    auth::{self, Guard, Keys, SidecarArgs},
    jwt::Rules,
};

pub(crate) use self::machines::Machines;
pub(crate) use self::recorders::Recorders;

/// `EX_USAGE` of sysexits.h: the command line is invalid, so a restart will not help.
pub(crate) const EXIT_USAGE: u8 = 64;
/// `EX_UNAVAILABLE` of sysexits.h: the controller cannot start, or one of its tasks has failed.
pub(crate) const EXIT_UNAVAILABLE: u8 = 69;
/// `EX_CONFIG` of sysexits.h: an input file is invalid, so a restart will not help.
pub(crate) const EXIT_CONFIG: u8 = 78;

/// Text that follows the options in `--help`. clap wraps it at the terminal's width, so each line must fit into 80
/// columns.
const AFTER_HELP: &str = "\
Examples:
  # Install the CRDs.
  roompin-controller crds | kubectl apply --server-side -f -
  # Manage the controller's own namespace, or another one.
  roompin-controller run
  roompin-controller run --namespace meet
  # Manage all namespaces, which requires a ClusterRole.
  roompin-controller run --all-namespaces
  # Show each resource's phase and what the controller is waiting for.
  kubectl get jitsi,jitsishards

Run two replicas. If the leader fails, the other takes over within 15 seconds.

Signals:
  SIGTERM, SIGINT  shut down: finish pending writes and release the lease

Exit codes:
  0   success
  64  invalid command line
  69  startup failed (for example, there is no kubeconfig, or a port is in use),
      or an internal task failed

If the API server is unreachable, the controller keeps running and retries.";

/// Kubernetes controller for sharded Jitsi Meet. Adds and removes shards without interrupting calls.
#[derive(Debug, Parser)]
#[command(name = "roompin-controller", version = common::build::description(), after_help = AFTER_HELP)]
#[command(arg_required_else_help = true, subcommand_required = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Manage Jitsi and JitsiShard resources until the process receives SIGTERM.
    #[command(after_help = AFTER_HELP)]
    Run(Box<Run>),
    /// Print the Jitsi and JitsiShard CRDs as YAML, for use with kubectl apply --server-side.
    Crds,
    /// Show which shards a change of a Jitsi would restart or replace, and whether it fits. Changes nothing.
    Preview(preview::Preview),
    /// Convert Helm values or the .env file of docker-jitsi-meet into a Jitsi, and report on every setting.
    Import(controller_import::Import),
    /// Scale bridges, recorders and gateways on virtual machines, in place of jitsi-autoscaler. Needs no Kubernetes.
    // Machines share one key and may be behind NAT, so the ownership check for pods does not apply.
    #[command(after_help = machines::AFTER_HELP, mut_arg("sidecar_ownership", |arg| arg.hide(true)))]
    Machines(Box<Machines>),
}

/// Boolean flag value that accepts the spellings common in environment variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    /// Enabled.
    #[value(name = "true", aliases = ["on", "yes", "t", "1"])]
    On,
    /// Disabled.
    #[value(name = "false", aliases = ["off", "no", "f", "0"])]
    Off,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Arguments of the `run` subcommand.
#[derive(Args, Clone, Debug)]
pub struct Run {
    /// Namespace to manage. Defaults to the controller's own namespace, or to the namespace of the current kubectl
    /// context.
    #[arg(short, long, value_name = "NAMESPACE", env = "ROOMPIN_NAMESPACE", conflicts_with = "all_namespaces")]
    pub namespace: Option<String>,
    /// Alias for --namespace that reads jibri-pod-controller's environment variable.
    #[arg(long, hide = true, value_name = "NAMESPACE", env = "NAMESPACE")]
    pub old_namespace: Option<String>,
    /// Manage all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Listen address for health checks, metrics and the status page.
    #[arg(long, value_name = "IP:PORT", default_value = "[::]:9091", env = "ROOMPIN_LISTEN")]
    pub listen: SocketAddr,
    /// Namespace that the controller runs in.
    #[arg(long, hide = true, value_name = "NAMESPACE", env = "POD_NAMESPACE")]
    pub pod_namespace: Option<String>,
    /// ServiceAccount that the controller runs as.
    #[arg(long, hide = true, value_name = "NAME", env = "POD_SERVICE_ACCOUNT")]
    pub pod_service_account: Option<String>,
    /// Name of the Lease used for leader election. The Lease is in the controller's own namespace.
    #[arg(long, value_name = "NAME", default_value = "roompin-controller", env = "ROOMPIN_LEASE")]
    pub lease_name: String,
    /// Identity of this replica in the Lease. A random suffix is appended.
    #[arg(long, value_name = "NAME", default_value = "roompin-controller", env = "POD_NAME")]
    pub identity: String,
    /// Registry and repository prefix for the Jitsi images, used if a resource does not specify a registry. Defaults to
    /// ghcr.io/jitsi.
    #[arg(long, value_name = "REGISTRY", env = "ROOMPIN_IMAGE_REGISTRY")]
    pub image_registry: Option<String>,
    /// Tag for the Jitsi images, used if a resource does not specify a tag. Defaults to stable-11509-1.
    #[arg(long, value_name = "TAG", env = "ROOMPIN_IMAGE_TAG")]
    pub image_tag: Option<String>,
    /// Image for the proxies and media routers, used if a resource does not specify an image. Defaults to
    /// ghcr.io/roompin/roompin, tagged with the controller's version.
    #[arg(long, value_name = "IMAGE", env = "ROOMPIN_PROXY_IMAGE")]
    pub proxy_image: Option<String>,
    /// DNS domain of the cluster. Defaults to cluster.local.
    #[arg(long, value_name = "DOMAIN", env = "ROOMPIN_CLUSTER_DOMAIN")]
    pub cluster_domain: Option<String>,
    /// Log level (error, warn, info, debug), or a filter such as controller=debug,warn.
    #[arg(long, value_name = "FILTER", default_value = "info", env = "ROOMPIN_LOG")]
    pub log_level: String,
    /// Format of log lines.
    #[arg(long, value_enum, default_value_t = LogFormat::Text, env = "ROOMPIN_LOG_FORMAT")]
    pub log_format: LogFormat,
    // The groups come last, because a group's heading also applies to the flags after it.
    /// Recorder flags.
    #[command(flatten)]
    pub recorders: Recorders,
    /// Flags for the REST API, which serves scaling groups, sidecars and recorder webhooks.
    #[command(flatten)]
    pub rest: Rest,
}

/// Flags for the REST API. Environment variables without the ROOMPIN_ prefix have the same names as in
/// jitsi-autoscaler.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "REST API (groups, sidecars, webhooks)")]
pub struct Rest {
    /// Listen address for the REST API. By default, the API listens on all addresses and uses the port in the PORT
    /// environment variable, or port 3000 if PORT is unset.
    #[arg(long, value_name = "IP:PORT", env = "ROOMPIN_REST_LISTEN")]
    pub rest_listen: Option<SocketAddr>,
    /// Port to listen on, on all addresses, if --rest-listen is not set.
    #[arg(long, value_name = "PORT", env = "PORT", default_value_t = 3000, hide = true)]
    pub rest_port: u16,
    /// Require a Bearer token. If false, any client that can reach the port can modify scaling groups and submit
    /// reports for any instance.
    #[arg(long, value_enum, value_name = "BOOL", default_value_t = Switch::On, env = "PROTECTED_API")]
    pub protected_api: Switch,
    /// Base URL of the public key server. The server must provide each key as a .pem file named after the SHA-256 hash
    /// of the key ID.
    #[arg(long, value_name = "URL", env = "ASAP_PUB_KEY_BASE_URL", conflicts_with = "asap_pub_key_file")]
    pub asap_pub_key_base_url: Option<String>,
    /// PEM file that contains the public keys for verifying tokens, such as a file mounted from a Secret.
    #[arg(long, value_name = "FILE", env = "ROOMPIN_ASAP_PUB_KEY_FILE")]
    pub asap_pub_key_file: Option<PathBuf>,
    /// Number of seconds to cache each key from the key server. While that server is unreachable, a cached key is
    /// accepted for one more hour.
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, env = "ASAP_PUB_KEY_TTL",
        value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub asap_pub_key_ttl: u64,
    /// Accepted token audiences, separated by commas.
    #[arg(long, value_name = "AUDIENCE", value_delimiter = ',', env = "ASAP_JWT_AUD")]
    pub asap_jwt_aud: Vec<String>,
    /// Accepted token issuers, separated by commas.
    #[arg(long, value_name = "ISSUERS", value_delimiter = ',', env = "ASAP_JWT_ACCEPTED_HOOK_ISS")]
    pub asap_jwt_iss: Vec<String>,
    /// Allow each sidecar to report only for its own instance. The token's subject must be the pod's name, or the
    /// request must come from the pod's address.
    #[arg(long, value_enum, value_name = "BOOL", default_value_t = Switch::On, env = "ROOMPIN_SIDECAR_OWNERSHIP")]
    pub sidecar_ownership: Switch,
    /// Also export metrics under jitsi-autoscaler's names, for compatibility with existing dashboards.
    #[arg(long, env = "ROOMPIN_AUTOSCALER_METRICS")]
    pub autoscaler_metrics: bool,
    /// Flags that restrict the sidecars' tokens.
    #[command(flatten, next_help_heading = "Sidecar tokens")]
    pub sidecars: SidecarArgs,
}

impl Rest {
    /// Returns the listen address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.rest_listen.unwrap_or_else(|| (std::net::Ipv6Addr::UNSPECIFIED, self.rest_port).into())
    }

    /// Returns the authentication policy that the flags describe.
    ///
    /// # Errors
    /// Returns a message for the operator if the flags are inconsistent.
    pub fn guard(&self) -> Result<Guard, String> {
        if self.protected_api == Switch::Off {
            return Ok(Guard::Open);
        }

        let non_empty = |list: &[String]| -> Vec<String> {
            list.iter().map(|one| one.trim().to_owned()).filter(|one| !one.is_empty()).collect()
        };
        let rules = Rules { audiences: non_empty(&self.asap_jwt_aud), issuers: non_empty(&self.asap_jwt_iss) };

        let sidecars = Box::new(self.sidecars.access().map_err(|error| error.to_string())?);

        let base = self.asap_pub_key_base_url.as_ref().filter(|base| !base.is_empty());
        let keys = match (base, &self.asap_pub_key_file) {
            (Some(base), _) => auth::server(base, Duration::from_secs(self.asap_pub_key_ttl))
                .map_err(|error| format!("--asap-pub-key-base-url {base}: {error:#}"))?,
            (None, Some(file)) => Keys::file(file.clone()),
            (None, None) => return Ok(Guard::Tokens(Keys::None, rules, sidecars)),
        };

        // A key server often holds the keys of many services. Without these checks, any of them could call this API.
        for (list, flag) in [(&rules.audiences, "--asap-jwt-aud"), (&rules.issuers, "--asap-jwt-iss")] {
            if list.is_empty() {
                return Err(format!("{flag} is required when public keys are configured"));
            }
        }

        Ok(Guard::Tokens(keys, rules, sidecars))
    }
}

/// Executes a command line, which starts with the program name. `serve` and `manage_machines` run the two servers.
pub(crate) fn dispatch(
    args: impl IntoIterator<Item = OsString>,
    out: &mut impl Write,
    err: &mut impl Write,
    serve: impl FnOnce(Run) -> ExitCode,
    manage_machines: impl FnOnce(&Machines) -> ExitCode,
) -> ExitCode {
    let command = match Cli::try_parse_from(args) {
        Ok(cli) => cli.command,
        Err(error) => {
            // clap reports --help and --version as errors, but they go to stdout and exit with success.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(EXIT_USAGE) } else { ExitCode::SUCCESS };
        }
    };

    match command {
        Command::Run(run) => serve(*run),
        Command::Machines(machines) => manage_machines(&machines),
        Command::Preview(args) => args.run(out, err),
        Command::Import(args) => args.run(import::check, out, err),
        Command::Crds => match controller_kubernetes::crds::yaml() {
            Ok(yaml) => {
                let _ = out.write_all(yaml.as_bytes());
                ExitCode::SUCCESS
            }
            Err(error) => {
                let _ = writeln!(err, "cannot print the CRDs: {error}");
                ExitCode::FAILURE
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Run, clap::Error> {
        let all = ["roompin-controller", "run"].iter().chain(args);
        Cli::try_parse_from(all).map(|cli| match cli.command {
            Command::Run(run) => *run,
            _ => panic!("expected the run subcommand"),
        })
    }

    #[test]
    fn namespace_conflicts_with_all_namespaces() {
        assert_eq!(parse(&["-n", "meet"]).unwrap().namespace.as_deref(), Some("meet"));
        assert!(parse(&["-A"]).unwrap().all_namespaces);
        assert!(parse(&["-A", "-n", "meet"]).is_err());
    }

    #[test]
    fn rest_api_requires_tokens_unless_explicitly_disabled() {
        let guard = |args: &[&str]| parse(args).unwrap().rest.guard();
        assert!(matches!(guard(&[]), Ok(Guard::Tokens(Keys::None, ..))));
        assert!(matches!(guard(&["--protected-api", "false"]), Ok(Guard::Open)));
        assert!(parse(&["--protected-api", "maybe"]).is_err());
        let file = ["--asap-pub-key-file", "/keys/a.pem"];
        let with = |more: &[&str]| guard(&[&file[..], more].concat());
        assert!(with(&[]).is_err_and(|why| why.contains("--asap-jwt-aud")));
        assert!(with(&["--asap-jwt-aud", "a"]).is_err_and(|why| why.contains("--asap-jwt-iss")));
        assert!(with(&["--asap-jwt-aud", " ,", "--asap-jwt-iss", "b"]).is_err(), "a list of only commas is empty");
        let Ok(Guard::Tokens(Keys::File(_), rules, _)) = with(&["--asap-jwt-aud", "a", "--asap-jwt-iss", "b, c"])
        else {
            panic!("key file, audience and issuer should be sufficient")
        };
        assert_eq!(rules.issuers, ["b", "c"]);
        assert!(parse(&["--asap-pub-key-file", "a", "--asap-pub-key-base-url", "https://keys.example.org"]).is_err());
    }

    #[test]
    fn health_and_metrics_listen_on_ipv4_and_ipv6() {
        assert_eq!(parse(&[]).unwrap().listen.to_string(), "[::]:9091");
    }

    #[test]
    fn rest_api_defaults_to_the_autoscaler_port() {
        assert_eq!(parse(&[]).unwrap().rest.address().to_string(), "[::]:3000");
        assert_eq!(parse(&["--rest-port", "8080"]).unwrap().rest.address().to_string(), "[::]:8080");
        let both = parse(&["--rest-port", "8080", "--rest-listen", "127.0.0.1:1"]).unwrap();
        assert_eq!(both.rest.address().to_string(), "127.0.0.1:1");
    }
}
