//! `roompin-proxy ctl` and `reload`: command-line clients for the admin port.

mod args;
mod client;
mod commands;
mod connection;
mod drain;
mod service;
mod show;
mod status;
#[cfg(test)]
mod tests;
mod top;

use std::{io::Write, process::ExitCode};

use self::client::{Client, CtlError, Target};
pub(crate) use self::{args::Ctl, connection::Connection};

/// The proxy rejected the request: the room or shard does not exist, or the shard accepts no rooms.
const EXIT_REFUSED: u8 = 1;
/// `EX_NOPERM` of sysexits.h: the token is missing or wrong.
const EXIT_NOPERM: u8 = 77;

/// Executes one `ctl` command and returns its exit code.
pub(crate) fn run(args: Ctl, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
    let args = args.resolve_short_option();
    let target = args.connection.target();

    with_client(target, err, async |client, err| {
        let is_change = args.command.is_change();
        commands::execute(client, args, out, err).await?;

        if is_change { commands::warn_if_incomplete(client, err).await } else { Ok(()) }
    })
}

/// Executes `reload` and returns its exit code.
pub(crate) fn reload(connection: &Connection, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
    with_client(connection.target(), err, async |client, err| commands::reload(client, out, err).await)
}

/// Runs `command`, prints its error and returns the exit code.
fn with_client<W: Write>(
    target: Result<Target, CtlError>,
    err: &mut W,
    command: impl AsyncFnOnce(&Client, &mut W) -> Result<(), CtlError>,
) -> ExitCode {
    let mut file = None;
    let result = target.and_then(|target| {
        let problem = target.problem.clone();
        file = target.file.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(async { command(&Client::new(target)?, err).await });

        if let Some(problem) = problem
            && let Err(
                CtlError::Unreachable { .. }
                | CtlError::InvalidResponse { .. }
                | CtlError::Refused { status: 401 | 403 | 404, .. },
            ) = result
        {
            let _ = writeln!(err, "{problem}");
        }
        result
    });

    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            if !matches!(error, CtlError::Findings(_)) {
                let _ = writeln!(err, "{error}");
            }
            if let (CtlError::Unreachable { .. }, Some(file)) = (&error, file)
                && let Some(explanation) = service::explain(&file)
            {
                let _ = writeln!(err, "{explanation}");
            }

            ExitCode::from(match error {
                CtlError::Refused { status: 401 | 403, .. } | CtlError::Token(_) => EXIT_NOPERM,
                CtlError::Refused { .. } | CtlError::NotConfirmed => EXIT_REFUSED,
                CtlError::Findings(code) => code,
                CtlError::Usage(_) => super::EXIT_USAGE,
                CtlError::Unreachable { .. }
                | CtlError::InvalidResponse { .. }
                | CtlError::TooLarge { .. }
                | CtlError::Output(_) => super::EXIT_UNAVAILABLE,
            })
        }
    }
}
