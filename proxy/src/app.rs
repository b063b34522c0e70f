//! Process lifecycle: builds all components from the configuration, and starts and stops them in order.

mod admin_port;
mod bind;
mod capacity;
mod clock_step;
mod components;
mod file_check;
mod haproxy;
mod housekeeping;
pub(crate) mod last_valid;
mod main_loop;
mod memory;
mod metrics;
mod notify;
mod old_process;
mod reload;
mod restrictions;
mod shutdown;
mod start;

use std::{
    env,
    io::{self, Write},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use proxy_api::reload::RefusedReload;
use proxy_base::{
    liveness::TASKS,
    log::{self, LogHandle},
};
use proxy_config::{Advertise, Config};
use proxy_http::workers;

use self::{
    bind::{Base, Bound},
    main_loop::{MainLoop, StopReason},
    old_process::OldProcess,
    reload::Reloader,
    shutdown::{GracefulShutdown, Signals},
    start::{Components, Serving},
};
pub(crate) use self::{
    capacity::raise_file_limit,
    notify::{FAILURE_PREFIX, failed as notify_failure},
};
use crate::upgrade::hand_over::HandOver;

/// Arguments of `run`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Start {
    /// Path of the configuration file, which is read again on SIGHUP.
    pub path: PathBuf,
    /// The validated configuration. Its warnings have already been printed.
    pub config: Config,
    /// The file's errors, if `config` is its last valid version.
    pub refused: Option<RefusedReload>,
    /// Address to advertise to other replicas. Overrides the configuration.
    pub advertise: Option<Advertise>,
    /// Whether to take over from the running process.
    pub upgrade: bool,
}

/// Runs the proxy until it is signalled to stop. Returns false on failure, after logging the error.
pub(crate) fn run(start: Start) -> bool {
    let (log, _log_guard) = match log::start(&start.config.log) {
        Ok(log) => log,
        Err(error) => {
            let _ = writeln!(io::stderr(), "log: {error:#}");
            return false;
        }
    };

    let is_upgrade = start.upgrade;
    let Err(error) = run_until_stopped(start, log) else { return true };

    tracing::error!("{error:#}");
    if !is_upgrade {
        notify::failed(&format!("{error:#}"));
    }
    false
}

/// Returns the directory that systemd or the Compose file provides.
fn state_directory() -> Option<PathBuf> {
    env::split_paths(&env::var_os("STATE_DIRECTORY")?).find(|path| path.is_absolute())
}

fn run_until_stopped(start: Start, log: LogHandle) -> anyhow::Result<()> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if start.config.threads > 0 {
        runtime.worker_threads(start.config.threads);
    }
    let runtime = runtime.enable_all().thread_name("roompin").build().context("failed to start the async runtime")?;

    TASKS.start_watchdog(notify::liveness_failed).context("failed to start the watchdog thread")?;
    runtime.spawn(async { TASKS.monitor("main runtime").heartbeat().await });

    let result = runtime.block_on(TASKS.run("main loop", Box::pin(serve(start, log))));

    // Do not wait for the remaining tasks, because the drain period is over.
    runtime.shutdown_background();
    result.context("the main loop panicked")?
}

async fn serve(mut start: Start, log: LogHandle) -> anyhow::Result<()> {
    let mut signals = Signals::listen()?;
    raise_file_limit();
    let capacity = capacity::fit(&mut start.config);

    let base = Base::new(&start.config)?;
    let mut bound = Bound::bind(&start, &base).await?;
    let Start { path, config, refused, .. } = start;
    let snapshots = bound.load_table(&config, &base).await?;
    let mut parts = Components::start(&path, &config, &base, bound, snapshots, capacity).await?;

    tokio::select! {
        () = parts.find_shards(&config, &base) => {}
        _ = signals.stop_signal() => {
            tracing::info!("received a stop signal during startup");
            if let Some(cluster) = &parts.shared.routing.cluster {
                cluster.quit().await;
            }
            return Ok(());
        }
    }

    parts.take_over(&config, &base).await?;
    let Serving { connections, ports, generation, close, shutting_down, close_idle } =
        parts.accept(&config, &base).await?;
    restrictions::record(&config).await;
    last_valid::record(path.clone()).await;
    let Components {
        readiness,
        updates,
        shared,
        snapshots,
        discovery,
        prober,
        admin,
        membership,
        tls,
        socket,
        reloads,
        ..
    } = parts;

    admin.state.set_refused_reload(refused.as_ref());
    let (file, state) = (path.clone(), admin.state.clone());
    tokio::spawn(TASKS.restarting("configuration check", move || file_check::run(file.clone(), state.clone())));

    let socket_path = config.upgrade.as_ref().map(|upgrade| upgrade.socket.clone());
    let room_key = base.room_key();
    let state = admin.state.clone();
    let mut reloader = Reloader {
        path,
        config,
        log,
        metrics: Arc::clone(&base.lifecycle_metrics),
        shared: shared.clone(),
        admin: state,
        updates,
        discovery,
        prober,
        tls,
        acme: parts.acme,
        media: parts.media_router,
    };

    let hand_over = HandOver {
        shared: shared.clone(),
        admin: admin.state.clone(),
        room_key,
        ports,
        membership,
        snapshots,
        generation,
    };
    let mut main_loop = MainLoop::new(hand_over, socket, Arc::clone(&base.lifecycle_metrics));
    let stop_reason = main_loop.run(&mut signals, &mut reloader, reloads).await;

    if let Some(acme) = &reloader.acme {
        acme.stop();
    }

    let shutdown_config = reloader.config.shutdown.clone();
    let cluster = shared.routing.cluster.clone();
    match stop_reason {
        StopReason::Signal { urgent } => {
            notify::stopping();
            let urgent = match reloader.media.take() {
                Some(media) => {
                    shutdown::drain_media(media, &shared, &shutdown_config, urgent, &mut signals).await
                        || !reloader.config.serves_http()
                }
                None => urgent,
            };

            // Stop keep-alive as soon as the drain delay starts: a load balancer moves a client only when its
            // connection closes.
            shutting_down.send_replace(true);
            readiness.set_draining();
            if let Some(cluster) = &cluster {
                cluster.leave().await;
            }

            let graceful_shutdown =
                GracefulShutdown { shared, connections, close, close_idle, ports: main_loop.release_ports() };
            graceful_shutdown.drain(&shutdown_config, urgent, &mut signals).await;

            if let Some(cluster) = cluster {
                // Leave the cluster last, so that this replica responds to its peers and its tunnels are counted
                // throughout the drain.
                cluster.quit().await;
            }
            main_loop.write_final_snapshot().await;
        }
        StopReason::HandedOver(link) => {
            close.send_replace(true);
            shutting_down.send_replace(true);
            admin.hand_over();
            if let Some(media) = reloader.media.take() {
                media.stop().await;
            }

            // Wait for the workers to stop accepting, because a worker may have accepted a connection that it has not
            // counted yet.
            close.closed().await;

            let window = reloader.config.upgrade.as_ref().map_or(Duration::ZERO, |upgrade| upgrade.window);
            let socket = socket_path.unwrap_or_default();
            let old = OldProcess {
                shared,
                modules: Arc::clone(&reloader.admin.modules),
                connections,
                close_idle,
                socket,
                room_key,
                window,
                drain_window: shutdown_config.drain_window,
            };
            old.run(link, &mut signals).await;
        }
    }

    workers::stop(&parts.workers).await;
    if let Some(acme) = reloader.acme {
        acme.stopped().await;
    }
    admin.close().await;
    tracing::info!("stopped");
    Ok(())
}
