//! Tests that Helm and the proxy agree on the form of `proxy.config`.

use proxy_config::check_without_files;
use testkit::repository::{examples, file, released, uncommented};

use super::{chart::template, *};

/// Returns the configuration file that the chart writes.
fn render(config: &Value) -> Result<String, String> {
    let values =
        json!({"controller": {"enabled": false}, "proxy": {"enabled": true, "existingSecret": "a", "config": config}});
    let objects = template(&values.to_string(), &[])?;
    Ok(of_kind(&objects, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap().to_owned())
}

fn is_valid(config: &Value) -> bool {
    check_without_files(&config.to_string()).0.is_empty()
}

fn from_yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

/// Returns the JSON pointers of all values below `value` that are not maps or lists.
fn scalars(value: &Value, pointer: &str) -> Vec<String> {
    match value {
        Value::Object(map) => map.iter().flat_map(|(key, child)| scalars(child, &format!("{pointer}/{key}"))).collect(),
        Value::Array(list) => {
            list.iter().enumerate().flat_map(|(index, child)| scalars(child, &format!("{pointer}/{index}"))).collect()
        }
        _ => vec![pointer.to_owned()],
    }
}

#[test]
fn helm_refuses_what_the_proxy_refuses_for_its_form() {
    for (mistake, field) in [
        ("rooms: {tll: 5m}", "tll"),
        ("room: {}", "room"),
        ("cluster: {claim_timout: 1s}", "claim_timout"),
        ("routes: [{path: /a, respnd: 403}]", "respnd"),
        ("routes: {path: /a, respond: 403}", "routes"),
        ("rooms: [a]", "rooms"),
        ("snapshot: /data/pins", "snapshot"),
        ("rooms: {ttl: 600}", "ttl"),
        ("rooms: {ttl: long}", "ttl"),
        ("rooms: {max_pins: 1M}", "max_pins"),
        ("rooms: {tenant_in_key: maybe}", "tenant_in_key"),
        ("shard_module: {key_file: a, memory: large}", "memory"),
        ("log: {format: jsonl}", "format"),
        ("shards: {static: [{address: '10.0.0.1:80'}]}", "name"),
        ("jitsi: {path: /video}", "jitsi.domain"),
        ("shard_module: {memory: 64MiB}", "shard_module.key_file"),
        ("front: {accept_proxy: 80}", "front.accept_proxy"),
        ("tls: {listen: 443, certificates: [{chain: a}]}", "tls.listen"),
    ] {
        let mut config = json!({"shards": {"dns": [{"srv": "a.org"}]}});
        assert!(is_valid(&config));
        config.as_object_mut().unwrap().append(from_yaml(mistake).as_object_mut().unwrap());
        assert!(!is_valid(&config), "the proxy accepts {mistake}");

        let error = render(&config).err().unwrap_or_default();
        assert!(error.contains(field), "{mistake}: {error}");
    }
}

#[test]
fn empty_sections_keep_the_defaults_of_the_chart() {
    for config in ["{rooms: null, log: null, shards: null}", "rooms: {key_file: null}"] {
        assert_eq!(render(&from_yaml(config)), render(&json!({})), "{config}");
    }
}

#[test]
fn examples_give_a_valid_configuration_unless_they_need_other_ports() {
    let files = released("full.yaml").into_iter().chain([file("deploy/examples/full.yaml")]);
    let complete = files.map(|path| (uncommented(&read(&path)), path));

    let mut valid = 0;
    for (text, path) in complete.chain(examples("proxy")) {
        match render(&from_yaml(&text)) {
            Ok(rendered) => {
                assert_eq!(check_without_files(&rendered).0, [], "{}\n{rendered}", path.display());
                valid += 1;
            }
            Err(error) => assert!(error.contains("the chart's proxies listen on port"), "{}: {error}", path.display()),
        }
    }
    assert!(valid > 10, "{valid}");
}

/// Gives Helm each spelling in all fields at once in which the proxy accepts it.
#[test]
fn schema_accepts_every_spelling_that_the_proxy_accepts() {
    let full = from_yaml(&uncommented(&read("deploy/examples/full.yaml")));
    let error_count = |config: &Value| check_without_files(&config.to_string()).0.len();
    // Parsing only a field's own section is much faster. Errors about the missing sections do not count.
    let fields = scalars(&full, "").into_iter().map(|pointer| {
        let name = pointer.split('/').nth(1).unwrap();
        let section = json!({"listen": full["listen"], name: full[name]});
        (error_count(&section), section, pointer)
    });
    let fields: Vec<_> = fields.collect();

    let spellings = json!([
        null,
        0,
        1,
        "0",
        "1",
        "1_000",
        true,
        false,
        "YES",
        "None",
        "1 minute 30 seconds",
        "1.5S",
        "16 kb",
        "8192 bytes",
        "auto",
        "Json",
        "TLSv1.3",
        "info,proxy=debug",
        307,
    ]);
    for spelling in spellings.as_array().unwrap() {
        let mut all = full.clone();
        for (errors, section, pointer) in &fields {
            let mut one = section.clone();
            *one.pointer_mut(pointer).unwrap() = spelling.clone();
            if error_count(&one) == *errors {
                *all.pointer_mut(pointer).unwrap() = spelling.clone();
            }
        }
        assert_ne!(all, full, "no field accepts {spelling}");

        // Without proxies, only the schema checks the value, and not the templates for a valid combination.
        template(&json!({"proxy": {"config": all}}).to_string(), &[])
            .unwrap_or_else(|error| panic!("{spelling}: {error}"));
    }
}
