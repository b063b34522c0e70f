//! Verification of signed webhook tokens, with replay protection.

use std::collections::HashMap;

use controller_rest::jwt::Token;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use super::Refusal;
use crate::rest::TokenRules;

/// Maximum remaining lifetime of an accepted token. `ReplayGuard` records only in memory which pod used a token, and a
/// longer-lived token could outlast that record.
const MAX_TOKEN_LIFETIME: SignedDuration = SignedDuration::from_hours(25);
/// Maximum number of remembered tokens. Each takes about 100 bytes.
const MAX_TOKENS: usize = 8192;

/// Maps each token to the pod that first used it. Jibri reuses a token until shortly before it expires, so reuse is
/// allowed, but only by the same pod.
#[derive(Default)]
pub(super) struct ReplayGuard(Mutex<HashMap<[u8; 32], (String, Timestamp)>>);

impl ReplayGuard {
    /// Verifies a token and checks that no other pod has used it.
    pub(super) fn check(&self, text: &str, rules: &TokenRules, uid: &str, now: Timestamp) -> Result<(), Refusal> {
        let token = Token::parse(text).map_err(Refusal::Token)?;
        let claims = token.verify(&rules.keys, &rules.rules, now).map_err(Refusal::Token)?;

        #[allow(
            clippy::cast_possible_truncation,
            reason = "an out-of-range value saturates and is rejected as too long-lived"
        )]
        let expires = Timestamp::from_second(claims.exp.unwrap_or_default() as i64).unwrap_or(Timestamp::MAX);
        if expires.duration_since(now) > MAX_TOKEN_LIFETIME {
            return Err(Refusal::TokenLifetime);
        }

        let key = *blake3::hash(text.trim().as_bytes()).as_bytes();
        let mut all = self.0.lock();
        if let Some((first, _)) = all.get(&key) {
            return if first == uid { Ok(()) } else { Err(Refusal::Replay) };
        }

        if all.len() >= MAX_TOKENS {
            // Keep each entry for a minute after its token expires, which is longer than the allowed clock skew.
            all.retain(|_, (_, expires)| now.duration_since(*expires) < SignedDuration::from_mins(1));
        }
        if all.len() >= MAX_TOKENS {
            return Err(Refusal::Overloaded);
        }
        all.insert(key, (uid.to_owned(), expires));
        Ok(())
    }
}
