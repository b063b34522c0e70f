// Runs deploy/shard/rejoin.js in a model of the Jitsi Meet web application, on a simulated clock.
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";

const SCRIPT = readFileSync(new URL("../../shard/rejoin.js", import.meta.url), "utf8");
export const ROOM = "board@conference.meet.test";
export const URL_OF_ROOM = "https://meet.test/board";

/** A page in a meeting, with the microphone and camera on. */
export class Page {
  state = {
    "features/av-moderation": {},
    "features/base/conference": {},
    "features/base/config": {},
    "features/base/connection": {},
    "features/base/media": { audio: { muted: false }, video: { muted: false } },
    "features/base/tracks": [],
    "features/chat": { messages: [] },
    "features/e2ee": {},
    "features/lobby": { knockingParticipants: [] },
    "features/notifications": { notifications: [] },
    "features/recording": { sessionDatas: [] },
    "features/screen-share": {},
    "features/transcribing": {},
  };
  own = {
    isLocalAudioMuted: () => !this.isOn("audio"),
    isLocalVideoMuted: () => !this.isOn("video"),
    muteAudio: async (muted) => this.mute("audio", muted),
    muteVideo: (muted) => this.mute("video", muted),
    toggleAudioMuted: () => this.mute("audio", this.isOn("audio")),
    toggleVideoMuted: () => this.mute("video", this.isOn("video")),
  };
  listeners = [];
  timers = [];
  intervals = [];
  keyListeners = {};
  actions = [];
  now = 100_000;

  /** `name` is that of the window, which outlasts a reload. */
  constructor(name = "") {
    const store = {
      getState: () => this.state,
      subscribe: (listener) => this.listeners.push(listener),
      dispatch: (action) => this.dispatch(action),
    };
    this.window = {
      name,
      document: { documentElement: { lang: "en" } },
      navigator: { onLine: true },
      location: { href: URL_OF_ROOM, reload: () => (this.hasReloaded = true), replace: (url) => (this.window.location.href = url) },
      history: { replaceState: (_state, _title, url) => (this.window.location.href = url) },
      interfaceConfig: {},
      addEventListener: (type, listener) => (this.keyListeners[type] = listener),
      APP: { store, conference: this.own, API: { notifyUserLeft() {} } },
    };

    const setTimeout = (callback, _delay, ...values) => this.timers.push(() => callback(...values));
    const setInterval = (callback) => this.intervals.push(callback);
    const Date = Object.assign(class extends globalThis.Date {}, { now: () => this.now });
    runInNewContext(SCRIPT, { window: this.window, setTimeout, setInterval, Date, console: { debug() {} } });

    this.runTimers();
    this.join();
    this.own.muteAudio(false);
    this.own.muteVideo(false);
  }

  runTimers() {
    this.timers.splice(0).forEach((timer) => timer());
  }

  wait(milliseconds) {
    for (const end = this.now + milliseconds; this.now < end; this.now += 250) {
      this.intervals.forEach((step) => step());
      this.runTimers();
    }
  }

  /** Like `wait`, and lets promises settle. */
  async run(milliseconds) {
    for (let left = milliseconds; left > 0; left -= 250) {
      this.wait(250);
      await new Promise(setImmediate);
    }
  }

  dispatch(action) {
    const feature = this.state["features/notifications"];
    this.actions.push(action);

    if (/^(SHOW|HIDE)_NOTIFICATION$/.test(action.type)) feature.notifications = feature.notifications.filter((it) => it.uid !== action.uid);
    if (action.type === "SHOW_NOTIFICATION") feature.notifications.push(action);
  }

  notices() {
    return this.state["features/notifications"].notifications.map(({ props }) => props.title ?? props.titleKey);
  }

  /** Returns the chat messages that the script has added. */
  messages() {
    return this.actions.filter((action) => action.type === "ADD_MESSAGE");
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
  key(type, code, { repeat = false, tagName = "BODY", isContentEditable = false } = {}) {
    let isStopped = false;
    this.keyListeners[type]?.({ type, code, repeat, target: { tagName, isContentEditable }, stopImmediatePropagation: () => (isStopped = true) });

    const hasShortcuts = this.state["features/base/conference"].conference && tagName === "BODY";
    if (hasShortcuts && !isStopped && code === "Space") this.own.muteAudio(type === "keyup");
  }

  setConference(conference, joining) {
    this.state["features/base/conference"] = { conference, joining };
    this.update();
  }

  /** Notifies the script that the state has changed. */
  update() {
    this.listeners.forEach((listener) => listener());
    this.runTimers();
  }

  /** `room` sets further fields of the room, such as `locked`, and `methods` those of the conference. */
  join({ moderated = {}, metadata = {}, isEncrypted = false, roomjid = ROOM, event = "xmpp.muc_destroyed", methods, ...room } = {}) {
    const presence = new Set();
    const eventEmitter = new EventEmitter().on(event, () => {});
    const avModeration = { _moderationEnabledByType: moderated };
    this.conference = {
      room: { roomjid, eventEmitter, avModeration, addOrReplaceInPresence: (name) => presence.add(name), ...room },
      getMetadataHandler: () => ({ getMetadata: () => metadata }),
      xmpp: { connection: { connected: true } },
      myUserId: () => "me",
      connection: { addEventListener: (_name, listener) => (this.expireToken = listener) },
      getBreakoutRooms: () => ({ isBreakoutRoom: () => roomjid.includes("@breakout.") }),
      isE2EEEnabled: () => isEncrypted,
      isModerator: () => false,
      ...methods,
    };

    this.setConference(undefined, this.conference);
    this.firstPresence = [...presence];
    this.setConference(this.conference);
  }

  /** Receives the proxy's request to rejoin, after which the application disposes of its tracks. */
  leave(reason = ROOM) {
    this.conference.room.eventEmitter.emit("xmpp.muc_destroyed", reason);
    this.state["features/base/tracks"] = [];
    this.setConference(undefined);
  }

  /** Loses the connection for good, after which the application reloads. */
  disconnect() {
    this.state["features/base/connection"].error = {};
    this.setConference(undefined);
  }

  devices() {
    return ["audio", "video"].filter((type) => this.isOn(type));
  }
}
