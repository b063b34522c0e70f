//! A move changes neither roles nor admission, whichever plugins a site uses.
//!
//! The gate runs these tests with stand-ins. `make test-jitsi` repeats them with the real plugins, and also runs the
//! tests in the module `real`, which have no stand-ins.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    person::SECRET,
    site::{IN_LOBBY, Login, MODERATOR, NEEDS_HOST, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
};

/// A site with tokens and guests.
#[derive(Clone, Copy, Debug, Default)]
struct Setup {
    /// The plugins of the main MUC component, separated by spaces.
    plugins: &'static str,
    /// Options of that component.
    options: &'static str,
    /// `context.room` of the host's token, as JSON.
    room_claim: Option<&'static str>,
    /// `context.user.lobby` of the other participants' tokens.
    lobby_claim: bool,
}

impl Setup {
    fn of(plugins: &'static str) -> Self {
        Self { plugins, ..Self::default() }
    }

    async fn start(self) -> Site {
        let plugins: Vec<_> = self.plugins.split(' ').map(|name| format!("'{name}'")).collect();
        let mut site = Site::with_guests(|configuration| {
            configuration
                .replace("authentication = \"anybody\"", &format!("authentication = 'token'; app_secret = '{SECRET}'"))
                .replace("\"muc_wait_for_host\"", &format!("'token_verification', {}", plugins.join(", ")))
                .replace("wait_for_host_disable_auto_owners = true", self.options)
        })
        .await;

        let room: Value = serde_json::from_str(self.room_claim.unwrap_or("{}")).unwrap();
        site.host_context =
            Some(json!({"user": {"id": "host", "moderator": true, "lobby_bypass": true}, "room": room}));
        site
    }
}

/// Returns what happens to a guest, and to strangers with an ordinary and a moderator's token.
async fn admission(site: &Site, room: &str) -> Vec<String> {
    let user = |is_moderator| Login::with_token(room, &json!({"user": {"id": "stranger", "moderator": is_moderator}}));
    let mut results = Vec::new();

    for login in [Login::GUEST, user(false), user(true)] {
        let mut stranger = site.person_as(&format!("stranger{}", rand::random::<u32>()), room, login).await;
        let result = stranger.enter("").await;

        let is_inside = [MODERATOR, PARTICIPANT].contains(&result.as_str());
        if is_inside {
            stranger.leave("").await;
        }
        results.push(if is_inside { "admitted".into() } else { result });
    }
    results
}

/// Starts a meeting of a host, a participant whom the host has promoted, and another one. The host then overrides the
/// lobby and the password that the plugins have set.
async fn start_meeting(site: &Site, setup: Setup, room: &str, has_lobby: bool) -> [Person; 3] {
    let mut host = site.host(room).await;

    let mut others = Vec::new();
    for name in ["member", "promoted"] {
        let login = Login::with_token(room, &json!({"user": {"id": name, "lobby": setup.lobby_claim}}));
        let mut person = site.person_as(name, room, login).await;

        let result = person.enter("from a token").await;
        if !host.moderators().await.contains(name) {
            assert!(host.affiliate(&person, "member").await, "{setup:?}");
        }
        if result == IN_LOBBY {
            assert_eq!(person.enter("").await, PARTICIPANT, "{setup:?}");
        }
        others.push(person);
    }

    // Some plugins keep setting the roles from the tokens for nine seconds.
    if setup.options.contains("cascading") {
        sleep(Duration::from_secs(10)).await;
    }
    assert!(host.affiliate(&others[1], "owner").await, "{setup:?}");
    host.client.configure("roomsecret", "").await;
    host.client.configure("membersonly", if has_lobby { "1" } else { "0" }).await;

    [others.remove(0), others.remove(0), host]
}

async fn assert_move_changes_nothing(setup: Setup) {
    println!("{setup:?}");
    let site = setup.start().await;

    let run = async |(room, has_lobby): (&str, bool)| {
        let mut people = start_meeting(&site, setup, room, has_lobby).await;
        let before = (people[2].moderators().await, admission(&site, room).await);
        assert_eq!(before.1[0] == IN_LOBBY, has_lobby, "{setup:?}");

        site.sync("a").await;
        site.pin(room, "b").await;

        // All joins are sent before any response is read, and the host joins last.
        for person in &mut people {
            person.reconnect().await;
            assert!(person.ask_jicofo().await);
            person.send_join(&person.room.clone(), "").await;
            sleep(Duration::from_millis(300)).await;
        }
        for person in &mut people {
            let result = person.join_result(&person.room.clone()).await;
            assert!([MODERATOR, PARTICIPANT].contains(&result.as_str()), "{setup:?}, {room}: {result}");
        }

        let after = (people[2].moderators().await, admission(&site, room).await);
        assert_eq!(after, before, "{setup:?}, {room}");
    };

    join_all([("open", false), ("closed", true)].map(run)).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn move_changes_nothing_with_plugins_that_refuse_demote_or_set_the_lobby() {
    for setup in [
        Setup::of("token_owner_party token_affiliation_legacy"),
        Setup::of("lobby_autostart token_lobby_bypass_for_initiator"),
        Setup { room_claim: Some(r#"{"lobby": false}"#), ..Setup::of("token_security_ondemand") },
        Setup {
            room_claim: Some(r#"{"lobby": true, "password": "from a token"}"#),
            ..Setup::of("token_security_ondemand")
        },
    ] {
        assert_move_changes_nothing(setup).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn host_who_has_logged_in_inline_returns_but_another_user_of_the_browser_does_not() {
    let site = Setup::of("muc_wait_for_host").start().await;
    let login = |id| Login::with_token("board", &json!({"user": {"id": id}}));
    site.pin("board", "a").await;

    // An inline login adds the token to a session on the domain for guests.
    let mut host = site.person_as("host", "board", Login { token: login("ann").token, ..Login::GUEST }).await;
    host.enter("").await;
    host.until_moderator().await;
    let mut member = site.person_as("member", "board", login("bob")).await;
    member.enter("").await;
    host.client.configure("roomsecret", "secret").await;

    site.sync("a").await;
    site.pin("board", "b").await;

    member.login = login("eve");
    assert_eq!(member.come_back().await, NEEDS_PASSWORD);
    host.login = login("ann");
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn booked_meeting_continues_only_with_a_booking() {
    let site = Site::with_guests(|configuration| {
        let port = configuration.split("http_ports = { ").nth(1).unwrap().split(' ').next().unwrap();
        let api = format!("reservations_api_prefix = 'http://127.0.0.1:{port}/bookings'\n");

        api + &configuration.replace("\"muc_lobby_rooms\"", "'muc_lobby_rooms', 'reservations', 'bookings'")
    })
    .await;

    let mut host = site.host("hosted").await;
    let mut guest = site.person_as("guest", "hosted", Login::GUEST).await;
    assert_eq!(guest.enter("").await, PARTICIPANT);
    host.client.configure("roomsecret", "secret").await;
    site.sync("a").await;
    site.pin("hosted", "b").await;

    assert_eq!(guest.come_back().await, NEEDS_HOST);
    assert_eq!(host.come_back().await, MODERATOR);
    assert_eq!(guest.enter("").await, PARTICIPANT);
    assert!(site.shards[1].process.log().contains("Booked hosted"));
}

mod real {
    use super::*;
    use crate::{prosody::module::locked, support::prosody::real_plugins};

    fn require(plugins: &str) {
        for name in plugins.split(' ') {
            let file = format!("mod_{name}.lua");
            assert!(real_plugins().contains_key(std::ffi::OsStr::new(&file)), "make test-jitsi provides no {file}");
        }
    }

    /// Together with the gate's setups, these are the plugins in the manual's list.
    #[tokio::test]
    #[ignore = "needs Jitsi's plugins: make test-jitsi"]
    async fn move_changes_nothing_with_any_plugin() {
        let with_options = |plugins, options| Setup { options, ..Setup::of(plugins) };

        for setup in [
            Setup::of("muc_meeting_id muc_hide_all muc_domain_mapper muc_password_whitelist muc_flip"),
            Setup::of("muc_wait_for_host"),
            Setup::of("muc_allowners"),
            Setup::of("token_affiliation token_no_wildcard owner_restricted time_restricted"),
            with_options("token_affiliation_legacy", "disable_cascading_set = false"),
            with_options(
                "muc_max_occupants per_room_max_occupants",
                "muc_max_occupants = 10; max_occupants_for_rooms = { open = 4 }",
            ),
            Setup::of("lobby_autostart token_lobby_bypass secure_domain_lobby_bypass"),
            Setup::of("lobby_autostart token_lobby_bypass lobby_deactivate"),
            Setup::of("lobby_autostart_on_owner"),
            Setup { room_claim: Some(r#"{"lobby_autostart": false}"#), ..Setup::of("token_lobby_autostart") },
            Setup { lobby_claim: true, ..Setup::of("token_lobby_ondemand") },
        ] {
            require(setup.plugins);
            assert_move_changes_nothing(setup).await;
        }
    }

    #[tokio::test]
    #[ignore = "needs Jitsi's plugins: make test-jitsi"]
    async fn participant_with_a_seat_overtakes_the_queue_of_the_rate_limit() {
        require("muc_rate_limit");
        let edit = |it: String| format!("muc_rate_joins = 1\n{}", it.replace("muc_wait_for_host", "muc_rate_limit"));
        let site = Site::with_guests(edit).await;
        let [mut host, mut member] = locked(&site, "board").await;
        site.pin("board", "b").await;
        assert_eq!(host.come_back().await, MODERATOR);

        let mut strangers = Vec::new();
        for n in 0..20 {
            strangers.push(site.person(1, &format!("stranger{n}"), "board").await);
        }
        for stranger in &mut strangers {
            stranger.send_join(&host.room, "secret").await;
        }

        assert_eq!(member.come_back().await, PARTICIPANT);
        assert!(host.client.occupants().await.unwrap() < 20);
    }
}
