//! Finds out whether a shard's web application can rejoin a room, by searching its script.
//!
//! The page's version number would be cheaper to read, but it is the same in all builds from source.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use http::Method;
use memchr::memmem;
use tokio::{sync::Semaphore, task::JoinSet};

use serde::{Deserialize, Serialize};

use super::client::{Target, Web};

const SCRIPT_PATH: &str = "/libs/app.bundle.min.js";
/// The name of a Redux feature, which all versions of the script contain.
const APPLICATION_MARKER: &[u8] = b"features/base/conference";
/// The log message of the code that rejoins, which jitsi-meet gained with commit 19cff49ab.
const REJOIN_MARKER: &[u8] = b"Dispatching silent re-connect";
/// Maximum size of the script, which has 4 to 8 MiB.
const MAX_SCRIPT_BYTES: usize = 32 << 20;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The style sheet is installed together with the script. Unlike the script, it has an `ETag` in Jitsi's nginx.
const STYLE_SHEET_PATH: &str = "/css/all.css";
/// Time after which the installation is examined again although the page refers to the same version.
const RESULT_TTL: Duration = Duration::from_secs(3600);
/// Delay before the next attempt if the script could not be read or recognised.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// Limits the number of scripts in memory.
static DOWNLOADS: Semaphore = Semaphore::const_new(2);

/// What a web application does when it is asked to rejoin. The variants are in the order of their capability.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Application {
    /// It ends the meeting.
    TooOld,
    #[default]
    Unknown,
    Rejoins,
}

impl Application {
    pub fn can_rejoin(self) -> Option<bool> {
        (self != Self::Unknown).then_some(self == Self::Rejoins)
    }

    fn of(script: &[u8]) -> Self {
        if memmem::find(script, REJOIN_MARKER).is_some() {
            Self::Rejoins
        } else if memmem::find(script, APPLICATION_MARKER).is_some() {
            Self::TooOld
        } else {
            Self::Unknown
        }
    }

    /// Downloads the shard's script. Returns `None` if the shard does not deliver it.
    pub(super) async fn read(target: Target<'_>) -> Option<Self> {
        let _permit = DOWNLOADS.acquire().await;
        let target = Target { timeout: DOWNLOAD_TIMEOUT, ..target };
        let request = target.request(Method::GET, SCRIPT_PATH);

        let (status, script) = Web::default().send(target, &request, MAX_SCRIPT_BYTES).await.ok()?;
        (status == 200 && !script.is_empty()).then(|| Self::of(&script))
    }
}

/// Returns the `ETag` of the script, or else that of the style sheet. It changes when Jitsi is installed again.
async fn installation(target: Target<'_>) -> Option<String> {
    let mut web = Web::default();
    for path in [SCRIPT_PATH, STYLE_SHEET_PATH] {
        let (head, _) = web.exchange(target, &target.request(Method::HEAD, path), 0).await.ok()?;
        if let Some(tag) = head.header("etag").filter(|_| head.status == 200) {
            return Some(tag.into());
        }
    }
    None
}

/// Returns the version with which the page refers to the script, or an empty string.
pub(super) fn version_in(page: &[u8]) -> String {
    let reference = b"app.bundle.min.js?v=";
    let Some(start) = memmem::find(page, reference) else { return String::new() };

    let version = page[start + reference.len()..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).take(64);
    version.copied().map(char::from).collect()
}

/// Keeps the result for one shard current. Downloads run in the background, so that they delay no other check.
pub(super) struct Watcher {
    result: Application,
    /// The version that `result` or the running download applies to.
    version: String,
    /// The installation from which `result` was read.
    installation: Option<String>,
    due: Option<Instant>,
    download: JoinSet<Option<(Application, Option<String>)>>,
}

impl Watcher {
    pub(super) fn new(result: Application, version: &str) -> Self {
        Self { result, version: version.into(), installation: None, due: None, download: JoinSet::new() }
    }

    /// Starts a download if one is due, and returns the latest result. `version` is the one in the shard's page.
    pub(super) fn poll(&mut self, target: Target<'_>, version: &str) -> Application {
        if self.version != version {
            *self = Self::new(Application::Unknown, version);
        }

        // After a failed download the result stays, because it is needed most when the shard has just failed.
        if let Some(finished) = self.download.try_join_next() {
            let read = finished.ok().flatten();
            let is_conclusive = read.as_ref().is_some_and(|(application, _)| *application != Application::Unknown);

            if let Some((application, installation)) = read {
                (self.result, self.installation) = (application, installation.filter(|_| is_conclusive));
            }
            self.due = Some(Instant::now() + if is_conclusive { RESULT_TTL } else { RETRY_DELAY });
        }

        if self.download.is_empty() && self.due.is_none_or(|due| Instant::now() >= due) {
            let (connector, addresses) = (target.connector.clone(), Arc::<[_]>::from(target.addresses));
            let (jitsi, Target { has_module, timeout, .. }) = (target.jitsi.clone(), target);
            let (result, known) = (self.result, self.installation.clone());

            self.download.spawn(async move {
                let target =
                    Target { connector: &connector, addresses: &addresses, jitsi: &jitsi, has_module, timeout };
                let installation = installation(target).await;
                let is_unchanged = known.is_some() && known == installation;
                Some((if is_unchanged { result } else { Application::read(target).await? }, installation))
            });
        }
        self.result
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use parking_lot::Mutex;
    use proxy_config::Config;
    use proxy_routing::shards::connect::Connector;
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Serves a script without an `ETag`, and a style sheet with the first of `state`. The second counts the downloads.
    async fn serve(listener: TcpListener, state: Arc<Mutex<(u32, u32)>>) {
        loop {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            let first = lines.next_line().await.unwrap().unwrap();
            while lines.next_line().await.unwrap().unwrap() != "" {}

            let is_download = first.starts_with("GET");
            state.lock().1 += u32::from(is_download);
            let tag = if first.contains("all.css") { format!("ETag: {}\r\n", state.lock().0) } else { String::new() };
            let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\n{tag}\r\n");
            lines
                .get_mut()
                .write_all(&[head.as_bytes(), if is_download { REJOIN_MARKER } else { b"" }].concat())
                .await
                .unwrap();
        }
    }

    #[tokio::test]
    async fn script_is_downloaded_again_only_from_another_installation() {
        let (listener, state) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(Mutex::new((0, 0))));
        let addresses = &[listener.local_addr().unwrap()];
        tokio::spawn(serve(listener, Arc::clone(&state)));

        let text = "shards: {static: [{name: a, address: '127.0.0.1:1'}]}\njitsi: {domain: meet.example}";
        let jitsi = &Config::parse(text, Path::new("roompin.yaml")).unwrap().config.jitsi.unwrap();
        let connector = &Connector::default();
        let target = Target { connector, addresses, jitsi, has_module: false, timeout: DOWNLOAD_TIMEOUT };

        let mut watcher = Watcher::new(Application::Unknown, "1");
        for (installation, downloads) in [(1, 1), (1, 1), (2, 2)] {
            (state.lock().0, watcher.due) = (installation, None);
            while watcher.due.is_none() {
                watcher.poll(target, "1");
                tokio::task::yield_now().await;
            }
            assert_eq!((watcher.result, state.lock().1), (Application::Rejoins, downloads));
        }
    }

    #[test]
    fn page_in_place_of_the_script_is_not_taken_for_an_old_application() {
        let page = br#"<script src="libs/app.bundle.min.js?v=9008"></script>"#;

        assert_eq!(Application::of(page), Application::Unknown);
        assert_eq!([version_in(page), version_in(b"page")], ["9008", ""]);
    }
}
