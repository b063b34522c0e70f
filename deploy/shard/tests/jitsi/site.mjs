// Two shards behind the proxy. The proxy runs in this process's network namespace, which has no way out. So do the
// browsers, unless their link is delayed.
import { spawn, spawnSync } from "node:child_process";
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, copyFileSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";

import { APP_ID, APP_SECRET, DOMAIN, SITE_PATH, Shard, createHost, delayHost, run, until } from "./shard.mjs";

export const DIRECTORY = resolve("target/jitsi/site");
const PROXY = process.env.PROXY || `${process.env.CARGO_TARGET_DIR ?? "target"}/debug/roompin-proxy`;
const CONFIG = `${DIRECTORY}/roompin.yaml`;
const ADDRESS = "10.0.0.1";
const REPLICA_ADDRESS = "10.0.0.2";
const CLIENT_ADDRESS = "10.0.0.100";
const LOG_LEVEL = "info,proxy_http::tunnel=debug,proxy_meetings::xmpp=debug,proxy_meetings::media_loss=debug";

/** Returns a host's token for any room. */
export function token(id, expiry = 2 ** 32) {
  const claims = { iss: APP_ID, aud: APP_ID, sub: "*", room: "*", exp: expiry, context: { user: { id, name: id } } };
  const text = [{ alg: "HS256", typ: "JWT" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");

  return `${text}.${createHmac("sha256", APP_SECRET).update(text).digest("base64url")}`;
}

function createNetwork() {
  mkdirSync("/run/netns", { recursive: true });
  run("mount", "-t", "tmpfs", "tmpfs", "/run/netns");

  // Without a MAC address of its own, the bridge would change it when a shard is unplugged.
  for (const command of ["link set lo up", "link add br0 address 02:00:00:00:00:01 up type bridge", `address add ${ADDRESS}/24 dev br0`]) {
    run("ip", ...command.split(" "));
  }
}

function createKeys() {
  const base = `${DIRECTORY}/${DOMAIN}`;
  run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", `/CN=${DOMAIN}`,
    "-addext", `subjectAltName=DNS:${DOMAIN},DNS:auth.${DOMAIN}`, "-keyout", `${base}.key`, "-out", `${base}.crt`);

  for (const kind of ["key", "crt"]) copyFileSync(`${base}.${kind}`, `${DIRECTORY}/auth.${DOMAIN}.${kind}`);

  // `init` keeps an existing key.
  writeFileSync(`${DIRECTORY}/module.key`, randomBytes(32).toString("hex"), { mode: 0o600 });
}

export class Site {
  /** The running replicas by their addresses. */
  proxies = new Map();

  /** The command that runs a program in the browsers' network. */
  asClient = ["env"];

  /**
   * With `hasReplica`, a second proxy runs in a namespace of its own. Browsers use it only after `loseProxy`. With
   * `roundTripTime`, the browsers are that many milliseconds away from the proxies and the bridges.
   */
  constructor({ hasReplica = false, roundTripTime = 0 } = {}) {
    rmSync(DIRECTORY, { recursive: true, force: true });
    mkdirSync(`${DIRECTORY}/replica`, { recursive: true });
    createNetwork();
    createKeys();

    if (roundTripTime) {
      createHost("clients", CLIENT_ADDRESS);
      delayHost("clients", roundTripTime / 2, DIRECTORY);
      this.asClient = ["nsenter", "--net=/run/netns/clients"];
    }

    this.hasReplica = hasReplica;
    if (hasReplica) createHost("replica", REPLICA_ADDRESS);
    this.shards = [1, 2].map((number) => new Shard(number, DIRECTORY));
  }

  /** Lets `init` write the configuration, which needs running shards. */
  configure() {
    const options = ["--certificate", `${DIRECTORY}/${DOMAIN}.crt`, "--key", `${DIRECTORY}/${DOMAIN}.key`, "--config", CONFIG];
    if (this.hasReplica) options.push("--replica", REPLICA_ADDRESS);

    run(PROXY, "init", DOMAIN + SITE_PATH, ...this.shards.map((shard) => shard.address), ...options);
    appendFileSync(CONFIG, `admin: { room_names: true }\nlog: { level: "${LOG_LEVEL}", access: off }\n`);

    // Each replica keeps its state beside its configuration.
    for (const name of this.hasReplica ? ["roompin.yaml", "module.key", "mesh.key"] : []) {
      copyFileSync(`${DIRECTORY}/${name}`, `${DIRECTORY}/replica/${name}`);
    }
  }

  launch(address, directory, ...prefix) {
    if (this.proxies.has(address)) return;

    const log = openSync(`${directory}/proxy.log`, "a");
    const [program, ...values] = [...prefix, PROXY, "run", "--config", `${directory}/roompin.yaml`];
    this.proxies.set(address, spawn(program, values, { stdio: ["ignore", log, log] }));
  }

  /** Starts whatever is not running, and waits until a meeting would survive the loss of a shard. */
  async start() {
    await Promise.all(this.shards.map((shard) => shard.start()));
    if (!existsSync(CONFIG)) this.configure();

    this.launch(ADDRESS, DIRECTORY);
    if (this.hasReplica) this.launch(REPLICA_ADDRESS, `${DIRECTORY}/replica`, "ip", "netns", "exec", "replica");

    const isReady = () => this.status().includes("would survive the loss of its shard.") && !/slow/.test(this.ctl("shards"));
    await until(() => `the site is ready:\n${this.status()}`, isReady, 120_000);
    run(...this.asClient, "nft", "flush ruleset");
  }

  /** Stops the first proxy, by default as a reboot does. `start` brings it back. */
  async stopProxy(signal = "SIGTERM") {
    const proxy = this.proxies.get(ADDRESS);
    this.proxies.delete(ADDRESS);

    proxy.kill(signal);
    await once(proxy, "exit");
  }

  /** Sends new connections to the other proxy, as a load balancer does, and stops the first. */
  async loseProxy(signal = "SIGKILL") {
    run(...this.asClient, "nft", `table ip site { chain output { type nat hook output priority -100; ip daddr ${ADDRESS} tcp dport 443 dnat to ${REPLICA_ADDRESS}; }; }`);
    await this.stopProxy(signal);
  }

  /** Returns the milliseconds that a browser needs to open a TCP connection to the first proxy. */
  measureRoundTrip() {
    const options = ["--silent", "--insecure", "--noproxy", "*", "--head", "--output", "/dev/null", "--write-out", "%{time_connect}"];
    const attempt = () => 1000 * run(...this.asClient, "curl", ...options, "--resolve", `${DOMAIN}:443:${ADDRESS}`, `https://${DOMAIN}/`);

    // The first attempt may include an ARP request.
    return Math.min(attempt(), attempt());
  }

  log() {
    return readFileSync(`${DIRECTORY}/proxy.log`, "utf8");
  }

  status() {
    return spawnSync(PROXY, ["ctl", "status"], { encoding: "utf8" }).stdout;
  }

  /** Runs a program beside the first replica that is running. */
  run(...command) {
    return this.proxies.has(ADDRESS) ? run(...command) : run("ip", "netns", "exec", "replica", ...command);
  }

  ctl(...values) {
    return this.run(PROXY, "ctl", "--yes", ...values);
  }

  /** Places or moves a room. `index` is that of the shard. */
  pin(room, index) {
    this.ctl("pin", `${SITE_PATH}/${room}`.slice(1), this.shards[index].name);
  }

  /** Returns what the proxy predicts for the failure of a shard, or for the move of `room` to the second shard. */
  prediction(room) {
    const get = (path) => JSON.parse(this.run("curl", "--silent", `127.0.0.1:9090/v1/${path}`));
    if (!room) return get("status").survival.prediction;

    return get(`consequences?order=move&shard=${this.shards[1].name}&room=${encodeURIComponent(room)}`).prediction;
  }

  shardOf(room) {
    const { shard } = JSON.parse(this.run("curl", "--silent", `127.0.0.1:9090/v1/rooms${SITE_PATH}/${room}`));
    return this.shards.find(({ name }) => name === shard);
  }

  stop() {
    this.proxies.forEach((proxy) => proxy.kill("SIGKILL"));
    this.shards.forEach((shard) => shard.kill());
  }
}
