use serde::Deserialize;
use serde_json::{Value, json};

use super::*;

/// Returns a result as `versus --json` writes it: 21,000 round trips/s for Roompin, and 20,000 and 15,000 for HAProxy.
fn comparison() -> Value {
    let latency = json!({"count": 9, "mean_us": 1.0, "p50_us": 400, "p90_us": 800, "p99_us": 1600, "p999_us": 3600, "max_us": 8000, "curve": []});
    let split = |gap_ms, replicas, permille: u64| {
        let run = json!({
            "targets": [], "rooms": 1000, "participants_per_room": 2, "window_ms": 0, "transport": "plain", "joins": latency,
            "splits": permille, "split_share": permille as f64 / 1000.0, "disconnects": 0, "moved_rooms": 0, "errors": 0, "seed": 1,
        });
        json!({"gap_ms": gap_ms, "replicas": replicas, "asked": 1000, "late": null, "run": run})
    };
    let subject = |id: &str, name: &str, speed: f64, shares: [u64; 2]| {
        let round = |speed: f64| {
            let run = json!({
                "target": "", "tunnels": 64, "connections": 64, "rooms": 1000, "message_bytes": 512, "seconds": 3.0,
                "mode": {"closed_loop": {"in_flight": 64}}, "round_trips": 60_000, "requests": 60_000, "per_second": speed,
                "latency": latency, "connects_per_second": 5000.0, "errors": 0, "wrong_shard": 0, "generator_cpu": 0.4,
            });
            let measured =
                json!({"run": run, "core": {"busy": 0.99, "busy_us_per_operation": 1e6 / speed, "stolen": 0.001}});
            let runs =
                ["tunnels_peak", "requests_peak", "tunnels_half", "requests_half"].map(|name| (name, measured.clone()));
            json!(std::collections::BTreeMap::from(runs))
        };
        let idle = json!({"target": "", "tunnels": 4000, "rss_before_kib": 9000, "rss_after_kib": 17_000, "bytes_per_tunnel": 2048.0, "accept_seconds": 1.0});
        let splits: Vec<_> = [1, 2, 5]
            .into_iter()
            .flat_map(|n| [0, 1, 5, 20].map(|gap| split(gap, n, shares[usize::from(n > 1)])))
            .collect();
        json!({
            "id": id, "name": name, "version": "1.2.3 <beta>", "rounds": [round(speed), round(speed * 1.1), round(speed * 0.9 - 900.0)],
            "memory": [idle], "splits": splits,
        })
    };
    json!({
        "kind": "versus", "at": "Sat, 21 Nov 2026 08:00:00 GMT", "command": "roompin-loadtest versus haproxy --json x",
        "machine": {"cpu": "A <fast> CPU", "cores": 2, "kernel": "6.1.0", "memory_mib": 24_105, "system": "Debian"},
        "settings": {
            "rounds": 3, "seconds": 3.0, "tunnels": 64, "message_bytes": 512, "connections": 64, "rooms": 1000, "shards": 2,
            "split_delay_ms": 5, "split_rooms": 100_000, "split_rooms_others": 4000, "proxy_core": 1, "held": 0.5, "seed": 1,
        },
        "half": {"tunnels": 7500.0, "requests": 3750.0},
        "subjects": [
            subject("roompin", "Roompin", 21_000.0, [0, 0]),
            subject("haproxy-kubernetes", "HAProxy, Kubernetes", 20_000.0, [970, 240]),
            subject("haproxy-hash", "HAProxy, hash", 15_000.0, [50, 40]),
        ],
    })
}

#[test]
fn report_is_escaped_and_self_contained() {
    let page = page(&[VersusRun::deserialize(comparison()).unwrap()]);
    for part in [
        "id=\"versus\"",
        "<td class=\"number good\" data-of=\"Roompin ÷ HAProxy, Kubernetes\">1.05 ×",
        "18,000–23,100",
        "A &lt;fast&gt; CPU",
        "1.2.3 &lt;beta&gt;",
        "Roompin: 0 of 12,000; HAProxy, Kubernetes: 5,800 of 12,000",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
    for outside in ["http://", "https://", "url(", "@import", "<script", "<link", "<img", "src=", "href="] {
        assert!(!page.contains(outside), "{outside}");
    }
}

#[test]
fn summary_compares_with_best_proxy_of_each_row() {
    let mut run = comparison();
    for round in run["subjects"][2]["rounds"].as_array_mut().unwrap() {
        // This proxy needs 10 µs per request, and the load leaves its core partly idle.
        round["requests_peak"]["core"] = json!({"busy": 0.8, "busy_us_per_operation": 10.0, "stolen": 0.0});
    }
    for (subject, process) in [2_048, 8_192, 4_096].into_iter().enumerate() {
        run["subjects"][subject]["memory"][0]["bytes_per_tunnel"] = process.into();
    }
    // nginx has its own columns, so its higher rate does not replace HAProxy's.
    let mut nginx = run["subjects"][0].clone();
    (nginx["id"], nginx["memory"]) = ("nginx".into(), json!([]));
    run["subjects"].as_array_mut().unwrap().push(nginx);
    let page = VersusRun::deserialize(run).unwrap().markdown();
    for expected in [
        &["WebSocket round trips", "21,000", "20,000", "better: 1.05", "21,000", "1.00"][..],
        &["HTTP/1.1, small response", "21,000", "100,000†", "worse: 0.21 (0.18 to 0.23)"],
        &["Idle WebSocket", "2.00", "4.00", "better: 0.50", "—", ""],
        &["First two joins 5 ms apart", "0 of 1,000", "—", "—", "240 of 1,000"],
    ] {
        let line = page.lines().find(|line| line.contains(expected[0])).unwrap();
        assert_eq!(line.split('|').map(str::trim).skip(1).take(expected.len()).collect::<Vec<_>>(), expected);
    }
    assert!(page.contains("\n† ") && page.contains("```sh\nroompin-loadtest versus haproxy --json x\n```"), "{page}");
}

#[test]
fn roompin_splits_and_errors_count_as_failures() {
    for (pointer, value, failures) in [
        ("/settings/seed", 2, 0),
        ("/subjects/0/splits/0/run/splits", 2, 2),
        // Rooms that could not be opened count as failures.
        ("/subjects/0/splits/3/asked", 1_007, 7),
        ("/subjects/1/rounds/2/requests_half/run/wrong_shard", 3, 3),
    ] {
        let mut run = comparison();
        *run.pointer_mut(pointer).unwrap() = value.into();
        assert_eq!(VersusRun::deserialize(run).unwrap().failures(), failures, "{pointer}");
    }
}

#[test]
fn noisy_run_is_marked_and_a_range_that_includes_1_gets_no_verdict() {
    let mut run = comparison();
    assert!(!VersusRun::deserialize(&run).unwrap().notes().contains("unreliable"));
    for (subject, times) in [[8.0, 8.0, 11.0], [10.0; 3], [10.0; 3]].into_iter().enumerate() {
        for (round, time) in times.into_iter().enumerate() {
            run["subjects"][subject]["rounds"][round]["requests_peak"]["core"] =
                json!({"busy": 1.0, "busy_us_per_operation": time, "stolen": 0.1});
        }
    }
    let page = VersusRun::deserialize(run).unwrap().markdown();
    assert!(
        page.contains("1.25 (0.91 to 1.25)") && !page.contains("better: 1.25") && page.contains("unreliable"),
        "{page}"
    );
}
