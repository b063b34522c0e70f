//! Tests of HTTP health checks and their diagnoses.

use super::*;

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
fn failures_count_from_the_first_check() {
    let mut fixture = Fixture { registry: Registry::new(RegistrySettings::default()), now: 1000 };
    fixture.list("dns", &[spec("a", 80), spec("b", 80)]);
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
fn diagnosis_is_shown_and_only_a_fatal_one_marks_the_shard_down() {
    let mut fixture = Fixture::with(&["a", "b"]);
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

#[test]
fn reason_names_a_connection_failure_once() {
    let mut fixture = Fixture { registry: Registry::new(RegistrySettings::default()), now: 1000 };
    fixture.list("dns", &[spec("a", 80), spec("b", 80)]);
    for probe in [ProbeKind::Tcp, ProbeKind::Http].repeat(3) {
        fixture.input(ShardInput::Probed { shard: name("a"), probe, result: Err("refused".into()) });
    }
    assert_eq!(fixture.shard("a").why, "TCP probe: refused");
}
