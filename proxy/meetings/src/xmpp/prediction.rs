//! Predicts whether a session would survive a move. It uses the same decision as a real move, without acting on it.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use proxy_base::clock::Clock;
use proxy_routing::prediction::{Prediction, Reason, Scenario};
use router_core::{room::RoomKey, shard::ShardId};
use serde::Deserialize;

use super::{
    XmppSession,
    evidence::{Evidence, MoveAction},
    observer::Observer,
    resumption,
};
use crate::shard_module::Uptime;

/// Time in which a shard module reports a new meeting.
const RECORD_DELAY: Duration = Duration::from_secs(3);

impl XmppSession {
    /// Adds the client, if it takes part in a meeting. `age` is that of its tunnel.
    pub(super) fn add_to(
        &self,
        prediction: &mut Prediction,
        (room, shard): (RoomKey, ShardId),
        age: Duration,
        scenario: &Scenario,
    ) {
        let evidence = self.observer.as_ref().map(|observer| &observer.evidence);
        let is_present = evidence.and_then(Evidence::is_present).unwrap_or(self.join.has_finished());
        if !is_present {
            return;
        }

        let obstacle = self.obstacle((room, shard), scenario);
        match obstacle {
            None => prediction.continuing += 1,
            Some(reason) => prediction.add(reason, 1),
        }

        // A room whose guests still wait for a host has no meeting yet.
        let policy = self.meetings.check.rejoin();
        let is_elsewhere = || evidence.is_some_and(|it| self.participant.is_outside_main_room(it, &policy));
        let awaits_record = || age < RECORD_DELAY && matches!(self.meetings.modules.uptime(shard), Uptime::Running(_));

        if !self.meetings.modules.would_keep_rules(room, None, &scenario.to) && !is_elsewhere() && !awaits_record() {
            prediction.rooms_losing_rules.insert(room);
        }
    }

    fn obstacle(&self, (room, shard): (RoomKey, ShardId), scenario: &Scenario) -> Option<Reason> {
        let mut observer = self.observer.as_deref().map(Observer::between_messages);

        if let Some(observer) = &mut observer {
            if scenario.is_failure && !observer.can_resume() {
                return Some(Reason::NotResumable);
            }
            // The page script reloads its page unless the new shard confirms the announced rules.
            if scenario.is_failure || observer.evidence.has_script() {
                resumption::require_rules(observer, &self.meetings, shard);
            }
        }

        let is_kept = |rules: &str| self.meetings.modules.would_keep_rules(room, Some(rules), &scenario.to);
        match self.decide_move_action(observer.as_ref(), is_kept) {
            MoveAction::Reload(reason) | MoveAction::Leave(_, reason) => Some(reason),
            MoveAction::Rejoin(_) => {
                let has_expired = self.token_expiry.is_some_and(|expiry| expiry <= Clock::unix_seconds());
                has_expired.then_some(Reason::ExpiredToken)
            }
        }
    }
}

/// Returns the claim `exp` of a JWT, in Unix seconds. Prosody checks the signature.
pub(super) fn token_expiry(token: &[u8]) -> Option<i64> {
    #[derive(Deserialize)]
    struct Claims {
        exp: f64,
    }

    let payload = URL_SAFE_NO_PAD.decode(token.split(|byte| *byte == b'.').nth(1)?).ok()?;
    let claims: Claims = serde_json::from_slice(&payload).ok()?;
    Duration::try_from_secs_f64(claims.exp).ok()?.as_secs().try_into().ok()
}
