import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

test("end of shared audio is announced", () => {
  const page = new Page();
  page.state["features/screen-share"].desktopAudioTrack = { stopStream() {}, async dispose() {} };
  page.leave();
  page.join();
  assert.deepEqual(page.notices(), ["The meeting was interrupted, and your audio is no longer shared"]);
});

test("first presence promises to stop capturing, unless the script would miss the move", () => {
  const page = new Page();
  assert.deepEqual(page.firstPresence, ["ends-share"]);

  for (const room of [{ event: "renamed" }, { eventEmitter: { listenerCount: () => 1 } }]) {
    page.join(room);
    assert.deepEqual(page.firstPresence, []);
  }

  delete page.state["features/screen-share"];
  page.join();
  assert.deepEqual(page.firstPresence, []);
});

test("page reloads if it cannot stop a track that the application would keep", () => {
  const situations = {
    ordinary: () => {},
    prompted: (page) => (page.state["features/base/conference"].error = {}),
    presenter: (page) => (page.track("video").videoType = "desktop"),
    sound: (page, track) => (page.state["features/screen-share"].desktopAudioTrack = track),
  };

  for (const [name, arrange] of Object.entries(situations)) {
    for (const canStop of [true, false]) {
      const page = new Page();
      const track = canStop ? { stopStream() {}, async dispose() {} } : {};
      page.track("video").jitsiTrack = track;
      arrange(page, track);

      page.leave();
      assert.equal(Boolean(page.hasReloaded), !canStop && name !== "ordinary", `${name}, ${canStop}`);
    }
  }
});

test("track is stopped and removed at once, however long its disposal takes", () => {
  const page = new Page();
  const track = { stopStream: () => (track.isStopped = true), dispose: () => new Promise(() => {}) };
  page.track("audio").jitsiTrack = track;
  page.leave();

  assert(track.isStopped);
  assert.equal(page.actions.find((action) => action.type === "TRACK_REMOVED").track.jitsiTrack, track);
});
