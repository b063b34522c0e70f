//! A flood of invalid webhook requests is rejected and counted, and has no effect.

use std::time::Duration;

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

use super::abuse::{FIRST_RECORDER_IP, SECOND_RECORDER_IP, WebhookFixture};

/// Number of requests pipelined on a connection before the first response is read.
const BATCH_SIZE: usize = 100;
/// Number of batches on each of the five connections.
const BATCHES: usize = 80;
/// Timeout for each line of a response. Only a hung server reaches it.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// Sends these requests repeatedly. Returns the number of responses, and how many of them were 2xx.
async fn flood(stream: TcpStream, requests: Vec<String>) -> (usize, usize) {
    let batch: String = requests.into_iter().cycle().take(BATCH_SIZE).collect();
    let (from, mut to) = stream.into_split();
    let mut lines = BufReader::new(from).lines();
    let (mut responses, mut successes) = (0, 0);
    for round in 1..=BATCHES {
        to.write_all(batch.as_bytes()).await.unwrap();
        while responses < round * BATCH_SIZE {
            let read = tokio::time::timeout(READ_TIMEOUT, lines.next_line()).await.expect("the server still responds");
            let line = read.unwrap().expect("the server keeps the connection open");
            // A body may end without a newline, so the next status line can start in the middle of a line.
            responses += line.matches("HTTP/1.1 ").count();
            successes += line.matches("HTTP/1.1 2").count();
        }
    }
    (responses, successes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flood_of_invalid_reports_is_rejected_and_counted() {
    let fixture = WebhookFixture::start().await;
    assert_eq!(fixture.post(FIRST_RECORDER_IP, &fixture.path("x-0-jibri-0"), "IDLE").await, 200);
    // With a stale cache, the next report would cause a conflicting write and be counted under another result.
    fixture.wait_for_cached_state("idle").await;
    let before = fixture.state().await;
    // The requests have no body. A server that rejects a request before its body arrives may close the connection,
    // which would end the flood.
    let text = |path: &str| format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n");
    let junk: Vec<String> = (0..25)
        .flat_map(|n| {
            [
                fixture.path("x-0-jibri-0"),
                fixture.path(&format!("x-0-jibri-{n}")),
                "/webhook/x-0-jibri-1/v1/status".to_owned(),
                "/webhook/a".to_owned(),
            ]
        })
        .map(|path| text(&path))
        .collect();
    drop(fixture.cluster.faults().take_requests());
    let mut tasks = Vec::new();
    for n in 0..4 {
        let stream = fixture.connect(&format!("127.77.1.{n}")).await;
        tasks.push(tokio::spawn(flood(stream, junk.clone())));
    }
    // One real recorder sends reports in the name of another.
    let forged = vec![text(&fixture.path("x-0-jibri-0"))];
    let stream = fixture.connect(SECOND_RECORDER_IP).await;
    tasks.push(tokio::spawn(flood(stream, forged)));
    // Meanwhile the first recorder's own reports are still accepted.
    while !tasks.iter().all(tokio::task::JoinHandle::is_finished) {
        assert_eq!(fixture.post(FIRST_RECORDER_IP, &fixture.path("x-0-jibri-0"), "IDLE").await, 200);
        tokio::time::sleep(Duration::from_millis(600)).await;
    }
    let (mut responses, mut successes) = (0, 0);
    for task in tasks {
        let (all, task_successes) = task.await.unwrap();
        responses += all;
        successes += task_successes;
    }
    assert_eq!((responses, successes), (5 * BATCHES * BATCH_SIZE, 0), "every request gets an error response");
    assert_eq!(fixture.state().await, before, "no pod is deleted or modified");
    let counters = fixture.counters();
    let accepted: u64 = ["idle", "same"].iter().filter_map(|what| counters.get(*what)).sum();
    assert_eq!(counters.values().sum::<u64>(), responses as u64 + accepted, "every request is counted: {counters:?}");
    let api_requests =
        fixture.cluster.faults().take_requests().iter().filter(|(_, request)| request.user == "webhook").count();
    assert!(api_requests < 100, "{api_requests} requests to the API");
}
