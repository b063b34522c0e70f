//! Measures the status page's responsiveness with the browser's clock.

use std::{fmt, time::Duration};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::browser::Browser;

/// Duration of the frame time measurement that follows the interactions. During this time, the page refreshes its view
/// every second and polls the room list twice.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(10);

/// Delays that a user of the page experiences, in milliseconds.
#[derive(Debug)]
pub(crate) struct PageTimings {
    /// Total number of rooms, as formatted by the page.
    pub(crate) rooms: String,
    /// Time from the last keystroke until the room is shown, including the page's debounce delay.
    search: f64,
    /// Time from each click on "next" until the next 10 rooms are shown.
    paging: Vec<f64>,
    /// Duration of the longest frame since the page loaded.
    frame: f64,
}

impl fmt::Display for PageTimings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rooms, search, paging, frame } = self;
        write!(
            f,
            "with {rooms} rooms a search takes {search:.0} ms, the next page {paging:.0?} ms, the longest frame {frame:.0} ms"
        )
    }
}

/// Searches for a room (by default the first one listed), pages through the list, and then measures frame times.
pub(crate) async fn measure(browser: &Browser, room: Option<&str>) -> PageTimings {
    browser.until_text("#range", "1 to 10 of ").await;
    let rooms = browser.text("#range").await.replace("1 to 10 of ", "");
    browser
        .run(
            "let last = performance.now(); window.longest = 0; \
             const frame = (now) => { longest = Math.max(longest, now - last); last = now; requestAnimationFrame(frame) }; \
             requestAnimationFrame(frame)",
        )
        .await;
    let shown = browser.run("return document.querySelector('#room-rows bdi').title").await;
    let room = room.map_or(shown, Value::from);
    let write = "document.querySelector('#find').value = what; document.querySelector('#find').dispatchEvent(new Event('input'))";
    let search = until_shown(browser, write, &room, "#rooms-count", "1 room found").await;
    until_shown(browser, write, &json!(""), "#range", &format!("1 to 10 of {rooms}")).await;
    let mut paging = Vec::new();
    for range in ["11 to 20", "21 to 30", "31 to 40"] {
        let click = "document.querySelector('#next').click()";
        paging.push(until_shown(browser, click, &Value::Null, "#range", &format!("{range} of {rooms}")).await);
    }
    sleep(OBSERVATION_PERIOD).await;
    let frame = browser.run("return longest").await.as_f64().unwrap();
    PageTimings { rooms, search, paging, frame }
}

/// Runs the script `act` with the argument `what`, and returns the milliseconds until the element contains the expected
/// text.
async fn until_shown(browser: &Browser, act: &str, what: &Value, selector: &str, words: &str) -> f64 {
    let script = format!(
        "const [what, selector, words, done] = arguments; const began = performance.now(); {act}; \
         const look = () => document.querySelector(selector).innerText.includes(words) ? done(performance.now() - began) : requestAnimationFrame(look); \
         requestAnimationFrame(look)"
    );
    let arguments = vec![what.clone(), json!(selector), json!(words)];
    let took = browser.client.execute_async(&script, arguments).await;
    took.unwrap_or_else(|error| panic!("{selector} does not contain {words:?}: {error}")).as_f64().unwrap()
}
