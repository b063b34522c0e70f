// Measures how long two participants do not hear each other, when their room is moved and when its shard is killed.
import { setTimeout as sleep } from "node:timers/promises";

import { Person, launchBrowser, warmUp } from "./person.mjs";
import { Site } from "./site.mjs";

const RUNS = Number(process.env.RUNS ?? 10);

const site = new Site();
await site.start();
const browser = await launchBrowser();

const [ann, bob] = [await Person.create(browser, "ann"), await Person.create(browser, "bob")];
const untilBothHear = () => Promise.all([ann.until((it) => it.hears === "bob"), bob.until((it) => it.hears === "ann")]);

site.pin("board", 0);
await ann.open("board", true);
await bob.open("board");
await untilBothHear();
await ann.do("conference.lock('secret')");

let current = 0;

/** Returns the longer silence of the two participants, in seconds. Afterwards, the room is on the other shard. */
async function measure(event) {
  await sleep(5000);
  await Promise.all([ann.forget(), bob.forget()]);

  event();
  current = 1 - current;
  await ann.until((state) => state.hears === "");
  await untilBothHear();

  const states = [await ann.state(), await bob.state()];
  return Math.max(...states.flatMap((state) => Object.values(state.silences))) / 1000;
}

function report(name, seconds) {
  const sorted = seconds.toSorted((a, b) => a - b);
  const median = (sorted[(RUNS - 1) >> 1] + sorted[RUNS >> 1]) / 2;
  console.log(`${name}: median ${median.toFixed(1)} s of ${sorted.map((it) => it.toFixed(1)).join(", ")}`);
}

await warmUp(browser, site, 1);
const moves = [];
while (moves.length < RUNS) moves.push(await measure(() => site.pin("board", 1 - current)));
report("move", moves);

const kills = [];
while (kills.length < RUNS) {
  if (kills.length > 0) await site.start().then(() => warmUp(browser, site, 1 - current));
  kills.push(await measure(() => site.shards[current].kill()));
}
report("killed shard", kills);

await browser.close();
site.stop();
