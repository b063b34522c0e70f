import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, URL_OF_ROOM } from "./page.mjs";

test("page that reloads out of a breakout room or an encrypted meeting starts muted, once", () => {
  const muted = "#&config.startWithAudioMuted=true&config.startWithVideoMuted=true";
  const warning = "End-to-end encryption is off until a moderator turns it on again";

  for (const [room, fragment, notices] of [
    [{}, "", []],
    [{ roomjid: "1@breakout.meet.test" }, muted, []],
    [{ isEncrypted: true }, muted, [warning]],
    [{ roomjid: "1@breakout.meet.test", isEncrypted: true }, muted, [warning]],
  ]) {
    const before = new Page({ name: "frame", ...room });
    before.failConnection();
    before.wait(500);

    const page = new Page({ name: before.window.name });
    page.wait(250);
    assert.deepEqual([page.window.location.href, page.window.name, page.notices()], [URL_OF_ROOM + fragment, "frame", notices]);
  }
});

test("warning about encryption stays until it is on again", () => {
  const page = new Page({ name: " roompin-e2ee" });
  page.wait(1000);
  assert.equal(page.notices().length, 1);

  page.state.e2ee.enabled = true;
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("recorder leaves the page instead of rejoining or reloading", () => {
  const failure = (name) => (page) => page.failConference({ name });

  for (const [event, url] of [
    [(page) => page.leave(), "about:blank"],
    [(page) => page.failConnection(), "about:blank"],
    [(page) => page.failConnection({ name: "connection.shardChangedError" }), "about:blank"],
    [failure("conference.focusDisconnected"), "about:blank"],
    [failure("conference.videobridgeNotAvailable"), "about:blank"],
    [failure("conference.passwordRequired"), URL_OF_ROOM],
  ]) {
    const page = new Page();
    page.state["base/config"].iAmRecorder = true;
    event(page);
    page.wait(250);
    assert.equal(page.window.location.href, url);
  }
});
