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
    const before = new Page("frame");
    before.join(room);
    before.disconnect();
    before.disconnect();

    const page = new Page(before.window.name);
    assert.deepEqual([page.window.location.href, page.window.name, page.notices()], [URL_OF_ROOM + fragment, "frame", notices]);
  }
});

test("warning about encryption stays until it is on again", () => {
  const page = new Page(" roompin-e2ee");
  page.update();
  assert.equal(page.notices().length, 1);

  page.state["features/e2ee"].enabled = true;
  page.update();
  assert.deepEqual(page.notices(), []);
});

test("recorder leaves the page instead of rejoining or reloading", () => {
  const failure = (name) => (page) => {
    page.state["features/base/conference"] = { error: { name } };
    page.update();
  };

  for (const [event, url] of [
    [(page) => page.leave(), "about:blank"],
    [(page) => page.disconnect(), "about:blank"],
    [failure("conference.focusDisconnected"), "about:blank"],
    [failure("conference.videobridgeNotAvailable"), "about:blank"],
    [failure("conference.passwordRequired"), URL_OF_ROOM],
  ]) {
    const page = new Page();
    page.state["features/base/config"].iAmRecorder = true;
    event(page);
    assert.equal(page.window.location.href, url);
  }
});
