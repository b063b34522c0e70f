// Runs random sequences of events, and checks after each one what the page shows and sends.
// `ROOMPIN_SEEDS=n` runs more seeds, and `ROOMPIN_SEED=s` repeats one.
import assert from "node:assert/strict";
import { test } from "node:test";

import { ERRORS } from "./library.mjs";
import { Page } from "./page.mjs";

const STEPS = 30;
/** Milliseconds after which every wait has ended. */
const LONGEST_WAIT = 101_000;

/** The server and the participant. `phase` follows the application, and `rules` is the ID that the page knows. */
class World {
  page = new Page();
  phase = "joined";
  rules = "r1";
  /** The conferences in which the participant may be heard. */
  trusted = [this.page.conference];
  /** Whether the participant has last left each device on. */
  wishes = { audio: true, video: true, screenshare: false, sound: false };

  constructor(seed) {
    this.state = seed * 2654435761 % 2 ** 31 || 1;
  }

  pick(items) {
    this.state = this.state * 48271 % (2 ** 31 - 1);
    return items[this.state % items.length];
  }

  isConnected() {
    return this.page.link.connected && Boolean(this.page.conference.room);
  }

  /** Returns the events that can happen now, by their names. */
  events() {
    const { page, phase } = this, isUp = this.isConnected(), isOpen = !page.hasScreen() && !page.hasHungUp;
    const step = (next, action) => () => ((this.phase = next), action());
    const isLate = this.pick([false, false, false, true]);

    return {
      wait: () => page.run(this.pick([250, 250, 1000, 4000])),
      timeout: isLate && (() => page.run(this.pick([16_000, 31_000, LONGEST_WAIT]))),
      suspend: isLate && this.pick([0, 0, 1]) && (() => (page.now += this.pick([40_000, 3_600_000]))),
      click: isOpen && (() => this.click(this.pick(["audio", "video", "screenshare"]))),
      sound: isOpen && phase === "joined" && isUp && !page.capturing().includes("sound") && (() => ((this.wishes.sound = true), page.shareSound())),
      hangUp: isOpen && isLate && this.pick([0, 0, 1]) && (() => page.own.hangup()),
      restart: phase === "joined" && isUp && step("left", () => page.leave()),
      connect: phase === "left" && step("connected", () => page.connect()),
      request: phase === "connected" && page.link.connected && step("joining", () => page.startJoin()),
      prompt: phase === "joining" && isUp && isLate && step("prompted", () => this.prompt()),
      pass: phase === "prompted" && isUp && step("joined", () => this.enterAsNewcomer()),
      admit: phase === "joining" && isUp && step("joined", () => page.finishJoin()),
      announce: phase === "joined" && isUp && (() => this.announce(isLate)),
      refuse: phase === "joining" && isUp && isLate && step("failed", () => page.failConference({ name: "conference.max_users" })),
      fail: /connected|join/.test(phase) && isOpen && isLate && this.pick([0, 1]) && step("failed", () => this.fail()),
      drop: phase === "joined" && isUp && isLate && (() => (page.link.connected = false)),
      resume: phase === "joined" && !page.connection.isClosed && !page.link.connected && (() => (page.link.connected = true)),
      expire: phase !== "left" && !page.connection.isClosed && !page.link.connected && isLate && (() => page.connection.expireToken()),
    };
  }

  click(kind) {
    this.wishes[kind] = !this.page.shown().includes(kind);
    this.page.mute(kind, !this.wishes[kind]);
  }

  /** Nothing that was on before the lobby or the password prompt may be sent after it. A wait for a host ends no move. */
  async prompt() {
    const name = this.pick(["membersOnly", "passwordRequired", "authRequired"]);
    this.page.prompt(name);

    if (name === "authRequired") this.phase = "joining";
    else this.wishes = {};
    await this.page.run(name === "authRequired" ? 31_000 : 250);
  }

  enterAsNewcomer() {
    this.trusted.push(this.page.conference);
    this.page.finishJoin();
    this.announce();
  }

  announce(hasLostRules) {
    const { page } = this, id = `r${page.now}-${this.state}`;
    const isTrusted = this.trusted.includes(page.conference);
    if (hasLostRules && !isTrusted) return ((this.phase = "stranger"), page.announce({ id }));

    this.trusted.push(page.conference);
    page.announce({ id, earlier: this.rules });
    this.rules = id;
  }

  fail() {
    const name = this.pick([...ERRORS.connection, ...ERRORS.conference, "connection.conferenceRequestFailed"]);
    if (name.startsWith("connection")) this.page.failConnection({ name });
    else this.page.failConference({ name });
  }

  checkAlways() {
    const { page } = this, shown = page.shown().split(",");
    const sent = page.sent().split(",").filter(Boolean);

    assert.equal(page.sent(page.conferences.filter((it) => !this.trusted.includes(it))), "", "sends in an unverified room");
    assert(sent.every((kind) => shown.includes(kind)), `sends ${sent}, and shows ${shown}`);
    assert(sent.every((kind) => this.wishes[kind]), `sends ${sent} against the participant's wish`);
    assert(!page.hasScreen() || !sent.length, "sends behind the screen");
  }

  checkEnd() {
    const { page } = this, { conference, error } = page.state["base/conference"];
    assert(!page.notices().includes("Reconnecting…"), "still reconnects");

    if (page.hasScreen() || page.hasHungUp) {
      assert(page.conferences.every((it) => !it.room || !it.isJoined), "is still in a call");
      assert(page.hasHungUp || page.capturing() === "", `captures ${page.capturing()} behind the screen`);
    } else if (conference) {
      assert(this.trusted.includes(conference) && page.link.connected, "shows a meeting that it is not in");
      assert.equal(page.sent(), page.shown());
    } else {
      assert(error?.recoverable, "shows an empty meeting");
    }
  }
}

test("page sends only what it shows in a verified room, and every sequence of events ends", async () => {
  const { ROOMPIN_SEED: only, ROOMPIN_SEEDS: count = 200 } = process.env;
  const endings = new Set();

  for (const seed of only ? [Number(only)] : Array.from({ length: count }, (_, n) => n + 1)) {
    const world = new World(seed), trace = [];
    try {
      for (let step = 0; step < STEPS; step++) {
        const [name, event] = world.pick(Object.entries(world.events()).filter(([, possible]) => possible));
        trace.push(name);
        await event();
        await world.page.run(0);
        world.page.runTimers();
        world.checkAlways();
      }

      await world.page.run(LONGEST_WAIT);
      world.checkAlways();
      world.checkEnd();
    } catch (error) {
      assert.fail(`ROOMPIN_SEED=${seed}: ${error.message}\n${trace.join(" ")}`);
    }
    endings.add(world.page.hasScreen() ? "screen" : world.page.sent() && world.page.conferences.length > 2 ? "heard" : "other");
  }

  assert(only || endings.size === 3, "the sequences are too uniform");
});
