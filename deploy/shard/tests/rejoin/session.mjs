import assert from "node:assert/strict";
import { test } from "node:test";

import { ConnectedPage } from "./link.mjs";

const declared = (id) => `&roompin-rules=${id}&roompin-room=board%40conference.meet.test`;

test("page resumes with the latest rules that a server component has announced", () => {
  const page = new ConnectedPage();
  page.wait(250);
  assert.equal(page.resume(), declared("r1"));

  page.announce({ id: "r2" });
  for (const forgery of [{ from: "board@conference.meet.test/eve" }, { type: "error" }]) page.announce({ id: "r3", ...forgery });
  assert.deepEqual([page.resume(), page.connection.resumptions], [declared("r2"), 2]);
});

test("page that must not rejoin by itself names no rules", () => {
  const encrypt = (page) => (page.properties["e2ee.enabled"] = "true");

  for (const [name, room, prepare] of [
    ["breakout room", { roomjid: "1@breakout.meet.test" }],
    ["own encryption", { isEncrypted: true }],
    ["another's encryption", {}, encrypt],
    ["renamed property", {}, (page) => page.state["base/participants"].remote.set("max", { e2eeEnabled: true })],
    ["earlier encryption", {}, (page) => [encrypt(page), page.wait(250), (page.properties = {})]],
    ["recorder", {}, (page) => (page.state["base/config"].iAmRecorder = true)],
    ["new session", {}, (page) => page.connect()],
    ["lobby", {}, (page) => page.announce({ waiting: "true" })],
    ["sleep", {}, (page) => [(page.connection.heardAt = page.now), page.wait(61_000)]],
    ["failed attempts", {}, (page) => [(page.link.connected = false), page.wait(61_000)]],
  ]) {
    const page = new ConnectedPage(room);
    page.wait(250);
    page.resume();

    prepare?.(page);
    assert.equal(page.resume(), "", name);
  }
});

test("page that cannot stop capturing or notice encryption names no rules", () => {
  for (const options of [{ event: "unknown" }, { prepare: (page) => (page.state.e2ee = {}) }]) {
    const page = new ConnectedPage(options);
    page.wait(250);
    assert.equal(page.resume(), "");
  }
});

test("failed attempts to resume count only once the session is about to expire", () => {
  const page = new ConnectedPage();
  page.wait(250);
  page.link.connected = false;

  for (const [milliseconds, expected] of [[40_000, 0], [10_000, 2]]) {
    page.wait(milliseconds);
    page.link._resumeTask._resumeRetryN = 2;
    page.resume();
    assert.equal(page.link._resumeTask._resumeRetryN, expected);
  }
});

test("WebSocket that does not open is replaced four times, and again in the next outage", () => {
  const page = new ConnectedPage();
  const open = (readyState) => (transport.socket = { CONNECTING: 0, OPEN: 1, readyState });
  const transport = {
    attempts: 0,
    _connect() {
      this.attempts++;
      open(0);
    },
  };
  page.link._stropheConn._proto = transport;

  for (const [readyState, milliseconds, expected] of [[0, 3000, 0], [0, 90_000, 4], [1, 60_000, 4], [0, 5000, 5]]) {
    open(readyState);
    page.wait(milliseconds);
    assert.equal(transport.attempts, expected);
  }
});
