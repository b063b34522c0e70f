//! The renewal task, which carries out the decisions of [`super::schedule`]. It places one order at a time.

use std::{sync::Arc, time::Duration};

use proxy_base::clock::Clock;
use proxy_config::account_key::AccountKey;
use tokio::{sync::watch, time::sleep};

use super::{
    domain::Domain,
    http::Https,
    issued::Issued,
    order::{Order, StageFailure},
    renewal_info,
    report::{Reporter, format_time},
    schedule::{self, History, Stage, Subject},
    settings::Settings,
    store::{self, Store, file_io},
};

/// Longest pause of the task, in seconds. After each pause it reads the wall clock again and repairs the stored files.
const MAX_PAUSE_SECONDS: i64 = 60;
/// Interval and number of attempts to lock the state directory, which the old process of an upgrade holds briefly.
const LOCK_INTERVAL: Duration = Duration::from_millis(100);
const LOCK_ATTEMPTS: u32 = 100;

/// The state of the renewal task.
pub(super) struct Renewer {
    reporter: Reporter,
    reloads: watch::Receiver<Option<Settings>>,
    stop: watch::Receiver<bool>,
    settings: Option<Settings>,
    domains: Vec<Domain>,
    account_key: Option<Arc<AccountKey>>,
    /// `None` until the state directory is locked. `history` is read at that time.
    store: Option<Arc<Store>>,
    history: History,
    /// Whether `history` has changes that are not stored.
    history_changed: bool,
    skip_backoff: bool,
}

impl Renewer {
    pub(super) fn new(
        reporter: Reporter,
        reloads: watch::Receiver<Option<Settings>>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            reporter,
            reloads,
            stop,
            settings: None,
            domains: Vec::new(),
            account_key: None,
            store: None,
            history: History::default(),
            history_changed: false,
            skip_backoff: false,
        }
    }

    /// Applies settings and reads the stored certificates and account key. A current certificate stays in use until
    /// one for the new settings is available.
    pub(super) async fn configure(&mut self, settings: Option<Settings>) {
        if self.settings.as_ref().map(|old| &old.state) != settings.as_ref().map(|new| &new.state) {
            self.store = None;
        }
        self.settings.clone_from(&settings);

        let Some(settings) = settings else {
            self.domains.clear();
            self.set_account_key(None);
            return self.publish(None);
        };

        self.read_domains(&settings).await;
        let path = store::account_key_path(&settings);
        // Errors are ignored here. `Self::open` later reports an unreadable key, or creates a missing one.
        let key = file_io(move || AccountKey::read(&path).map_err(|error| error.to_string())).await;
        self.set_account_key(key.ok());

        self.publish(None);
    }

    /// Orders certificates until the task is stopped.
    pub(super) async fn run(&mut self, skip_backoff: bool) {
        self.skip_backoff = skip_backoff;
        let stop = self.stop.clone();

        while let Some((settings, key, index)) = unless_stopped(&stop, self.wait_for_order()).await {
            match self.order(&settings, &key, &self.domains[index].clone()).await.transpose() {
                Some(result) => self.finish(index, result).await,
                // A stop interrupted the order, which does not count as a failed validation. If the corrected history
                // cannot be stored, the only effect is that the next order is delayed.
                None => {
                    self.history.refund();
                    let _ = self.save_history().await;
                }
            }
        }

        self.store = None;
    }

    /// Waits until an order is due, and returns the index of the domain that has waited longest.
    async fn wait_for_order(&mut self) -> (Settings, Arc<AccountKey>, usize) {
        loop {
            let mut pause = MAX_PAUSE_SECONDS;
            if let Some(settings) = self.settings.clone() {
                match self.open(&settings).await {
                    Err(error) => self.publish(Some(error)),
                    Ok(key) => {
                        let stored = self.save().await;
                        self.publish(stored.err());

                        let replicas = self.reporter.replicas();
                        let times = self.domains.iter().map(|domain| domain.next_order(&self.history, replicas));
                        let (time, index) = times.zip(0..).min().unwrap_or((i64::MAX, 0));
                        pause = pause.min(time - Clock::unix_seconds());

                        if pause <= 0 && !self.reloads.has_changed().unwrap_or(false) {
                            return (settings, key, index);
                        }
                        if pause > 0 && self.check_renewal_info(&settings).await {
                            pause = 0;
                        }
                    }
                }
            }

            tokio::select! {
                biased;
                Ok(()) = self.reloads.changed() => {
                    let settings = self.reloads.borrow_and_update().clone();
                    self.skip_backoff = true;
                    self.configure(settings).await;
                }
                () = sleep(Duration::from_secs(pause.max(0).unsigned_abs())) => {}
            }
        }
    }

    /// Locks the state directory if necessary, brings the history up to date, and returns the account key.
    async fn open(&mut self, settings: &Settings) -> Result<Arc<AccountKey>, String> {
        if self.store.is_none() {
            self.store = Some(Arc::new(lock(settings).await?));
            // The previous holder of the lock may have obtained a certificate in the meantime.
            self.read_domains(settings).await;
            self.history = self.with_store(|store| Ok(store.read_history())).await?;
        }

        self.history.retain(&settings.subjects);
        self.history.expire(Clock::unix_seconds());
        if std::mem::take(&mut self.skip_backoff) {
            self.history.skip_backoff();
        }

        if self.account_key.is_none() {
            let settings = settings.clone();
            let key = self.with_store(move |store| store.account_key(&settings)).await?;
            self.set_account_key(Some(key));
        }
        self.account_key.clone().ok_or_else(|| "there is no account key".into())
    }

    /// Updates the renewal information of the first domain that is due for a check. Returns false if none is due.
    async fn check_renewal_info(&mut self, settings: &Settings) -> bool {
        let now = Clock::unix_seconds();
        let Some(domain) = self.domains.iter_mut().find(|domain| domain.next_check <= now) else { return false };
        domain.next_check = schedule::next_check(None, now);
        let Some(issued) = domain.current().cloned() else { return true };

        let window = async {
            let https = client(settings).await?;
            let window = renewal_info::fetch(&https, &domain.subject.directory, &issued).await;
            domain.next_check = schedule::next_check(https.poll_after(), now);
            window.map_err(StageFailure::from)
        };
        let window = window.await;
        let domains = domain.subject.name();

        match window.map(|window| window.map(|window| issued.renew_within(window))) {
            Ok(Some(time)) if domain.suggested != Some(time) => {
                tracing::info!(domains, renewal = %format_time(time), "following the authority's renewal information");
                domain.suggested = Some(time);
                self.history.reschedule(&domain.subject, issued.start(), time);
                self.history_changed = true;
            }
            Ok(_) => {}
            Err(failure) => tracing::warn!(domains, "ACME: cannot fetch renewal information: {}", failure.message),
        }
        true
    }

    /// Obtains a certificate. Returns `None` if a stop cancels the order. A stop never cancels the issuance stage,
    /// because that would waste a certificate.
    async fn order(
        &mut self,
        settings: &Settings,
        key: &AccountKey,
        domain: &Domain,
    ) -> Result<Option<Issued>, StageFailure> {
        let subject = &domain.subject;
        self.begin(subject, Stage::Request).await?;
        tracing::info!(
            domains = %subject.name(), directory = %subject.directory,
            "ordering a certificate; configuring tls.acme accepts the authority's terms of service"
        );

        let https = client(settings).await?;
        let stages = async {
            let creation = Order::create(&https, key, settings, domain);
            let Some(mut order) = unless_stopped(&self.stop, creation).await.transpose()? else { return Ok(None) };

            self.begin(subject, Stage::Validation).await?;
            let validation = order.validate(settings.challenge, self.reporter.challenges(), self.reporter.cluster());
            let Some(()) = unless_stopped(&self.stop, validation).await.transpose()? else { return Ok(None) };

            self.history.refund();
            self.begin(subject, Stage::Issuance).await?;
            order.issue(subject).await.map(Some)
        };
        stages.await.map_err(|failure| StageFailure { retry_after: https.retry_after(), ..failure })
    }

    /// Stores the start of a stage in the history. If this fails, the stage must not start: a crash loop with
    /// unrecorded attempts could exceed the rate limits.
    async fn begin(&mut self, subject: &Subject, stage: Stage) -> Result<(), StageFailure> {
        self.history.begin(subject, stage, Clock::unix_seconds());
        self.save_history().await.map_err(|error| StageFailure::free(&error))
    }

    /// Records the result of an order.
    async fn finish(&mut self, index: usize, result: Result<Issued, StageFailure>) {
        let issued = match result {
            Ok(issued) => {
                self.history.succeed(issued.renew_at());
                let domain = &mut self.domains[index];
                domain.suggested = None;
                // Delay the first request for renewal information, so that an authority that always suggests an
                // immediate renewal cannot cause a loop of orders.
                domain.next_check = schedule::next_check(None, issued.start());
                domain.certificate = Some(Arc::new(issued));
                domain.certificate.clone()
            }
            Err(StageFailure { message, charged, retry_after }) => {
                if !charged {
                    self.history.refund();
                }
                self.history.fail(message, retry_after, Clock::unix_seconds(), rand::random());
                None
            }
        };

        self.history_changed = true;
        let stored = self.save().await;
        self.publish(stored.err());

        match issued {
            Some(issued) => self.reporter.order_succeeded(&issued),
            None => self.reporter.order_failed(),
        }
    }

    /// Writes the certificates and the history unless their files are up to date.
    async fn save(&mut self) -> Result<(), String> {
        let domains = self.domains.clone();
        let certificates = self.with_store(move |store| store.write_domains(&domains)).await;
        let history = if self.history_changed { self.save_history().await } else { Ok(()) };
        certificates.and(history)
    }

    async fn save_history(&mut self) -> Result<(), String> {
        let history = self.history.clone();
        let result = self.with_store(move |store| store.write_history(&history)).await;
        self.history_changed = result.is_err();
        result
    }

    async fn read_domains(&mut self, settings: &Settings) {
        let settings = settings.clone();
        let previous = self.domains.clone();
        if let Ok(domains) = file_io(move || Ok(store::read_domains(&settings, &previous))).await {
            self.domains = domains;
        }
    }

    fn set_account_key(&mut self, key: Option<AccountKey>) {
        self.reporter.set_account_key(key.as_ref());
        self.account_key = key.map(Arc::new);
    }

    fn publish(&mut self, storage_error: Option<String>) {
        self.reporter.publish(&self.domains, &self.history, storage_error);
    }

    /// Runs file I/O that needs the lock. The lock is held until the I/O has ended, even if this future is dropped.
    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let store = self.store.clone().ok_or("the state directory is not locked")?;
        file_io(move || work(&store)).await
    }
}

async fn lock(settings: &Settings) -> Result<Store, String> {
    for _ in 0..LOCK_ATTEMPTS {
        let directory = settings.state.clone();
        if let Some(store) = file_io(move || Store::lock(&directory)).await? {
            return Ok(store);
        }
        sleep(LOCK_INTERVAL).await;
    }
    Err(format!("another process uses {}; each proxy needs its own tls.acme.state", settings.state.display()))
}

async fn client(settings: &Settings) -> Result<Https, StageFailure> {
    let ca = settings.ca.clone();
    file_io(move || Https::new(ca.as_deref())).await.map_err(|error| StageFailure::free(&error))
}

async fn unless_stopped<T>(stop: &watch::Receiver<bool>, work: impl Future<Output = T>) -> Option<T> {
    let mut stop = stop.clone();
    tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        result = work => Some(result),
    }
}
