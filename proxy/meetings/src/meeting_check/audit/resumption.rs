//! Resumes a session as Jitsi Meet does after a lost connection. That takes both stream management and a login that
//! gives the new connection the same user.

use crate::meeting_check::client::{Target, Xmpp};

/// Where a client without credentials can log in.
#[derive(Clone, PartialEq)]
pub(in crate::meeting_check) struct OpenLogin {
    pub(in crate::meeting_check) path: String,
    pub(in crate::meeting_check) domain: String,
}

/// Returns whether the shard resumes a session, or `None` if the test could not be completed.
pub(super) async fn test(target: Target<'_>, OpenLogin { path, domain }: &OpenLogin) -> Option<bool> {
    let mut first = Xmpp::open(target, path, domain).await.ok()?;
    if !first.log_in().await.ok()? {
        return None;
    }
    let Some(id) = first.enable_resumption().await.ok()? else { return Some(false) };

    let mut second = Xmpp::open(target, &format!("{path}?previd={id}"), domain).await.ok()?;
    second.authenticate().await.ok()??;
    second.resume(&id).await.ok()
}
