//! Runs replicas for simulated weeks against a model of Let's Encrypt that checks its rate limits.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

const START: i64 = 1_800_000_000;

fn subject(domains: &[&str]) -> Subject {
    Subject::new("https://ca.example/directory", &domains.iter().map(ToString::to_string).collect::<Vec<_>>())
}

/// The fault that currently affects every order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    Unreachable,
    RetryAfter,
    ValidationFails,
    IssuanceRefused,
    WrongCertificate,
    CrashIn(Stage),
    /// The certificate cannot be stored, and the process crashes afterwards.
    CertificateLost,
}

const FAULTS: [Fault; 10] = [
    Fault::None,
    Fault::Unreachable,
    Fault::RetryAfter,
    Fault::ValidationFails,
    Fault::IssuanceRefused,
    Fault::WrongCertificate,
    Fault::CrashIn(Stage::Request),
    Fault::CrashIn(Stage::Validation),
    Fault::CrashIn(Stage::Issuance),
    Fault::CertificateLost,
];

#[derive(Default)]
struct Authority {
    lifetime: i64,
    failed_validations: Vec<i64>,
    issued: Vec<(i64, Subject)>,
    orders: usize,
    /// The highest number of failed validations in an hour, and of identical certificates in a week.
    peaks: [usize; 2],
}

impl Authority {
    /// All subjects of the simulation have one domain in common.
    fn fail_validation(&mut self, now: i64) {
        self.failed_validations.retain(|at| now - at <= HOUR);
        self.failed_validations.push(now);
        self.peaks[0] = self.peaks[0].max(self.failed_validations.len());
    }

    fn issue(&mut self, subject: &Subject, now: i64) {
        self.issued.retain(|(at, _)| now - at <= WEEK);
        self.issued.push((now, subject.clone()));
        self.peaks[1] = self.peaks[1].max(self.issued.iter().filter(|(_, other)| other == subject).count());
    }
}

#[derive(Default)]
struct Replica {
    history: History,
    stored: History,
    /// The certificate's subject, renewal time and expiry time.
    certificate: Option<(Subject, i64, i64)>,
    retry_after: Vec<(Subject, i64)>,
}

impl Replica {
    fn next_order(&self, subject: &Subject, replicas: usize) -> i64 {
        let current = self.certificate.as_ref().filter(|(its, ..)| its == subject);
        current.map_or(0, |(_, renew_at, _)| *renew_at).max(self.history.earliest_order(subject, replicas))
    }

    fn restart(&mut self) {
        self.history = self.stored.clone();
    }

    fn order(&mut self, subject: &Subject, fault: Fault, authority: &mut Authority, now: i64, rng: &mut StdRng) {
        self.retry_after.retain(|(_, until)| *until > now);
        assert!(self.retry_after.iter().all(|(its, _)| its != subject), "ordered before Retry-After");
        authority.orders += 1;
        let mut retry_after = None;
        for stage in [Stage::Request, Stage::Validation, Stage::Issuance] {
            self.history.begin(subject, stage, now);
            self.stored = self.history.clone();
            let later = now + rng.random_range(0..2 * MINUTE);
            match (stage, fault) {
                (Stage::Request, Fault::Unreachable) => break,
                (Stage::Request, Fault::RetryAfter) => {
                    retry_after = Some(now + rng.random_range(1..2 * DAY));
                    self.retry_after.extend(retry_after.map(|until| (subject.clone(), until)));
                    break;
                }
                (Stage::Validation, Fault::ValidationFails) => {
                    authority.fail_validation(later);
                    break;
                }
                (Stage::Validation, Fault::CrashIn(Stage::Validation)) => authority.fail_validation(later),
                (Stage::Validation, _) | (Stage::Issuance, Fault::IssuanceRefused) => self.history.refund(),
                (Stage::Issuance, _) => authority.issue(subject, later),
                (Stage::Request, _) => {}
            }
            if fault == Fault::CrashIn(stage) {
                return self.restart();
            }
        }
        if let Fault::None | Fault::CertificateLost = fault {
            let renew_at = renewal_time(now, now + authority.lifetime, rng.random());
            self.history.succeed(renew_at);
            self.certificate = (fault == Fault::None).then(|| (subject.clone(), renew_at, now + authority.lifetime));
        } else {
            self.history.fail(format!("{fault:?}"), retry_after, now, rng.random());
        }
        self.stored = self.history.clone();
    }
}

#[test]
fn rate_limits_hold_under_faults_and_every_replica_recovers() {
    let subjects = [subject(&["meet.example"]), subject(&["meet.example", "www.example"])];
    let mut peaks = [0, 0];
    for seed in 0..25 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut authority = Authority { lifetime: 90 * DAY, ..Authority::default() };
        let count = usize::try_from(seed % 5).unwrap() + 1;
        let mut replicas: Vec<_> = (0..count).map(|_| Replica::default()).collect();
        let (mut now, mut fault, mut reloads, mut wanted, mut phase_end) = (START, Fault::None, false, 0, 0);
        let (faults_end, end) = (START + 4 * WEEK, START + 5 * WEEK + DAY);
        while now < end {
            if now >= faults_end {
                (fault, reloads) = (Fault::None, false);
            } else if now >= phase_end {
                (fault, reloads) = (FAULTS[rng.random_range(0..FAULTS.len())], rng.random_bool(0.3));
                (wanted, phase_end) = (rng.random_range(0..2), now + rng.random_range(HOUR..2 * DAY));
            }
            let subject = &subjects[wanted];
            for replica in &mut replicas {
                if reloads {
                    // An in-place upgrade reads the stored history and skips the back-off.
                    replica.restart();
                    replica.history.skip_backoff();
                }
                replica.history.expire(now);
                if replica.next_order(subject, count) <= now {
                    replica.order(subject, fault, &mut authority, now, &mut rng);
                }
            }
            let next = replicas.iter().map(|replica| replica.next_order(subject, count)).min().unwrap();
            now = if reloads { now + rng.random_range(1..10 * MINUTE) } else { next.clamp(now + 1, now + HOUR) };
        }
        assert!(authority.peaks.iter().all(|peak| *peak <= 5), "seed {seed}: {:?}", authority.peaks);
        for replica in &replicas {
            assert!(replica.certificate.as_ref().is_some_and(|(its, ..)| *its == subjects[wanted]), "seed {seed}");
        }
        peaks = [0, 1].map(|limit| peaks[limit].max(authority.peaks[limit]));
    }
    assert_eq!(peaks, [5, 5], "the simulation must reach both limits");
}

#[test]
fn certificates_of_any_lifetime_are_renewed_before_they_expire() {
    let (subject, mut rng) = (subject(&["meet.example"]), StdRng::seed_from_u64(1));
    for lifetime in [6, HOUR, DAY, 6 * DAY, 45 * DAY, 90 * DAY] {
        let (mut authority, mut replica) = (Authority { lifetime, ..Authority::default() }, Replica::default());
        let mut now = START;
        for _ in 0..50 {
            replica.history.expire(now);
            replica.order(&subject, Fault::None, &mut authority, now, &mut rng);
            now = replica.next_order(&subject, 5);
            let left = replica.certificate.as_ref().unwrap().2 - now;
            assert!((lifetime / 3..=lifetime * 37 / 100).contains(&left), "{left} of {lifetime}");
        }
    }
    assert_ne!(renewal_time(START, START + 90 * DAY, 1), renewal_time(START, START + 90 * DAY, 100_000));
}

#[test]
fn crash_loop_and_outage_cause_few_orders() {
    let (subject, mut rng) = (subject(&["meet.example"]), StdRng::seed_from_u64(1));
    for fault in FAULTS.into_iter().skip(1) {
        let (mut authority, mut replica) =
            (Authority { lifetime: 90 * DAY, ..Authority::default() }, Replica::default());
        let mut now = START;
        while now < START + DAY {
            replica.restart();
            replica.order(&subject, fault, &mut authority, now, &mut rng);
            now = replica.next_order(&subject, 1).max(now + 1);
        }
        assert!(authority.orders <= 35, "{fault:?}: {} orders in a day", authority.orders);
    }
}

#[test]
fn delays_recorded_with_a_wrong_clock_are_shortened() {
    let (subject, mut history) = (subject(&["meet.example"]), History::default());
    let future = START + 3650 * DAY;
    history.begin(&subject, Stage::Validation, future);
    history.fail("failed".into(), Some(i64::MAX), future, 0);
    history.expire(START);
    assert_eq!(history.earliest_order(&subject, 1), START + WEEK + STAGE_MARGIN);
}

#[test]
fn staging_allows_more_attempts_and_does_not_use_up_the_limits_of_production() {
    let production = subject(&["meet.example"]);
    let staging = Subject { directory: "https://acme-staging.ca.example/directory".into(), ..production.clone() };
    let mut history = History::default();
    for (subject, allowed) in [(&staging, 50), (&production, 5)] {
        for _ in 0..allowed {
            assert_eq!(history.earliest_order(subject, 1), 0);
            history.begin(subject, Stage::Validation, START);
            history.skip_backoff();
        }
        assert_eq!(history.earliest_order(subject, 1), START + HOUR + STAGE_MARGIN);
    }
}

#[test]
fn each_domain_and_each_kind_of_failure_has_its_own_delay() {
    let (meet, old, mut history) = (subject(&["meet.example"]), subject(&["old.example"]), History::default());
    for delay in [5, 10, 20] {
        history.begin(&old, Stage::Request, START);
        history.begin(&old, Stage::Validation, START);
        history.fail("invalid".into(), None, START, 0);
        history.begin(&meet, Stage::Request, START);
        history.fail("busy".into(), None, START, 0);
        assert_eq!([&meet, &old].map(|it| history.earliest_order(it, 1) - START), [delay, delay * MINUTE]);
    }
    history.begin(&old, Stage::Request, START);
    history.fail("busy".into(), None, START, 0);
    assert_eq!(history.earliest_order(&old, 1), START + 5);
}

#[test]
fn renewal_information_is_followed_within_bounds() {
    let suggested = |from: i64| suggested_time(0, 80 * DAY, from * DAY..(from + 1) * DAY, u32::MAX) / DAY;
    assert_eq!([1, 55, 500].map(suggested), [1, 55, 60]);
    assert_eq!([None, Some(0), Some(HOUR), Some(i64::MAX)].map(|it| next_check(it, 0)), [6 * HOUR, MINUTE, HOUR, DAY]);

    // One of three replicas may replace a revoked certificate in its first week, but only once.
    let (subject, mut history) = (subject(&["meet.example"]), History::default());
    history.begin(&subject, Stage::Issuance, START);
    history.succeed(START + 60 * DAY);
    history.reschedule(&subject, START, START + DAY);
    assert_eq!(history.earliest_order(&subject, 3), START + DAY);
    history.begin(&subject, Stage::Issuance, START + DAY);
    history.reschedule(&subject, START, START + DAY);
    assert!(history.earliest_order(&subject, 3) > START + WEEK);
}

#[test]
fn stored_format_is_stable() {
    let subject = subject(&["meet.example"]);
    let json = r#"{"directory":"https://ca.example/directory","domains":["meet.example"]}"#;
    let stored = format!(
        r#"{{"charges":[{{"limit":"failed_validations","subject":{json},"until":4600}}],
        "backoff":{{"subject":{json},"stage":"validation","failures":[0,1,0],"until":400,"error":"refused"}}}}"#
    );
    let mut history = History::default();
    history.begin(&subject, Stage::Validation, 100);
    history.fail("refused".into(), None, 100, 0);
    assert_eq!(serde_json::from_str::<History>(&stored).unwrap(), history);
    assert_eq!(history.error(&subject), Some("refused"));
}
