//! `tunnels.rejoin: true`, and the line of `ctl status` that says whether a meeting would survive.

use std::fs;

use super::{
    run,
    shard::{OLD_APPLICATION, OPEN, RECENT_APPLICATION, SITE, Shard, Shards, TOKEN, WITH_GUESTS},
    until_status,
};
use crate::{prosody::resumption::ResumableClient, support::proxy::TestProxy};

pub(super) const SURVIVES: &str = "A meeting would survive the loss of its shard.\n  \
    No participant is connected through a proxy, so only the setup was checked.\n";
const AUTOMATIC: &str = "tunnels: {rejoin: true}\n";
/// A login that accepts the accounts of the tests' clients.
const ANY_ACCOUNT: &str = "authentication = 'anybody'";

/// Moves a participant's room from `a` to `b`, and returns whether the participant is asked to rejoin.
async fn is_asked_to_rejoin(proxy: &TestProxy) -> bool {
    proxy.put("board", "a").await;
    let mut client = ResumableClient::log_in_as(&proxy.base(), "anna".into(), "board".into()).await.unwrap();
    client.join().await.unwrap();

    proxy.put("board", "b").await;
    match client.rejoin(&proxy.base()).await {
        Ok(_) => assert_eq!(client.shard(), "b"),
        Err(error) => {
            assert!(error.to_string().contains("system-shutdown"), "{error}");
            return false;
        }
    }
    true
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn switch_asks_clients_only_if_the_application_of_every_shard_can_rejoin() {
    let check = async |application, exit_code, status: &str| {
        let shards = Shards::start(ANY_ACCOUNT, ANY_ACCOUNT).await;
        shards.0.install_application(RECENT_APPLICATION);
        shards.1.install_application(application);

        let proxy = TestProxy::start(&(shards.configuration("", false) + AUTOMATIC)).await;
        until_status(&proxy, exit_code, status).await;
        is_asked_to_rejoin(&proxy).await
    };

    let results = tokio::join!(
        check(RECENT_APPLICATION, 0, "Missing: shard_module in the configuration.\n"),
        check(OLD_APPLICATION, 1, "configuration; a newer Jitsi Meet on b.\n"),
        check("a page", 0, "configuration; a web application that is known to rejoin on b.\n"),
    );
    assert_eq!(results, (true, false, false));
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_names_what_a_meeting_lacks_to_survive() {
    let shards = Shards::start(OPEN, OPEN).await;
    shards.0.install_application(RECENT_APPLICATION);
    shards.1.install_application(RECENT_APPLICATION);

    let proxy = TestProxy::start(&(shards.configuration("", false) + "tunnels: {rejoin: off}\n")).await;
    until_status(&proxy, 0, "Missing: tunnels.rejoin, which is on by default with jitsi.domain; shard_module").await;
    assert!(proxy.reload(&(shards.configuration("", true) + "rooms: {fail_over_to_drained: false}\n")).await);
    until_status(&proxy, 0, &format!("{SURVIVES}Healthy")).await;

    run(&proxy, "ctl drain a").await;
    let only_on_b = "A meeting on b would not survive the loss of its shard.";
    until_status(&proxy, 0, &format!("{only_on_b} Missing: a second shard on which meetings can start.\n")).await;
    until_status(&proxy, 0, "run 'ctl ready a'.").await;
    run(&proxy, "ctl ready a").await;

    let [a, b] = [&shards.0, &shards.1].map(|shard| shard.port.address().to_string());
    let one_server = TestProxy::start(&(shards.configuration("", true).replace(&b, &a) + AUTOMATIC)).await;
    until_status(&one_server, 1, "Missing: a second shard on which meetings can start").await;
    drop(one_server);

    shards.1.append_to_config_js("config.deploymentInfo = { shard: 'b' };");
    let missing = "Missing: a configuration without the shard's name on b; Roompin's script in config.js on b.\n";
    until_status(&proxy, 0, missing).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn site_without_the_page_script_gets_no_finding_about_the_rejoin() {
    let edit = |configuration: String| configuration.replace("\"smacks\",", "");
    let (a, b) = tokio::join!(Shard::edited("a", OPEN, SITE, edit), Shard::start("b", OPEN));
    b.install_application(OLD_APPLICATION);
    b.append_to_config_js("config.deploymentInfo = { shard: 'b' }; config.prejoinConfig = { enabled: false };");

    let shards = Shards(a, b);
    let proxy = TestProxy::start(&(shards.configuration("", true) + AUTOMATIC)).await;
    for gap in ["resumes sessions on a", "a newer Jitsi Meet on b", "Roompin's script in config.js on a, b"] {
        until_status(&proxy, 0, gap).await;
    }
    assert!(!run(&proxy, "ctl status").await.1.contains("findings.md#rejoin"));
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn site_with_one_shard_survives_restarts_only_if_sessions_can_be_resumed() {
    let check = async |login, old, new, code, text| {
        let shard = Shard::edited("a", login, SITE, |it| it.replace(old, new)).await;
        shard.install_application(RECENT_APPLICATION);

        let key = shard.prosody.key_file();
        let sections =
            format!("{AUTOMATIC}jitsi: {{domain: meet.example}}\nshard_module: {{key_file: {}}}\n", key.display());
        until_status(&TestProxy::for_shards(&[("a", shard.address())], &sections).await, code, text).await;
    };

    let missing = "meetings can start; a Prosody that resumes sessions on a.";
    tokio::join!(
        check(WITH_GUESTS, "", "", 0, "A meeting would survive a restart of Prosody or Jicofo, but would not survive"),
        check(WITH_GUESTS, "jitsi-anonymous", "anonymous", 1, missing),
        check(OPEN, "\"smacks\",", "", 1, missing),
        check(TOKEN, "\"smacks\",", "", 1, missing),
    );
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_names_the_shard_whose_module_is_older() {
    let mut shards = Shards::start(OPEN, OPEN).await;
    let feed = shards.1.prosody.key_file().with_file_name("modules/roompin_feed.lib.lua");
    fs::write(
        &feed,
        fs::read_to_string(&feed).unwrap().replace("content.version = VERSION;", "content.version = '0.1.0';"),
    )
    .unwrap();
    shards.1.prosody.process.restart();

    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 1, "WARNING   b: the shard module has version 0.1.0, which is older").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn meeting_would_not_survive_on_a_shard_with_another_secret_or_another_shards_name() {
    let site = format!("{SITE}\nlocation = /colibri-ws/server-id {{ return 200 server-id=a; }}");
    let other_secret = TOKEN.replace("right", "other");
    let (a, b) = tokio::join!(Shard::with_site("a", TOKEN, &site), Shard::with_site("b", &other_secret, &site));
    a.install_application(RECENT_APPLICATION);
    b.install_application(RECENT_APPLICATION);

    let shards = Shards(a, b);
    let proxy = TestProxy::start(&(shards.configuration("", true) + AUTOMATIC)).await;
    let missing = "Missing: the same login and settings on all shards; the shard's own name for its bridge on b.\n";
    until_status(&proxy, 2, missing).await;
    until_status(&proxy, 2, "Run 'roompin-shard setup --name b --restart' there.").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn plugins_that_a_move_disturbs_are_named() {
    let mut shards = Shards::start(WITH_GUESTS, WITH_GUESTS).await;
    let directory = shards.0.prosody.key_file().with_file_name("");
    fs::write(directory.join("modules/mod_time_restricted.lua"), "").unwrap();

    let path = directory.join("prosody.cfg.lua");
    let configuration = fs::read_to_string(&path).unwrap().replace("\"persistent_lobby\"", "'reservations'");
    fs::write(path, configuration.replace("'token_verification'", "'time_restricted'")).unwrap();
    shards.0.prosody.process.restart();

    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "a: a plugin limits the length of meetings").await;
    until_status(&proxy, 0, "a: the plugin reservations needs the host's account").await;
}
