// A participant with only Jitsi's library and a microphone. It takes far less processor time than the application.
/* global window, document, Audio */
import { until } from "./shard.mjs";

/** Runs in the page. */
async function join([room, token]) {
  const { JitsiMeetJS, config } = window;
  const { connection: connectionEvents, conference: conferenceEvents } = JitsiMeetJS.events;
  const options = { ...config, p2p: { enabled: false, stunServers: [] }, disableThirdPartyRequests: true, disableAP: true };
  window.failures = [];

  JitsiMeetJS.init(options);
  const [microphone] = await JitsiMeetJS.createLocalTracks({ devices: ["audio"] });
  const connection = new JitsiMeetJS.JitsiConnection(null, token, { ...options, serviceUrl: `${config.websocket}?room=${room}` });

  connection.addEventListener(connectionEvents.CONNECTION_FAILED, (error) => window.failures.push(error));
  connection.addEventListener(connectionEvents.CONNECTION_ESTABLISHED, () => {
    if (window.conference) return;

    const conference = (window.conference = connection.initJitsiConference(room, options));
    conference.on(conferenceEvents.CONFERENCE_FAILED, (error) => window.failures.push(error));
    conference.on(conferenceEvents.TRACK_ADDED, (track) => {
      if (!track.isLocal()) track.attach(Object.assign(document.body.appendChild(new Audio()), { autoplay: true }));
    });
    conference.addTrack(microphone).then(() => conference.join());
  });
  connection.connect({ name: room });
}

/** Runs in the page. */
async function observe() {
  const report = (await window.conference?.jvbJingleSession?.peerconnection?.peerconnection.getStats()) ?? new Map();
  const all = [...report.values()];
  const pair = report.get(all.find((it) => it.type === "transport")?.selectedCandidatePairId);

  return {
    hears: all.some((it) => it.type === "inbound-rtp" && it.audioLevel > 0.05),
    bridge: report.get(pair?.remoteCandidateId)?.address,
    isRelayed: Boolean(report.get(pair?.localCandidateId)?.relayProtocol),
    failures: window.failures,
  };
}

export class Caller {
  static async join(browser, site, room, token = null) {
    const context = await browser.newContext({ permissions: ["microphone"] });
    const caller = Object.assign(new Caller(), { page: await context.newPage(), log: [] });
    const body = '<script src="/config.js"></script><script src="/libs/lib-jitsi-meet.min.js"></script><body></body>';

    caller.page.on("console", (message) => caller.log.push(message.text().slice(0, 300)));
    await caller.page.route(`${site}/caller`, (route) => route.fulfill({ contentType: "text/html", body }));
    await caller.page.goto(`${site}/caller`, { timeout: 90_000 });
    await caller.page.evaluate(join, [room, token]);
    return caller;
  }

  /** Waits until the other's tone is decoded, and the state satisfies `condition`. Returns that state. */
  untilHears(condition) {
    let state;
    const attempt = async () => (state = await this.page.evaluate(observe)).hears && condition(state) && state;

    return until(() => `${condition}\n${JSON.stringify(state)}\n${this.log.slice(-20).join("\n")}`, attempt, 90_000);
  }

  close() {
    return this.page.context().close();
  }
}
