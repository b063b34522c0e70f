// Runs deploy/shard/rejoin.js in a model of the Jitsi Meet web application, on a simulated clock.
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

const SCRIPT = readFileSync(new URL("../shard/rejoin.js", import.meta.url), "utf8");
const ROOM = "board@conference.meet.test";
const URL_OF_ROOM = "https://meet.test/board";

/** A page in a meeting, with the microphone and camera on. */
class Page {
  state = {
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
    for (const end = this.now + milliseconds; this.now < end; this.now += 250) this.intervals.forEach((step) => step());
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
  key(type, code, { repeat = false, tagName = "BODY" } = {}) {
    let isStopped = false;
    this.keyListeners[type]?.({ type, code, repeat, target: { tagName }, stopImmediatePropagation: () => (isStopped = true) });

    const hasShortcuts = this.state["features/base/conference"].conference && tagName === "BODY";
    if (hasShortcuts && !isStopped && code === "Space") this.own.muteAudio(type === "keyup");
  }

  setConference(conference, joining) {
    this.state["features/base/conference"] = { conference, joining };
    this.listeners.forEach((listener) => listener());
    this.runTimers();
  }

  join({ isModerated = false, isEncrypted = false, roomjid = ROOM, event = "xmpp.muc_destroyed" } = {}) {
    const presence = new Set();
    const eventEmitter = new EventEmitter().on(event, () => {});
    const avModeration = { _moderationEnabledByType: { audio: isModerated } };
    this.conference = {
      room: { roomjid, eventEmitter, avModeration, addOrReplaceInPresence: (name) => presence.add(name) },
      xmpp: { connection: { connected: true } },
      myUserId: () => "me",
      connection: { addEventListener: (_name, listener) => (this.expireToken = listener) },
      getBreakoutRooms: () => ({ isBreakoutRoom: () => roomjid.includes("@breakout.") }),
      isE2EEEnabled: () => isEncrypted,
      isModerator: () => false,
    };

    this.setConference(undefined, this.conference);
    this.firstPresence = [...presence];
    this.setConference(this.conference);
  }

  /** Receives the proxy's request to rejoin, after which the application disposes of its tracks. */
  leave() {
    this.conference.room.eventEmitter.emit("xmpp.muc_destroyed", ROOM);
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

test("device that the iframe API toggles during a move stays off until the next toggle", () => {
  for (const [method, remaining] of [["toggleAudioMuted", "video"], ["toggleVideoMuted", "audio"]]) {
    const page = new Page();
    page.leave();
    page.own[method]();
    page.join();
    assert.deepEqual(page.devices(), [remaining]);

    page.own[method]();
    assert.deepEqual(page.devices(), ["audio", "video"]);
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
  const page = new Page();
  page.own.muteAudio(true);
  page.key("keydown", "KeyH", { tagName: "TEXTAREA" });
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
});

test("microphone that is muted before the media session starts stays off", () => {
  const page = new Page();
  page.leave();
  page.join({ isModerated: true });
  assert.deepEqual(page.devices(), []);

  page.key("keyup", "Space");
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

test("lost connection is announced only if it lasts while the browser is online", () => {
  const page = new Page();
  page.wait(1000);
  page.conference.xmpp.connection.connected = false;
  page.wait(3000);
  assert.deepEqual(page.notices(), []);

  page.window.navigator.onLine = false;
  page.wait(10_000);
  assert.deepEqual(page.notices(), []);

  page.window.navigator.onLine = true;
  page.wait(4000);
  assert.deepEqual(page.notices(), ["Reconnecting…"]);

  page.conference.xmpp.connection.connected = true;
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("page whose token has expired does not claim to reconnect", () => {
  const page = new Page();
  page.conference.xmpp.connection.connected = false;
  page.expireToken();
  page.wait(10_000);
  assert.deepEqual(page.notices(), ["You were disconnected and your link has expired. Join with a new link"]);
});

test("notice of an interrupted meeting outlasts the lock, but ends when a participant returns", () => {
  const page = new Page();
  const handlers = [];
  page.state["features/base/conference"] = { membersOnly: {} };
  page.state["features/base/connection"].connection = { xmpp: { connection: { addHandler: (it) => handlers.push(it) } } };
  page.listeners.forEach((listener) => listener());

  for (const [seconds, expected] of [["5", ["The meeting in this room was interrupted"]], ["0", []]]) {
    handlers[0]({ getAttribute: () => "conference.example.org", querySelector: () => ({ getAttribute: () => seconds }) });
    page.wait(10_000);
    assert.deepEqual(page.notices(), expected);
  }
});

test("notice of a move gives way to the application's own screens", () => {
  const page = new Page();
  page.window.document.documentElement.lang = "de";
  page.leave();
  page.wait(250);
  assert.deepEqual(page.notices(), ["connection.CONNECTING"]);

  page.state["features/base/conference"].passwordRequired = {};
  page.wait(250);
  assert.deepEqual(page.notices(), []);
});

test("departures are announced again soon after a move", () => {
  const page = new Page();
  page.leave();
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, true);

  page.join();
  page.wait(11_000);
  assert.equal(page.window.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS, undefined);
});

test("chat returns only to the same room, without the old IDs and the lobby's messages", () => {
  const privateMessage = { message: "c", participantId: "y", privateMessage: true, messageType: "remote" };
  const messages = [{ message: "a", participantId: "x" }, { message: "b", lobbyChat: true }, privateMessage];

  for (const [roomjid, expected] of [[ROOM, ["a true false", "c false true"]], ["other@conference.meet.test", []]]) {
    const page = new Page();
    page.state["features/chat"] = { messages, unreadMessagesCount: 1 };
    page.leave();
    page.join({ roomjid });
    assert.deepEqual(page.messages().map((it) => `${it.message} ${it.hasRead} ${Boolean(it.isFromVisitor)}`), expected);
    assert(page.messages().every((it) => it.participantId.startsWith(`${ROOM}/`)));
  }
});

test("deleted message stays deleted, and one with an unknown mark is left out with a notice", () => {
  for (const [marks, kept, notices] of [
    [{ isEdited: true, editedAt: 1, isHidden: false }, ["a true", "b false"], []],
    [{ isModerated: true, moderationReason: "secret" }, ["a true"], []],
    [{ isDeleted: true, retractedBy: "x" }, ["a true"], []],
    [{ isHidden: true }, ["a true"], ["The meeting has moved, and some chat messages could not be kept"]],
  ]) {
    const page = new Page();
    page.state["features/chat"] = { messages: [{ message: "a" }, { message: "b", ...marks }], unreadMessagesCount: 1 };
    page.leave();
    page.join();
    assert.deepEqual([page.messages().map((it) => `${it.message} ${it.hasRead}`), page.notices()], [kept, notices]);
  }
});

test("open private chat stays private, with a recipient whom no message reaches", () => {
  const ann = { id: "a", name: "Ann" };

  for (const [chat, name] of [
    [{}, undefined],
    [{ privateMessageRecipient: ann }, "Ann"],
    [{ isLobbyChatActive: true, lobbyMessageRecipient: ann }, "Ann"],
    [{ messages: [{ privateMessage: true, messageType: "local", recipient: "Ann" }] }, "Ann"],
  ]) {
    const page = new Page();
    page.state["features/chat"] = { messages: [], isOpen: true, ...chat };
    page.leave();
    page.join();

    const { participant } = page.actions.find((action) => action.type === "OPEN_CHAT");
    assert.equal(participant?.name, name);
    assert.notEqual(participant?.id, ann.id);
  }
});

test("end of shared audio is announced", () => {
  const page = new Page();
  page.state["features/screen-share"].desktopAudioTrack = { stopStream() {}, async dispose() {} };
  page.leave();
  page.join();
  assert.deepEqual(page.notices(), ["The meeting has moved, and your audio is no longer shared"]);
});

test("application with other internals is not disturbed, and nobody is unmuted blindly", () => {
  for (const name of ["base/config", "base/connection", "chat", "lobby", "recording", "screen-share"]) {
    const page = new Page();
    delete page.state[`features/${name}`];
    page.wait(250);
    page.leave();
    page.join();
    page.wait(250);
  }

  const page = new Page();
  delete page.conference.room.avModeration;
  page.leave();
  page.join();
  assert.deepEqual(page.devices(), []);
});

test("first presence promises to stop capturing, unless the script would miss the move", () => {
  const page = new Page();
  assert.deepEqual(page.firstPresence, ["ends-share"]);

  page.join({ event: "renamed" });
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

test("participant is told of being muted only if the microphone stays off", () => {
  const announce = (page) => {
    page.dispatch({ type: "SHOW_NOTIFICATION", uid: "start-muted", props: { titleKey: "notify.mutedTitle" } });
    page.listeners.forEach((listener) => listener());
  };

  for (const isMuted of [false, true]) {
    const page = new Page();
    page.own.muteAudio(isMuted);
    page.leave();
    announce(page);
    assert.equal(page.notices().length, Number(isMuted));

    // The room's policy can also arrive after the microphone is back on.
    page.join();
    page.wait(3000);
    announce(page);
    assert.equal(page.notices().length, Number(isMuted));
  }
});

test("page that reloads out of a breakout room or an encrypted meeting starts muted, once", () => {
  const muted = "#&config.startWithAudioMuted=true&config.startWithVideoMuted=true";
  const warning = "End-to-end encryption is off until a moderator turns it on again";

  for (const [room, fragment, notices] of [
    [{}, "", []],
    [{ roomjid: "1@breakout.meet.test" }, muted, []],
    [{ isEncrypted: true }, muted, [warning]],
    [{ roomjid: "1@breakout.meet.test", isEncrypted: true }, muted, [warning]],
  ]) {
    const before = new Page("frame");
    before.join(room);
    before.disconnect();
    before.disconnect();

    const page = new Page(before.window.name);
    assert.deepEqual([page.window.location.href, page.window.name, page.notices()], [URL_OF_ROOM + fragment, "frame", notices]);
  }
});
