import assert from "node:assert/strict";
import { test } from "node:test";

import { ConnectedPage } from "./link.mjs";
import { Page, ROOM } from "./page.mjs";

const isWarned = (page) => page.notices().includes("Your last action may not have taken effect");

test("moderator is warned unless Jicofo confirms the action, or the meeting has ended", () => {
  for (const [afterwards, expected] of [
    [() => {}, true],
    [(page) => page.connection.pings.find(({ to }) => to === `${ROOM}/focus`).respond(), false],
    [(page) => page.own.hangup(), false],
  ]) {
    const page = new ConnectedPage();
    page.conference.kickParticipant("eve");
    afterwards(page);

    page.wait(2500);
    assert.equal(isWarned(page), expected, String(afterwards));
  }
});

test("warning about an action without a connection outlasts the outage and the rejoin", async () => {
  const page = new ConnectedPage();
  page.link.connected = false;
  page.conference.kickParticipant("eve");
  page.wait(30_000);
  assert.deepEqual(page.connection.pings, []);

  await page.leave();
  page.wait(15_000);
  page.join();
  page.wait(5000);
  assert(isWarned(page));

  page.wait(6000);
  assert(!isWarned(page));
});

test("mute is confirmed only when its recipient has obeyed or left", async () => {
  const sending = (type, source) => ({ getSources: () => new Map([[type, new Map([["eve-0", source]])]]) });

  for (const [kind, eve, isMoving, expected] of [
    [undefined, sending("audio", { muted: false }), false, true],
    ["audio", sending("audio", { muted: true }), false, false],
    ["video", sending("video", { muted: false, videoType: "camera" }), false, true],
    ["video", sending("video", { muted: false, videoType: "desktop" }), false, false],
    ["desktop", sending("video", { muted: false, videoType: "desktop" }), false, true],
    ["video", sending("audio", { muted: false }), false, false],
    ["audio", undefined, false, false],
    ["audio", undefined, true, true],
  ]) {
    const page = new ConnectedPage();
    page.participants.eve = eve;
    page.conference.muteParticipant("eve", kind);
    page.connection.pings[0].respond();

    if (isMoving) await page.leave();
    page.wait(2500);
    assert.equal(isWarned(page), expected, JSON.stringify([kind, isMoving]));
  }
});

test("notice of a stopped recording disappears when a new one starts", async () => {
  const page = new Page();
  const record = (...sessionDatas) => {
    page.state.recording = { sessionDatas };
    page.wait(250);
  };
  page.join({ methods: { isModerator: () => true } });
  record({ mode: "file", status: "on" });

  await page.leave();
  record();
  page.join({ methods: { isModerator: () => true } });
  page.wait(250);
  assert.deepEqual(page.notices(), ["recording.off"]);

  record({ mode: "file", status: "on" });
  assert.deepEqual(page.notices(), []);
});
