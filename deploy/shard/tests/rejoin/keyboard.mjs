import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

test("shortcut or push-to-talk key that is released during a move turns its device off", async () => {
  for (const [code, remaining] of [["Space", "video"], ["KeyM", "video"], ["KeyV", "audio"]]) {
    const page = new Page();
    page.key("keydown", code);
    await page.leave();
    page.key("keyup", code);
    assert.equal(page.shown(), remaining);

    page.join();
    await page.run();
    assert.equal(page.sent(), remaining);
  }
});

test("shortcuts are left to the application outside a move", () => {
  const page = new Page();
  page.key("keyup", "KeyM");
  assert.equal(page.shown(), "audio,video");
});

test("message that a move interrupts does not act as shortcuts until the participant pauses", async () => {
  for (const field of [{ tagName: "TEXTAREA" }, { tagName: "DIV", isContentEditable: true }]) {
    const page = new Page();
    page.own.muteAudio(true);
    page.key("keydown", "KeyH", field);
    await page.leave();
    page.now += 2000;
    page.key("keyup", "KeyV");
    page.join();
    page.now += 2000;
    page.key("keydown", "Space");
    assert.equal(page.shown(), "video");

    page.now += 5000;
    page.key("keydown", "Space");
    assert.equal(page.shown(), "audio,video");
  }
});
