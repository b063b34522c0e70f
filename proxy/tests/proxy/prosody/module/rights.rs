//! A move gives nobody a role or a voice that they did not have.

use serde_json::{Value, json};

use super::{
    scripted::{Shard, password},
    site::{NEEDS_PASSWORD, PARTICIPANT},
};

fn moderation() -> Value {
    json!({"moderated": {"audio": true}})
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn all_rules_are_restored_and_published_again() {
    let shard = Shard::start().await;
    let rules = json!({
        "password": "secret",
        "lobby": true,
        "moderated": {"audio": true, "video": true, "desktop": true},
        "start_muted": {"audio": true, "video": true},
        "start_muted_before": {"audio": true},
        "restrictions": {"groupChatRestricted": true},
        "marks": {"av_first_moderator_joined": true, "initiator_joined": true, "lobby_deactivated": true},
        "started": "1000",
    });
    let room = shard.moved_room("board", rules.clone()).await;
    let _member = room.admit("member", "").await;
    let _guest = room.admit("guest", "secret").await;

    let record = room.until_seats("guest", 1).await;
    assert_eq!(record["state"]["rules"], rules);
    assert_eq!(record["protections"], json!({"password": true, "lobby": true, "moderation": true}));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_with_an_overlong_password_stays_locked() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    room.admit("host", "").await.client.configure("roomsecret", &"x".repeat(1025)).await;

    let next = shard.moved_room("next", room.record().await["state"]["rules"].take()).await;
    assert_eq!(next.attempt("stranger").await, NEEDS_PASSWORD);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn each_new_jicofo_learns_of_the_moderation() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", moderation()).await;
    let notices = || shard.log_lines("Jicofo is notified").join("").matches("\"enabled\":true").count();

    let mut member = room.admit("member", "").await;
    assert_eq!(notices(), 1);

    member.announce_failure("stop").await;
    room.admit("guest", "").await;
    assert!(notices() > 1);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn nobody_enters_before_jicofo_has_handled_the_moderation() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", moderation()).await;
    let (mut member, mut stranger) = (room.person("member").await, room.person("stranger").await);
    assert!(member.ask_jicofo().await);

    member.control("set_jicofo", "frozen").await;
    let results = tokio::join!(member.join(&room.jid, ""), stranger.join(&room.jid, ""));
    assert_eq!(results, ("not-allowed".into(), "not-allowed".into()));
    assert_eq!(stranger.join(&room.jid, "").await, "not-allowed", "the module has stopped waiting");

    member.control("set_jicofo", "").await;
    assert_eq!(member.enter("").await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn approval_from_an_earlier_moderation_does_not_return() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    host.moderate("enable='true' mediaType='audio'").await;

    let _guest = room.admit("guest", "secret").await;
    let record = room.until_seats("guest", 1).await;
    assert_eq!(record["state"]["rules"]["moderated"], json!({"audio": true}));
    assert!(!room.admit("speaker", "").await.has_received("approved").await);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn approval_to_speak_returns_once_and_only_to_its_participant_and_meeting() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", moderation()).await;
    let mut member = room.admit("member", "").await;
    let mut speaker = room.admit("speaker", "").await;
    assert!(speaker.has_received("approved").await);
    assert!(!member.has_received("approved").await && !member.has_seen("whitelists"));

    // A newcomer causes a lookup, which must not apply the rules again.
    let _guest = room.admit("guest", "").await;
    let record = room.until_seats("guest", 1).await;
    assert_eq!(record["state"]["seats"][room.seat_id("speaker")], json!([{"audio": true}]));

    // Without a moderator, the speaker would keep its seat for a reload.
    let _host = room.admit("host", "").await;
    speaker.leave("").await;
    assert_eq!(speaker.enter("").await, PARTICIPANT);
    assert!(!speaker.has_received("approved").await);

    // This join takes its seat, and then fails because the nickname is in use.
    let other = shard.moved_room("other", moderation()).await;
    speaker.leave("").await;
    speaker.room.clone_from(&other.jid);
    assert!(speaker.ask_jicofo().await);
    speaker.send("presence", &format!("to='{}/focus'", other.jid), "<x xmlns='http://jabber.org/protocol/muc'/>").await;
    assert!(speaker.has_received("conflict").await);

    speaker.room.clone_from(&room.jid);
    speaker.control("on_join", "lock_afterwards").await;
    assert_eq!(speaker.enter("").await, PARTICIPANT);
    assert!(!speaker.has_received("approved").await);
    assert_eq!(room.attempt("stranger").await, NEEDS_PASSWORD, "the join was no return");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn seat_keeps_inherited_features_but_not_those_of_its_own_token() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let _cohost = room.admit("cohost", "").await;
    let mut guest = room.person("guest").await;
    guest.control("set_feature", "recording").await;
    assert_eq!(guest.enter("secret").await, PARTICIPANT);

    let seats = &room.until_seats("guest", 1).await["state"]["seats"];
    assert_eq!(seats[room.seat_id("cohost")][0]["features"], json!({"recording": true}));
    assert_eq!(seats[room.seat_id("guest")], json!([{}]));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_jicofo_chooses_who_replaces_an_absent_moderator() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;

    // If this came from Jicofo, the module would postpone no promotion.
    let mut stranger = room.person("stranger").await;
    let login = "<conference xmlns='http://jitsi.org/protocol/focus'>\
                 <property name='authentication' value='true'/></conference>";
    stranger.send("iq", "type='result' id='login' to='focus.meet.test'", login).await;
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);

    let mut member = room.admit("member", "").await;
    assert!(!stranger.affiliate(&member, "owner").await);

    member.control("skip", "121").await;
    stranger.until_moderator().await;
    assert_eq!(stranger.moderators().await, ["stranger".into()].into());
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn plugin_can_demote_a_returned_moderator_in_another_room_or_after_fifteen_seconds() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut host = room.admit("host", "").await;
    let mut cohost = room.admit("cohost", "").await;

    let mut member = room.admit("member", "").await;
    assert!(host.affiliate(&member, "owner").await);
    member.control("demote", "").await;
    assert!(!host.moderators().await.contains("member"), "it did not return as a moderator");

    cohost.room = shard.room("other").jid;
    cohost.enter("").await;
    cohost.until_moderator().await;
    cohost.control("demote", "").await;
    assert!(!cohost.affiliate(&host, "owner").await);

    cohost.room.clone_from(&room.jid);
    cohost.control("demote", "").await;
    assert!(host.moderators().await.contains("cohost"));

    cohost.control("skip", "16").await;
    cohost.control("demote", "").await;
    assert!(!host.moderators().await.contains("cohost"));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn participant_who_has_left_does_not_get_the_role_for_which_jicofo_chose_it() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", password()).await;
    let mut stranger = room.admit("stranger", "secret").await;
    let mut member = room.admit("member", "").await;
    member.tell_jicofo("promote-nobody").await;
    stranger.leave("").await;

    member.control("skip", "121").await;
    room.until_seats("speaker", 0).await;
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn spare_seat_has_no_approval_in_a_new_moderation() {
    let shard = Shard::start().await;
    let room = shard.moved_room("board", json!({"password": "secret", "moderated": {"audio": true}})).await;
    let _member = room.admit("member", "").await;
    room.admit("speaker", "").await.leave("").await;

    let mut host = room.admit("host", "").await;
    for is_moderated in [false, true] {
        host.moderate(&format!("enable='{is_moderated}' mediaType='audio'")).await;
        room.until_record("the change", |it| it["state"]["rules"]["moderated"].is_object() == is_moderated).await;
    }
    assert!(!room.admit("speaker", "").await.has_received("approved").await);
}
