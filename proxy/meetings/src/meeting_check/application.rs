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
/// Time after which the script is read again although the page refers to the same version.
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
    due: Option<Instant>,
    download: JoinSet<Option<Application>>,
}

impl Watcher {
    pub(super) fn new(result: Application, version: &str) -> Self {
        Self { result, version: version.into(), due: None, download: JoinSet::new() }
    }

    /// Starts a download if one is due, and returns the latest result. `version` is the one in the shard's page.
    pub(super) fn poll(&mut self, target: Target<'_>, version: &str) -> Application {
        if self.version != version {
            *self = Self::new(Application::Unknown, version);
        }

        // After a failed download the result stays, because it is needed most when the shard has just failed.
        if let Some(finished) = self.download.try_join_next() {
            let read = finished.ok().flatten();
            let is_conclusive = read.is_some_and(|application| application != Application::Unknown);

            self.result = read.unwrap_or(self.result);
            self.due = Some(Instant::now() + if is_conclusive { RESULT_TTL } else { RETRY_DELAY });
        }

        if self.download.is_empty() && self.due.is_none_or(|due| Instant::now() >= due) {
            let (connector, addresses) = (target.connector.clone(), Arc::<[_]>::from(target.addresses));
            let (jitsi, Target { has_module, timeout, .. }) = (target.jitsi.clone(), target);

            self.download.spawn(async move {
                let target =
                    Target { connector: &connector, addresses: &addresses, jitsi: &jitsi, has_module, timeout };
                Application::read(target).await
            });
        }
        self.result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_in_place_of_the_script_is_not_taken_for_an_old_application() {
        let page = br#"<script src="libs/app.bundle.min.js?v=9008"></script>"#;

        assert_eq!(Application::of(page), Application::Unknown);
        assert_eq!([version_in(page), version_in(b"page")], ["9008", ""]);
    }
}
