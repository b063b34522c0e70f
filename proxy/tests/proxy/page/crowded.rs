//! With 100,000 rooms, the status page stays responsive and uses little of the proxy's CPU.

use std::time::Duration;

use testkit::cpu_time;
use tokio::time::{Instant, sleep};

use super::{browser::Browser, timings};
use crate::support::{TestProxy, fixed, stub, write_pins};

/// If `ROOMPIN_PAGE` holds the URL of another proxy's status page, the test only prints that page's timings.
/// `roompin-loadtest page` uses this to measure a large cluster.
#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn page_stays_cheap_with_100_000_rooms() {
    if let Ok(page) = std::env::var("ROOMPIN_PAGE") {
        let browser = Browser::open(&page).await;
        println!("{}", timings::measure(&browser, None).await);
        return browser.close().await;
    }
    let (a, b, c) = (stub("a").await, stub("b").await, stub("c").await);
    let body = format!("snapshot: {{path: pins, interval: 1h}}\n{}", fixed([&a, &b, &c]));
    let mut proxy = TestProxy::launch(&body);
    proxy.process.kill();
    write_pins(&proxy.file("pins"), 100_000, &["a", "b", "c"]);
    proxy.restart().await;
    let cpu_usage = async |proxy: &TestProxy, seconds: u64| {
        let used = || cpu_time(proxy.process.id()).unwrap();
        let (before, began) = (used(), Instant::now());
        sleep(Duration::from_secs(seconds)).await;
        (used() - before).as_secs_f64() / began.elapsed().as_secs_f64()
    };
    let cpu_idle = cpu_usage(&proxy, 5).await;
    let browser = Browser::open(&proxy.admin_url("/")).await;
    browser.until_text("#f-rooms", "100,000").await;
    let page_timings = timings::measure(&browser, Some("room-77777")).await;
    assert_eq!(page_timings.rooms, "100,000");
    let cpu_with_page = cpu_usage(&proxy, 20).await;
    println!(
        "{page_timings}; the proxy uses {:.2}% of a core when idle, {:.2}% with the page open",
        100.0 * cpu_idle,
        100.0 * cpu_with_page
    );
    // This measures CPU time, not wall-clock time, so a busy machine has little effect. The limit allows for a debug
    // build, which is many times slower than a release build.
    assert!(cpu_with_page - cpu_idle < 0.10, "the page costs {:.2}% of a core", 100.0 * (cpu_with_page - cpu_idle));
    let shown = browser.run("return document.querySelectorAll('tr').length").await;
    assert!(shown.as_u64().unwrap() < 40, "only the visible rows are sent: {shown} rows");
    browser.close().await;
}
