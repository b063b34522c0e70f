//! Random numbers for passwords and names.

use rand::{SeedableRng, rngs::StdRng, rngs::SysRng};

/// Returns a generator seeded by the operating system.
#[allow(clippy::expect_used, reason = "passwords cannot be generated without system randomness")]
pub fn generator() -> StdRng {
    StdRng::try_from_rng(&mut SysRng).expect("the operating system provides random numbers")
}
