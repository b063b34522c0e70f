import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, ROOM, URL_OF_ROOM } from "./page.mjs";

const TURNED_OFF = "The meeting was interrupted, and your microphone or camera was turned off";

/** Asserts that the page has left its call for the application's screen, and whether the next page starts muted. */
function assertEnded(page, isMuted = true) {
  assert.deepEqual([page.hasScreen(), page.capturing(), page.current(), page.hasReloaded], [true, "", undefined, undefined]);
  assert.equal(new Page({ name: page.window.name }).window.location.href !== URL_OF_ROOM, isMuted);
  assert(!page.notices().includes("Reconnecting…"));
}

test("page continues only in a room whose rules are the ones that it knew, or follow from them", async () => {
  for (const [rules, continues] of [[{}, true], [{ id: "r3", earlier: "r1 r2" }, true], [{ id: "r2", earlier: "r11" }, false]]) {
    const page = new Page();
    await page.leave();
    page.join({ rules });
    await page.run();

    if (continues) assert.equal(page.sent(), "audio,video");
    else assertEnded(page);
  }
});

test("page leaves a room whose module does not respond, or in which somebody imitates it", async () => {
  for (const rules of [false, { from: "board@conference.meet.test/eve" }, { room: "other@conference.meet.test" }, { waiting: "true" }]) {
    const page = new Page();
    await page.leave();
    page.join({ rules });
    await page.run(14_000);
    assert.deepEqual([page.sent(), page.notices()], ["", ["Reconnecting…"]]);

    await page.run(2000);
    assertEnded(page);
  }
});

test("room in between does not confirm itself through a second move", async () => {
  const page = new Page();
  await page.leave();
  page.join({ rules: false });
  page.connection.receive("rules", { id: "r2", room: "board@conference.meet.test" });
  page.timers = [];

  await page.leave();
  page.join({ rules: { id: "r2" } });
  await page.run();
  assertEnded(page);
});

test("rejoin that fails ends in the application's screen", async () => {
  for (const fail of [
    (page) => page.failConnection({ name: "connection.conferenceRequestFailed" }),
    (page) => page.failConnection(),
    (page) => page.failConference({ name: "conference.max_users" }),
    (page) => page.run(100_000),
  ]) {
    const page = new Page();
    await page.leave();
    page.connect();
    page.startJoin();
    await fail(page);
    await page.run(500);

    assertEnded(page);
    assert(page.connection.isClosed);
  }
});

/** Returns a page whose rejoin has met a prompt. */
async function atPrompt(name, prepare) {
  const page = new Page();
  prepare?.(page);
  await page.leave();
  page.connect();
  page.startJoin();
  page.prompt(name);
  await page.run();
  return page;
}

test("page waits at the application's prompts with its capture stopped, and says so", async () => {
  for (const [name, wait] of [["membersOnly", 0], ["passwordRequired", 0], ["authRequired", 31_000], ["lobbyWaitingForHost", 31_000]]) {
    const page = await atPrompt(name, (it) => it.start("screenshare"));
    await page.run(wait);
    assert.deepEqual([page.capturing(), page.notices()], ["", [TURNED_OFF]], name);

    await page.run(200_000);
    assert.equal(page.hasScreen(), false);
  }
});

test("participant who is admitted at a prompt stays, as a newcomer whose devices are off", async () => {
  for (const name of ["membersOnly", "passwordRequired"]) {
    const page = await atPrompt(name, (it) => (it.state.chat.messages = [{ message: "a" }]));
    page.finishJoin();
    page.announce({ id: "r2" });
    await page.run(20_000);
    assert.deepEqual([page.hasScreen(), page.sent(), page.messages()], [false, "", []], name);

    page.mute("audio", false);
    await page.run();
    assert.equal(page.sent(), "audio");
  }
});

test("device that is turned on at a prompt stays on, unless everyone starts muted", async () => {
  for (const startsMuted of [false, true]) {
    const page = await atPrompt("passwordRequired");
    page.mute("audio", false);
    await page.run(60_000);
    if (startsMuted) page.conference._updateStartMutedPolicy();
    page.finishJoin();
    await page.run();
    assert.equal(page.sent(), startsMuted ? "" : "audio");
  }
});

test("page that waits for a host for a moment keeps its devices, but only for its own meeting", async () => {
  for (const id of ["r1", "next"]) {
    const page = await atPrompt("authRequired");
    await page.run(5000);
    page.finishJoin();
    page.announce({ id });
    await page.run();

    if (id === "r1") assert.equal(page.sent(), "audio,video");
    else assertEnded(page);
  }
});

test("page that waits for a host for long stays only in its own meeting", async () => {
  for (const name of ["authRequired", "lobbyWaitingForHost"]) {
    for (const id of ["r1", "next"]) {
      const page = await atPrompt(name);
      await page.run(200_000);
      page.mute("audio", false);
      await page.run();
      page.finishJoin();
      await page.run();
      assert.equal(page.sent(), "", name);

      page.announce({ id });
      await page.run();
      if (id === "r1") assert.deepEqual([page.hasScreen(), page.sent()], [false, "audio"], name);
      else assertEnded(page);
    }
  }
});

test("rejoining page hangs up if the shard module reports the end of its own meeting", async () => {
  for (const [report, hasEnded] of [[{ ids: "r2 r1" }, true], [{ ids: "r11 " }, false], [{ ids: "r1", from: `${ROOM}/eve` }, false]]) {
    const page = new Page();
    await page.leave();
    page.connect();
    page.startJoin();
    page.connection.receive("ended", report);
    await page.run();

    const expected = hasEnded ? ["The meeting has been terminated", "", []] : [undefined, "audio,video", ["Reconnecting…"]];
    assert.deepEqual([page.hangupReason, page.capturing(), page.notices()], expected);
    assert.equal(page.hasScreen(), false);
  }

  const newcomer = new Page();
  newcomer.connection.receive("ended", { ids: "r1" });
  assert.equal(newcomer.hasHungUp, undefined);
});

test("others see a hand that was raised before or during the move", async () => {
  for (const [before, during, expected] of [[7, undefined, 7], [0, 8, 8]]) {
    const page = new Page();
    page.raiseHand(before);
    await page.leave();
    if (during !== undefined) page.raiseHand(during);
    page.join();
    assert.equal(page.conference.presence.hand ?? 0, expected);
  }
});

test("page leaves its call after 100 s without a server, unless the browser is offline", async () => {
  const page = new Page();
  page.link.connected = false;
  page.window.navigator.onLine = false;
  await page.run(200_000);

  page.window.navigator.onLine = true;
  await page.run(99_000);
  assert.deepEqual([page.sent(), page.notices()], ["audio,video", ["Reconnecting…"]]);

  await page.run(2000);
  assertEnded(page);
});

test("page whose token has expired leaves its call at once, unless the application offers a login", async () => {
  const page = new Page(), withLogin = new Page();
  withLogin.state["base/config"].tokenAuthUrl = "https://login.test";

  for (const it of [page, withLogin]) {
    it.link.connected = false;
    it.connection.expireToken();
    await it.run();
  }

  assertEnded(page);
  assert.deepEqual([withLogin.sent(), withLogin.notices()], ["audio,video", []]);
});

test("application's own failure stops the capture, and the reload is as without the script", async () => {
  const page = new Page();
  page.shareSound();
  page.failConference({ name: "conference.iceFailed" });
  await page.run(500);

  assertEnded(page, false);
  assert.equal(page.shown(), "audio,video");
});

test("iframe API reports the end of a share that starts after the page has ended", async () => {
  const page = new Page(), events = [];
  page.window.APP.API.notifyScreenSharingStatusChanged = (isOn) => events.push(isOn);
  page.failConference({ name: "conference.iceFailed" });
  await page.run(500);

  page.addTrack("screenshare");
  await page.run(1000);
  assert.deepEqual([events, page.capturing()], [[false], ""]);
});

test("page that was suspended does not follow a request, whichever it handles first", async () => {
  for (const hasTicked of [false, true]) {
    const page = new Page();
    await page.run();
    page.now += 3_600_000;
    if (hasTicked) await page.run();

    await page.leave();
    page.join();
    await page.run();
    assertEnded(page);
  }
});

test("page does not follow a request out of an encrypted meeting", async () => {
  const page = new Page({ isEncrypted: true });
  await page.leave();
  page.join();
  await page.run();
  assertEnded(page);
});

test("hanging up during a move ends the notice, the capture and the rejoin", async () => {
  const page = new Page();
  page.shareSound();
  await page.leave();
  await page.run();
  page.own.hangup();
  page.connect();

  await page.run(200_000);
  assert.deepEqual([page.notices(), page.capturing(), page.hasScreen(), page.connection.isClosed], [[], "", false, true]);
});

test("page reloads if the application shows no screen", async () => {
  const page = new Page();
  page.unknownActions = ["CONNECTION_FAILED"];
  page.link.connected = false;
  await page.run(101_000);
  assert(page.hasReloaded);
});

test("moderator keeps \"Follow me\", and sees its password unless the rules have changed", async () => {
  for (const [rules, password] of [[{}, "secret"], [{ id: "r2", earlier: "r1" }, undefined]]) {
    const page = new Page();
    Object.assign(page.state["base/conference"], { locked: "LOCKED_LOCALLY", password: "secret" });
    page.state["follow-me"].followMeEnabled = true;
    await page.leave();
    page.join({ rules });

    assert.equal(page.actions.find((action) => action.type === "SET_PASSWORD")?.password, password);
    assert.equal(page.actions.findLast((action) => action.type === "SET_FOLLOW_ME").enabled, true);
  }
});
