import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

const STREAM = { mode: "stream", streamId: "key" };
const SHARE_BUTTON = "dialog.shareYourScreen";
const STREAM_BUTTON = "dialog.startLiveStreaming";

/** Another participant. `statement` is what its script says after a rejoin. */
const participant = (statement, isModerator = true) =>
  ({ getId: () => "max", isModerator: () => isModerator, isHidden: () => false, getProperty: (name) => name.startsWith("roompin") && statement });

/** A moderator who shares its screen and has started a live stream, in a room with a second moderator. */
class Presenter extends Page {
  requests = [];
  prompts = 0;

  static async start(options) {
    const page = new Presenter(options);
    page.state["keyboard-shortcuts"] = { shortcuts: new Map([["D", { handler: () => page.share() }]]) };

    page.enter();
    page.start("screenshare");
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
      recordingManager: { getSession: () => session },
    };
    this.session = session;
    this.join({ methods, ...room });
  }

  share() {
    this.prompts++;
    this.start("screenshare");
  }

  buttons() {
    return this.state.notifications.notifications.flatMap(({ props }) => props.customActionNameKey?.[0] ?? []).sort();
  }

  click(label) {
    const notices = this.state.notifications.notifications;
    notices.find(({ props }) => props.customActionNameKey?.[0] === label).props.customActionHandler[0]();
  }

  /** Returns what is going on once all waits have ended. */
  async outcome() {
    await this.run(15_000);
    const [isCapturing, isSent] = [this.capturing(), this.sent()].map((kinds) => kinds.includes("screenshare"));
    return [isCapturing && "capture", isSent && "share", this.requests.length && "stream"].filter(Boolean).join();
  }
}

test("share and live stream continue without a prompt", async () => {
  const page = await Presenter.start();
  await page.leave();
  page.enter();

  assert.equal(await page.outcome(), "capture,share,stream");
  assert.deepEqual([page.prompts, page.requests, page.notices()], [0, [STREAM], []]);
});

for (const [name, arrive] of Object.entries({
  "a moderator has not returned": (page) => page.enter([]),
  "a moderator has reloaded": (page) => page.enter([participant(undefined)]),
  "a guest claims to be the moderator": (page) => page.enter([participant("max", false)]),
  "a moderator's action was lost": (page) => page.enter([participant("max share recording")]),
  "the move takes too long": (page) => page.wait(31_000) || page.enter(),
  "a second move follows at once": async (page) => [page.enter([]), await page.leave(), page.enter()],
})) {
  test(`presenter gets buttons instead if ${name}`, async () => {
    const page = await Presenter.start();
    await page.leave();
    await arrive(page);

    assert.equal(await page.outcome(), "");
    assert.deepEqual(page.buttons(), [SHARE_BUTTON, STREAM_BUTTON]);

    page.click(SHARE_BUTTON);
    page.click(STREAM_BUTTON);
    assert.deepEqual([page.prompts, page.requests], [1, [STREAM]]);
  });
}

for (const [name, before, expected] of [
  ["share that the presenter is stopping", (page) => (page.state["base/media"].screenshare.muted = 1), "stream"],
  ["stream that Jicofo has stopped", (page) => (page.session._statusFromJicofo = "off"), "capture,share"],
  ["stream whose status is unknown", (page) => delete page.session._statusFromJicofo, "capture,share"],
  ["lecture whose rules the page does not know", (page) => page.announce({ room: "other@conference.meet.test" }), ""],
  ["lecture after a kick that has no confirmation yet", (page) => page.conference.kickParticipant(), ""],
  ["lecture after \"end meeting for all\" without a confirmation", (page) => page.conference.end(), ""],
  ["lecture after an action that was lost long ago", (page) => page.conference.kickParticipant() || page.wait(60_000), ""],
]) {
  test(`${name} does not continue`, async () => {
    const page = await Presenter.start();
    before(page);
    await page.leave();
    page.enter();

    assert.equal(await page.outcome(), expected);
  });
}

test("lecture does not continue in an application that lacks one of a moderator's actions", async () => {
  const page = await Presenter.start({ prepare: (it) => (it.startJoin = function (options) {
    const create = this.connection.initJitsiConference;
    this.connection.initJitsiConference = (...values) => {
      const conference = create(...values);
      delete conference.revokeOwner;
      return conference;
    };
    Page.prototype.startJoin.call(this, options);
  }) });
  await page.leave();
  page.enter();

  assert.deepEqual([await page.outcome(), page.firstPresence.page.attributes.missing], ["", "actions"]);
});

test("lecture does not follow the presenter into a breakout room", async () => {
  const page = await Presenter.start();
  await page.leave();
  page.enter([]);
  await page.run(1000);

  page.enter(undefined, { roomjid: "1@breakout.meet.test", rules: false });
  await page.run();
  assert.equal(page.sent(), "audio,video");
  assert.deepEqual([await page.outcome(), page.buttons()], ["", [SHARE_BUTTON]]);
});

test("guest's share needs an approval from the new room", async () => {
  for (const [isApproved, expected] of [[false, "stream"], [true, "capture,share,stream"]]) {
    const page = await Presenter.start();
    const moderation = Object.assign(page.state["av-moderation"], { desktopModerationEnabled: true, desktopUnmuteApproved: true });
    await page.leave();
    page.enter(undefined, { rules: false });
    page.conference.isModerator = () => false;
    if (isApproved) moderation.desktopUnmuteApproved = true;

    page.announce();
    await page.run(1000);
    assert.equal(page.sent(), "");

    page.conference.jvbJingleSession = {};
    assert.equal(await page.outcome(), expected);
  }
});

test("shared sound is sent only with the share, also if it is mixed into the microphone", async () => {
  for (const hasMicrophone of [true, false]) {
    for (const [others, share] of [[undefined, "screenshare,sound,"], [[], ""]]) {
      const page = await Presenter.start();
      if (!hasMicrophone) await page.removeTrack(page.entry("audio").jitsiTrack);
      page.shareSound();
      await page.leave();
      page.enter(others);

      await page.run(5000);
      assert.equal(page.sent().includes("sound"), Boolean(share));
      await page.run(10_000);
      assert.equal(page.sent(), `${hasMicrophone ? "audio," : ""}${share}video`);
    }
  }
});

test("objection ends a share at once, so that the microphone need not wait, and the button uses the current command", async () => {
  const page = await Presenter.start();
  page.shareSound();
  await page.leave();
  page.enter([participant("max share")]);
  await page.run(1000);
  assert.equal(page.sent(), "audio,video");

  let presses = 0;
  page.state["keyboard-shortcuts"].shortcuts.set("D", { handler: () => presses++ });
  page.click(SHARE_BUTTON);
  assert.equal(presses, 1);
});

test("end of a share is announced without a button if it had no screen, or the application has no command", async () => {
  for (const [change, notice] of [
    [(page) => page.state["keyboard-shortcuts"].shortcuts.clear(), "dialog.screenSharingFailedTitle"],
    [async (page) => [await page.removeTrack(page.entry("screenshare").jitsiTrack), page.shareSound()],
      "The meeting was interrupted, and your audio is no longer shared"],
  ]) {
    const page = await Presenter.start();
    await change(page);
    await page.leave();
    page.enter([]);

    await page.outcome();
    assert.deepEqual([page.notices().includes(notice), page.buttons(), page.sent()], [true, [STREAM_BUTTON], "audio,video"]);
  }
});

test("moderator reports a stop even if Jicofo has confirmed it, because the initiator may have been offline", async () => {
  const page = await Presenter.start();
  page.link.ping = { ping: (_to, respond) => respond() };
  page.state.recording.sessionDatas = [{ id: "7" }];
  page.conference.stopRecording();

  await page.leave();
  page.enter();
  assert.equal(page.firstPresence.jitsi_participant_roompinStopped.value, "me 7");
});

test("stop of an earlier recording does not count against the current one", async () => {
  for (const [statement, button, expected] of [["max 0", "dialog.Cancel", ",stream"], ["max 0 1", STREAM_BUTTON, ""]]) {
    const page = await Presenter.start();
    await page.leave();
    page.enter([participant(statement)]);
    page.wait(1000);

    assert.deepEqual([page.buttons(), await page.outcome()], [[button], `capture,share${expected}`]);
  }
});

test("notices of failures end when the share and the stream are back", async () => {
  const page = await Presenter.start();
  page.isBusy = true;
  await page.leave();
  page.enter([participant("max share")]);
  await page.run(12_000);

  page.dispatch({ type: "SHOW_NOTIFICATION", uid: "busy", props: { titleKey: "liveStreaming.busyTitle" } });
  page.isBusy = false;
  page.share();
  await page.run(15_000);
  assert.deepEqual(page.notices(), []);
});

test("stream waits for a guest whose token may stop it", async () => {
  for (const [returned, expected] of [[[], "capture,share"], [[participant("max", false)], "capture,share,stream"]]) {
    const page = await Presenter.start();
    page.conference.getParticipants = () => [participant("true", false)];
    page.state["base/participants"].local.features = { livestreaming: "true" };
    await page.leave();
    page.enter(returned);

    assert.equal(await page.outcome(), expected);
    assert("jitsi_participant_roompinMayRecord" in page.firstPresence);
  }
});

test("embedding page can stop the stream in the middle of a move", async () => {
  for (const [command, expected] of [[["stop-recording"], ""], [["stop-recording", [], {}], ",stream"], [["subject"], ",stream"]]) {
    const page = await Presenter.start();
    await page.leave();
    page.command(...command);
    page.enter();

    assert.equal(await page.outcome(), `capture,share${expected}`);
  }
});

test("stop that overtakes the new request reaches the others, and ends the stream", async () => {
  const page = await Presenter.start();
  await page.leave();
  page.enter();
  page.wait(3000);
  page.command("stop-recording");

  await page.run(250);
  assert.deepEqual([page.statement, page.stopped], ["me recording overlap", "1"]);
});

test("presenter can end the share during a move, and cancel the stream", async () => {
  const page = await Presenter.start();
  await page.leave();
  page.mute("screenshare", true);
  await page.run();

  page.enter();
  await page.run();
  page.click("dialog.Cancel");
  assert.deepEqual([await page.outcome(), page.notices()], ["", []]);
});

test("busy recorder is asked again for a while, unless another moderator takes over", async () => {
  for (const [sessionDatas, requests, buttons] of [[[], 6, [STREAM_BUTTON]], [[{ mode: "stream", status: "pending" }], 1, []]]) {
    const page = await Presenter.start();
    page.isBusy = true;
    await page.leave();
    page.enter();
    await page.run(5000);

    page.state.recording = { sessionDatas };
    await page.run(200_000);
    assert.deepEqual([page.requests.length, page.buttons()], [requests, buttons]);
  }
});

test("end of a local recording is announced", async () => {
  const page = new Page();
  page.state.recording.localRecordingRunning = true;
  await page.leave();
  page.join();
  assert.deepEqual(page.notices(), ["recording.off"]);
});
