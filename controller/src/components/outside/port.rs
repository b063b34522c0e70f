//! Names of the container ports that the Service targets.

use crate::model::ShardModel;

/// Returns the port name of the shard with this ordinal.
pub(super) fn name(ordinal: u32) -> String {
    format!("xmpp-{ordinal}")
}

/// Returns the name that the shard's Prosody must give its XMPP port, or `None` if the Service has no port for it.
///
/// A standalone shard counts as shard 0. The signalling revision is computed for such a shard, so it depends neither
/// on the ordinal nor on the number of ports.
pub(crate) fn of_shard(model: &ShardModel) -> Option<String> {
    model.outside.as_ref()?;
    let Some(jitsi) = &model.jitsi else { return Some(name(0)) };
    let suffix = model.name.strip_prefix(jitsi.as_str())?.strip_prefix('-')?;
    suffix.parse().ok().filter(|ordinal: &u32| ordinal.to_string() == suffix).map(name)
}
