// A participant in Chromium, whose microphone plays a tone.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { DOMAIN, SITE_PATH, until } from "./shard.mjs";
import { DIRECTORY, token } from "./site.mjs";

const { chromium } = createRequire(resolve("target/playwright/index.js"))("playwright-core");

const SETTINGS = {
  startWithVideoMuted: true, disableAP: true, disableAudioLevels: true, enableNoisyMicDetection: false, enableNoAudioDetection: false,
  disableSimulcast: true, disableDeepLinking: true,
};

/** The events of the iframe API that an embedding page records in `window.events`. */
const API_EVENTS = ["videoConferenceJoined", "videoConferenceLeft", "participantJoined", "participantLeft", "errorOccurred"];

/** Writes one second of 440 Hz as a WAV file. Chromium's own fake microphone is mostly silent. */
function writeTone(path) {
  const rate = 48_000;
  const samples = Int16Array.from({ length: rate }, (_, n) => 8000 * Math.sin((2 * Math.PI * 440 * n) / rate));
  const words = (...values) => Buffer.from(Uint32Array.from(values).buffer);

  // The format is PCM with one channel, and two bytes for each sample of 16 bits.
  writeFileSync(path, Buffer.concat([
    Buffer.from("RIFF"), words(36 + samples.byteLength),
    Buffer.from("WAVEfmt "), words(16, 0x1_0001, rate, 2 * rate, 0x10_0002),
    Buffer.from("data"), words(samples.byteLength), Buffer.from(samples.buffer),
  ]));
}

/** `prefix` is a command that runs Chromium. */
export function launchBrowser(prefix = []) {
  writeTone(`${DIRECTORY}/tone.wav`);
  writeFileSync(`${DIRECTORY}/chromium`, `#!/bin/sh\nexec ${prefix.join(" ")} /usr/bin/chromium "$@"\n`, { mode: 0o755 });

  return chromium.launch({
    executablePath: `${DIRECTORY}/chromium`,
    args: [
      "--use-fake-device-for-media-stream=device-count=2,fps=5", "--use-fake-ui-for-media-stream",
      `--use-file-for-fake-audio-capture=${DIRECTORY}/tone.wav`,
      "--autoplay-policy=no-user-gesture-required", "--ignore-certificate-errors", "--disable-gpu", "--no-proxy-server",
      "--disable-features=WebRtcHideLocalIpsWithMdns,LocalNetworkAccessChecks,WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI",
      `--host-resolver-rules=MAP ${DOMAIN} 10.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 10.0.0.*`,
    ],
  });
}

export class Person {
  log = [];

  /** Opens an empty page in a new profile. `settings` override those of config.js. */
  static async create(browser, name, settings = {}, userAgent = undefined) {
    const context = await browser.newContext({ userAgent, permissions: ["camera", "microphone"], viewport: { width: 800, height: 500 } });
    const page = await context.newPage();
    const person = Object.assign(new Person(), { name, page, frame: page, settings: { ...SETTINGS, ...settings } });

    page.on("console", (message) => person.log.push(message.text().slice(0, 500)));
    await page.addInitScript({ path: fileURLToPath(new URL("observer.js", import.meta.url)) });
    return person;
  }

  /** Opens the room's page, and clicks on Join. */
  async open(room, isHost) {
    const settings = Object.entries(this.settings).map(([name, value]) => `&config.${name}=${encodeURIComponent(JSON.stringify(value))}`).join("");
    const query = isHost ? `?jwt=${token(this.name)}` : "";

    await this.page.goto(`https://${DOMAIN}${SITE_PATH}/${room}${query}#userInfo.displayName=%22${this.name}%22${settings}`, { timeout: 90_000 });
    await this.clickJoin();
  }

  /** Like `open` for a guest, in a page that uses the iframe API. */
  async embed(roomName) {
    await this.page.goto(`https://${DOMAIN}/static/404.html`);
    await this.page.addScriptTag({ url: "/external_api.js" });

    const options = { roomName, configOverwrite: this.settings, userInfo: { displayName: this.name }, height: 450 };
    await this.page.evaluate(`window.api = new JitsiMeetExternalAPI("${DOMAIN}", ${JSON.stringify(options)}), 0`);
    await this.page.evaluate(`window.events = [], ${JSON.stringify(API_EVENTS)}.forEach((name) => api.on(name, (data) => events.push([name, data])))`);
    this.frame = await until("the iframe", () => this.page.frames().find((frame) => frame.url().includes(roomName)));
    await this.clickJoin();
  }

  async clickJoin() {
    await this.until((state) => state.hasMicrophone);
    await this.frame.locator('[data-testid="prejoin.joinMeeting"]').dispatchEvent("click");
  }

  /** Returns what observer.js reports. */
  state() {
    return this.frame.evaluate("window.observe()").catch(() => ({}));
  }

  /** Waits until the state satisfies `condition`, and returns that state. */
  until(condition, timeout) {
    let state;
    const attempt = async () => "hears" in (state = await this.state()) && condition(state) && state;

    return until(() => `${this.name}: ${condition}\n${JSON.stringify(state)}`, attempt, timeout);
  }

  /** Evaluates an expression with `conference`, `dispatch`, and `idOf` for a participant's name. */
  do(expression) {
    return this.frame.evaluate(`(async () => {
      const { conference } = APP.store.getState()["features/base/conference"];
      const idOf = (name) => conference.getParticipants().find((it) => it.getDisplayName() === name).getId();
      const { dispatch } = APP.store;
      await (${expression});
    })()`);
  }

  /** Marks the page, and returns a function that tells whether it has started a new session without a reload. */
  async watchSession() {
    const jid = "APP.store.getState()['features/base/connection'].connection?.getJid()";
    await this.frame.evaluate(`window.markedJid = ${jid}`);

    return () => this.frame.evaluate(`Boolean(window.markedJid && ${jid} && ${jid} !== markedJid)`).catch(() => false);
  }

  forget() {
    return this.frame.evaluate("window.forget()");
  }

  /** Holds the next rejoin before the step `connect` or `join`, until `proceed` is called. */
  holdRejoin(step) {
    const hold = "new Promise((resolve) => (window.proceed = resolve))";
    const [owner, name, body] = step === "connect"
      ? ["conference.connection", "disconnect", `call().then(() => ${hold})`]
      : ["APP.conference", "startConference", `${hold}.then(call)`];

    return this.do(`((owner, method = owner.${name}) => owner.${name} = (...values) => {
      const call = async () => method.apply(owner, values);
      owner.${name} = method;
      return ${body};
    })(${owner})`);
  }

  untilHeld() {
    return until(`${this.name} is asked to rejoin`, () => this.frame.evaluate("Boolean(window.proceed)"), 90_000);
  }

  proceed() {
    return this.frame.evaluate("proceed(), delete window.proceed");
  }

  /** Closes the page, and fails if observer.js has reported a violation. */
  async close(label) {
    writeFileSync(`${DIRECTORY}/${label}-${this.name}.log`, this.log.join("\n"));
    await this.page.context().close();

    assert.deepEqual(this.log.filter((line) => line.startsWith("Violation: ")), [], this.name);
  }
}

/** Holds a short call on the shard with this index, because a new bridge needs several seconds for its first call. */
export async function warmUp(browser, site, index) {
  const people = [await Person.create(browser, "x"), await Person.create(browser, "y")];
  const room = `warm${Date.now()}`;

  site.pin(room, index);
  for (const person of people) await person.open(room, true);
  await people[0].until((state) => state.hears === "y");
  await Promise.all(people.map((person) => person.close("warm")));
}
