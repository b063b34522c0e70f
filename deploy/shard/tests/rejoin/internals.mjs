import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, URL_OF_ROOM } from "./page.mjs";

const reported = (page) => page.firstPresence.page.attributes.missing;
const withoutAction = (type) => ({ prepare: (page) => (page.unknownActions = [type]) });

test("first presence promises to stop capturing, and reports that nothing is missing", () => {
  const page = new Page();
  assert.deepEqual([Object.keys(page.firstPresence), reported(page)], [["page", "ends-share"], ""]);
});

for (const [name, options, hasPromised, sent] of [
  ["rejoin", { event: "renamed" }, false],
  ["tracks", { prepare: (page) => delete page.state["base/media"].screenshare }, false, ""],
  ["sharing", withoutAction("SET_SCREENSHARE_TRACKS"), false, ""],
  ["moderation", withoutAction("LOCAL_PARTICIPANT_REJECTED"), true, ""],
  ["moderation", { prepare: (page) => delete page.state["av-moderation"].videoModerationEnabled }, true, ""],
  ["recorder", { prepare: (page) => (page.own.startConference = () => {}) }, true, "audio,video"],
  ["errors", { prepare: (page) => page.window.JitsiMeetJS.errors.conference.shift() }, true, "audio,video"],
  ["encryption", { prepare: (page) => (page.state.e2ee = {}) }, true, ""],
  ["chat", { prepare: (page) => delete page.state.chat.isLobbyChatActive }, true, "audio,video"],
]) {
  test(`page reports that the application lacks ${name}, and sends "${sent ?? ""}" after a move`, async () => {
    const page = new Page(options);
    assert.deepEqual([reported(page), "ends-share" in page.firstPresence], [name, hasPromised]);
    if (sent === undefined) return;

    await page.leave();
    page.join();
    await page.run(500);
    assert.deepEqual([page.sent(), page.capturing()], [sent, sent]);
  });
}

test("page that would not notice a reload makes the next page start muted", () => {
  const page = new Page({ prepare: (it) => it.window.JitsiMeetJS.errors.conference.shift() });
  assert.notEqual(new Page({ name: page.window.name }).window.location.href, URL_OF_ROOM);
});

test("chat stays closed if the page cannot tell whether it was private", async () => {
  const page = new Page({ prepare: (it) => delete it.state.chat.privateMessageRecipient });
  page.state.chat.isOpen = true;
  await page.leave();
  page.join();
  assert(!page.actions.some((action) => action.type === "OPEN_CHAT"));
});

test("application that hangs up at the request reloads instead, and the next page reports that", async () => {
  const page = new Page();
  page.cannotRejoin = true;
  await page.leave();
  await page.run();

  assert.deepEqual([page.hasHungUp, page.hasScreen(), page.capturing()], [undefined, true, ""]);
  assert.equal(reported(new Page({ name: page.window.name })), "rejoin");
});

test("tracks that reach an unverified room by another way are stopped at the join", async () => {
  const page = new Page();
  await page.leave();
  page.connect();
  delete page.connection.initJitsiConference;
  page.startJoin();
  await page.run();

  page.finishJoin();
  assert.equal(page.capturing(), "");
});

test("page reloads if it cannot stop a track", async () => {
  const page = new Page({ rules: false });
  page.entry("video").jitsiTrack.stopStream = undefined;
  page.state["base/conference"].error = { recoverable: true };
  await page.leave();
  assert(page.hasReloaded);
});
