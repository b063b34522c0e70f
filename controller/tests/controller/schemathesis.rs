//! Runs Schemathesis against the REST API. It generates requests from `/openapi.json` and validates the responses
//! against that document. No response may be a 5xx.
//!
//! Schemathesis is a Python package; `make test-tools` installs it in `target/schemathesis-venv`.

use std::{
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use controller_kubernetes::rest::Settings;
use controller_rest::{auth::Guard, serve};
use tokio::net::TcpListener;

use super::rest::kit::RestFixture;

/// Timeout of a Schemathesis run, which can take more than four minutes on a busy machine.
const RUN_TIMEOUT: Duration = Duration::from_secs(1200);

fn program() -> PathBuf {
    let target = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../target");
    target.join("schemathesis-venv/bin/schemathesis")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_match_openapi_document_and_none_is_5xx() {
    let program = program();
    assert!(program.exists(), "{} is missing: make test-tools installs it", program.display());
    let kit = RestFixture::with(Guard::Open, Settings { ownership: false, ..Settings::default() }, false).await;
    kit.apply_shard().await;
    kit.create_pod("meet-0-jvb-0", "jvb", "10.0.0.10").await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = tokio::spawn(serve::serve(listener, kit.router(), std::future::pending()));
    let directory = tempfile::tempdir().unwrap();
    let start = Instant::now();
    let mut run = Command::new("timeout");
    run.args(["--kill-after=5", &RUN_TIMEOUT.as_secs().to_string()])
        .arg(program)
        .args(["run", &format!("http://{address}/openapi.json")])
        .args([
            "--checks",
            "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
        ])
        // With more than one worker, Python 3.11's AST parser sometimes fails with "recursion depth mismatch".
        .args(["--phases", "examples,coverage,fuzzing", "--max-examples", "6", "--seed", "1", "--workers", "1"])
        .args(["--suppress-health-check", "all", "--request-timeout", "20", "--no-color"])
        // The reservation routes respond with 501, as documented.
        .args(["--exclude-path-regex", "reservations"])
        .current_dir(directory.path())
        .env_remove("http_proxy")
        .env_remove("https_proxy")
        .env("NO_PROXY", "*");
    let output = tokio::task::spawn_blocking(move || run.output()).await.unwrap().unwrap();
    let printed = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let calls: f64 = kit
        .metrics
        .text()
        .lines()
        .filter(|line| line.starts_with("roompin_controller_rest_requests_total{"))
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum();
    println!("{calls} requests in {:?}\n{printed}", start.elapsed());
    assert!(output.status.success(), "{printed}");
    assert!(calls > 300.0, "only {calls} requests were made");
    serving.abort();
}
