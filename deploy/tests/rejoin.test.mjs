// Runs deploy/shard/rejoin.js in a model of the Jitsi Meet web application, on a simulated clock.
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

const SCRIPT = readFileSync(new URL("../shard/rejoin.js", import.meta.url), "utf8");
const ROOM = "board@conference.meet.test";

/** A page in a meeting, with the microphone and camera on. */
class Page {
  state = {
    "features/base/conference": {},
    "features/base/config": {},
    "features/base/connection": {},
    "features/base/media": { audio: { muted: false }, video: { muted: false } },
    "features/base/tracks": [],
    "features/e2ee": {},
    "features/lobby": { knockingParticipants: [] },
    "features/screen-share": {},
  };
  own = {
    isLocalAudioMuted: () => !this.isOn("audio"),
    isLocalVideoMuted: () => !this.isOn("video"),
    muteAudio: async (muted) => this.mute("audio", muted),
    muteVideo: (muted) => this.mute("video", muted),
  };
  listeners = [];
  timers = [];
  keyListeners = {};
  now = 100_000;

  constructor() {
    const store = { getState: () => this.state, subscribe: (listener) => this.listeners.push(listener), dispatch() {} };
    const addEventListener = (type, listener) => (this.keyListeners[type] = listener);
    const window = { name: "", document: {}, addEventListener, APP: { store, conference: this.own } };
    const setTimeout = (callback, _delay, ...values) => this.timers.push(() => callback(...values));
    runInNewContext(SCRIPT, { window, setTimeout, Date: { now: () => this.now } });

    this.runTimers();
    this.join();
    this.own.muteAudio(false);
    this.own.muteVideo(false);
  }

  runTimers() {
    this.timers.splice(0).forEach((timer) => timer());
  }

  track(type) {
    return this.state["features/base/tracks"].find((track) => track.mediaType === type);
  }

  isOn(type) {
    return this.track(type)?.muted === false;
  }

  /** Unmuting creates a missing track, but muting does not. */
  mute(type, muted) {
    this.state["features/base/media"][type] = { muted };
    if (this.track(type)) this.track(type).muted = muted;
    else if (!muted) this.state["features/base/tracks"].push({ local: true, mediaType: type, muted });
  }

  /** The application has its shortcuts only while it is in a conference. This models only push-to-talk. */
  key(type, code, { repeat = false, tagName = "BODY" } = {}) {
    let isStopped = false;
    this.keyListeners[type]?.({ type, code, repeat, target: { tagName }, stopImmediatePropagation: () => (isStopped = true) });

    const hasShortcuts = this.state["features/base/conference"].conference && tagName === "BODY";
    if (hasShortcuts && !isStopped && code === "Space") this.own.muteAudio(type === "keyup");
  }

  setConference(conference) {
    this.state["features/base/conference"] = { conference };
    this.listeners.forEach((listener) => listener());
    this.runTimers();
  }

  join({ isModerated = false } = {}) {
    const avModeration = { _moderationEnabledByType: { audio: isModerated } };
    this.conference = {
      room: { roomjid: ROOM, eventEmitter: new EventEmitter(), avModeration },
      connection: { addEventListener() {} },
      isE2EEEnabled: () => false,
      isModerator: () => false,
    };
    this.setConference(this.conference);
  }

  /** Receives the proxy's request to rejoin, after which the application disposes of its tracks. */
  leave() {
    this.conference.room.eventEmitter.emit("xmpp.muc_destroyed", ROOM);
    this.state["features/base/tracks"] = [];
    this.setConference(undefined);
  }

  devices() {
    return ["audio", "video"].filter((type) => this.isOn(type));
  }
}

test("devices that were on are restored after each move", () => {
  const page = new Page();
  for (let move = 0; move < 2; move++) {
    page.leave();
    page.join();
    assert.deepEqual(page.devices(), ["audio", "video"]);
  }

  page.own.muteAudio(true);
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), ["video"]);
});

test("device that is muted during a move stays off", () => {
  for (const [method, remaining] of [["muteAudio", "video"], ["muteVideo", "audio"]]) {
    const page = new Page();
    page.leave();
    page.own[method](true);
    page.join();
    assert.deepEqual(page.devices(), [remaining]);
  }
});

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

test("earlier shortcuts and text that is typed during a move turn nothing off", () => {
  const page = new Page();
  page.key("keydown", "Space");
  page.key("keyup", "Space");
  page.own.muteAudio(false);
  page.now += 5000;

  page.leave();
  for (const code of ["Space", "KeyM", "KeyV"]) page.key("keydown", code, { tagName: "TEXTAREA" });
  page.join();
  assert.deepEqual(page.devices(), ["audio", "video"]);
});

test("microphone that is muted before the media session starts stays off", () => {
  const page = new Page();
  page.leave();
  page.join({ isModerated: true });
  assert.deepEqual(page.devices(), []);

  page.own.muteAudio(true);
  page.conference.jvbJingleSession = {};
  page.runTimers();
  assert.deepEqual(page.devices(), ["video"]);
});

test("camera that is being turned off when the move starts stays off", () => {
  const page = new Page();
  page.state["features/base/media"].video = { muted: true };
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), ["audio"]);
});

test("application still receives the promise on which it chains push-to-talk", () => {
  const page = new Page();
  page.leave();
  assert.ok(page.own.muteAudio(true) instanceof Promise);
});
