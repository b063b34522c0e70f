import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

const STREAM = { mode: "stream", streamId: "key" };
const SHARE_BUTTON = "dialog.shareYourScreen";
const STREAM_BUTTON = "dialog.startLiveStreaming";

/** Another participant. `statement` is what its script says after a rejoin. */
const participant = (statement, isModerator = true) =>
  ({ getId: () => "max", isModerator: () => isModerator, isHidden: () => false, getProperty: () => statement });

/** A moderator who shares its screen and has started a live stream, in a protected room with a second moderator. */
class Presenter extends Page {
  copies = [];
  requests = [];
  prompts = 0;

  static async start() {
    const page = new Presenter();
    Object.assign(page.window, { Promise, MediaStream: Set });
    page.window.navigator.mediaDevices = { getDisplayMedia: () => page.prompts++ };
    page.window.APP.API.notifyScreenSharingStatusChanged = () => {};
    page.state["features/base/media"].screenshare = {};
    page.state["features/keyboard-shortcuts"] = { shortcuts: new Map([["D", { handler: () => page.share() }]]) };

    page.enter();
    page.addScreen();
    await page.conference.startRecording(STREAM);
    page.requests = [];
    return page;
  }

  enter(others = [participant("max")], room = {}) {
    const session = { getID: () => "1", _statusFromJicofo: "on" };
    const methods = {
      isModerator: () => true,
      getParticipants: () => others,
      startRecording: async (options) => this.requests.push(options) && (this.isBusy ? Promise.reject(new Error("busy")) : session),
      stopRecording: (id) => (this.stopped = id),
      setLocalParticipantProperty: (_name, value) => (this.statement = value),
      kickParticipant() {},
      recordingManager: { getSession: () => session },
    };
    this.session = session;
    this.join({ locked: true, moderated: { desktop: true }, methods, ...room });
  }

  addScreen() {
    const clone = () => this.copies[this.copies.push({ readyState: "live", stop() { this.readyState = "ended"; } }) - 1];
    const jitsiTrack = { getTrack: () => ({ clone }), stopStream() {}, async dispose() {} };
    this.state["features/base/tracks"].push({ local: true, mediaType: "screenshare", videoType: "desktop", muted: false, jitsiTrack });
  }

  share() {
    this.window.navigator.mediaDevices.getDisplayMedia();
    this.addScreen();
  }

  /** Receives a command of the iframe API. */
  command(name, source = this.window.parent) {
    this.keyListeners.message({ source, data: JSON.stringify({ postis: true, params: { type: "event", data: { data: [], name } } }) });
  }

  buttons() {
    return this.state["features/notifications"].notifications.flatMap(({ props }) => props.customActionNameKey?.[0] ?? []).sort();
  }

  click(label) {
    const notices = this.state["features/notifications"].notifications;
    notices.find(({ props }) => props.customActionNameKey?.[0] === label).props.customActionHandler[0]();
  }

  /** Returns what is going on once all waits have ended. */
  async outcome() {
    await this.run(15_000);
    const isCapturing = this.copies.some((track) => track.readyState === "live");
    return [isCapturing && "capture", this.isOn("screenshare") && "share", this.requests.length && "stream"].filter(Boolean).join();
  }
}

test("share and live stream continue without a prompt", async () => {
  const page = await Presenter.start();
  page.leave();
  page.enter();

  assert.equal(await page.outcome(), "capture,share,stream");
  assert.deepEqual([page.prompts, page.requests, page.notices()], [0, [STREAM], []]);

  page.share();
  assert.equal(page.prompts, 1);
});

for (const [name, arrive] of Object.entries({
  "the password is lost": (page) => page.enter(undefined, { locked: false }),
  "the screen moderation is lost": (page) => page.enter(undefined, { moderated: {} }),
  "the protection cannot be read": (page) => page.enter(undefined, { avModeration: undefined }),
  "a moderator has not returned": (page) => page.enter([]),
  "a moderator has reloaded": (page) => page.enter([participant(undefined)]),
  "a guest claims to be the moderator": (page) => page.enter([participant("max", false)]),
  "a moderator's action was lost": (page) => page.enter([participant("max share recording")]),
  "the move takes too long": (page) => page.wait(31_000) || page.enter(),
  "a second move follows at once": (page) => page.enter([], { locked: false }) || page.leave() || page.enter(),
})) {
  test(`presenter gets buttons instead if ${name}`, async () => {
    const page = await Presenter.start();
    page.leave();
    arrive(page);

    assert.equal(await page.outcome(), "");
    assert.deepEqual(page.buttons(), [SHARE_BUTTON, STREAM_BUTTON]);

    page.click(SHARE_BUTTON);
    page.click(STREAM_BUTTON);
    assert.deepEqual([page.prompts, page.requests], [1, [STREAM]]);
  });
}

for (const [name, before, expected] of [
  ["share that the presenter is stopping", (page) => (page.state["features/base/media"].screenshare.muted = 1), "stream"],
  ["share whose old approval cannot be cleared", (page) => (page.state["features/av-moderation"].desktopUnmuteApproved = true), "stream"],
  ["share that the application refuses", (page) => (page.share = () => {}), "stream"],
  ["share that the application takes but does not use", (page) => (page.addScreen = () => {}), "stream"],
  ["share in an application without its command", (page) => delete page.state["features/keyboard-shortcuts"], "stream"],
  ["stream that Jicofo has stopped", (page) => (page.session._statusFromJicofo = "off"), "capture,share"],
  ["stream whose status is unknown", (page) => delete page.session._statusFromJicofo, "capture,share"],
  ["lecture whose earlier protection is unknown", (page) => delete page.conference.room.avModeration, ""],
  ["lecture after an action that was lost long ago", (page) => page.conference.kickParticipant() || page.wait(60_000), ""],
]) {
  test(`${name} does not continue`, async () => {
    const page = await Presenter.start();
    before(page);
    page.leave();
    page.enter();

    assert.equal(await page.outcome(), expected);
  });
}

test("moderator reports a stop even if Jicofo has confirmed it, because the initiator may have been offline", async () => {
  const page = await Presenter.start();
  const presence = {};
  page.conference.xmpp.connection.ping = { ping: (_to, respond) => respond() };
  page.state["features/recording"].sessionDatas = [{ id: "7" }];
  page.conference.stopRecording();

  page.leave();
  page.enter(undefined, { addOrReplaceInPresence: (name, { value }) => (presence[name] = value) });
  assert.equal(presence.jitsi_participant_roompinStopped, "me 7");
});

test("stop of an earlier recording does not count against the current one", async () => {
  for (const [statement, button, expected] of [["max 0", "dialog.Cancel", ",stream"], ["max 0 1", STREAM_BUTTON, ""]]) {
    const page = await Presenter.start();
    page.leave();
    page.enter([participant(statement)]);
    page.wait(1000);

    assert.deepEqual([page.buttons(), await page.outcome()], [[button], `capture,share${expected}`]);
  }
});

test("notices of failures end when the share and the stream are back", async () => {
  const page = await Presenter.start();
  page.share = () => {};
  page.isBusy = true;
  page.leave();
  page.enter();
  await page.run(7000);

  page.dispatch({ type: "SHOW_NOTIFICATION", uid: "busy", props: { titleKey: "liveStreaming.busyTitle" } });
  page.isBusy = false;
  page.addScreen();
  await page.run(7000);
  assert.deepEqual(page.notices(), []);
});

test("stream waits for a guest whose token may stop it", async () => {
  for (const [returned, expected] of [[[], "capture,share"], [[participant("max", false)], "capture,share,stream"]]) {
    const page = await Presenter.start();
    page.conference.getParticipants = () => [participant("true", false)];
    page.state["features/base/participants"] = { local: { features: { livestreaming: "true" } } };
    page.leave();
    page.enter(returned);

    assert.equal(await page.outcome(), expected);
    assert(page.firstPresence.includes("jitsi_participant_roompinMayRecord"));
  }
});

test("embedding page can stop the stream in the middle of a move", async () => {
  for (const [command, expected] of [[["stop-recording"], ""], [["stop-recording", {}], ",stream"], [["subject"], ",stream"]]) {
    const page = await Presenter.start();
    page.leave();
    page.command(...command);
    page.enter();

    assert.equal(await page.outcome(), `capture,share${expected}`);
  }
});

test("stop that overtakes the new request reaches the others, and ends the stream", async () => {
  const page = await Presenter.start();
  page.leave();
  page.enter();
  page.wait(3000);
  page.command("stop-recording");

  await page.run(250);
  assert.deepEqual([page.statement, page.stopped], ["me recording", "1"]);
});

test("presenter can end the capture during a move, in the page or in the browser, and cancel the stream", async () => {
  for (const stop of [(page) => page.click("toolbar.stopScreenSharing"), (page) => page.copies[0].stop()]) {
    const page = await Presenter.start();
    page.leave();
    page.wait(250);
    stop(page);
    page.wait(250);

    page.enter();
    page.wait(250);
    page.click("dialog.Cancel");
    assert.deepEqual([await page.outcome(), page.notices()], ["", []]);
  }
});

test("busy recorder is asked again for a while, unless another moderator takes over", async () => {
  for (const [sessionDatas, requests, buttons] of [[[], 6, [STREAM_BUTTON]], [[{ mode: "stream", status: "pending" }], 1, []]]) {
    const page = await Presenter.start();
    page.isBusy = true;
    page.leave();
    page.enter();
    await page.run(5000);

    page.state["features/recording"] = { sessionDatas };
    await page.run(200_000);
    assert.deepEqual([page.requests.length, page.buttons()], [requests, buttons]);
  }
});

test("end of a local recording is announced", () => {
  const page = new Page();
  page.state["features/recording"].localRecordingRunning = true;
  page.leave();
  page.join();
  assert.deepEqual(page.notices(), ["recording.off"]);
});
