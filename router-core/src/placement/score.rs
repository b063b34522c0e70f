//! Rendezvous score of a room on a shard. The lowest score wins.

use crate::room::{RoomKey, low_u64};

/// Returns an exponentially distributed score whose rate is the shard's weight. Each shard therefore has the lowest
/// score with a probability proportional to its weight.
pub(super) fn score(key: RoomKey, seed: u64, weight: u32) -> f64 {
    minus_ln(hash(key, seed)) / f64::from(weight)
}

/// Returns the [`score`] if it is less than `limit`. Most scores are ruled out without computing the logarithm.
pub(super) fn score_below(limit: f64, key: RoomKey, seed: u64, weight: u32) -> Option<f64> {
    let may_be_below = minus_ln_lower_bound(hash(key, seed)) / f64::from(weight) < limit;
    may_be_below.then(|| score(key, seed, weight)).filter(|score| *score < limit)
}

fn hash(key: RoomKey, seed: u64) -> u64 {
    let high = low_u64(key.0 >> 64);
    let low = low_u64(key.0);
    mix(mix(low ^ seed).wrapping_add(high))
}

/// Returns a value that never exceeds [`minus_ln`], using `-ln(u) ≥ 1 - u`. The margin of 2^-32 is far greater than the
/// rounding error of `minus_ln`.
fn minus_ln_lower_bound(hash: u64) -> f64 {
    let complement = u32::try_from(!hash >> 32).unwrap_or(0);
    (f64::from(complement) - 1.0) / (f64::from(u32::MAX) + 1.0)
}

/// One step of SplitMix64 (Steele, Lea and Flood). Every input bit affects every output bit.
pub(crate) fn mix(n: u64) -> u64 {
    let n = n.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let n = (n ^ (n >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let n = (n ^ (n >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    n ^ (n >> 31)
}

/// Returns `-ln(u)`, where `u` is the hash interpreted as a 53-bit fraction in (0, 1).
///
/// It writes `u` as `m · 2^-e` with `m` in [1, 2), and computes `ln m = 2 artanh((m-1)/(m+1))` with the power series of
/// `artanh`.
fn minus_ln(hash: u64) -> f64 {
    /// Number of hash bits used.
    const BITS: u32 = 52;

    // Use an odd numerator over 2^53, so that `u` is neither 0 nor 1.
    let odd = ((hash >> (64 - BITS)) << 1) | 1;
    let exponent = odd.ilog2();
    let bits = (odd << (BITS - exponent.min(BITS))) & ((1 << BITS) - 1) | (1023 << BITS);
    let m = f64::from_bits(bits);

    let t = (m - 1.0) / (m + 1.0);
    let square = t * t;
    // 18 terms of the series are enough: |t| ≤ 1/3, so the 18th term is below 2^-60.
    let series = (0..18u32).rev().fold(0.0, |sum, k| sum * square + 1.0 / f64::from(2 * k + 1));
    f64::from(BITS + 1 - exponent) * std::f64::consts::LN_2 - 2.0 * t * series
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minus_ln_matches_standard_library() {
        for hash in
            [0, 1, 1 << 12, 1 << 40, u64::MAX / 3, u64::MAX / 2, u64::MAX - (1 << 33), u64::MAX - (1 << 32), u64::MAX]
        {
            #[expect(clippy::cast_precision_loss, reason = "the value has 53 bits, so the cast is exact")]
            let u = (((hash >> 12) << 1) | 1) as f64 / 2f64.powi(53);
            let (ours, theirs) = (minus_ln(hash), -u.ln());
            assert!((ours - theirs).abs() <= 1e-14 * theirs.max(1.0), "{hash:x}: {ours} {theirs}");
            assert!(ours > 0.0);
            assert!(minus_ln_lower_bound(hash) <= ours, "{hash:x}");
        }
    }
}
