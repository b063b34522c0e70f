import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

const CHANGES = { "video-conference-joined": 1, "participant-joined": 1, "participant-left": -1, "video-conference-left": -1 };

/** Returns a page in a meeting with ann, whose ID is `ann1`. */
function inCall() {
  const page = new Page();
  page.addParticipant("ann1");
  return page;
}

/** Returns what `getNumberOfParticipants` reports after each event. */
function counts(page) {
  let count = 0;
  return page.events.map((event) => (count = event.count ?? count + (CHANGES[event.name] ?? 0)));
}

const describe = (events) => events.map(({ name, id, error }) => `${name} ${id ?? error?.name ?? ""}`.trim());

test("embedding page gets no error, no second join, and a former ID's departure only after the return", async () => {
  const page = inCall();

  for (const n of [1, 2, 3]) {
    const start = page.events.length;
    await page.leave();
    await page.run(2000);
    page.join();
    await page.run(2000);
    assert.deepEqual(page.events.slice(start), []);

    page.addParticipant(`ann${n + 1}`);
    await page.run();
    assert.deepEqual(describe(page.events.slice(start)), [`participant-joined ann${n + 1}`, `participant-left ann${n}`]);
  }
  assert.deepEqual(counts(page), [1, 2, 3, 2, 3, 2, 3, 2]);
});

test("embedding page knows its own participant by the first ID, until that changes rooms", async () => {
  const page = inCall();
  await page.leave();
  page.join();
  page.api._sendEvent({ name: "participant-role-changed", id: "me2" });
  page.api._sendEvent({ name: "video-conference-left" });
  page.join();

  assert.deepEqual(describe(page.events.slice(2)),
    ["participant-role-changed me1", "participant-left ann1", "video-conference-left", "video-conference-joined me3"]);
});

test("embedding page learns of a participant who does not return, and of later departures at once", async () => {
  const page = inCall();
  await page.leave();
  page.join();
  await page.run(10_500);
  assert.deepEqual(counts(page), [1, 2, 1]);

  page.addParticipant("bob");
  page.removeParticipant("bob");
  assert.deepEqual(counts(page), [1, 2, 1, 2, 1]);
});

test("list of the breakout rooms, which sets the count, does not overtake a departure", async () => {
  const page = inCall();
  await page.leave();
  page.join();
  page.addParticipant("ann2");
  page.api._sendEvent({ name: "breakout-rooms-updated", count: 2 });
  await page.run();

  assert.deepEqual(counts(page), [1, 2, 3, 2, 2]);
});

test("embedding page counts nobody after a hang-up during a move, and learns of a real end", async () => {
  const page = inCall(), ended = inCall();
  await page.leave();
  page.own.hangup();
  assert.deepEqual(counts(page), [1, 2, 1, 0]);

  await ended.leave();
  ended.join({ rules: false });
  await ended.leave("The meeting has been terminated");
  assert.deepEqual(describe(ended.events.slice(2)), ["error-occurred conference.destroyed", "participant-left ann1", "video-conference-left"]);
});

test("embedding page learns that a prompt has ended the call, because the next may be another meeting", async () => {
  for (const name of ["membersOnly", "passwordRequired"]) {
    const page = inCall();
    await page.leave();
    page.connect();
    page.startJoin();
    page.prompt(name);
    await page.run();
    page.finishJoin();

    assert.deepEqual(describe(page.events.slice(2)), ["participant-left ann1", "video-conference-left", "video-conference-joined me2"]);
  }
});

test("message of an embedding page is refused with an error while it cannot be delivered", async () => {
  const page = inCall();
  const send = (to) => [page.command("send-chat-message", ["hello", to]), page.command("send-endpoint-text-message", [to, "hello"])].join();
  assert.equal(send("ann1"), "true,true");

  page.link.connected = false;
  await page.run();
  assert.equal(send(""), "false,false");
  page.link.connected = true;
  await page.leave();
  assert.deepEqual([send(""), page.command("toggle-audio")], ["false,false", true]);
  page.join({ rules: false });
  assert.equal(send(""), "false,false");
  page.announce();
  assert.deepEqual([send(""), send("ann1")], ["true,true", "false,false"]);

  const errors = page.events.flatMap((event) => event.error ?? []);
  assert.equal(errors.length, 8);
  assert.deepEqual(errors[0], { name: "roompin.messageNotSent", isFatal: false, params: ["hello", ""] });
});
