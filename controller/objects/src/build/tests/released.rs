//! Compatibility with released versions: updating the controller replaces shards only for a new shard module.

use super::*;

/// The expected revisions are those of release 0.4.0. Changing one replaces the shards of every user who updates.
#[test]
fn signalling_revision_is_unchanged_for_a_pinned_image_tag() {
    let earlier = jitsi_resource(include_str!("../../../../tests/data/earlier.yaml"));
    for (mut jitsi, released) in
        [(sample(), "1910f635f8540bc4"), (maximal(), "f6e8c797ad7b73c3"), (earlier, "c470a69d9fc4a284")]
    {
        let image = jitsi.spec.template.image.get_or_insert_default();
        image.tag.get_or_insert_with(|| "stable-11146-1".to_owned());

        let revision = signalling_revision(&shard_model(&jitsi));
        assert_eq!(spec_revision(&revision), released, "{}", jitsi.metadata.name.unwrap_or_default());
    }
}

#[test]
fn load_redistribution_is_a_default_of_all_shards() {
    let setting = |model: &ShardModel| {
        let jicofo = find(build_shard(model, None).all(), "Deployment", &format!("{}-jicofo", model.name));
        let env = jicofo["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap().clone();
        env.into_iter().find(|it| it["name"] == "JICOFO_ENABLE_LOAD_REDISTRIBUTION").map(|it| it["value"].clone())
    };
    let with = |variables| shard_model(&from_spec(&json!({"domain": "m.org", "variables": variables})));

    assert_eq!(setting(&with(json!({}))), Some(json!("true")));
    assert_eq!(setting(&with(json!({"JICOFO_ENABLE_LOAD_REDISTRIBUTION": "false"}))), Some(json!("false")));
    assert_eq!(setting(&ShardModel { jitsi: None, ..with(json!({})) }), Some(json!("true")));
}
