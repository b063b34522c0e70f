//! The state of the webhook routes.

use std::sync::Arc;

use super::tokens::ReplayGuard;
use crate::{events::Events, rest::Rest};

/// State shared by the webhook handlers.
pub(super) struct WebhookState {
    pub(super) rest: Arc<Rest>,
    pub(super) replays: ReplayGuard,
    pub(super) events: Events,
}
