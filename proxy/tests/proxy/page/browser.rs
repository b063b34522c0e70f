//! Debian's Chromium, driven by WebDriver.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use fantoccini::{Client, ClientBuilder, Locator, elements::Element};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::support::{
    Port, Process, http_status,
    proxy::{TEST_TIMEOUT, client},
    require, until,
};

/// Selects a control that is disabled.
const DISABLED: &str = ":disabled, [aria-disabled=true]";

/// The widths of a laptop and of a phone, in CSS pixels.
pub(crate) const WIDTHS: [u32; 2] = [1280, 390];

/// A browser with one window.
pub(crate) struct Browser {
    pub(crate) client: Client,
    driver: Process,
    port: Port,
}

impl Browser {
    /// Starts the browser and opens a URL.
    pub(crate) async fn open(url: &str) -> Self {
        let (program, chromium) = (require("chromedriver", "chromium-driver"), require("chromium", "chromium"));
        let port = Port::reserve();
        let number = port.address().port();
        let directory = tempfile::tempdir().unwrap();
        let profile = directory.path().join("profile");
        let mut command = Command::new(program);
        command.arg(format!("--port={number}"));
        let mut driver = Process::start("chromedriver", directory, command);
        let ready = format!("http://127.0.0.1:{number}/status");
        driver.ready(async || http_status(&ready).await == Some(200)).await;
        let arguments = [
            "--headless=new",
            // Tests run as root in containers, where the sandbox cannot start. Only Roompin's own page is loaded.
            "--no-sandbox",
            "--disable-dev-shm-usage",
            "--disable-gpu",
            "--disable-background-networking",
            "--disable-extensions",
            "--no-first-run",
            "--no-proxy-server",
            "--hide-scrollbars",
            // Chromium exits when this pipe closes, so it cannot outlive the driver, which is killed on drop.
            "--remote-debugging-pipe",
            &format!("--user-data-dir={}", profile.display()),
        ];
        let wanted = json!({
            "acceptInsecureCerts": true,
            "goog:chromeOptions": {"binary": chromium, "args": arguments},
            // On a busy machine, the accessibility check takes longer than the default of 30 s.
            "timeouts": {"script": 3 * TEST_TIMEOUT.as_millis()},
        });
        let client = ClientBuilder::new(HttpConnector::new())
            .capabilities(wanted.as_object().unwrap().clone())
            .connect(&format!("http://127.0.0.1:{number}"))
            .await
            .unwrap();
        let browser = Self { client, driver, port };
        browser.set_viewport(1600, 1000).await;
        browser.client.goto(url).await.unwrap();
        browser
    }

    /// Closes the browser and waits for it, so that its profile can be deleted.
    pub(crate) async fn close(self) {
        self.client.close().await.unwrap();
        drop((self.driver, self.port));
    }

    /// Sends a Chrome DevTools Protocol command.
    async fn devtools(&self, command: &str, parameters: Value) -> Value {
        let session = self.client.session_id().await.unwrap().unwrap();
        let url = format!("http://{}/session/{session}/goog/cdp/execute", self.port.address());
        let response = client().post(url).json(&json!({"cmd": command, "params": parameters})).send().await.unwrap();
        assert_eq!(response.status(), 200, "{command}");
        response.json::<Value>().await.unwrap()["value"].take()
    }

    /// Sets the viewport size in CSS pixels.
    pub(crate) async fn set_viewport(&self, width: u32, height: u32) {
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", size).await;
    }

    /// Loads the page again in a window of the given width.
    pub(crate) async fn reload_at(&self, width: u32) {
        self.set_viewport(width, 844).await;
        self.client.refresh().await.unwrap();
    }

    /// Loads the page again without JavaScript.
    pub(crate) async fn disable_scripts(&self) {
        self.devtools("Emulation.setScriptExecutionDisabled", json!({"value": true})).await;
        self.client.refresh().await.unwrap();
    }

    pub(crate) async fn set_time_zone(&self, name: &str) {
        self.devtools("Emulation.setTimezoneOverride", json!({"timezoneId": name})).await;
    }

    /// Emulates the system's preference for a light or dark colour scheme.
    pub(crate) async fn set_color_scheme(&self, scheme: &str) {
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.devtools("Emulation.setEmulatedMedia", features).await;
    }

    /// Saves a screenshot to `target/page/NAME.png` for manual review.
    pub(crate) async fn screenshot(&self, name: &str) -> PathBuf {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/page");
        std::fs::create_dir_all(&directory).unwrap();
        let file = directory.join(format!("{name}.png"));
        std::fs::write(&file, self.client.screenshot().await.unwrap()).unwrap();
        file
    }

    pub(crate) async fn run(&self, script: &str) -> Value {
        self.client.execute(script, Vec::new()).await.unwrap()
    }

    pub(crate) async fn element(&self, selector: &str) -> Element {
        self.client.wait().at_most(TEST_TIMEOUT).for_element(Locator::Css(selector)).await.unwrap()
    }

    /// Waits until an element exists, is visible and is enabled, and then clicks it.
    pub(crate) async fn click(&self, selector: &str) {
        let script = format!(
            "const one = document.querySelector(`{selector}`); \
             return !!one?.checkVisibility() && !one.matches('{DISABLED}')"
        );
        self.until(&format!("{selector} can be clicked"), &script).await;
        self.element(selector).await.click().await.unwrap();
    }

    pub(crate) async fn is_enabled(&self, selector: &str) -> bool {
        self.run(&format!("return document.querySelector(`{selector}`).matches('{DISABLED}')")).await == false
    }

    /// Returns whether the reader sees an element without scrolling.
    pub(crate) async fn is_in_view(&self, selector: &str) -> bool {
        let script = format!(
            "const one = document.querySelector(`{selector}`), box = one.getBoundingClientRect(); \
             return one.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))"
        );
        self.run(&script).await == true
    }

    pub(crate) async fn text(&self, selector: &str) -> String {
        self.element(selector).await.text().await.unwrap()
    }

    pub(crate) async fn type_into(&self, selector: &str, text: &str) {
        let field = self.element(selector).await;
        field.clear().await.unwrap();
        field.send_keys(text).await.unwrap();
    }

    /// Waits until a script returns true.
    pub(crate) async fn until(&self, what: &str, script: &str) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while self.run(script).await != json!(true) {
            if Instant::now() > deadline {
                let shown = self.run("return document.body.innerText").await;
                panic!("timed out waiting until {what}; page text:\n{}", shown.as_str().unwrap_or_default());
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until an element is visible and its text contains `part`.
    pub(crate) async fn until_text(&self, selector: &str, part: &str) {
        let script = format!(
            "const one = document.querySelector(`{selector}`); return !!one?.checkVisibility() && one.innerText.includes({})",
            json!(part)
        );
        self.until(&format!("{selector} contains {part:?}"), &script).await;
    }

    /// Waits until the visible elements that match a selector have exactly these texts.
    pub(crate) async fn until_texts(&self, selector: &str, texts: &[&str]) {
        let script = format!(
            "const all = [...document.querySelectorAll(`{selector}`)].filter((it) => it.checkVisibility()); \
             return JSON.stringify(all.map((it) => it.innerText)) === JSON.stringify({})",
            json!(texts)
        );
        self.until(&format!("{selector} shows {texts:?}"), &script).await;
    }

    /// Asserts that neither the page nor a table or a dialog has to be scrolled sideways.
    pub(crate) async fn assert_nothing_overflows(&self) {
        let script = "return [...document.querySelectorAll('html, .scroll, dialog')] \
             .filter((it) => it.scrollWidth > it.clientWidth).map((it) => `${it.cloneNode().outerHTML} at ${innerWidth} px`)";
        assert_eq!(self.run(script).await, json!([]));
    }

    /// Asserts that no text or label contains U+202E, which mirrors what follows it.
    pub(crate) async fn assert_no_direction_override(&self) {
        let html = self.run("return document.documentElement.outerHTML").await;
        assert!(!html.as_str().unwrap().contains('\u{202e}'), "{html}");
    }

    /// Returns descriptions of all accessibility violations that axe-core finds.
    pub(crate) async fn accessibility_violations(&self) -> Vec<String> {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/axe-core/axe.min.js");
        let axe = std::fs::read_to_string(&file)
            .unwrap_or_else(|_| panic!("{} is missing, and this test needs it: run `make test-tools`", file.display()));
        self.client.execute(&axe, Vec::new()).await.unwrap();
        let script = "const done = arguments[arguments.length - 1]; axe.run(document, {resultTypes: ['violations']}).then(done, (e) => done({error: String(e)}))";
        let found = self.client.execute_async(script, Vec::new()).await.unwrap();
        let passes = found["passes"].as_array().map_or(0, Vec::len);
        assert!(passes > 10, "axe-core ran too few checks: {}", found["error"]);
        let violations = found["violations"].as_array().unwrap().iter();
        violations.map(|one| format!("{}: {} {}", one["id"], one["help"], one["nodes"][0]["html"])).collect()
    }
}

#[tokio::test]
#[ignore = "needs Chromium: make test-all"]
async fn dropped_browser_leaves_no_process() {
    let browser = Browser::open("about:blank").await;
    let directory = browser.driver.directory().display().to_string();
    let is_running = || {
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let mut commands = processes.filter_map(|process| std::fs::read_to_string(process.path().join("cmdline")).ok());
        commands.any(|command| command.contains(&directory))
    };
    assert!(is_running());

    drop(browser);
    until("Chromium has exited", async || !is_running()).await;
}
