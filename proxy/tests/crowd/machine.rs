//! A lock that lets a test run either alone or alongside other tests that tolerate sharing the machine.

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::support::raise_file_limit;

/// Open file limit that covers the sockets of participants, stubs and reconnections, with headroom.
const OPEN_FILE_LIMIT: u64 = 12_000;

static MACHINE: RwLock<()> = RwLock::const_new(());

/// Reserves the machine exclusively for one test.
pub(crate) async fn alone() -> RwLockWriteGuard<'static, ()> {
    raise_file_limit(OPEN_FILE_LIMIT);
    MACHINE.write().await
}

/// Takes a shared lock, which blocks only tests that need the machine exclusively.
pub(crate) async fn shared() -> RwLockReadGuard<'static, ()> {
    raise_file_limit(OPEN_FILE_LIMIT);
    MACHINE.read().await
}

/// Like [`shared`], for a test without an async runtime.
pub(crate) fn shared_blocking() -> RwLockReadGuard<'static, ()> {
    raise_file_limit(OPEN_FILE_LIMIT);
    MACHINE.blocking_read()
}
