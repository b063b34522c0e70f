//! Tests of the objects that are built from the published sample resource.

use super::*;

#[test]
fn jitsi_without_proxies_has_only_its_keys_and_the_web_policy() {
    let objects = build_jitsi(&jitsi_model(&from_spec(&json!({"proxy": {"enabled": false}}))));
    let names: Vec<_> = objects.all().iter().map(|object| format!("{} {}", object.kind(), object.name())).collect();
    assert_eq!(names, ["Secret meet-key-copies", "Secret meet-shard-key", "NetworkPolicy meet-web"]);
}

#[test]
fn components_get_only_their_own_passwords() {
    let model = shard_model(&sample());
    let shard = build_shard(&model, None);
    let passwords = |object: &Object| {
        let all = variables(object).into_iter();
        all.filter(|(_, value)| value["secretKeyRef"]["name"] == json!("jitsi-sample-0-secrets"))
            .map(|(name, value)| {
                assert_eq!(value["secretKeyRef"]["key"], json!(name));
                name
            })
            .collect::<Vec<_>>()
    };
    let mut all = vec!["JIBRI_RECORDER_PASSWORD", "JIBRI_XMPP_PASSWORD", "JICOFO_AUTH_PASSWORD", "JVB_AUTH_PASSWORD"];
    assert_eq!(passwords(&shard.prosody), all);
    assert_eq!(passwords(&shard.jicofo), ["JICOFO_AUTH_PASSWORD"]);
    assert_eq!(passwords(&bridges(&shard_model(&sample()))), ["JVB_AUTH_PASSWORD"]);
    assert_eq!(passwords(&recorder_of(&model)), ["JIBRI_RECORDER_PASSWORD", "JIBRI_XMPP_PASSWORD"]);
    assert!(passwords(&shard.web).is_empty());
    let data = shard.secret.unwrap().document()["data"].clone();
    all.insert(3, "JIGASI_XMPP_PASSWORD");
    assert_eq!(
        data.as_object().unwrap().keys().collect::<Vec<_>>(),
        all,
        "Jigasi's password is generated even if Jigasi is disabled"
    );
}

#[test]
fn web_service_is_labelled_with_the_shard_state() {
    let model = shard_model(&sample());
    let labels = |state| build_shard(&model, state).services[2].meta().labels.clone().unwrap();
    let unannounced = labels(None);
    assert_eq!(unannounced.get("apps.jit.si/shard-state"), None);
    assert_eq!(unannounced["apps.jit.si/shard"], "jitsi-sample-0");
    assert_eq!(unannounced["apps.jit.si/jitsi"], "jitsi-sample");
    for (state, label) in [(ShardState::Ready, "ready"), (ShardState::Draining, "draining"), (ShardState::Down, "down")]
    {
        assert_eq!(labels(Some(state))["apps.jit.si/shard-state"], label);
    }
    let with = build_shard(&model, Some(ShardState::Ready));
    assert_eq!(with.held_together(), build_shard(&model, None).held_together(), "a state change restarts no pod");
}

#[test]
fn passwords_are_generated_once() {
    let mut rng = StdRng::seed_from_u64(3);
    let model = shard_model(&sample());
    let first = Secrets::generate(&mut rng);
    let Object::Secret(mut existing) = secrets::shard(&model, &first) else { panic!() };
    assert_eq!(Secrets::keep_or_generate(Some(&existing), &mut rng), first, "existing passwords are kept");

    // A removed key and an emptied key are regenerated, and the others are kept.
    let data = existing.data.as_mut().unwrap();
    data.remove("JVB_AUTH_PASSWORD");
    data.get_mut("JIBRI_XMPP_PASSWORD").unwrap().0.clear();
    let second = Secrets::keep_or_generate(Some(&existing), &mut rng);
    let Object::Secret(now) = secrets::shard(&model, &second) else { panic!() };
    let (now, existing) = (now.data.unwrap(), existing.data.unwrap());
    assert_eq!(now["JICOFO_AUTH_PASSWORD"], existing["JICOFO_AUTH_PASSWORD"]);
    for key in ["JVB_AUTH_PASSWORD", "JIBRI_XMPP_PASSWORD"] {
        assert_eq!(now[key].0.len(), 32, "{key}");
        assert!(now[key].0.iter().all(u8::is_ascii_alphanumeric), "{key}");
    }
    assert_eq!(now.values().map(|value| &value.0).collect::<BTreeSet<_>>().len(), now.len(), "all passwords differ");

    let password = String::from_utf8(now["JVB_AUTH_PASSWORD"].0.clone()).unwrap();
    assert!(!format!("{second:?}").contains(&password), "the debug output hides passwords");

    let jitsi = jitsi_model(&sample());
    let generated = JitsiSecrets::generate(&mut rng);
    let built = super::jitsi(JitsiInput { model: &jitsi, secrets: &generated, kinds: ALL_KINDS }).secrets;
    let find = |name: &str| serde_json::from_value(built.iter().find(|one| one.name() == name)?.document()).ok();
    assert_eq!(JitsiSecrets::keep_or_generate(&jitsi.name, find, None, &mut rng), generated);
    let Object::Secret(key) = &built[1] else { panic!() };
    let hex = &key.data.as_ref().unwrap()["mesh.key"].0;
    assert!(hex.len() == 64 && hex.iter().all(u8::is_ascii_hexdigit), "the proxy expects 32 bytes in hex");
    assert!(generated.admin_token().len() >= 16);
}

#[test]
fn signalling_revision_changes_only_with_disruptive_settings() {
    let spec = json!({ "domain": "m.org", "variables": { "ENABLE_LOBBY": "1", "RESOLUTION": "720" } });
    let revision = |change: &dyn Fn(&mut Value)| {
        let mut spec = spec.clone();
        change(&mut spec);
        signalling_revision(&shard_model(&from_spec(&spec)))
    };
    let base = revision(&|_| ());
    assert_eq!(base.split('-').map(str::len).collect::<Vec<_>>(), [16, 16]);
    type Change = (&'static str, fn(&mut Value));
    let compatible: &[Change] = &[
        ("web's image", |spec| spec["web"] = json!({ "image": "x/web:2" })),
        ("web's variables", |spec| spec["variables"]["RESOLUTION"] = json!("1080")),
        ("bridges' variables", |spec| spec["variables"]["VIDEOBRIDGE_MAX_MEMORY"] = json!("4g")),
        ("bridges", |spec| spec["jvb"] = json!({ "strategy": { "replicas": 5 }, "ports": { "udp": 4443 } })),
        ("more shards", |spec| spec["shards"] = json!(7)),
        ("proxies", |spec| spec["proxy"] = json!({ "replicas": 5 })),
        ("an Ingress", |spec| spec["ingress"] = json!({ "enabled": true })),
        ("the deadline", |spec| spec["drainDeadline"] = json!("1h")),
    ];
    for (what, change) in compatible {
        assert_eq!(revision(change), base, "{what}");
    }
    let disruptive: &[Change] = &[
        ("the tag", |spec| spec["image"] = json!({ "tag": "stable-11248" })),
        ("the domain", |spec| spec["domain"] = json!("n.org")),
        ("prosody's variables", |spec| spec["variables"]["ENABLE_LOBBY"] = json!("0")),
        ("unknown variables", |spec| spec["variables"]["SOMETHING"] = json!("1")),
        ("prosody's resources", |spec| spec["prosody"] = json!({ "resources": { "limits": { "memory": "1Gi" } } })),
        ("jicofo's variables", |spec| spec["jicofo"] = json!({ "env": [{ "name": "A", "value": "1" }] })),
        ("enabling recorders", |spec| spec["jibri"] = json!({ "enabled": true })),
        ("TURN", |spec| spec["turn"] = json!({ "host": "turn.m.org" })),
    ];
    let mut seen = BTreeSet::from([base]);
    for (what, change) in disruptive {
        assert!(seen.insert(revision(change)), "{what}");
    }
    // Shards with the same spec have the same revision, whatever their names.
    let parent = jitsi_model(&from_spec(&spec));
    let [a, b] = [0, 7].map(|n| named_shard(&parent.shard_name(n), parent.shard_spec(None), Some(&parent)));
    let standalone = named_shard("alone", parent.shard_spec(None), None);
    assert_eq!(signalling_revision(&a), signalling_revision(&b));
    // Without a second part, an update of the controller would restart Jicofo although it has conferences.
    let standalone = signalling_revision(&standalone);
    assert_eq!(standalone.split_once('-').unwrap().0, spec_revision(&signalling_revision(&a)));
    assert_eq!(signalling_revision(&a), signalling_revision(&parent.sample));
}
