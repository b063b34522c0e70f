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

test("page whose token has expired does not claim to reconnect", () => {
  const page = new Page();
  page.conference.xmpp.connection.connected = false;
  page.expireToken();
  page.wait(10_000);
  assert.deepEqual(page.notices(), ["You were disconnected and your link has expired. Join with a new link"]);
});

test("notice of an interrupted meeting outlasts the lock, but ends when a participant returns", () => {
  const page = new Page();
  const handlers = [];
  page.state["features/base/conference"] = { membersOnly: {} };
  page.state["features/base/connection"].connection = { xmpp: { connection: { addHandler: (it) => handlers.push(it) } } };
  page.update();

  for (const [from, seconds, expected] of [
    [`${ROOM}/eve`, "5", []],
    ["conference.meet.test", "5", ["The meeting in this room was interrupted"]],
    ["conference.meet.test", "0", []],
  ]) {
    handlers[0]({ getAttribute: () => from, querySelector: () => ({ getAttribute: () => seconds }) });
    page.wait(10_000);
    assert.deepEqual(page.notices(), expected);
  }
});

test("notice of a move gives way to the application's own screens", () => {
  const page = new Page();
  page.window.document.documentElement.lang = "de";
  page.leave();
  page.wait(250);
  assert.deepEqual(page.notices(), ["connection.CONNECTING"]);

  page.state["features/base/conference"].passwordRequired = {};
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("departures are announced again soon after a move", () => {
  const page = new Page();
  page.leave();
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, true);

  page.join();
  page.wait(11_000);
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, undefined);
});

test("guests who knocked before a move are no longer listed", () => {
  const page = new Page();
  page.state["features/lobby"].knockingParticipants = [{ id: "guest" }];
  page.leave();
  assert.equal(page.actions.find((action) => action.type === "KNOCKING_PARTICIPANT_LEFT").id, "guest");
});
