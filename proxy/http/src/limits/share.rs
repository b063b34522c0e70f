//! The rule by which sources share a limited resource.
//!
//! A fixed limit per source is either too low for a university or too high for an attacker. Instead, a source's share
//! depends on how much of the resource is in use. The share shrinks as the resource fills up, so the heaviest source
//! reaches it first, and the last quarter remains for sources that hold almost nothing.

/// Utilisation of a resource at and above which each source is limited to its share.
pub(super) const PRESSURE: f64 = 0.6;
/// Increase in utilisation that halves the share.
const HALVING_STEP: f64 = 0.015;
/// The smallest share, which applies from a utilisation of 75 %.
const MIN_SHARE: f64 = 1.0 / 1024.0;

/// Returns whether a source that holds `held` units of a resource of size `limit` may take more.
pub(super) fn is_within_share(held: f64, limit: u64, utilisation: f64) -> bool {
    utilisation < PRESSURE || held < limit as f64 * ((PRESSURE - utilisation) / HALVING_STEP).exp2().max(MIN_SHARE)
}
