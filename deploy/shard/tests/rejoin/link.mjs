// A page with a model of its connection to the bridge, and with one other participant.
import { SERVICE } from "./library.mjs";
import { Page } from "./page.mjs";

export class ConnectedPage extends Page {
  /** The properties of the other participant. */
  properties = {};
  participants = {};
  reports = [];
  response = "received\n";
  /** The time at which a packet last arrived. `undefined` stands for now. */
  packetAt;
  pair = { type: "candidate-pair", bytesReceived: 0, responsesReceived: 0, requestsSent: 0 };
  isBridgeAlive = true;

  constructor({ mode = "datachannel", ...room } = {}) {
    super(room);
    this.window.performance = { timeOrigin: 0, now: () => this.now };
    this.window.fetch = async (url) => this.reports.push(url) && { text: async () => this.response };
    Object.assign(this.conference, this.createCall(mode));
  }

  createCall(mode) {
    this.peer = {
      getReceivers: () => [{ getSynchronizationSources: () => [{ timestamp: this.packetAt ?? this.now }] }],
      getStats: async () => [this.pair],
    };

    return {
      jvbJingleSession: { peerconnection: { peerconnection: this.peer } },
      rtc: { _channel: { mode, isOpen: () => true, _send: () => this.isBridgeAlive && this.pair.bytesReceived++ } },
      isP2PActive: () => Boolean(this.isP2P),
      getParticipants: () => [{ getId: () => "max", getProperty: (name) => this.properties[name] }],
      getParticipantCount: () => 2,
      getParticipantById: (id) => this.participants[id],
    };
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
