//! Code shared by the load subcommands: the progress bar, and Ctrl-C handling that reports partial results.

use std::{future::Future, sync::Arc, time::Duration};

use super::{interruption, print_result};
use crate::{
    load::Watch,
    progress::Progress,
    result::CommandResult,
    runtime::{Interrupted, one_thread},
};

/// Interval between updates of the progress bar.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Runs a load generator until it finishes or is interrupted, and prints the result. `total` is the expected number of
/// operations, if known.
pub(super) fn run_with_progress<T: CommandResult, F: Future<Output = anyhow::Result<T>>>(
    json: bool,
    total: Option<u64>,
    start: impl FnOnce(Arc<Watch>) -> F,
) -> anyhow::Result<T> {
    let watch = Arc::<Watch>::default();
    let (result, interrupted) = one_thread()?.block_on(async {
        let (progress, interruption) = (Progress::new(total), interruption()?);
        let run = start(Arc::clone(&watch));
        tokio::pin!(run, interruption);
        let mut interrupted = false;
        loop {
            tokio::select! {
                result = &mut run => return anyhow::Ok((result, interrupted)),
                () = &mut interruption, if !interrupted => {
                    interrupted = true;
                    watch.stop();
                }
                () = tokio::time::sleep(PROGRESS_INTERVAL) => progress.show(watch.done(), watch.status_text()),
            }
        }
    })?;
    if let Ok(run) = &result {
        print_result(json, run)?;
    }
    if interrupted { Err(Interrupted.into()) } else { result }
}
