//! The task that reloads `front.deny_file` and `rooms.banned_file`.

use std::{sync::Arc, time::Duration};

use proxy_base::{
    events::{Category, Severity},
    liveness::TASKS,
};

use super::{ProxyState, routes::lists::Refreshed};

/// Interval between checks of the files. A file must be the same at two consecutive checks, so a change takes effect at
/// the second check after it.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Checks the files of the current configuration for changes, for the lifetime of the process.
pub async fn run(shared: Arc<ProxyState>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let settings = shared.settings.load_full();
        let errors = [settings.routes.deny.error(), settings.banned.error()];
        *shared.metrics.list_errors.lock() = errors.into_iter().flatten().collect();

        if !settings.routes.deny.has_file() && !settings.banned.has_file() {
            continue;
        }

        let refresh = move || [settings.routes.deny.refresh(), settings.banned.refresh()];
        // The error is ignored, because `file_io` has already logged a panic in `refresh`.
        for refreshed in TASKS.file_io("list reload", refresh).await.into_iter().flatten().flatten() {
            report(&shared, refreshed);
        }
    }
}

fn report(shared: &ProxyState, Refreshed { field, result }: Refreshed) {
    shared.metrics.list_reloaded(field, result.is_ok().into());
    match result {
        Ok(entries) => {
            tracing::info!(entries, "{field} reloaded");
            shared.routing.events.record(Category::Proxy, Severity::Info, None, format!("{field} was reloaded"));
        }
        Err(error) => {
            let text = format!("{field} is unusable, so the previous list remains active: {error}");
            tracing::error!("{text}");
            shared.routing.events.record(Category::Proxy, Severity::Bad, None, text);
        }
    }
}
