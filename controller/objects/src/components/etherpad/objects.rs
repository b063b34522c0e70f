//! The pod of Etherpad.

use k8s_openapi::api::core::v1::PersistentVolumeClaimVolumeSource;

use crate::{
    model::EtherpadModel,
    resources::{
        env,
        pod::{self, Parts},
    },
};

pub(super) const DATA_DIRECTORY: &str = "/data";
pub(super) const VOLUME: &str = "pads";

pub(super) fn parts(model: &EtherpadModel) -> Parts {
    let (mut volume, mounts) = pod::empty_dir(VOLUME, DATA_DIRECTORY, None, false);
    if let Some(claim) = &model.claim {
        volume.empty_dir = None;
        volume.persistent_volume_claim =
            Some(PersistentVolumeClaimVolumeSource { claim_name: claim.clone(), read_only: None });
    }

    // `ADMIN_PASSWORD` is not set, so Etherpad creates no administrator.
    let variables = [
        ("DB_TYPE", "sqlite"),
        ("DB_FILENAME", &format!("{DATA_DIRECTORY}/etherpad.sq3")),
        // Without `TRUST_PROXY`, Etherpad sees only the web server's address, and applies its per-address rate limits
        // to all of that server's clients together.
        ("TRUST_PROXY", "true"),
        // This protects the HTTP API with a generated key. The default method has publicly known client secrets.
        ("AUTHENTICATION_METHOD", "apikey"),
        // New pads start without Etherpad's welcome text and its notices for administrators.
        ("DEFAULT_PAD_TEXT", " "),
        ("SUPPRESS_ERRORS_IN_PAD_TEXT", "true"),
        // Otherwise Etherpad periodically contacts etherpad.org and GitHub to check for updates.
        ("EP__privacy__updateCheck", "false"),
        ("EP__updates__tier", "off"),
    ]
    .map(|(name, value)| env::value(name, value));

    Parts {
        // Listen on the pod's own address, because Etherpad's default listening address does not work in IPv6 clusters.
        env: variables.into_iter().chain([env::field("IP", "status.podIP")]).collect(),
        volumes: vec![(volume, mounts)],
        // Etherpad writes keys, plugins and caches into its installation directory.
        writable_root: true,
        ..Parts::default()
    }
}
