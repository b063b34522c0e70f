// Records a guest's page while the meeting's shard is killed, for the README. The file is written to target/jitsi.
import assert from "node:assert/strict";
import { statSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Person, launchBrowser, warmUp } from "./person.mjs";
import { run } from "./shard.mjs";
import { DIRECTORY, Site } from "./site.mjs";

const RECORDING = "target/jitsi/survival.gif";
const MAX_BYTES = 2_000_000;
const ROOM = "weekly";
/** Small video, so that two cores suffice for the browsers and the shards. */
const SETTINGS = {
  startWithVideoMuted: false, disableSimulcast: true, "videoQuality.codecPreferenceOrder": ["VP8"],
  constraints: { video: { height: { ideal: 180 }, width: { ideal: 320 }, frameRate: { max: 5 } } },
};

/** Starts to collect the page's frames. The returned function writes them as a GIF that plays in real time. */
async function record(page) {
  const session = await page.context().newCDPSession(page);
  const frames = [];

  session.on("Page.screencastFrame", ({ data, metadata, sessionId }) => {
    frames.push({ data, time: metadata.timestamp });
    sleep(400).then(() => session.send("Page.screencastFrameAck", { sessionId })).catch(() => {});
  });
  await session.send("Page.startScreencast", { format: "png" });

  return () => {
    const entries = frames.map(({ data, time }, index) => {
      writeFileSync(`${DIRECTORY}/frame-${index}.png`, data, "base64");
      return `file frame-${index}.png\nduration ${Math.max(0.001, (frames[index + 1]?.time ?? time) - time).toFixed(3)}\n`;
    });
    writeFileSync(`${DIRECTORY}/frames.txt`, entries.join(""));

    const filters = "fps=4,split[a][b];[a]palettegen=max_colors=64[palette];[b][palette]paletteuse=dither=none";
    run("ffmpeg", "-y", "-loglevel", "error", "-f", "concat", "-i", `${DIRECTORY}/frames.txt`, "-filter_complex", filters, RECORDING);
  };
}

/** Adds a caption to the page, and returns a function that changes it. That function fails after a reload. */
async function addCaption(page) {
  const element = await page.evaluateHandle("document.body.appendChild(document.createElement('div'))");
  const style = "position: fixed; inset: 0 130px auto 115px; z-index: 9999; font: 600 16px/52px sans-serif; text-align: center; color: white";

  return (textContent, colour) =>
    element.evaluate((it, values) => void Object.assign(it, values), { textContent, style: `${style}; background: ${colour}` });
}

/** Waits until the other participant's video has shown a few more frames. */
async function untilVideoPlays(page) {
  for (let frame = 0; frame < 3; frame++) {
    await page.waitForFunction("new Promise((resolve) => document.querySelector('#largeVideo').requestVideoFrameCallback(resolve))");
  }
}

const site = new Site();
await site.start();
const browser = await launchBrowser();
const [first, second] = site.shards;
await warmUp(browser, site, 1);

const host = await Person.create(browser, "Host", SETTINGS);
const guest = await Person.create(browser, "Guest", { ...SETTINGS, startWithVideoMuted: true, "toolbarConfig.alwaysVisible": true });
const untilBothHear = () => Promise.all([host.until((it) => it.hears === "Guest"), guest.until((it) => it.hears === "Host")]);

await host.page.setViewportSize({ width: 320, height: 240 });
await guest.page.setViewportSize({ width: 800, height: 380 });
site.pin(ROOM, 0);
await host.open(ROOM, true);
await guest.open(ROOM);
await untilBothHear();
await host.do("conference.lock('secret')");
await untilVideoPlays(guest.page);

await sleep(10_000);
assert.match(site.status(), /2 of 2 participants would continue.*\nHealthy/);

const caption = await addCaption(guest.page);
await caption(`A meeting with a password runs on ${first.name}`, "#1d4ed8");
const save = await record(guest.page);
await sleep(3000);

first.kill();
const killedAt = Date.now();
const seconds = () => Math.round((Date.now() - killedAt) / 1000);
const clock = setInterval(() => caption(`All of ${first.name} was killed ${seconds()} s ago`, "#b91c1c"), 250);

await guest.until((state) => state.hears === "");
await untilBothHear();
await guest.until((state) => state.isLocked);
clearInterval(clock);

await caption(`Back on ${second.name} after ${seconds()} s, still locked, without a reload`, "#15803d");
await untilVideoPlays(guest.page);
await sleep(5000);
save();
assert.match(site.status(), /had 2 participants \(entered again: 2\)/);

await browser.close();
site.stop();

const { size } = statSync(RECORDING);
assert.ok(size < MAX_BYTES, `${RECORDING} has ${size} bytes`);
console.log(`${RECORDING}: ${size} bytes`);
