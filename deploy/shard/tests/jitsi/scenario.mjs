// A site, a browser, and a meeting for each scenario.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Person, launchBrowser } from "./person.mjs";
import { until } from "./shard.mjs";
import { Site } from "./site.mjs";

export const RECONNECTING = "Reconnecting…";
/** Milliseconds after which the shard module has reported an arrival, and the application has announced a departure. */
export const REPORT_DELAY = 3500;

export const site = new Site();
let browser;

before(async () => (browser = await launchBrowser()));
after(async () => {
  await browser?.close();
  site.stop();
});

/** A meeting that starts on the first shard, with the host ann and the guest bob. */
class Meeting {
  people = [];
  /** The participants who close their page when they are asked to rejoin. */
  leaving = 0;

  /** `settings` override those of config.js for everybody. */
  constructor(room, settings) {
    this.room = room;
    this.settings = settings;
  }

  async person(name, userAgent) {
    return this.people[this.people.push(await Person.create(browser, name, this.settings, userAgent)) - 1];
  }

  async guest(name) {
    const guest = await this.person(name);
    await guest.open(this.room);
    return guest;
  }

  async guestWithPassword(name, password) {
    const guest = await this.guest(name);
    await guest.until((state) => state.needsPassword);

    await guest.page.fill("input[name=lockKey]", password);
    await guest.page.keyboard.press("Enter");
    return guest;
  }

  async start(isEmbedded, userAgent) {
    site.pin(this.room, 0);
    this.ann = await this.person("ann");
    await this.ann.open(this.room, true);
    await this.ann.until((state) => state.isModerator);

    this.bob = await this.person("bob", userAgent);
    await (isEmbedded ? this.bob.embed(this.room) : this.bob.open(this.room));
    await this.untilBothHear();
  }

  async untilBothHear() {
    await this.ann.until((state) => state.hears.includes("bob"));
    await this.bob.until((state) => state.hears.includes("ann"));
  }

  /**
   * Moves the room, or runs `failure`, and waits until `people` have rejoined without a reload. The outcome for
   * everybody must equal the proxy's prediction.
   */
  async move(people = [this.ann, this.bob], failure = undefined) {
    await sleep(REPORT_DELAY);
    const earlier = await Promise.all(people.map((person) => person.forget().then(() => person.state())));
    const watches = await Promise.all(this.people.map((person) => person.watchSession()));
    const prediction = site.prediction(failure ? undefined : this.room);

    await (failure ? failure() : site.pin(this.room, 1));
    await Promise.all(people.map((person, n) => person.until((state) => state.id && state.id !== earlier[n].id)));

    const text = prediction.lines.join(" ");
    const continuing = async () => (await Promise.all(watches.map((watch) => watch()))).filter(Boolean).length;
    await until(`the outcome equals the prediction: ${text}`, async () => (await continuing()) + this.leaving === prediction.continuing);
    assert.deepEqual([prediction.participants, prediction.rooms_losing_rules], [this.people.length, 0], text);
  }
}

let scenarios = 0;

/** `isEmbedded` and `userAgent` apply to bob. */
export function scenario(name, body, { tenant = "", isEmbedded = false, userAgent, settings } = {}) {
  const label = `room${++scenarios}`;

  test(name, { timeout: 400_000 }, async (context) => {
    const meeting = new Meeting(tenant + label, settings);
    try {
      await site.start();
      await meeting.start(isEmbedded, userAgent);
      await body(meeting, meeting.ann, meeting.bob, context);

      // No move and no lost shard may cause a finding about joining.
      assert.doesNotMatch(site.status(), /the last \d+|have not placed|page script/);
    } finally {
      await Promise.all(meeting.people.map((person) => person.close(label)));
    }
  });
}

export const hasNotice = (titles, pattern) => titles.some((title) => pattern.test(title));
