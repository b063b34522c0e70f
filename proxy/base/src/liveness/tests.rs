use std::{fs, future::pending, sync::mpsc, thread};

use tokio::{sync::oneshot, time::Instant};

use super::{
    watchdog::{STALL_SAMPLES, waits_for_disk},
    *,
};

fn tasks() -> &'static Tasks {
    Box::leak(Box::new(Tasks::new()))
}

/// Takes enough samples to confirm a stall.
fn sample_until_timeout(tasks: &Tasks, waits_for_disk: bool) {
    (0..=STALL_SAMPLES).for_each(|_| tasks.sample(|| waits_for_disk));
}

#[tokio::test(start_paused = true)]
async fn restartable_task_is_restarted_after_each_panic_until_it_returns() {
    let (tasks, started, mut starts) = (tasks(), Instant::now(), 0);
    let start = || {
        starts += 1;
        let attempt = starts;
        async move { assert!(attempt == 3, "injected panic") }
    };
    tasks.restarting("discovery", start).await;
    assert_eq!((starts, tasks.panics(), started.elapsed()), (3, 2, 2 * RESTART_DELAY));
    assert_eq!(tasks.check(), Ok(()));
}

#[tokio::test]
async fn essential_task_fails_the_check_only_by_panicking() {
    let tasks = tasks();
    tasks.essential("stopped", async {}).await;
    assert_eq!(tasks.essential("cancelled", pending()).now_or_never(), None);
    assert_eq!(tasks.check(), Ok(()));
    assert!(tasks.state().running.is_empty());

    tasks.essential("membership", async { panic!("injected panic") }).await;
    assert_eq!(tasks.check(), Err(NotAlive::Failed("membership".into())));
}

#[test]
fn panic_of_a_thread_fails_the_check() {
    let tasks = tasks();
    tasks.thread("media-0", |_| panic!("injected panic"));
    assert_eq!(tasks.check(), Err(NotAlive::Failed("media-0".into())));
}

#[test]
fn task_that_blocks_its_thread_fails_the_check_until_it_resumes() {
    let tasks = tasks();
    let mut task = Box::pin(tasks.run("probes", async {
        sample_until_timeout(tasks, true);
        assert_eq!(tasks.check(), Ok(()), "a wait for the disk is not a stall");
        sample_until_timeout(tasks, false);
        assert_eq!(tasks.check(), Err(NotAlive::Stalled("probes".into())));
        pending::<()>().await;
    }));
    assert_eq!(task.as_mut().now_or_never(), None, "an assertion in the task failed");
    sample_until_timeout(tasks, false);
    assert_eq!(tasks.check(), Ok(()), "a task that awaits is not stalled");
}

#[test]
fn slow_task_that_makes_progress_is_not_stalled() {
    let tasks = tasks();
    let monitor = tasks.monitor("media-0");
    for _ in 0..3 {
        let _busy = monitor.busy();
        (0..STALL_SAMPLES).for_each(|_| tasks.sample(|| false));
        assert_eq!(tasks.check(), Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn heartbeat_detects_a_blocked_runtime() {
    let tasks = tasks();
    tokio::spawn(async move { tasks.monitor("client-0").heartbeat().await });
    for _ in 0..2 * STALL_SAMPLES {
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        tasks.sample(|| false);
    }
    assert_eq!(tasks.check(), Ok(()));
    // The runtime has only one thread, and this call blocks it.
    sample_until_timeout(tasks, false);
    assert_eq!(tasks.check(), Err(NotAlive::Stalled("client-0".into())));
}

#[tokio::test]
async fn stall_or_panic_in_file_io_does_not_fail_the_check() {
    let tasks = tasks();
    let ((entered, has_entered), (release, released)) = (oneshot::channel(), mpsc::channel::<()>());
    let write = tokio::spawn(tasks.file_io("snapshot", move || {
        entered.send(()).unwrap();
        released.recv().expect("injected panic");
    }));
    has_entered.await.unwrap();
    sample_until_timeout(tasks, false);
    assert!(tasks.state().running.values().any(|task| task.stall.is_confirmed()));
    assert_eq!(tasks.check(), Ok(()));

    drop(release);
    assert_eq!(write.await.unwrap().unwrap_err().to_string(), "task 'snapshot' panicked");
    assert_eq!((tasks.check(), tasks.panics()), (Ok(()), 1));
}

// Uses real time.
#[test]
fn watchdog_reports_a_failure() {
    static REPORTED: AtomicU64 = AtomicU64::new(0);
    let tasks = tasks();
    tasks.fail("media router");
    tasks.start_watchdog(|| REPORTED.store(1, Relaxed)).unwrap();
    let started = std::time::Instant::now();
    while REPORTED.load(Relaxed) == 0 {
        assert!(started.elapsed() < Duration::from_secs(60));
        thread::park_timeout(Duration::from_millis(20));
    }
}

#[test]
fn disk_wait_is_read_from_the_thread_states() {
    let threads = tempfile::tempdir().unwrap();
    assert!(!waits_for_disk(&threads.path().join("missing")));
    for (id, stat, expected) in [("7", "7 (a) D b) S 1 7", false), ("8", "8 (log) D 1 7", true)] {
        fs::create_dir(threads.path().join(id)).unwrap();
        fs::write(threads.path().join(id).join("stat"), stat).unwrap();
        assert_eq!(waits_for_disk(threads.path()), expected, "{stat}");
    }
}
