// Measures how long the three participants of a locked meeting do not hear each other after each kind of event.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { Person, launchBrowser } from "./person.mjs";
import { until } from "./shard.mjs";
import { Site } from "./site.mjs";

const RUNS = Number(process.env.RUNS ?? 5);
const SELECTED = new RegExp(process.env.SCENARIO ?? "");
const ROOM = "board";
const JAVA = ["jicofo", "jitsi-videobridge"];
/** Milliseconds after which the shard module has reported a rejoin, and pages have resumed after a short outage. */
const SETTLE_DELAY = 6000;
const REJOIN_TIMEOUT = 120_000;
/** Milliseconds between the browsers and the site, there and back. */
const ROUND_TRIP_TIME = 50;

const site = new Site({ hasReplica: true, roundTripTime: ROUND_TRIP_TIME });

/** Each event gets the meeting's shard and the other one. */
const EVENTS = [
  { name: "an operator moves the room", run: (_, other) => site.pin(ROOM, site.shards.indexOf(other)) },
  { name: "Prosody restarts", run: (shard) => shard.restart("prosody") },
  { name: "Jicofo restarts", run: (shard) => shard.restart("jicofo") },
  { name: "the shard reboots", run: (shard) => shard.stop("SIGTERM") },
  { name: "the same, to a shard that has just started", isCold: true, run: (shard) => shard.stop("SIGTERM") },
  { name: "Jicofo and the bridge restart", run: (shard) => shard.restart(...JAVA) },
  { name: "the shard is killed", run: (shard) => shard.kill() },
  { name: "the shard is unplugged", run: (shard) => shard.unplug(), leavesDebris: true },
  { name: "the shard is frozen", run: (shard) => shard.freeze(), leavesDebris: true },
  { name: "Jicofo is lost", run: (shard) => shard.stop("SIGKILL", ["jicofo"]) },
  { name: "the only bridge is lost", run: (shard) => shard.stop("SIGKILL", ["jitsi-videobridge"]) },
  { name: "the shard and the replica are killed", run: (shard) => Promise.all([shard.kill(), site.loseProxy()]) },
  { name: "nginx restarts", keepsSessions: true, run: (shard) => shard.restart("nginx") },
  { name: "the proxy restarts", keepsSessions: true, run: () => site.loseProxy("SIGTERM").then(() => site.start()) },
  { name: "the only shard restarts", isOnly: true, run: (shard) => shard.restart(...shard.processes.keys()) },
];

await site.start();
const roundTripTime = site.measureRoundTrip();
assert(roundTripTime > 0.9 * ROUND_TRIP_TIME, `the link has a round-trip time of only ${roundTripTime} ms`);
console.log(`round-trip time: ${roundTripTime.toFixed(0)} ms`);

const browser = await launchBrowser(site.asClient);

const people = await Promise.all(["ann", "bob", "cat"].map((name) => Person.create(browser, name)));
const [host] = people;
const states = () => Promise.all(people.map((person) => person.state()));

function untilAllHear() {
  const others = (person) => people.filter((it) => it !== person).map((it) => it.name).join();
  return Promise.all(people.map((person) => person.until((state) => state.hears === others(person), REJOIN_TIMEOUT)));
}

/** Runs `action`, and waits until the meeting works again. A page that reloads stays on its prejoin screen. */
async function interrupt(action, keepsSessions) {
  await sleep(SETTLE_DELAY);
  await Promise.all(people.map((person) => person.until((state) => state.calls === 1)));
  await Promise.all(people.map((person) => person.forget()));
  const ids = (await states()).map((state) => state.id);
  assert.equal(site.prediction().continuing, people.length, site.status());

  await action();
  if (keepsSessions) await sleep(SETTLE_DELAY);
  const isBack = (state, n) => state.id && (state.id === ids[n]) === Boolean(keepsSessions);
  await Promise.all(people.map((person, n) => person.until((state) => isBack(state, n), REJOIN_TIMEOUT)));
  await untilAllHear();

  for (const person of people) {
    await person.until((state) => state.isLocked && state.hasLobby && state.isModerator === (person === host));
  }
}

/** A shard counts as slow for a while after its start. */
async function repair() {
  await site.start();
  await until("both shards accept rooms", () => !site.ctl("shards").includes("draining"), REJOIN_TIMEOUT);
}

/** Returns the longest silence in seconds. Afterwards, both shards work and have had a conference. */
async function measure({ run, isCold, isOnly, keepsSessions, leavesDebris }) {
  const shard = site.shardOf(ROOM);
  const other = site.shards.find((it) => it !== shard);
  if (isCold) await other.kill().then(repair);
  if (isOnly) site.ctl("down", other.name);

  await interrupt(() => run(shard, other), keepsSessions);
  const silence = Math.max(...(await states()).flatMap((state) => Object.values(state.silences))) / 1000;
  const hasMoved = site.shardOf(ROOM) !== shard;
  assert(!keepsSessions || !hasMoved, "the room has moved");

  if (isOnly) site.ctl("ready", other.name);
  if (leavesDebris) await shard.kill();
  await repair();

  // A rejoin also returns the browsers to the first replica.
  if (hasMoved || keepsSessions) await interrupt(() => site.pin(ROOM, site.shards.indexOf(hasMoved ? shard : other)));
  return { silence, hasMoved };
}

function report(name, results) {
  const sorted = results.map((result) => result.silence).toSorted((a, b) => a - b);
  const median = (sorted[(RUNS - 1) >> 1] + sorted[RUNS >> 1]) / 2;
  const moves = results.filter((result) => result.hasMoved).length;
  console.log(`${name}: median ${median.toFixed(1)} s of ${sorted.map((it) => it.toFixed(1)).join(", ")}; moves: ${moves}`);
}

try {
  site.pin(ROOM, 0);
  for (const person of people) await person.open(ROOM, person === host);
  await untilAllHear();
  await host.do("conference.lock('secret')");
  await host.do("conference.enableLobby()");
  await interrupt(() => site.pin(ROOM, 1));

  for (const event of EVENTS.filter(({ name }) => SELECTED.test(name))) {
    const results = [];
    while (results.length < RUNS) results.push(await measure(event));
    report(event.name, results);
  }
} finally {
  await Promise.all(people.map((person) => person.close("silence")));
  await browser.close();
  site.stop();
}
