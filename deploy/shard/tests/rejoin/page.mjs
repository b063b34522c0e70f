// Runs deploy/shard/rejoin.js in a model of the Jitsi Meet web application, on a simulated clock.
import { readFileSync } from "node:fs";
import { compileFunction } from "node:vm";

import { Connection, ERRORS, ROOM, Track } from "./library.mjs";

export { ROOM };
export const URL_OF_ROOM = "https://meet.test/board";
const SCRIPT = readFileSync(new URL("../../rejoin.js", import.meta.url), "utf8");
const runScript = compileFunction(SCRIPT, ["window", "setTimeout", "setInterval", "Date", "console"]);
const settle = () => new Promise(setImmediate);

const initialState = () => ({
  "av-moderation": { audioModerationEnabled: false, videoModerationEnabled: false, desktopModerationEnabled: false },
  "base/conference": {},
  "base/config": {},
  "base/connection": {},
  "base/media": { audio: {}, video: {}, screenshare: { muted: true } },
  "base/participants": { local: {}, remote: new Map() },
  "base/tracks": [],
  "chat": { messages: [], privateMessageRecipient: undefined, lobbyMessageRecipient: undefined, isLobbyChatActive: false },
  "e2ee": { enabled: false },
  "follow-me": {},
  "keyboard-shortcuts": { shortcuts: new Map() },
  "lobby": { knockingParticipants: [] },
  "notifications": { notifications: [] },
  "recording": { sessionDatas: [] },
  "screen-share": {},
  "transcribing": {},
});

/** A page in a meeting with the rules `r1`, whose microphone and camera are on. */
export class Page {
  /** The application's state, by the names of its features. */
  state = initialState();
  own = {
    muteAudio: async (muted) => this.mute("audio", muted),
    muteVideo: (muted) => this.mute("video", muted),
    hangup: (_asksForFeedback, reason) => this.hangUp(reason),
    startConference: () => this.state["base/config"].iAmRecorder,
  };
  listeners = [];
  timers = [];
  intervals = [];
  keyListeners = {};
  actions = [];
  captured = [];
  conferences = [];
  /** The events that the iframe API has sent to the embedding page. */
  events = [];
  api = {
    _sendEvent: (event) => this.events.push(event),
    notifyUserLeft: (id) => this.api._sendEvent({ name: "participant-left", id }),
    notifyConferenceLeft: () => this.api._sendEvent({ name: "video-conference-left" }),
    notifyError: (error) => this.api._sendEvent({ name: "error-occurred", error }),
    notifyScreenSharingStatusChanged() {},
  };
  now = 100_000;

  /** `name` is that of the window, which outlasts a reload. `prepare` changes the application before the script runs. */
  constructor({ name = "", prepare, ...room } = {}) {
    const features = new Proxy(this.state, { get: (state, key) => state[key.slice("features/".length)] });
    const store = {
      getState: () => features,
      subscribe: (listener) => this.listeners.push(listener),
      dispatch: (action) => this.dispatch(action),
    };
    this.window = {
      name,
      Promise,
      document: { documentElement: { lang: "en" } },
      navigator: { onLine: true },
      location: { href: URL_OF_ROOM, reload: () => (this.hasReloaded = true), replace: (url) => (this.window.location.href = url) },
      history: { replaceState: (_state, _title, url) => (this.window.location.href = url) },
      interfaceConfig: {},
      addEventListener: (type, listener) => (this.keyListeners[type] = listener),
      APP: { store, conference: this.own, API: this.api },
      JitsiMeetJS: { errors: structuredClone(ERRORS), util: { browser: { isWebKitBased: () => this.isSafari } } },
    };
    prepare?.(this);

    const setTimeout = (callback, _delay, ...values) => this.timers.push(() => callback(...values));
    const setInterval = (callback) => this.intervals.push(callback);
    const Date = Object.assign(class extends globalThis.Date {}, { now: () => this.now });
    runScript(this.window, setTimeout, setInterval, Date, { debug() {} });

    this.runTimers();
    this.join(room);
    for (const kind of ["audio", "video"]) this.addTrack(kind).conference = this.conference;
    this.conference.tracks = [...this.captured];
  }

  runTimers() {
    while (this.timers.length) this.timers.shift()();
  }

  wait(milliseconds) {
    for (const end = this.now + milliseconds; this.now < end; this.now += 250) {
      this.runTimers();
      this.intervals.forEach((step) => step());
    }
    this.runTimers();
  }

  /** Like `wait`, and lets promises settle. */
  async run(milliseconds = 250) {
    await settle();
    for (let left = milliseconds; left > 0; left -= 250) {
      this.wait(250);
      await settle();
    }
  }

  /** Changes the state of a feature, and notifies the script. */
  set(name, value) {
    this.state[name] = value;
    this.update();
  }

  update() {
    this.listeners.forEach((listener) => listener());
  }

  /** Returns the conference that the page has joined, or is joining. */
  current() {
    const { conference, joining, membersOnly, passwordRequired } = this.state["base/conference"];
    return conference ?? joining ?? membersOnly ?? passwordRequired;
  }

  dispatch(action) {
    const { type } = action, { notifications: list, "av-moderation": moderation, "screen-share": share } = this.state;
    this.actions.push(action);
    if (this.unknownActions?.includes(type)) return;

    if (/^(SHOW|HIDE)_NOTIFICATION$/.test(type)) list.notifications = list.notifications.filter((it) => it.uid !== action.uid);
    if (type === "SHOW_NOTIFICATION") list.notifications.push(action);
    if (type === "LOCAL_PARTICIPANT_REJECTED") moderation[`${action.mediaType}UnmuteApproved`] = false;
    if (type === "SET_SCREENSHARE_TRACKS") share.desktopAudioTrack = action.desktopAudioTrack;
    if (type === "SET_SCREEN_AUDIO_SHARE_STATE") share.isSharingAudio = action.isSharingAudio;
    if (type === "TRACK_REMOVED") this.removeTrack(action.track.jitsiTrack);
    if (type === "CONNECTION_FAILED") this.failConnection(action.error);
    if (type === "LOCAL_PARTICIPANT_RAISE_HAND") this.raiseHand(action.raisedHandTimestamp);
  }

  /** The application announces only a change, and only in a conference that it has joined. */
  raiseHand(time) {
    const { local } = this.state["base/participants"], { conference } = this.state["base/conference"];
    if (conference && time !== local.raisedHandTimestamp) conference.presence.hand = time;
    local.raisedHandTimestamp = time;
  }

  /** Receives a command of the iframe API, and returns whether it reaches the application. */
  command(name, data = [], source = this.window.parent) {
    let isStopped = false;
    const text = JSON.stringify({ postis: true, method: "message", params: { type: "event", data: { data, name } } });
    this.keyListeners.message({ source, data: text, stopImmediatePropagation: () => (isStopped = true) });
    return !isStopped;
  }

  addParticipant(id) {
    this.state["base/participants"].remote.set(id, {});
    this.api._sendEvent({ name: "participant-joined", id });
  }

  removeParticipant(id) {
    this.state["base/participants"].remote.delete(id);
    this.api.notifyUserLeft(id);
  }

  notices() {
    return this.state.notifications.notifications.map(({ props }) => props.title ?? props.titleKey);
  }

  /** Returns the chat messages that the script has added. */
  messages() {
    return this.actions.filter((action) => action.type === "ADD_MESSAGE");
  }

  entry(kind) {
    return this.state["base/tracks"].find((entry) => entry.mediaType === kind);
  }

  addTrack(kind) {
    const track = this.captured[this.captured.push(new Track(kind)) - 1];
    this.state["base/media"][kind] = { muted: false };
    this.state["base/tracks"].push({ local: true, mediaType: kind, muted: false, jitsiTrack: track });
    return track;
  }

  async removeTrack(track) {
    if (this.current()) await this.current().replaceTrack(track, null);
    this.state["base/tracks"] = this.state["base/tracks"].filter((entry) => entry.jitsiTrack !== track);
  }

  /** Unmuting creates a missing track, but muting does not. */
  mute(kind, muted) {
    const entry = this.entry(kind);
    this.state["base/media"][kind] = { muted };

    if (entry) entry.muted = entry.jitsiTrack.isMuted = muted;
    else if (!muted) this.start(kind);
  }

  start(kind) {
    const track = this.addTrack(kind), sound = kind === "audio" && this.state["screen-share"].desktopAudioTrack;
    if (sound) track.setEffect(sound);
    this.current()?.replaceTrack(sound || null, track);
  }

  /** Shares sound, which the application mixes into the microphone's track if that exists. */
  shareSound() {
    const sound = this.captured[this.captured.push(new Track("sound")) - 1];
    Object.assign(this.state["screen-share"], { desktopAudioTrack: sound, isSharingAudio: !this.entry("screenshare") });

    if (this.entry("audio")) this.entry("audio").jitsiTrack.setEffect(sound);
    else this.current()?.replaceTrack(null, sound);
  }

  /** Returns what the buttons show as on. */
  shown() {
    const kinds = this.state["base/tracks"].filter((entry) => !entry.muted).map((entry) => entry.mediaType);
    return kinds.concat(this.state["screen-share"].desktopAudioTrack ? "sound" : []).sort().join();
  }

  /** Returns what reaches the others in these conferences. */
  sent(conferences = this.conferences) {
    const tracks = conferences.filter((it) => it.room && it.isJoined).flatMap((it) => it.tracks).filter((it) => it.isLive);
    const carried = tracks.filter((it) => !it.isMuted).concat(tracks.flatMap((it) => it.mixed?.isLive ? it.mixed : []));
    return carried.map((track) => track.kind).sort().join();
  }

  /** Returns what the browser captures. */
  capturing() {
    return this.captured.filter((track) => track.isLive).map((track) => track.kind).sort().join();
  }

  /** Returns whether the application shows the screen from which it reloads. */
  hasScreen() {
    const names = [...ERRORS.connection, ...ERRORS.conference];
    return ["base/connection", "base/conference"].some((name) => names.includes(this.state[name].error?.name));
  }

  /** The application has its shortcuts only while it is in a conference. This models only push-to-talk. */
  key(type, code, { tagName = "BODY", isContentEditable = false } = {}) {
    let isStopped = false;
    this.keyListeners[type]?.({ type, code, target: { tagName, isContentEditable }, stopImmediatePropagation: () => (isStopped = true) });

    const hasShortcuts = this.state["base/conference"].conference && tagName === "BODY";
    if (hasShortcuts && !isStopped && code === "Space") this.own.muteAudio(type === "keyup");
  }

  connect() {
    this.connection = new Connection(() => this.now);
    this.link = this.connection.xmpp.connection;
    this.state.notifications.notifications = [];
    this.set("base/connection", { connection: this.connection });
  }

  /** Creates a conference, and gives it the tracks that the application has. */
  startJoin(options) {
    this.conference?.leave();
    const conference = this.connection.initJitsiConference(options), jid = conference.room.roomjid;
    conference.onStartMuted = () => ["audio", "video"].forEach((kind) => this.mute(kind, true));
    conference.room.eventEmitter.on(options?.event ?? "xmpp.muc_destroyed", (reason) => this.handleDestruction(reason, jid));
    this.conferences.push(this.conference = conference);
    this.state["base/participants"].local.id = `me${this.conferences.length}`;

    this.state["base/tracks"].forEach((entry) => conference.addTrack(entry.jitsiTrack).catch(() => {}));
    this.set("base/conference", { joining: conference });
    this.firstPresence = { ...conference.presence };
  }

  finishJoin() {
    this.conference.isJoined = true;
    this.set("base/conference", { conference: this.conference, error: this.state["base/conference"].error });
    this.api._sendEvent({ name: "video-conference-joined", id: this.state["base/participants"].local.id });
  }

  /** Connects if necessary, and joins. `rules` changes the shard module's announcement, or is false if there is none. */
  join({ rules, ...options } = {}) {
    if (!this.state["base/connection"].connection) this.connect();
    this.startJoin(options);
    this.finishJoin();

    if (rules !== false) this.announce(rules);
  }

  announce(attributes) {
    this.connection.receive("rules", { id: "r1", room: ROOM, seat: "s/1", ...attributes });
    this.runTimers();
  }

  /** Shows the lobby (`membersOnly`, `lobbyWaitingForHost`), or a dialog (`passwordRequired`, `authRequired`). */
  prompt(name) {
    const fields = name === "lobbyWaitingForHost" ? { membersOnly: this.conference, [name]: true } : { [name]: this.conference };
    this.set("base/conference", { ...fields, error: { name, recoverable: true } });
  }

  /** Receives the proxy's request to rejoin. */
  async leave(reason = ROOM) {
    this.conference.room.eventEmitter.emit("xmpp.muc_destroyed", reason);
    await settle();
    this.runTimers();
  }

  /** The application keeps its tracks if the join had once failed, as at the password prompt. */
  handleDestruction(reason, jid) {
    this.api.notifyError({ name: "conference.destroyed", params: [reason] });
    if (reason !== jid || this.cannotRejoin) return void this.own.hangup(true, reason);

    if (!this.state["base/conference"].error) this.destroyTracks();
    this.conference.leave();
    this.connection.disconnect();
    this.state["base/participants"].local.raisedHandTimestamp = 0;
    this.state["base/participants"].remote.forEach((_, id) => this.removeParticipant(id));
    this.state["base/connection"] = {};
    this.set("base/conference", { error: { name: "conference.destroyed" } });
  }

  async destroyTracks() {
    await undefined;
    const tracks = this.state["base/tracks"].map((entry) => entry.jitsiTrack);
    await Promise.all(tracks.map((track) => track.dispose()));
    tracks.forEach((track) => this.removeTrack(track));
  }

  hangUp(reason) {
    this.hasHungUp = true;
    this.hangupReason = reason;
    this.destroyTracks();
    this.conference.leave();
    this.connection.disconnect();
    this.set("base/conference", {});
    this.api._sendEvent({ name: "video-conference-left" });
  }

  failConference(error) {
    this.conference.leave();
    this.set("base/conference", { error });
  }

  failConnection(error = { name: "connection.otherError" }) {
    this.state["base/connection"] = { error };
    if (this.current()) this.failConference({ ...error });
    this.update();
  }
}
