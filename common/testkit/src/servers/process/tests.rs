use super::*;

fn shell(script: &str) -> Process {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    Process::spawn("shell", command).unwrap()
}

/// Starts a script, and waits until it has printed `up`.
async fn running(script: &str) -> Process {
    let mut process = shell(script);
    process.poll(WAIT_TIMEOUT, async |log| log.ends_with("up\n").then_some(())).await.unwrap();
    process
}

#[tokio::test]
async fn only_end_of_output_is_kept_and_drop_kills_process() {
    let process = running("seq 100000; echo up; exec sleep 60").await;
    assert!(process.log().len() <= 8 << 10);

    let pid = process.id();
    drop(process);
    assert!(!Path::new(&format!("/proc/{pid}")).exists());
}

#[tokio::test]
async fn errors_name_missing_program_or_quote_last_output() {
    let error = shell("echo port in use >&2; exit 7").poll(WAIT_TIMEOUT, async |_| None::<()>).await.unwrap_err();
    assert_eq!(error.to_string(), "shell: exited (exit status: 7). Last output:\nport in use");

    let error = Process::spawn("nobody", Command::new("/nowhere/nobody")).unwrap_err();
    assert!(error.to_string().starts_with("cannot run /nowhere/nobody: "), "{error}");
}

#[tokio::test]
async fn shutdown_fails_unless_process_exits_successfully_in_time() {
    for (trap, limit, is_ok) in
        [("exit 0", WAIT_TIMEOUT, true), ("exit 1", WAIT_TIMEOUT, false), ("", POLL_INTERVAL, false)]
    {
        let mut process = running(&format!("trap '{trap}' TERM; echo up; while :; do sleep 0.01; done")).await;
        assert_eq!(process.shut_down(limit).await.is_ok(), is_ok, "{trap}");
    }
}
