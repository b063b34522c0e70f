import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, URL_OF_ROOM } from "./page.mjs";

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

test("page waits at the application's prompts, with its capture stopped", async () => {
  for (const name of ["membersOnly", "passwordRequired", "authRequired"]) {
    const page = new Page();
    await page.leave();
    page.connect();
    page.startJoin();
    page.prompt(name);
    await page.run(200_000);
    assert.deepEqual([page.hasScreen(), page.capturing(), page.notices()], [false, "", []]);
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
