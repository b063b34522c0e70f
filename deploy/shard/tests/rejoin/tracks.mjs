import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

const TURNED_OFF = "The meeting was interrupted, and your microphone or camera was turned off";

/** Returns what the buttons show and what is sent, once the page has settled. */
async function outcome(page) {
  await page.run(500);
  return [page.shown(), page.sent()];
}

test("same tracks are sent again after each move, but only once the rules are confirmed", async () => {
  for (const wasPrompted of [false, true]) {
    const page = new Page();
    const tracks = [...page.captured];

    for (let move = 0; move < 2; move++) {
      if (wasPrompted) page.state["base/conference"].error = { recoverable: true };
      await page.leave();
      page.join({ rules: false });
      assert.deepEqual(await outcome(page), ["audio,video", ""]);

      page.announce();
      assert.deepEqual(await outcome(page), ["audio,video", "audio,video"]);
      assert.deepEqual([page.conference.tracks, page.captured, page.notices()], [tracks, tracks, []]);
    }
  }
});

test("buttons keep working during a move, and a muted camera stays the same camera", async () => {
  const page = new Page();
  const camera = page.entry("video").jitsiTrack;
  await page.leave();
  page.own.muteVideo(true);
  page.join();
  assert.deepEqual(await outcome(page), ["audio", "audio"]);

  page.own.muteVideo(false);
  assert.deepEqual([page.sent(), page.entry("video").jitsiTrack], ["audio,video", camera]);
});

test("muted microphone stays out of the new conference, except in Safari", async () => {
  for (const [isSafari, capturing] of [[false, "video"], [true, "audio,video"]]) {
    const page = Object.assign(new Page(), { isSafari });
    page.own.muteAudio(true);
    await page.leave();
    page.join();
    assert.deepEqual([await outcome(page), page.capturing(), page.notices()], [["video", "video"], capturing, []]);
  }
});

test("device that is turned on in an unverified room is withheld too", async () => {
  const page = new Page();
  await page.destroyTracks();
  await page.leave();
  page.join({ rules: false });
  page.own.muteAudio(false);
  assert.deepEqual(await outcome(page), ["audio", ""]);

  page.announce();
  assert.deepEqual(await outcome(page), ["audio", "audio"]);
});

test("device can be changed while the application still uses the old conference", async () => {
  const page = new Page();
  const old = page.entry("audio").jitsiTrack;
  await page.leave();

  const chosen = page.addTrack("audio");
  await page.conference.replaceTrack(old, chosen);
  await Promise.all([old.dispose(), page.removeTrack(old)]);
  page.join();
  assert.deepEqual([await outcome(page), page.conference.tracks.includes(chosen)], [["audio,video", "audio,video"], true]);
});

test("device can be changed while the kept one is being added", async () => {
  const page = new Page();
  const old = page.entry("audio").jitsiTrack;
  let finish;
  await page.leave();
  page.join({ methods: { negotiation: new Promise((resolve) => (finish = resolve)) } });
  await page.run();

  const chosen = page.addTrack("audio"), replaced = page.conference.replaceTrack(old, chosen);
  finish();
  await replaced;
  assert.deepEqual(page.conference.getLocalTracks("audio"), [chosen]);
});

test("second request keeps a track whose negotiation it interrupts", async () => {
  for (const isRejected of [false, true]) {
    const page = new Page();
    let reject;
    await page.leave();
    page.join({ rules: false });
    page.conference.negotiation = new Promise((...settle) => (reject = settle[1]));
    page.announce();
    await page.run();

    await page.leave();
    if (isRejected) reject(new Error("session closed"));
    page.join();
    assert.deepEqual(await outcome(page), ["audio,video", "audio,video"]);
  }
});

test("track that the conference refuses is shown as off", async () => {
  const page = new Page();
  await page.leave();
  page.join({ methods: { addTrack: () => Promise.reject(new Error("refused")) } });
  assert.deepEqual([await outcome(page), page.capturing()], [["", ""], ""]);
});

test("devices go off after 30 s, and the page says so when it is back", async () => {
  const page = new Page();
  await page.leave();
  await page.run(30_500);
  assert.deepEqual([page.shown(), page.capturing(), page.state["base/media"].audio.muted], ["", "", true]);

  page.join();
  assert.deepEqual([await outcome(page), page.notices()], [["", ""], [TURNED_OFF]]);
});

test("page that knew no rules rejoins with its devices off", async () => {
  const page = new Page({ rules: false });
  await page.leave();
  page.join({ rules: false });
  assert.deepEqual([await outcome(page), page.capturing(), page.notices()], [["", ""], "", [TURNED_OFF]]);
});

test("camera that is being turned off when the move starts stays off", async () => {
  const page = new Page();
  page.state["base/media"].video.muted = true;
  await page.leave();
  page.join();
  assert.deepEqual(await outcome(page), ["audio", "audio"]);
});

test("\"everyone starts muted\" does not apply to a rejoin", async () => {
  const page = new Page();
  await page.leave();
  page.connect();
  page.startJoin();
  page.conference._updateStartMutedPolicy(true, true);
  page.finishJoin();
  page.announce();
  assert.deepEqual(await outcome(page), ["audio,video", "audio,video"]);
});

test("moderated device waits for the media session, and needs an approval from the new room", async () => {
  for (const [isApproved, expected] of [[true, "audio,video"], [false, "video"]]) {
    const page = new Page();
    const moderation = Object.assign(page.state["av-moderation"], { audioModerationEnabled: true, audioUnmuteApproved: true });
    await page.leave();
    page.join();
    if (isApproved) moderation.audioUnmuteApproved = true;
    assert.deepEqual(await outcome(page), ["audio,video", ""]);

    page.conference.jvbJingleSession = {};
    assert.deepEqual(await outcome(page), [expected, expected]);
  }
});

test("moderator does not wait for the media session, and nobody waits for one that Jicofo does not start", async () => {
  const others = () => [{ getProperty() {}, getId() {} }];
  for (const [methods, wait] of [[{ isModerator: () => true }, 0], [{ getParticipants: others }, 10_000], [{ getParticipants: others, p2pJingleSession: {} }, 10_000]]) {
    const page = new Page();
    await page.leave();
    Object.assign(page.state["av-moderation"], { audioModerationEnabled: !methods.p2pJingleSession, audioUnmuteApproved: true });
    page.join({ methods });

    await page.run(wait);
    if (wait) assert.equal(page.sent(), "");
    assert.deepEqual(await outcome(page), ["audio,video", "audio,video"]);
  }
});

test("request to mute reaches a withheld track, also Jicofo's own at the start of a moderation", async () => {
  for (const actor of ["ann", null]) {
    const page = new Page();
    await page.leave();
    page.join({ rules: false });
    page.conference.room.eventEmitter.emit("xmpp.audio_muted_by_focus", actor);
    page.announce();
    assert.deepEqual(await outcome(page), ["video", "video"]);
  }
});

test("tracks wait for the bridge's session, and also reach one that starts during their negotiation", async () => {
  const session = (tracks = []) => ({ tracks, replaceTrack: async (_old, track) => tracks.push(track.kind) });
  const page = new Page();
  let finish;
  await page.leave();
  page.join({ methods: { p2pJingleSession: session(), negotiation: new Promise((resolve) => (finish = resolve)) } });
  await page.run(40_000);

  page.conference.jvbJingleSession = session();
  await page.run();
  page.conference.p2pJingleSession = session();
  finish();

  assert.deepEqual(await outcome(page), ["audio,video", "audio,video"]);
  assert.deepEqual([page.conference.jvbJingleSession.tracks, page.conference.p2pJingleSession.tracks.sort()], [[], ["audio", "video"]]);
});

test("guest in the lobby keeps its devices for as long as it waits", async () => {
  const page = new class extends Page {
    join() {
      this.connect();
      this.startJoin();
      this.prompt("membersOnly");
      this.announce({ waiting: "true" });
    }
  }();

  page.state["base/conference"].error = undefined;
  await page.leave();
  page.join();
  await page.run(200_000);
  page.finishJoin();
  assert.deepEqual([await outcome(page), page.notices()], [["audio,video", "audio,video"], []]);
});
