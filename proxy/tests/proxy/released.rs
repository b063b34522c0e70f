//! The admin API, the stored overrides and the paired machines of earlier releases.

use std::{fs, mem::discriminant};

use proxy_config::Config;
use serde_json::{Value, json};
use testkit::repository::{read, released};

use crate::support::{Port, TestProxy, fixed, stub, until};

/// Asserts that `current` has every field of `old`, with the same type unless one of the values is null.
fn assert_same_shape(old: &Value, current: &Value, path: &str) {
    match (old, current) {
        (Value::Object(old), Value::Object(current)) => {
            for (name, value) in old {
                let path = format!("{path}.{name}");
                assert_same_shape(value, current.get(name).unwrap_or_else(|| panic!("{path} is missing")), &path);
            }
        }
        (Value::Array(old), Value::Array(current)) => {
            assert!(old.is_empty() || !current.is_empty(), "{path} is empty");
            old.iter().zip(current).for_each(|(old, current)| assert_same_shape(old, current, path));
        }
        _ => assert!(old.is_null() || current.is_null() || discriminant(old) == discriminant(current), "{path}"),
    }
}

#[tokio::test]
async fn admin_api_keeps_its_routes_and_fields() {
    let (shards, ports) = ([stub("alpha").await, stub("beta").await], [Port::reserve(), Port::reserve()]);
    let [listen, bridge] = ports.each_ref().map(Port::address);
    let media = format!("media: {{listen: '{listen}', bridges: {{static: [{{name: jvb, address: '{bridge}'}}]}}}}\n");
    for path in released("admin.txt") {
        let proxy = TestProxy::start(&(fixed(&shards) + &media)).await;
        for shard in &shards {
            proxy.until_shard(&shard.name, "a health check", |shard| shard["last_check"].is_object()).await;
        }
        // The proxy is ready before the media router has published its first view.
        until("media is routed", async || proxy.admin_request("GET", "/v1/media").await.status == 200).await;
        proxy.put("standup", "beta").await;
        // Each line has the form `METHOD TARGET [REQUEST BODY] RESPONSE BODY -> STATUS`.
        for line in read(&path).replace("\n ->", " ->").lines() {
            let (exchange, status) = line.rsplit_once(" -> ").unwrap();
            let [method, target, bodies] = exchange.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let mut bodies: Vec<Value> =
                serde_json::Deserializer::from_str(bodies).into_iter().map_while(Result::ok).collect();
            let (expected, context) = (bodies.pop(), format!("{}: {method} {target} ", path.display()));
            let response = proxy.admin_request_with(method, target, None, bodies.pop()).await;
            assert_eq!(response.status.to_string(), status, "{context}");
            assert_eq!(expected.is_some(), target.starts_with("/v1/"), "{context}");
            if let Some(expected) = expected {
                assert_same_shape(&expected, &serde_json::from_str(&response.body).unwrap(), &context);
            }
        }
    }
}

#[tokio::test]
async fn stored_overrides_are_restored() {
    let shards = [stub("alpha").await, stub("beta").await];
    for path in released("pins.snapshot.overrides") {
        let directory = tempfile::tempdir().unwrap();
        fs::copy(path, directory.path().join("pins.overrides")).unwrap();
        let snapshot = format!("snapshot: {{path: '{}/pins'}}\n", directory.path().display());
        let proxy = TestProxy::start(&(fixed(&shards) + &snapshot)).await;
        assert_eq!(proxy.shard("alpha").await["state"], "draining");
        assert_eq!(proxy.shard("beta").await["operator_weight"], json!(50));
    }
}

#[test]
fn configuration_of_paired_machines_is_accepted() {
    for path in released("shard-pair.json") {
        let record: Value = serde_json::from_str(&read(&path)).unwrap();
        for machine in [&record["first"], &record["second"]] {
            let directory = tempfile::tempdir().unwrap();
            for name in ["roompin.yaml", "module.key", "mesh.key"] {
                let key = format!("etc/roompin/{name}");
                let file = machine["edited"].get(&key).unwrap_or(&machine["before"][&key]);
                let lines: Vec<String> = serde_json::from_value(file["lines"].clone()).unwrap();
                fs::write(directory.path().join(name), lines.join("\n")).unwrap();
            }

            let certificates = directory.path().join("nginx-certificates");
            fs::create_dir(&certificates).unwrap();
            fs::write(certificates.join("jitsi.pem"), testkit::tls::pem_for_host("meet.test", 2100).concat()).unwrap();

            let loaded = Config::load(&directory.path().join("roompin.yaml"));
            assert!(loaded.unwrap_or_else(|errors| panic!("{}: {errors}", path.display())).config.cluster.is_some());
        }
    }
}
