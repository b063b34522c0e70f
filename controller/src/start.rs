//! Process startup: sets up logging, the runtime and signal handlers from the command-line arguments.

mod repeats;

use std::{fmt::Display, process::ExitCode};

use anyhow::anyhow;
use controller_kubernetes::rest::Settings;
use controller_machines as machines;
use controller_machines::{Groups, metrics::MachineMetrics};
use controller_objects::validate::Defaults;
use controller_plan::machines::Reason;
use controller_rest::auth::Guard;
use futures_util::future::BoxFuture;
use kube::Config;
use rand::RngExt;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::{EnvFilter, layer::SubscriberExt, util::SubscriberInitExt};

use self::repeats::Repeats;
use crate::{
    cli::{self, EXIT_CONFIG, EXIT_UNAVAILABLE, EXIT_USAGE, LogFormat, Machines, Run, Switch},
    server::{self, Options, SHUTDOWN_TIMEOUT},
};

/// Stack size of the runtime's threads. Reconciliation keeps whole resources on the stack, and a debug build needs
/// almost all of the default 2 MiB.
const STACK_SIZE: usize = 8 * 1024 * 1024;

/// An exit code and the message that explains it.
type ExitReason = (u8, String);

/// Runs the program with the process arguments.
pub fn main() -> ExitCode {
    cli::dispatch(std::env::args_os(), &mut std::io::stdout(), &mut std::io::stderr(), start, start_machines)
}

/// Runs until SIGTERM.
pub fn start(run: Run) -> ExitCode {
    run_process(&run.log_level.clone(), run.log_format, async {
        // Creating the key server's client spawns a task, which requires a runtime.
        let guard = run.rest.guard().map_err(usage)?;
        let defaults = defaults(&run).map_err(usage)?;
        let rest = Settings {
            ownership: run.rest.sidecar_ownership == Switch::On,
            webhook_tokens: run.recorders.tokens().map_err(usage)?,
        };
        serve(run, guard, defaults, rest).await.map_err(|error| unavailable(&error))
    })
}

/// Runs the `machines` command until SIGTERM.
fn start_machines(args: &Machines) -> ExitCode {
    run_process(args.log_level(), args.log_format, async {
        Machines::warn_of_ignored_variables();
        let options = server::machines::Options {
            name: args.name.clone(),
            listen: args.listen(),
            rest_listen: args.rest.address(),
            guard: args.rest.guard().map_err(usage)?,
        };

        let settings = args.settings().map_err(usage)?;
        let clouds = args.clouds.clouds(&args.name).map_err(usage)?;
        let metrics = MachineMetrics::new(args.rest.autoscaler_metrics, &Reason::ALL.map(Reason::label));
        let groups = Groups::open(settings, clouds, metrics, Box::new(jiff::Timestamp::now)).map_err(|error| {
            let code = if matches!(error, machines::Error::Invalid(_)) { EXIT_CONFIG } else { EXIT_UNAVAILABLE };
            (code, error.to_string())
        })?;

        let served = until_signal(async |shutdown| server::machines::run(options, groups, shutdown).await);
        served.await.map_err(|error| unavailable(&error))
    })
}

fn usage(error: impl Display) -> ExitReason {
    (EXIT_USAGE, format!("{error}"))
}

fn unavailable(error: &anyhow::Error) -> ExitReason {
    (EXIT_UNAVAILABLE, format!("{error:#}"))
}

/// Sets up logging and the runtime, and runs `work` in it.
fn run_process(log_level: &str, log_format: LogFormat, work: impl Future<Output = Result<(), ExitReason>>) -> ExitCode {
    let filter = common::log_filter::parse(log_level);
    let filter = match filter.and_then(|filter| EnvFilter::try_new(filter).map_err(|error| error.to_string())) {
        Ok(filter) => filter,
        Err(error) => {
            eprintln!("--log-level {log_level}: {error}");
            return ExitCode::from(EXIT_USAGE);
        }
    };

    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_ansi(false);
    let repeats = Repeats::default();
    match log_format {
        LogFormat::Text => lines.finish().with(repeats.clone()).init(),
        LogFormat::Json => lines.json().flatten_event(true).finish().with(repeats.clone()).init(),
    }

    let runtime = match tokio::runtime::Builder::new_multi_thread().thread_stack_size(STACK_SIZE).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "failed to start the async runtime");
            return ExitCode::from(EXIT_UNAVAILABLE);
        }
    };

    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = work => outcome,
            never = repeats.clone().run() => match never {},
        }
    });

    repeats.summarise();
    // A stuck task must not keep the process from terminating.
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));

    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, message)) => {
            tracing::error!("{message}");
            ExitCode::from(code)
        }
    }
}

/// Returns the settings that apply to all resources, or a message about an invalid flag.
fn defaults(run: &Run) -> Result<Defaults, String> {
    let built_in = Defaults::default();
    Ok(Defaults {
        registry: run.image_registry.clone().unwrap_or(built_in.registry),
        tag: run.image_tag.clone().unwrap_or(built_in.tag),
        is_tag_explicit: run.image_tag.is_some(),
        proxy_image: run.proxy_image.clone().unwrap_or(built_in.proxy_image),
        cluster_domain: run.cluster_domain.clone().unwrap_or(built_in.cluster_domain),
        namespace: run.pod_namespace.clone(),
        service_account: run.pod_namespace.clone().zip(run.pod_service_account.clone()),
        webhook: None,
        adoption: run.recorders.adoption()?,
    })
}

async fn serve(run: Run, guard: Guard, defaults: Defaults, rest: Settings) -> anyhow::Result<()> {
    // The error's own text already contains its sources.
    let config =
        Config::infer().await.map_err(|error| anyhow!("found neither a kubeconfig nor a service account: {error}"))?;
    let home = config.default_namespace.clone();
    let given_namespace = run.namespace.or(run.old_namespace);

    let defaults = Defaults { namespace: defaults.namespace.or_else(|| Some(home.clone())), ..defaults };

    let options = Options {
        namespace: if run.all_namespaces { None } else { Some(given_namespace.unwrap_or_else(|| home.clone())) },
        webhook_url: run.recorders.url(run.pod_namespace.as_deref().unwrap_or(&home), run.rest.address().port()),
        lease_namespace: home,
        lease_name: run.lease_name,
        // The random suffix keeps a restarted process from mistaking its predecessor's lease for its own.
        identity: format!("{}_{:016x}", run.identity, common::random::generator().random::<u64>()),
        listen: run.listen,
        rest_listen: run.rest.address(),
        rest,
        autoscaler_metrics: run.rest.autoscaler_metrics,
        defaults,
    };

    until_signal(async |shutdown| server::run(options, guard, config, shutdown).await).await
}

/// Calls `run` with a future that completes at SIGTERM or SIGINT. After the signal, waits at most `SHUTDOWN_TIMEOUT`
/// for `run` to return.
async fn until_signal(run: impl AsyncFnOnce(BoxFuture<'static, ()>) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let mut term = signal(SignalKind::terminate())?;
    let mut int = signal(SignalKind::interrupt())?;

    let (shutdown_tx, shutdown_rx) = tokio::sync::watch::channel(false);
    let signals = async move {
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
        let _ = shutdown_tx.send(true);
    };

    let mut shutting_down = shutdown_rx;
    let shutdown_timeout = async move {
        let _ = shutting_down.wait_for(|shutting_down| *shutting_down).await;
        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
    };

    tokio::select! {
        outcome = run(Box::pin(signals)) => outcome,
        () = shutdown_timeout => {
            tracing::warn!("graceful shutdown timed out, exiting");
            Ok(())
        }
    }
}
