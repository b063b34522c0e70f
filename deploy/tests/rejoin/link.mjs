// A model of a page's XMPP connection, and of its connection to the bridge.
import { Page, ROOM } from "./page.mjs";

const SERVICE = "wss://meet.test/xmpp-websocket?room=board";

/** A page whose shard module has announced the rules `r1`, and the seat `s/1`. */
export class ConnectedPage extends Page {
  /** The properties of the one other participant. */
  properties = {};
  participants = {};
  pings = [];
  reports = [];
  response = "received\n";
  resumptions = 0;
  /** The times at which the server was last heard, and a packet last arrived. `undefined` stands for now. */
  heardAt;
  packetAt;
  pair = { type: "candidate-pair", bytesReceived: 0, responsesReceived: 0, requestsSent: 0 };
  isBridgeAlive = true;

  constructor({ mode = "datachannel", ...room } = {}) {
    super();
    this.window.performance = { timeOrigin: 0, now: () => this.now };
    this.window.fetch = async (url) => this.reports.push(url) && { text: async () => this.response };

    this.link = this.createLink();
    this.state["features/base/connection"].connection = { xmpp: { connection: this.link } };
    this.join({ ...room, methods: this.createCall(mode) });
    this.announce();
  }

  createLink() {
    const streamManagement = { resume: () => this.resumptions++, getResumeToken: () => "token" };
    const task = { cancelResume: () => (task._resumeTimeout = undefined), resumeConnection: () => streamManagement.resume() };

    return {
      connected: true,
      service: SERVICE,
      _stropheConn: { service: SERVICE, streamManagement },
      _resumeTask: task,
      addHandler: (handler) => (this.receive = handler),
      getTimeSinceLastSuccess: () => this.now - (this.heardAt ?? this.now),
      ping: { ping: (to, respond) => this.pings.push({ to, respond }) },
      closeWebsocket() {
        this.connected = false;
        Object.assign(task, { _resumeTimeout: 1, retryCount: 1 });
      },
    };
  }

  createCall(mode) {
    this.peer = {
      getReceivers: () => [{ getSynchronizationSources: () => [{ timestamp: this.packetAt ?? this.now }] }],
      getStats: async () => [this.pair],
    };

    return {
      xmpp: { connection: this.link },
      jvbJingleSession: { peerconnection: { peerconnection: this.peer } },
      rtc: { _channel: { mode, isOpen: () => true, _send: () => this.isBridgeAlive && this.pair.bytesReceived++ } },
      isP2PActive: () => Boolean(this.isP2P),
      getParticipants: () => [{ getProperty: (name) => this.properties[name] }],
      getParticipantCount: () => 2,
      getParticipantById: (id) => this.participants[id],
      kickParticipant() {},
      muteParticipant() {},
    };
  }

  announce({ from = "conference.meet.test", type, ...attributes } = {}) {
    const element = (values) => ({ getAttribute: (name) => values[name], hasAttribute: (name) => name in values });
    const rules = element({ id: "r1", room: ROOM, seat: "s/1", ...attributes });

    this.receive({ ...element({ from, type }), querySelector: (name) => name === "rules" ? rules : null });
  }

  /** Returns what the script adds to the URL with which the application resumes. */
  resume() {
    const strophe = this.link._stropheConn;
    strophe.streamManagement.resume();
    return strophe.service.replace(SERVICE, "");
  }

  /** Lets media flow for a moment, and then stops them. */
  async stopMedia() {
    await this.run(500);
    this.packetAt = this.now;
  }
}
