//! Tracks which part of an HTTP/2 connection's task has been woken: `h2` or the requests.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Wake, Waker},
};

use futures_util::task::AtomicWaker;

/// The waker of one part of a task. It lets the task poll only the parts that can make progress. It also lets the parts
/// wake each other without scheduling the running task again.
pub(super) struct Wakeup {
    state: Arc<State>,
    waker: Waker,
}

struct State {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for State {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_woken.swap(true, SeqCst) {
            self.task.wake();
        }
    }
}

impl Wakeup {
    /// Creates the waker of a part that has not been polled yet.
    pub(super) fn new() -> Self {
        let state = Arc::new(State { is_woken: AtomicBool::new(true), task: AtomicWaker::new() });
        Self { waker: Arc::clone(&state).into(), state }
    }

    /// Marks the part as woken.
    pub(super) fn wake(&self) {
        self.waker.wake_by_ref();
    }

    pub(super) fn is_woken(&self) -> bool {
        self.state.is_woken.load(SeqCst)
    }

    /// Records that the task is running, so that waking this part only sets a flag. The task must call
    /// [`Self::suspend`] before it returns `Pending`.
    pub(super) fn resume(&self) {
        self.state.task.take();
    }

    /// Returns the context for polling the part, if the part has been woken since the last call.
    pub(super) fn take(&self) -> Option<Context<'_>> {
        self.state.is_woken.swap(false, SeqCst).then(|| self.context())
    }

    pub(super) fn context(&self) -> Context<'_> {
        Context::from_waker(&self.waker)
    }

    /// Registers `task` to be woken together with this part. Wakes it at once if the part is already woken.
    pub(super) fn suspend(&self, task: &Waker) {
        self.state.task.register(task);
        if self.is_woken() {
            task.wake_by_ref();
        }
    }
}
