// The sound of the old call during a move.
import assert from "node:assert/strict";
import { test } from "node:test";

import { Page } from "./page.mjs";

class Peer {
  connectionState = "connected";
  receivers = [];

  constructor(tracks = []) {
    this.senders = tracks.map((track) => ({ track, async replaceTrack(other) { this.track = other; } }));
  }

  getSenders = () => this.senders;
  getReceivers = () => this.receivers;

  close() {
    this.connectionState = "closed";
  }
}

/** A page in a call with ann. `statement` is what she states after the move. */
class Caller extends Page {
  static async start(options) {
    const players = [];
    const prepare = (page) => Object.assign(page.window, {
      RTCPeerConnection: Peer,
      MediaStream: class { constructor(tracks) { this.getAudioTracks = () => tracks; } },
      Audio: class {
        setSinkId = async (id) => (this.sinkId = id);
        play = () => players.push(this);
      },
    });

    const page = Object.assign(new Caller({ prepare, ...options }), { players });
    page.captured.forEach((track) => (track.getTrack = () => track));
    page.oldCall = page.startCall("ann", page.captured);
    await page.run();
    return page;
  }

  /** Connects the current conference, in which the application plays the participant with this ID. */
  startCall(id, tracks) {
    const peer = new Peer(tracks), track = {};
    const srcObject = new this.window.MediaStream([track]), containers = [{ srcObject, volume: 0.5, muted: false, sinkId: "headset" }];

    peer.receivers.push({ track, getSynchronizationSources: () => peer.isReceiving ? [{}] : [] });
    this.conference.getActiveMediaSession = () => ({ peerconnection: { peerconnection: peer } });
    this.state["base/tracks"].push({ mediaType: "audio", participantId: id, jitsiTrack: { getTrack: () => track, containers, dispose() {} } });
    return peer;
  }

  /** The application closes its connection, and forgets the others. */
  async leave(reason) {
    const call = this.conference.getActiveMediaSession()?.peerconnection.peerconnection;
    await super.leave(reason);

    call?.close();
    this.state["base/tracks"] = this.state["base/tracks"].filter((entry) => entry.local);
  }

  async rejoin({ statement = "ann", ...options } = {}) {
    const ann = { getId: () => "ann2", getProperty: (name) => name === "roompinStopped" ? this.annStates : undefined };
    const methods = {
      getParticipants: () => [ann], getParticipantById: () => ann, getActiveMediaSession() {},
      setLocalParticipantProperty: (_name, value) => (this.statement = value),
    };

    this.annStates = statement;
    this.join({ methods, ...options });
    await this.run();
  }

  /** The server responds to pings, unless `isStalled` is set. */
  wait(milliseconds) {
    super.wait(milliseconds);
    if (!this.isStalled) this.connection?.pings.splice(0).filter(({ to }) => !to?.endsWith("/focus")).forEach((ping) => ping.respond());
  }

  /** Returns what the old call sends, and whether the page plays it. */
  overlap() {
    const isOpen = this.oldCall.connectionState === "connected";
    const sent = this.oldCall.senders.flatMap(({ track }) => isOpen && track?.isLive ? track.kind : []);
    return [...sent, ...this.players.some((it) => it.srcObject && !it.muted) ? ["plays"] : []].join();
  }
}

async function rejoining() {
  const page = await Caller.start();
  await page.leave();
  assert.equal(page.overlap(), "audio,plays");
  return page;
}

test("old call carries only sound, until each voice arrives on the new one, and for at most 10 s", async () => {
  const page = await rejoining();
  assert.deepEqual(page.players.map((it) => [it.volume, it.sinkId]), [[0.5, "headset"]]);

  await page.rejoin();
  const call = page.startCall("ann2");
  await page.run(1000);
  assert.equal(page.overlap(), "audio,plays");

  call.isReceiving = true;
  await page.run(8500);
  assert.equal(page.overlap(), "audio");
  await page.run(750);
  assert.deepEqual([page.oldCall.connectionState, page.sent()], ["closed", "audio,video"]);
});

test("old call sends only the track that the button shows as on", async () => {
  for (const change of [
    (page) => (page.state["base/media"].audio.muted = true),
    (page) => (page.entry("audio").muted = true),
    (page) => (page.entry("audio").jitsiTrack.getTrack = () => "another device"),
    (page) => page.shareSound(),
  ]) {
    const page = await rejoining();
    change(page);
    page.update();
    assert.equal(page.overlap(), "plays", String(change));
  }
});

test("any doubt about the new room ends the old call", async () => {
  for (const doubt of [
    (page) => page.rejoin({ rules: { id: "r2", earlier: "r1" } }),
    (page) => page.run(2250),
    (page) => page.rejoin({ rules: false }).then(() => page.run(2000)),
    (page) => page.rejoin({ isEncrypted: true }),
    (page) => page.rejoin({ statement: "ann overlap" }),
    (page) => page.rejoin({ statement: "ann share recording" }),
    (page) => page.prompt("passwordRequired"),
    (page) => page.own.hangup(),
    (page) => page.failConnection(),
  ]) {
    const page = await rejoining();
    await doubt(page);
    await page.run();
    assert.equal(page.overlap(), "", String(doubt));
  }
});

test("a moderator's action, a stalled connection or a change of rooms ends the old call", async () => {
  for (const [event, statement] of [
    [(page) => page.announce({ id: "r2" })],
    [(page) => page.conference.muteParticipant("ann2"), "me overlap"],
    [(page) => page.conference.room.eventEmitter.emit("xmpp.audio_muted_by_focus"), "me overlap"],
    [(page) => (page.state["av-moderation"].videoModerationEnabled = true)],
    [(page) => (page.conference.isE2EEEnabled = () => true)],
    [(page) => page.run(2000).then(() => Object.assign(page, { isStalled: true }).run(1500))],
    [(page) => page.set("base/conference", {})],
    [(page) => page.leave()],
  ]) {
    const page = await rejoining();
    await page.rejoin();
    assert.equal(page.overlap(), "audio,plays");

    await event(page);
    await page.run();
    assert.deepEqual([page.overlap(), page.statement], ["", statement], String(event));
  }
});

test("old call ends at once with moderation, encryption, unknown rules or an unconfirmed action", async () => {
  for (const [options, prepare] of [
    [{}, (page) => (page.state["av-moderation"].audioModerationEnabled = true)],
    [{ isEncrypted: true }],
    [{ rules: false }],
    [{}, (page) => page.conference.kickParticipant("ann")],
    [{}, (page) => (page.state["base/config"].iAmRecorder = true)],
  ]) {
    const page = await Caller.start(options);
    prepare?.(page);
    await page.leave();
    assert.equal(page.overlap(), "", `${JSON.stringify(options)} ${prepare}`);
  }
});

test("call in a room that was never verified does not continue", async () => {
  const page = await rejoining();
  await page.rejoin({ rules: false });
  page.oldCall = page.startCall("ann2", page.captured);

  await page.leave();
  assert.equal(page.overlap(), "");
});
