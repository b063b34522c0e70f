//! Names of the Prosody container ports that the `NAME-xmpp` Service targets. Each shard uses a different name.

use crate::model::ShardModel;

/// Returns the port name of the shard with this ordinal.
pub(super) fn name(ordinal: u32) -> String {
    format!("xmpp-{ordinal}")
}

/// Returns the name that the shard's Prosody must give its XMPP port. Returns `None` if `outside` is disabled, or if
/// the shard belongs to a Jitsi but is not named after an ordinal.
///
/// A standalone shard counts as shard 0. The signalling revision of every shard is computed as if the shard were
/// standalone, so the revision depends neither on the ordinal nor on the Service's number of ports.
pub(crate) fn of_shard(model: &ShardModel) -> Option<String> {
    model.outside.as_ref()?;
    let Some(jitsi) = &model.jitsi else { return Some(name(0)) };
    let suffix = model.name.strip_prefix(jitsi.as_str())?.strip_prefix('-')?;
    suffix.parse().ok().filter(|ordinal: &u32| ordinal.to_string() == suffix).map(name)
}
