//! Tests the controller's Prosody module that authenticates users against the accounts in a Secret.

use std::fs;

use super::{
    address::service_url,
    session::{Session, Transport},
};
use crate::support::Prosody;

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn each_login_uses_the_current_secret() {
    let mut prosody = Prosody::start_with("shard-1", "roompin").await;
    let (secret, url) =
        (prosody.process.directory().join("accounts"), service_url(&prosody.base(), "/xmpp-websocket", None));
    // Every login uses the password `any`.
    let admitted = async |user| match Session::connect(Transport::WebSocket, &url, Some(user), async {}).await {
        Ok(mut session) => session.bind().await.is_ok(),
        Err(error) if format!("{error:#}").contains("not-authorized") => false,
        Err(error) => panic!("{user}: {error:#}"),
    };
    for (key, password) in [("host", "any"), ("Class.7b", "\u{feff}any\r\n"), ("other", "any "), ("empty", "\n")] {
        fs::write(secret.join(key), password).unwrap();
    }
    for user in ["host", "HOST", "class.7b", "other", "empty", "nobody", ".."] {
        assert_eq!(admitted(user).await, ["host", "HOST", "class.7b"].contains(&user), "{user}");
    }
    fs::rename(secret.join("host"), secret.join("other")).unwrap();
    assert_eq!([admitted("host").await, admitted("other").await], [false, true]);

    // Accounts survive a restart, although Prosody's own storage is in memory.
    prosody.process.restart();
    prosody.ready().await;
    assert!(admitted("other").await);
}
