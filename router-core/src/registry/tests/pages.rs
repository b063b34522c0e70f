//! Tests of HTTP health checks with an optional path, and with slow responses.

use proptest::prelude::*;

use super::*;

/// Creates a registry as if no health checks were configured, so the HTTP check's path is optional.
fn with_optional_path(shards: &[&str]) -> Fixture {
    let settings = RegistrySettings { http_may_lack: true, ..RegistrySettings::default() };
    let mut fixture = Fixture { registry: Registry::new(settings), now: 1000 };
    fixture.list("dns", &shards.iter().map(|s| spec(s, 80)).collect::<Vec<_>>());
    fixture
}

impl Fixture {
    fn http_check(&mut self, shard: &str, failure: Option<Sign>) {
        let result = failure.map_or(Ok(()), |sign| Err(ProbeFailure { why: "status 502".into(), sign }));
        self.input(ShardInput::Probed { shard: name(shard), probe: ProbeKind::Http, result });
    }

    pub(super) fn http_checks(&mut self, shard: &str, count: u32, failure: Option<Sign>) {
        (0..count).for_each(|_| self.http_check(shard, failure));
    }

    pub(super) fn local_vote(&self, shard: &str) -> Option<bool> {
        let mut votes = self.registry.local_votes(Timestamp(self.now), |_| true);
        votes.find(|(_, name, _)| name.as_str() == shard).map(|(.., down)| down)
    }
}

#[test]
fn optional_path_marks_shard_down_after_first_success() {
    let mut fixture = with_optional_path(&["a", "b"]);
    fixture.http_check("a", Some(Sign::Down));
    fixture.http_check("a", None);
    fixture.http_checks("a", 2, Some(Sign::Down));
    assert_eq!(fixture.state("a"), Ready);
    fixture.http_check("a", Some(Sign::Down));
    assert_eq!((fixture.state("a"), fixture.shard("a").why.as_str()), (Down, "HTTP probe: status 502"));
    // The shard keeps its health state when its address changes.
    fixture.list("dns", &[spec("a", 81), spec("b", 80)]);
    assert_eq!(fixture.state("a"), Down);
    fixture.http_checks("a", 2, None);
    assert_eq!(fixture.state("a"), Ready);
}

#[test]
fn configured_path_counts_failures_from_the_start() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.http_checks("a", 3, Some(Sign::NoPage));
    assert_eq!(fixture.state("a"), Down);
}

/// A replica that has just started does not vote, and leaves the decision to replicas on which the check has succeeded.
/// If the check never succeeds, the replica eventually votes anyway.
#[test]
fn replica_does_not_vote_until_it_knows_whether_path_exists() {
    let mut fixture = with_optional_path(&["a", "b"]);
    fixture.probe("a", ProbeKind::Tcp, true);
    fixture.http_checks("a", 10, Some(Sign::Down));
    assert_eq!(fixture.local_vote("a"), None);
    fixture.http_check("a", Some(Sign::Down));
    assert_eq!(fixture.local_vote("a"), Some(false));
    let mut fixture = with_optional_path(&["a", "b"]);
    fixture.probe("a", ProbeKind::Tcp, true);
    fixture.http_check("a", Some(Sign::NoPage));
    assert_eq!(fixture.local_vote("a"), Some(false));
}

#[test]
fn switching_to_optional_path_discards_earlier_results() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.http_check("a", None);
    fixture.registry.set_settings(RegistrySettings { http_may_lack: true, ..RegistrySettings::default() });
    fixture.http_checks("a", 20, Some(Sign::Down));
    assert_eq!(fixture.state("a"), Ready);
}

#[test]
fn diagnosis_is_shown_and_only_a_fatal_one_marks_the_shard_down() {
    let mut fixture = with_optional_path(&["a", "b"]);
    let diagnose = |fixture: &mut Fixture, is_fatal: Option<bool>| {
        let diagnosis = is_fatal.map(|is_fatal| Diagnosis { advice: "set x".into(), is_fatal });
        fixture.input(ShardInput::Diagnosed { shard: name("a"), diagnosis });
        (fixture.state("a"), fixture.shard("a").why.clone())
    };
    assert_eq!(diagnose(&mut fixture, Some(false)), (Ready, "set x".into()));
    assert_eq!(diagnose(&mut fixture, Some(true)), (Down, "set x".into()));
    assert_eq!(fixture.local_vote("a"), Some(true));
    assert_eq!(diagnose(&mut fixture, None), (Ready, "no problem found".into()));
    fixture.http_check("a", None);
    fixture.http_checks("a", 3, Some(Sign::Down));
    assert_eq!(diagnose(&mut fixture, Some(true)), (Down, "HTTP probe: status 502; set x".into()));
    // Disabling all checks discards the diagnosis, and also one that arrives late.
    fixture.registry.set_settings(RegistrySettings { counts: [None; 3], ..RegistrySettings::default() });
    assert_eq!(fixture.state("a"), Ready);
    assert_eq!(diagnose(&mut fixture, Some(true)), (Ready, "no problem found".into()));
}

proptest! {
    /// A shard whose optional path has never succeeded is up. After a success, it goes down on three consecutive
    /// failures. It comes back up after two successes, or when it responds that the path does not exist, because a
    /// version without the path would otherwise stay down forever. That response counts as a success.
    #[test]
    fn optional_path_failures_count_only_after_success(results in prop::collection::vec(0..6usize, 1..80)) {
        let mut fixture = with_optional_path(&["a", "b"]);
        let (mut has_succeeded, mut down, mut failures, mut successes) = (false, false, 0, 0);
        for result in results {
            let sign = [None, None, Some(Sign::Down), Some(Sign::Down), Some(Sign::Silent), Some(Sign::NoPage)][result];
            fixture.http_check("a", sign);
            match sign {
                None => (has_succeeded, failures, successes) = (true, 0, successes + 1),
                Some(Sign::NoPage) => (has_succeeded, down, failures, successes) = (true, false, 0, 0),
                Some(_) => (failures, successes) = (failures + 1, 0),
            }
            down = has_succeeded && failures >= 3 || down && successes < 2;
            prop_assert_eq!(fixture.state("a"), if down { Down } else { Ready });
        }
    }
}

#[test]
fn reason_names_a_connection_failure_once() {
    let mut fixture = Fixture { registry: Registry::new(RegistrySettings::default()), now: 1000 };
    fixture.list("dns", &[spec("a", 80), spec("b", 80)]);
    for probe in [ProbeKind::Tcp, ProbeKind::Http].repeat(3) {
        fixture.input(ShardInput::Probed { shard: name("a"), probe, result: Err("refused".into()) });
    }
    assert_eq!(fixture.shard("a").why, "TCP probe: refused");
}
