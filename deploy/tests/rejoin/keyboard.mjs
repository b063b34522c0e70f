import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

test("push-to-talk key that is released during a move leaves the microphone off", () => {
  const page = new Page();
  page.key("keydown", "Space");
  page.now += 5000;
  page.leave();
  page.key("keyup", "Space");
  page.now += 5000;
  page.join();
  assert.deepEqual(page.devices(), ["video"]);
});

test("push-to-talk key that is held throughout a move must be pressed again", () => {
  const page = new Page();
  page.key("keydown", "Space");
  page.now += 5000;
  page.leave();
  page.join();
  page.key("keydown", "Space", { repeat: true });
  assert.deepEqual(page.devices(), ["video"]);

  page.key("keyup", "Space");
  page.key("keydown", "Space");
  assert.deepEqual(page.devices(), ["audio", "video"]);
});

test("device whose shortcut is pressed during a move stays off", () => {
  for (const [code, remaining] of [["KeyM", "video"], ["KeyV", "audio"]]) {
    const page = new Page();
    page.leave();
    page.key("keyup", code);
    page.join();
    assert.deepEqual(page.devices(), [remaining]);
  }
});

test("earlier use of push-to-talk turns nothing off, wherever the key was released", () => {
  const releases = [
    (page) => page.key("keyup", "Space"),
    (page) => page.key("keyup", "Space", { tagName: "TEXTAREA" }),
    (page) => page.keyListeners.blur(),
  ];
  for (const release of releases) {
    const page = new Page();
    page.key("keydown", "Space");
    release(page);
    page.own.muteAudio(false);
    page.now += 5000;

    page.leave();
    page.join();
    assert.deepEqual(page.devices(), ["audio", "video"]);
  }
});

test("message that a move interrupts does not act as shortcuts until the participant pauses", () => {
  for (const field of [{ tagName: "TEXTAREA" }, { tagName: "DIV", isContentEditable: true }]) {
    const page = new Page();
    page.own.muteAudio(true);
    page.key("keydown", "KeyH", field);
    page.leave();
    page.now += 2000;
    page.key("keydown", "KeyV");
    page.join();
    page.now += 2000;
    page.key("keydown", "Space");
    assert.deepEqual(page.devices(), ["video"]);

    page.now += 5000;
    page.key("keydown", "Space");
    assert.deepEqual(page.devices(), ["audio", "video"]);
  }
});

test("device whose shortcut has not taken effect when the move starts stays off", () => {
  const page = new Page();
  page.key("keyup", "KeyM");
  page.now += 200;
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), ["video"]);
});
