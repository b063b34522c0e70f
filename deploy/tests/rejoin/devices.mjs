import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, ROOM } from "./page.mjs";

test("devices that were on are restored after each move", () => {
  const page = new Page();
  for (let move = 0; move < 2; move++) {
    page.leave();
    page.join();
    assert.deepEqual(page.devices(), ["audio", "video"]);
  }

  page.own.muteAudio(true);
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), ["video"]);
});

test("device that the iframe API toggles during a move stays off until the next toggle", () => {
  for (const [method, remaining] of [["toggleAudioMuted", "video"], ["toggleVideoMuted", "audio"]]) {
    const page = new Page();
    page.leave();
    page.own[method]();
    page.join();
    assert.deepEqual(page.devices(), [remaining]);

    page.own[method]();
    assert.deepEqual(page.devices(), ["audio", "video"]);
  }
});

test("microphone that is muted before the media session starts stays off", () => {
  const page = new Page();
  page.leave();
  page.join({ moderated: { audio: true } });
  assert.deepEqual(page.devices(), []);

  page.key("keyup", "Space");
  page.conference.jvbJingleSession = {};
  page.runTimers();
  assert.deepEqual(page.devices(), ["video"]);
});

test("device stays off if its approval from before the move cannot be cleared", () => {
  for (const [type, remaining] of [["audio", "video"], ["video", "audio"]]) {
    const page = new Page();
    page.state["features/av-moderation"][`${type}UnmuteApproved`] = true;
    page.leave();
    page.join();

    const cleared = page.actions.filter((action) => action.type === "LOCAL_PARTICIPANT_REJECTED");
    assert.deepEqual([cleared.map((action) => action.mediaType), page.devices()], [[type], [remaining]]);
  }
});

test("camera that is off, or is being turned off, when the move starts stays off", () => {
  for (const stateOf of [(page) => page.track("video"), (page) => page.state["features/base/media"].video]) {
    const page = new Page();
    stateOf(page).muted = true;
    page.leave();
    page.join();
    assert.deepEqual(page.devices(), ["audio"]);
  }
});

test("application with other internals is not disturbed, and nobody is unmuted blindly", () => {
  for (const name of ["base/config", "base/connection", "chat", "lobby", "recording", "screen-share"]) {
    const page = new Page();
    delete page.state[`features/${name}`];
    page.wait(250);
    page.leave();
    page.join();
    page.wait(250);
  }

  // What was on before an earlier move does not count.
  const page = new Page();
  page.leave();
  page.join();
  delete page.conference.room.avModeration;
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), []);
});

test("participant is told of being muted only if the microphone stays off", () => {
  const announce = (page) => {
    page.dispatch({ type: "SHOW_NOTIFICATION", uid: "start-muted", props: { titleKey: "notify.mutedTitle" } });
    page.update();
  };

  for (const isMuted of [false, true]) {
    const page = new Page();
    page.own.muteAudio(isMuted);
    page.leave();
    announce(page);
    assert.equal(page.notices().length, Number(isMuted));

    // The room's policy can also arrive after the microphone is back on.
    page.join();
    page.wait(3000);
    announce(page);
    assert.equal(page.notices().length, Number(isMuted));
  }
});

test("devices stay off, with a warning, if the room has lost a protection", () => {
  for (const [name, before, after] of [
    ["password", { locked: true }],
    ["lobby", { membersOnlyEnabled: true }],
    ["lobby", { membersOnlyEnabled: true }, { membersOnlyEnabled: true, metadata: { lobbyEnabled: false } }],
    ["audio moderation", { moderated: { audio: true } }],
    ["video moderation", { moderated: { video: true } }],
    ["end-to-end encryption", { isEncrypted: true }],
  ]) {
    const page = new Page();
    page.join(before);
    page.leave();
    page.join(after);
    page.wait(11_000);
    assert.deepEqual([page.devices(), page.notices()], [[], [`The meeting was interrupted and lost its ${name}`]]);
  }
});

test("slow page withdraws its warning if the room reports its protection soon afterwards", () => {
  for (const [delay, notices] of [[11_000, 0], [21_000, 1]]) {
    const page = new Page();
    page.join({ locked: true });
    page.leave();
    page.join();

    page.wait(delay);
    page.conference.room.locked = true;
    page.wait(1000);
    assert.deepEqual([page.devices(), page.notices().length], [[], notices]);
  }
});

test("devices come on when the room reports its protection, unless the page has gone to another room", () => {
  for (const hasSwitched of [false, true]) {
    const page = new Page();
    page.join({ locked: true });
    page.leave();
    page.join();

    const { room } = page.conference;
    if (hasSwitched) page.join({ roomjid: "1@breakout.meet.test" });
    room.locked = true;
    page.wait(250);
    assert.deepEqual(page.devices(), hasSwitched ? [] : ["audio", "video"]);
  }
});

test("devices stay off after a late return, and in a new meeting after the end of the old one", () => {
  for (const [reason, delay] of [[ROOM, 30_000], ["The meeting has been terminated", 0]]) {
    const page = new Page();
    page.leave(reason);
    page.wait(delay);
    page.join();
    assert.deepEqual(page.devices(), []);
  }
});

test("device that is turned on and off again during a move stays off", () => {
  const page = new Page();
  page.leave();
  page.own.muteAudio(false);
  page.own.muteAudio(true);
  page.join();
  assert.deepEqual(page.devices(), ["video"]);
});

test("toggle mutes a device that the browser is still opening", () => {
  const page = new Page();
  const requests = [];
  page.leave();
  page.mute = (type, muted) => requests.push([type, muted]);
  page.join();

  page.own.toggleAudioMuted();
  assert.deepEqual(requests.at(-1), ["audio", true]);
});
