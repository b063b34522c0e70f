//! The `preview` subcommand.

use std::{
    fs::File,
    io::{self, IsTerminal, Read, Write},
    path::PathBuf,
    process::ExitCode,
};

use clap::Args;
use controller_kubernetes::{
    kube_client,
    preview::{self, Error, Manifest},
};
use kube::{Config, config::KubeConfigOptions};

use super::{EXIT_CONFIG, EXIT_UNAVAILABLE, EXIT_USAGE};

/// Maximum size of the input. The preview can share the controller's memory limit, and the chart needs 1 MiB.
const MAX_BYTES: u64 = 4 << 20;

const AFTER_HELP: &str = "\
Examples:
  roompin-controller preview --namespace jitsi meet.yaml
  helm -n jitsi upgrade roompin CHART -f values.yaml --dry-run=server |
    kubectl -n jitsi exec -i deploy/roompin-controller -- \\
    roompin-controller preview

Exit codes:
  0   the preview was printed, even if the cluster lacks capacity
  64  invalid command line
  69  the cluster cannot be read
  78  the input is unreadable or invalid, or the Jitsi would be invalid";

/// Arguments of the `preview` subcommand.
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Preview {
    /// YAML or JSON with the new Jitsi, or the output of helm upgrade --dry-run=server. Defaults to standard input.
    #[arg(value_name = "FILE", default_value = "-", hide_default_value = true)]
    file: PathBuf,
    /// Namespace of the objects that name none. Defaults to that of the Helm release or of the kubectl context.
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Context in the kubeconfig. Defaults to the current one.
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

impl Preview {
    pub(super) fn run(self, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
        let (code, message) = if self.reads_stdin() && io::stdin().is_terminal() {
            (EXIT_USAGE, "name a file, or pipe a manifest into this command".to_owned())
        } else {
            match self.preview() {
                Ok(text) => {
                    let _ = out.write_all(text.as_bytes());
                    return ExitCode::SUCCESS;
                }
                Err(Error::Invalid(why)) => (EXIT_CONFIG, why),
                Err(Error::Unavailable(why)) => (EXIT_UNAVAILABLE, why),
            }
        };

        let _ = writeln!(err, "{message}");
        ExitCode::from(code)
    }

    fn reads_stdin(&self) -> bool {
        self.file.as_os_str() == "-"
    }

    fn preview(self) -> Result<String, Error> {
        let source = if self.reads_stdin() { "standard input".to_owned() } else { self.file.display().to_string() };
        let manifest = self.read().map_err(|error| error.to_string());
        let manifest = manifest.and_then(|bytes| Manifest::parse(&bytes).map_err(|error| error.to_string()));
        let mut manifest = manifest.map_err(|why| Error::Invalid(format!("{source}: {why}")))?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| Error::Unavailable(error.to_string()))?.block_on(async {
            let config = if self.context.is_some() {
                let options = KubeConfigOptions { context: self.context, ..KubeConfigOptions::default() };
                Config::from_kubeconfig(&options).await.map_err(|error| error.to_string())
            } else {
                Config::infer()
                    .await
                    .map_err(|error| format!("found neither a kubeconfig nor a service account: {error}"))
            };
            let config = config.map_err(Error::Unavailable)?;

            manifest.namespace =
                self.namespace.or(manifest.namespace.take()).or(Some(config.default_namespace.clone()));
            let client = kube_client::new(config).map_err(|error| Error::Unavailable(error.to_string()))?;
            preview::run(&client, &manifest).await
        })
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let input: Box<dyn Read> =
            if self.reads_stdin() { Box::new(io::stdin()) } else { Box::new(File::open(&self.file)?) };

        let mut bytes = Vec::new();
        if input.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
            return Err(io::Error::other("larger than 4 MiB"));
        }
        Ok(bytes)
    }
}
