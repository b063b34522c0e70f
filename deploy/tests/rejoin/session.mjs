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
  assert.deepEqual([page.resume(), page.resumptions], [declared("r2"), 2]);
});

test("page that must not rejoin by itself names no rules", () => {
  const encrypt = (page) => (page.properties["e2ee.enabled"] = "true");

  for (const [name, room, prepare] of [
    ["breakout room", { roomjid: "1@breakout.meet.test" }],
    ["own encryption", { isEncrypted: true }],
    ["another's encryption", {}, encrypt],
    ["earlier encryption", {}, (page) => [encrypt(page), page.wait(250), (page.properties = {})]],
    ["recorder", {}, (page) => (page.state["features/base/config"].iAmRecorder = true)],
    ["new session", {}, (page) => [(page.state["features/base/connection"].connection = { ...page.conference }), page.update()]],
    ["lobby", {}, (page) => page.announce({ waiting: "true" })],
    ["sleep", {}, (page) => [(page.heardAt = page.now), page.wait(61_000)]],
    ["failed attempts", {}, (page) => [(page.link.connected = false), page.wait(61_000)]],
  ]) {
    const page = new ConnectedPage(room);
    page.wait(250);
    page.resume();

    prepare?.(page);
    assert.equal(page.resume(), "", name);
  }
});

test("page that cannot promise to stop capturing names no rules", () => {
  const page = new class extends ConnectedPage {
    join(room) {
      super.join({ ...room, event: "unknown" });
    }
  }();

  page.wait(250);
  assert.equal(page.resume(), "");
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
