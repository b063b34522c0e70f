//! The reasons for which a participant does not continue after a move.

use serde::{Deserialize, Serialize};

/// The names appear in the admin API, and replicas exchange them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    #[error("the room may lose its password, lobby or moderation")]
    Rules,
    #[error("tunnels.rejoin is off")]
    RejoinOff,
    #[error("a shard's web application may be unable to rejoin")]
    Application,
    #[error("the proxy has not observed the whole session")]
    Unobserved,
    #[error("the session has no stream management, which needs Prosody's module smacks")]
    NotResumable,
    #[error("the page does not run Roompin's script")]
    Script,
    #[error("the client is not in the room")]
    NotInRoom,
    #[error("a message is still in transit")]
    InTransit,
    #[error("the client is not in the main room, but in a breakout room or another MUC domain")]
    OtherRoom,
    #[error("the meeting has used end-to-end encryption")]
    Encryption,
    #[error("the client is a mobile app")]
    MobileApp,
    #[error("the client uses BOSH, as telephone calls do")]
    Bosh,
    #[error("the token has expired")]
    ExpiredToken,
    #[error("the site has passwords and no guests")]
    Password,
    #[error("the client is a recorder, whose recording is interrupted")]
    Recorder,
    #[error("the client is a mobile app, whose reload would weaken a protection")]
    UnsafeReload,
    #[error("the meeting may wait for its host to log in again")]
    HostLogin,
    #[error("a problem of the shards can keep clients from returning")]
    Setup,
    #[error("the session began before the proxy's last reload or upgrade")]
    OldProcess,
    #[error("the session's replica has given no result")]
    #[serde(other)]
    NoResult,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientImpact {
    Reload,
    LogIn,
    Leave,
    Unknown,
}

impl Reason {
    pub fn outcome(self) -> ClientImpact {
        match self {
            Self::ExpiredToken | Self::Password => ClientImpact::LogIn,
            Self::Recorder | Self::UnsafeReload => ClientImpact::Leave,
            Self::HostLogin | Self::Setup | Self::OldProcess | Self::NoResult => ClientImpact::Unknown,
            _ => ClientImpact::Reload,
        }
    }

    /// Returns whether a browser on a correct site does not reload for this reason.
    pub fn points_to_site(self) -> bool {
        let is_known_limit = matches!(self, Self::OtherRoom | Self::Encryption | Self::MobileApp | Self::Bosh);
        self.outcome() == ClientImpact::Reload && !is_known_limit
    }
}
