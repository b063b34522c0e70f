//! Runs `versus` and `report` with real proxies. The tests check that the commands work and that the benchmark
//! reproduces HAProxy's known splits. They do not check speed.

use std::fs;

use serde_json::Value;

use super::{output_text, proxy, run};

fn split_share(subject: &Value, replicas: usize, gap_ms: u64) -> f64 {
    let mut splits = subject["splits"].as_array().unwrap().iter();
    let split = splits.find(|split| split["replicas"] == replicas && split["gap_ms"] == gap_ms).unwrap();
    assert_eq!((&split["asked"], &split["run"]["rooms"]), (&60.into(), &60.into()), "{}", subject["id"]);
    split["run"]["split_share"].as_f64().unwrap()
}

#[test]
fn quick_comparison_is_complete_and_shows_haproxy_splits() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str| dir.path().join(name);
    let (json, markdown, page) = (file("versus.json"), file("versus.md"), file("report/index.html"));
    let output =
        run("versus haproxy --quick --summary-only --proxy", &[&proxy(), &"--json", &json, &"--markdown", &markdown]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));

    let run: Value = serde_json::from_str(&fs::read_to_string(&json).unwrap()).unwrap();
    let [ours, kubernetes, tuned, large, cache, hash, nginx] = &run["subjects"].as_array().unwrap()[..] else {
        panic!("{run}")
    };
    for subject in [ours, tuned, large, nginx] {
        let (id, round) = (&subject["id"], &subject["rounds"][0]);
        assert_eq!(round["tunnels_opened"]["run"]["tunnels"], 200, "{id}");
        let number = subject["name"].as_str().unwrap().strip_prefix("HAProxy ");
        assert!(number.is_none_or(|number| number.starts_with(|first: char| first.is_ascii_digit())), "{number:?}");
        let kinds = round["kinds_peak"].as_array().unwrap();
        assert_eq!(kinds.len(), 15, "{id}");
        for measured in kinds.iter().chain([&round["requests_peak"], &round["posts_peak"]]) {
            assert!(measured["run"]["requests"].as_u64() > Some(0), "{id}: {measured}");
        }
        assert!(round["joins_peak"]["run"]["requests"].as_u64() > Some(0), "{id}");
        assert!(round["tunnels_peak"]["run"]["round_trips"].as_u64() > Some(0), "{id}");
        assert!(round["presence_peak"]["run"]["round_trips"].as_u64() > Some(0), "{id}");
    }
    for subject in [ours, tuned, large] {
        let counts = ["memory", "participant_memory", "http2_memory", "http2_page_memory", "turn_memory"]
            .map(|field| subject[field].as_array().unwrap().len());
        assert_eq!(counts, [2, 1, 1, 1, 1], "{}", subject["id"]);
        assert!(subject["memory"][0]["kernel_bytes_per_tunnel"].is_f64());
        assert!(subject["rounds"][0]["turn_peak"]["run"]["round_trips"].as_u64() > Some(0), "{}", subject["id"]);
    }
    assert!(cache["rounds"][0]["joins_peak"]["run"]["requests"].as_u64() > Some(0), "{cache}");
    assert!(split_share(kubernetes, 1, 0) > 0.5, "HAProxy stores the pin too late for simultaneous joins");
    assert!(split_share(kubernetes, 5, 0) > 0.2, "HAProxy's peers receive the pin too late");
    for replicas in [1, 2, 5] {
        for gap in [0, 1, 5, 20] {
            for subject in [ours, tuned, hash] {
                assert!(split_share(subject, replicas, gap) == 0.0, "{}: {replicas} replicas, {gap} ms", subject["id"]);
            }
        }
    }
    for change in 0..2 {
        let splits = |subject: &Value| subject["shard_changes"][change]["splits"].as_u64().unwrap();
        assert_eq!((splits(ours), &ours["shard_changes"][change]["rooms"]), (0, &240.into()));
        assert!(splits(hash) > 40, "a hash moves about a third of the rooms: {}", splits(hash));
        assert!(splits(tuned) < splits(hash), "a stick table keeps rooms on their shards");
    }
    let markdown = fs::read_to_string(markdown).unwrap();
    for text in [&output_text(&output), &markdown] {
        assert!(text.contains("HTTP/2, 20 KB response, TLS") && text.contains("0 of 240"), "{text}");
    }
    assert!(markdown.contains("versus haproxy --quick") && markdown.contains("with X25519MLKEM768;"), "{markdown}");
    let output = super::run("report", &[&json, &"--out", &page]);
    assert_eq!(output.status.code(), Some(0), "{}", output_text(&output));
    assert!(fs::read_to_string(page).unwrap().contains("one process, 0 ms apart"));
}

#[test]
fn appended_configuration_reaches_baseline() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("extra.yaml");
    fs::write(&config, "no_such_section: 1\n").unwrap();
    let output =
        run("versus haproxy --quick --proxy", &[&proxy(), &"--baseline", &proxy(), &"--baseline-config", &config]);
    assert!(!output.status.success() && output_text(&output).contains("no_such_section"), "{}", output_text(&output));
}

#[test]
fn only_selected_rows_are_measured() {
    let json = tempfile::NamedTempFile::new().unwrap();
    let args = "versus haproxy --quick --rows trips --rows";
    let output =
        run(args, &[&"http/1.1, small r", &"--proxy", &proxy(), &"--baseline", &proxy(), &"--json", &json.path()]);
    let text = output_text(&output);
    assert!(output.status.success() && text.contains("WebSocket round trips") && text.contains("Baseline"), "{text}");
    assert!(["opened", "HTTP/2", "Idle", "Split"].iter().all(|other| !text.contains(other)), "{text}");
    let result: Value = serde_json::from_reader(json).unwrap();
    let round = &result["subjects"][1]["rounds"][0];
    assert!(["tunnels_half", "requests_half"].iter().all(|load| round[load]["run"]["errors"] == 0), "{round}");

    let output = run("versus haproxy --rows turn --coturn /nowhere/turnserver --proxy", &[&proxy()]);
    assert!(!output.status.success() && output_text(&output).contains("need coturn"), "{}", output_text(&output));
}

#[test]
fn plain_build_gets_its_own_ratios() {
    let output = run("versus haproxy --quick --rows pingora --summary-only --proxy", &[&proxy(), &"--plain", &proxy()]);
    let text = output_text(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.contains("Plain build ÷ HAProxy") && text.contains("HTTP/2, small response, TLS, pingora"), "{text}");
}

#[test]
fn whole_sites_are_measured_alone() {
    let json = tempfile::NamedTempFile::new().unwrap();
    let output = run("versus haproxy --quick --rows visits --proxy", &[&proxy(), &"--json", &json.path()]);
    let text = output_text(&output);
    assert!(output.status.success() && text.contains("Debian layout ÷ plain Jitsi"), "{text}");
    assert!(!text.contains("Complete joins"), "{text}");

    let result: Value = serde_json::from_reader(json).unwrap();
    let sites = result["sites"].as_array().unwrap();
    let has_proxy = |site: &Value| site["rounds"][0]["visit_us"] != site["rounds"][0]["nginx_visit_us"];
    assert_eq!(sites.iter().map(has_proxy).collect::<Vec<_>>(), [true, true, true, false, true, true], "{result}");
}

#[test]
fn cost_is_measured_for_each_number_of_shards() {
    let output = run("shards --shards 2,10 --rounds 1 --duration 200ms --json --proxy", &[&proxy()]);
    assert!(output.status.success(), "{}", output_text(&output));
    let run: Value = serde_json::from_slice(&output.stdout).unwrap();
    for (index, shards) in [2, 10].into_iter().enumerate() {
        let case = &run["cases"][index];
        assert!(case["shards"] == shards && case["down_seconds"].is_f64(), "{run}");
        assert!(case["request_us"][0].as_f64().unwrap() > 0.0, "{run}");
    }
}

#[test]
fn roompin_and_nginx_forward_media_both_ways() {
    let output = run("versus nginx --rounds 1 --duration 1s --flows 20 --proxy", &[&proxy()]);
    assert!(output.status.success() && output_text(&output).contains("to clients"), "{}", output_text(&output));
}

/// An instrumented build writes its profile only when it exits normally.
#[test]
fn training_runs_only_roompin_and_lets_it_exit() {
    let dir = tempfile::tempdir().unwrap();
    let (config, snapshot) = (dir.path().join("extra.yaml"), dir.path().join("pins"));
    fs::write(&config, format!("snapshot: {{ path: {}, interval: 1h }}", snapshot.display())).unwrap();
    let output = run(
        "versus haproxy --train --quick --rows streams --rows joins --haproxy /missing --proxy",
        &[&proxy(), &"--proxy-config", &config],
    );
    assert!(output.status.success() && fs::metadata(snapshot).unwrap().len() > 1000, "{}", output_text(&output));
    assert!(!output_text(&output).contains("Complete joins"), "joins are kept out of the training");
}
