import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, ROOM } from "./page.mjs";

test("lost connection is announced only if it lasts while the browser is online", () => {
  const page = new Page();
  page.wait(1000);
  page.conference.xmpp.connection.connected = false;
  page.wait(3000);
  assert.deepEqual(page.notices(), []);

  page.window.navigator.onLine = false;
  page.wait(10_000);
  assert.deepEqual(page.notices(), []);

  page.window.navigator.onLine = true;
  page.wait(4000);
  assert.deepEqual(page.notices(), ["Reconnecting…"]);

  page.conference.xmpp.connection.connected = true;
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("notice of an interrupted meeting outlasts the lock, but ends when a participant returns", () => {
  const page = new Page();
  page.prompt("membersOnly");

  for (const [from, seconds, expected] of [
    [`${ROOM}/eve`, "5", []],
    ["conference.meet.test", "5", ["The meeting in this room was interrupted"]],
    ["conference.meet.test", "0", []],
  ]) {
    page.connection.receive("interrupted", { from, seconds });
    page.wait(10_000);
    assert.deepEqual(page.notices(), expected);
  }
});

test("notice of a move gives way to the application's own screens", async () => {
  const page = new Page();
  page.window.document.documentElement.lang = "de";
  await page.leave();
  page.wait(250);
  assert.deepEqual(page.notices(), ["connection.CONNECTING"]);

  page.prompt("authRequired");
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("departures are announced again soon after a move", async () => {
  const page = new Page();
  await page.leave();
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, true);

  page.join();
  page.wait(11_000);
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, undefined);
});

test("guests who knocked before a move are no longer listed", async () => {
  const page = new Page();
  page.state.lobby.knockingParticipants = [{ id: "guest" }];
  await page.leave();
  assert.equal(page.actions.find((action) => action.type === "KNOCKING_PARTICIPANT_LEFT").id, "guest");
});
