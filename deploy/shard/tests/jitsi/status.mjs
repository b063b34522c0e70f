// What the status reports after one test call on a site whose bridge cannot be reached.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Person, launchBrowser } from "./person.mjs";
import { BRIDGE_CONFIG, until } from "./shard.mjs";
import { Site } from "./site.mjs";

/** An address for documentation, to which the namespaces have no route. */
const WRONG_ADDRESS = "192.0.2.9";

const site = new Site();
let browser;

before(async () => {
  const shard = site.shards[1];
  shard.append(BRIDGE_CONFIG, `
    videobridge.ice.advertise-private-candidates = false
    ice4j.harvest.mapping.static-mappings = [{ local-address = "${shard.address}", public-address = "${WRONG_ADDRESS}" }]`);

  await site.start();
  browser = await launchBrowser();
});
after(async () => {
  await browser?.close();
  site.stop();
});

/** Starts a call on a shard, and waits for the finding about its media. */
async function callWithoutMedia(context, index, address) {
  const room = `media${index}`;
  site.pin(room, index);

  const people = [await Person.create(browser, "ann"), await Person.create(browser, "bob")];
  context.after(() => Promise.all(people.map((person) => person.close(room))));
  for (const person of people) await person.open(room, true);

  const started = Date.now();
  const finding = new RegExp(`${site.shards[index].name}: the bridge .* no media .* announces ${address}:10000\\n`);
  await until(() => site.status(), () => sleep(2000).then(() => finding.test(site.status())), 120_000);
  context.diagnostic(`named after ${Math.round((Date.now() - started) / 1000)} s`);

  assert.match(site.status(), /2 of 2 shards ready/);
  return people;
}

test("blocked UDP is named until media flows", async (context) => {
  const firewall = (rules) => site.shards[0].run("nft", rules);
  firewall("table inet test { chain input { type filter hook input priority 0; udp dport 10000 drop; }; }");
  const [ann] = await callWithoutMedia(context, 0, site.shards[0].address);

  firewall("delete table inet test");
  await ann.until((state) => state.hears === "bob");
  await until(() => site.status(), () => !site.status().includes("no media"));
});

test("wrong address of a bridge is named", (context) => callWithoutMedia(context, 1, WRONG_ADDRESS));
