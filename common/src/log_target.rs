//! `tracing`'s macros for the internal crates, with the targets that their modules have as parts of a program.
//!
//! Operators filter and label log lines by target, so a module keeps its target when it moves to a crate of its own. A
//! target is the calling crate's constant `LOG_PREFIX`, followed by the module's path within that crate. For example,
//! `common::warn!` in `proxy_http::tunnel` logs as `proxy::request::tunnel`.

pub use constcat::concat;

/// Returns a module's path without the name of its crate.
#[must_use]
pub const fn within_crate(path: &str) -> &str {
    let mut length = 0;
    while length < path.len() && path.as_bytes()[length] != b':' {
        length += 1;
    }

    path.split_at(length).1
}

/// Expands to the calling module's log target.
#[macro_export]
#[allow(clippy::crate_in_macro_def, reason = "each calling crate has its own prefix")]
macro_rules! module_target {
    () => {
        $crate::log_target::concat!(crate::LOG_PREFIX, $crate::log_target::within_crate(module_path!()))
    };
}

/// Like `tracing::error!`, with the module's target in its program.
#[macro_export]
macro_rules! error {
    ($($event:tt)*) => { ::tracing::error!(target: $crate::module_target!(), $($event)*) };
}

/// Like `tracing::warn!`, with the module's target in its program.
#[macro_export]
macro_rules! warn {
    ($($event:tt)*) => { ::tracing::warn!(target: $crate::module_target!(), $($event)*) };
}

/// Like `tracing::info!`, with the module's target in its program.
#[macro_export]
macro_rules! info {
    ($($event:tt)*) => { ::tracing::info!(target: $crate::module_target!(), $($event)*) };
}

/// Like `tracing::debug!`, with the module's target in its program.
#[macro_export]
macro_rules! debug {
    ($($event:tt)*) => { ::tracing::debug!(target: $crate::module_target!(), $($event)*) };
}

#[cfg(test)]
mod tests {
    #[test]
    fn target_has_the_prefix_in_place_of_the_crate() {
        assert_eq!(crate::module_target!(), "program::part::log_target::tests");
        assert_eq!(super::within_crate("root"), "");
    }
}
