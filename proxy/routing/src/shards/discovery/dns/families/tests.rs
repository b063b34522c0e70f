use super::*;

fn found(ips: &[&str], ttl: u64) -> Family {
    Ok(Found { records: ips.iter().map(|ip| ip.parse().unwrap()).collect(), ttl: Duration::from_secs(ttl) })
}

fn negative() -> Family {
    Err(LookupError::Negative(DiscoveryError::NoRecords { query: "AAAA x".into() }, None))
}

fn failed() -> Family {
    Err(LookupError::Failed(DiscoveryError::Timeout { query: "AAAA x".into() }))
}

fn ips(texts: &[&str]) -> Vec<IpAddr> {
    texts.iter().map(|ip| ip.parse().unwrap()).collect()
}

#[test]
fn merged_families_use_the_shorter_ttl() {
    let merged = merge_families(found(&["10.0.0.1"], 30), found(&["fd00::1"], 5), &[]);
    assert_eq!(merged.addresses, ips(&["10.0.0.1", "fd00::1"]));
    assert_eq!(merged.ttl, Some(Duration::from_secs(5)));
    assert_eq!(merged.failure, None);
}

#[test]
fn failed_lookup_keeps_previous_addresses() {
    let before = ips(&["10.0.0.9", "fd00::9"]);
    let merged = merge_families(found(&["10.0.0.1"], 30), failed(), &before);
    assert_eq!(merged.addresses, ips(&["10.0.0.1", "fd00::9"]));
    assert!(merged.failure.is_some());
    let merged = merge_families(failed(), failed(), &before);
    assert_eq!(merged.addresses, before);
    assert_eq!(merged.ttl, None);
}

#[test]
fn negative_response_removes_previous_addresses() {
    let merged = merge_families(found(&["10.0.0.1"], 30), negative(), &ips(&["fd00::9"]));
    assert_eq!(merged.addresses, ips(&["10.0.0.1"]));
    assert_eq!(merged.failure, None);
}

#[test]
fn aaaa_failure_alone_is_not_an_error() {
    assert_eq!(merge_families(found(&["10.0.0.1"], 30), failed(), &[]).failure, None);
    assert!(merge_families(negative(), failed(), &[]).failure.is_some(), "having no address at all is an error");
}

#[test]
fn next_name_is_tried_only_without_any_address() {
    let unknown = || Err(LookupError::Negative(DiscoveryError::NoSuchName { query: "A x".into() }, None));
    for (v4, v6, try_next) in [
        (negative(), negative(), true),
        (unknown(), unknown(), true),
        (unknown(), failed(), true),
        (negative(), failed(), false),
        (failed(), failed(), false),
        // The search stops even if another name has addresses of the other family.
        (found(&["10.0.0.1"], 30), negative(), false),
        (unknown(), found(&["fd00::1"], 30), false),
    ] {
        assert_eq!(should_try_next_name(&(v4, v6)), try_next);
    }
}

#[test]
fn rotating_more_than_64_records_keeps_the_same_addresses() {
    let kept = |first: u8| {
        let records = (0..100).map(|n| IpAddr::from([10, 0, 0, (first + n) % 100])).collect();
        let v6 = Found { records: Vec::new(), ttl: Duration::ZERO };
        merge_families(Ok(Found { records, ttl: Duration::ZERO }), Ok(v6), &[]).addresses
    };
    assert_eq!((kept(0).len(), kept(0)), (64, kept(50)));
}

#[test]
fn hosts_file_provides_the_addresses_of_its_names() {
    let mut hosts_file = Hosts::default();
    hosts_file.read_hosts_conf("10.0.0.1 web1.example web1\n".as_bytes()).unwrap();
    let (v4, v6) = lookup_in(&hosts_file, "web1").unwrap();
    assert_eq!(merge_families(v4, v6, &[]).addresses, [IpAddr::from([10, 0, 0, 1])]);
    assert!(lookup_in(&hosts_file, "web2").is_none());
}
