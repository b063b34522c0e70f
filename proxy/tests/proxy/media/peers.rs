//! The two ends of a call: real browsers, and programs that stand in for a bridge. Start them only in a network
//! namespace that has no route to other hosts.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use futures_util::{SinkExt, StreamExt};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    net::TcpStream,
    process::{Child, ChildStdout},
    time::timeout,
};
use tokio_tungstenite::WebSocketStream;

use crate::support::{Process, proxy::TEST_TIMEOUT, require};

const FIREFOX_PREFERENCES: &str = r#"
user_pref("app.normandy.enabled", false);
user_pref("browser.newtabpage.enabled", false);
user_pref("browser.region.network.url", "");
user_pref("browser.safebrowsing.malware.enabled", false);
user_pref("browser.safebrowsing.phishing.enabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
user_pref("extensions.update.enabled", false);
user_pref("media.gmp-manager.updateEnabled", false);
user_pref("media.navigator.permission.disabled", true);
user_pref("media.navigator.streams.fake", true);
user_pref("media.peerconnection.ice.obfuscate_host_addresses", false);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("network.proxy.type", 0);
"#;

const CHROMIUM_FLAGS: &[&str] = &[
    "--headless=new",
    // The sandbox cannot start as root. Only the test's own page is loaded.
    "--no-sandbox",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-dev-shm-usage",
    "--disable-extensions",
    "--disable-gpu",
    "--disable-sync",
    "--no-first-run",
    "--no-proxy-server",
    "--use-fake-device-for-media-stream",
    "--use-fake-ui-for-media-stream",
    "--user-data-dir=profile",
];

pub(super) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("proxy/media").join(name)
}

/// A stand-in for a bridge, which exchanges signalling messages as lines on its stdin and stdout.
pub(super) struct Bridge {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Bridge {
    pub(super) fn start(command: Command) -> Self {
        let mut command = tokio::process::Command::from(command);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        Self { output: BufReader::new(child.stdout.take().unwrap()).lines(), child }
    }

    pub(super) async fn read_line(&mut self) -> String {
        let line = timeout(TEST_TIMEOUT, self.output.next_line()).await.expect("timed out waiting for the bridge");
        line.unwrap().expect("the bridge has exited")
    }

    pub(super) async fn write_line(&mut self, line: &str) {
        self.child.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }
}

/// A headless browser that shows one page. Debian has no geckodriver, so the page receives its commands over the
/// WebSocket in its URL's fragment.
pub(super) struct Browser {
    signalling: WebSocketStream<TcpStream>,
    _process: Process,
}

/// A browser whose page has not connected yet.
pub(super) struct StartingBrowser {
    listener: TcpListener,
    process: Process,
}

impl Browser {
    /// Starts Firefox, which also trusts the certificate authority in the file `authority`.
    pub(super) fn firefox(page: &str, authority: Option<&Path>) -> StartingBrowser {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("user.js"), FIREFOX_PREFERENCES).unwrap();
        if let Some(authority) = authority {
            trust(authority, home.path());
        }
        let mut command = Command::new(require("firefox-esr", "firefox-esr"));
        command.args(["--headless", "--no-remote", "--profile"]).arg(home.path());
        StartingBrowser::new("firefox", home, command, page)
    }

    /// Starts Chromium, which also trusts the certificate authority in the file `authority`.
    pub(super) fn chromium(page: &str, authority: &Path) -> StartingBrowser {
        let home = tempfile::tempdir().unwrap();
        trust(authority, &home.path().join(".pki/nssdb"));
        let mut command = Command::new(require("chromium", "chromium"));
        command.args(CHROMIUM_FLAGS);
        StartingBrowser::new("chromium", home, command, page)
    }

    pub(super) async fn send(&mut self, message: String) {
        self.signalling.send(message.into()).await.unwrap();
    }

    /// Returns the page's next message. Firefox also sends a ping whenever the network changes, for example when a new
    /// interface gets its IPv6 address.
    pub(super) async fn receive(&mut self) -> String {
        loop {
            let message = timeout(TEST_TIMEOUT, self.signalling.next()).await.expect("timed out waiting for the page");
            let message = message.expect("the browser has exited").unwrap();
            if !message.is_ping() {
                return message.to_text().unwrap().to_owned();
            }
        }
    }
}

impl StartingBrowser {
    fn new(name: &str, home: TempDir, mut command: Command, page: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        command.arg(format!("file://{}#ws://{}", fixture(page).display(), listener.local_addr().unwrap()));
        // Keeps the browser away from the home directory and the desktop session of the user.
        command.env_clear().env("HOME", home.path());
        Self { listener, process: Process::start(name, home, command) }
    }

    /// Waits until the page has connected.
    pub(super) async fn connect(self) -> Browser {
        self.listener.set_nonblocking(true).unwrap();
        let listener = tokio::net::TcpListener::from_std(self.listener).unwrap();
        let (stream, _) = timeout(2 * TEST_TIMEOUT, listener.accept()).await.expect("the page did not load").unwrap();
        Browser { signalling: tokio_tungstenite::accept_async(stream).await.unwrap(), _process: self.process }
    }
}

/// Creates an NSS database in `directory` that trusts a certificate authority.
fn trust(authority: &Path, directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    let mut command = Command::new(require("certutil", "libnss3-tools"));
    command.args(["-A", "-n", "test", "-t", "C,,", "-d"]).arg(directory).arg("-i").arg(authority);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
