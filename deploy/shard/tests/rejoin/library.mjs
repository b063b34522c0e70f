// A model of lib-jitsi-meet: a track, a conference and a connection.
import { EventEmitter } from "node:events";

export const ROOM = "board@conference.meet.test";
export const SERVICE = "wss://meet.test/xmpp-websocket?room=board";
export const ERRORS = {
  connection: ["connection.droppedError", "connection.otherError", "connection.serverError"],
  conference: ["focusDisconnected", "focusLeft", "videobridgeNotAvailable", "iceFailed", "offerAnswerFailed"].map((name) => `conference.${name}`),
};

export class Track {
  isLive = true;
  isMuted = false;

  /** `kind` is `audio`, `video`, `screenshare`, or `sound` for that of a share. */
  constructor(kind) {
    this.kind = kind;
    this.videoType = { video: "camera", screenshare: "desktop" }[kind];
  }

  stopStream() {
    this.isLive = false;
  }

  async dispose() {
    this.isLive = false;
    this.disposed = true;
    await this.conference?.replaceTrack(this, null);
  }

  async setEffect(sound) {
    this.mixed = sound;
  }
}

export class Conference {
  tracks = [];
  /** The elements of the presence by their names. */
  presence = {};

  /** `room` sets further fields of the room, and `methods` those of the conference. */
  constructor(connection, { roomjid = ROOM, isEncrypted = false, methods, ...room } = {}) {
    const eventEmitter = new EventEmitter();
    for (const medium of ["audio", "video", "desktop"]) eventEmitter.on(`xmpp.${medium}_muted_by_focus`, () => {});
    for (const name of ["kickParticipant", "muteParticipant", "end", "lock", "enableLobby", "enableAVModeration", "avModerationReject",
      "revokeOwner", "stopRecording"]) this[name] = () => {};

    this.room = { roomjid, eventEmitter, addOrReplaceInPresence: (name, value) => (this.presence[name] = value), ...room };
    this.xmpp = connection.xmpp;
    this.connection = connection;
    this.getBreakoutRooms = () => ({ isBreakoutRoom: () => roomjid.includes("@breakout.") });
    this.isE2EEEnabled = () => isEncrypted;
    Object.assign(this, methods);
  }

  myUserId = () => "me";
  isModerator = () => false;
  getParticipants = () => [];
  getLocalTracks = (type) => this.tracks.filter((track) => !type || Boolean(track.videoType) === (type === "video"));

  getMediaSessions() {
    return [this.jvbJingleSession, this.p2pJingleSession].filter(Boolean);
  }

  addTrack(track) {
    return this.replaceTrack(null, track);
  }

  async replaceTrack(old, track) {
    if (track?.disposed) throw new Error("track is disposed");

    if (track && !this.room) throw new Error("conference has been left");

    // A track belongs to the conference only once its negotiation is complete.
    const replaced = this.tracks.includes(old) && old;
    await this.negotiation;
    this.tracks = this.tracks.filter((it) => it !== replaced && it !== track).concat(track ?? []);
    if (track) track.conference = this;
  }

  /** The library calls this if the room has "everyone starts muted". */
  _updateStartMutedPolicy() {
    this.onStartMuted();
  }

  leave() {
    this.tracks.splice(0).forEach((track) => (track.conference = undefined));
    this.room = null;
  }
}

export class Connection {
  pings = [];
  resumptions = 0;
  /** The time at which the server was last heard. `undefined` stands for now. */
  heardAt;

  constructor(now) {
    const streamManagement = { resume: () => this.resumptions++, getResumeToken: () => "token" };
    const task = { _resumeRetryN: 0, cancelResume: () => (task._resumeTimeout = undefined), resumeConnection: () => streamManagement.resume() };

    this.xmpp = { connection: {
      connected: true,
      service: SERVICE,
      _stropheConn: { service: SERVICE, streamManagement },
      _resumeTask: task,
      addHandler: (handler) => (this.handler = handler),
      getTimeSinceLastSuccess: () => now() - (this.heardAt ?? now()),
      ping: { ping: (to, respond) => this.pings.push({ to, respond }) },
      closeWebsocket() {
        this.connected = false;
        Object.assign(task, { _resumeTimeout: 1, retryCount: 1 });
      },
    } };
  }

  initJitsiConference(options) {
    return new Conference(this, options);
  }

  addEventListener(_name, listener) {
    this.expireToken = listener;
  }

  disconnect() {
    this.isClosed = true;
    this.xmpp.connection.connected = false;
  }

  /** Receives a message with one element of the shard module. */
  receive(name, { from = "conference.meet.test", type, ...attributes }) {
    const element = (values) => ({ getAttribute: (key) => values[key], hasAttribute: (key) => key in values });
    this.handler({ ...element({ from, type }), querySelector: (wanted) => wanted === name ? element(attributes) : null });
  }
}
