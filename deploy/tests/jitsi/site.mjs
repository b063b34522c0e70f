// Two shards behind the proxy. The proxy and the browsers run in this process's network namespace, which has no way out.
import { spawn, spawnSync } from "node:child_process";
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";

import { APP_ID, APP_SECRET, DOMAIN, SITE_PATH, Shard, run, until } from "./shard.mjs";

export const DIRECTORY = resolve("target/jitsi/site");
const PROXY = process.env.PROXY || `${process.env.CARGO_TARGET_DIR ?? "target"}/debug/roompin-proxy`;

/** Returns a host's token for any room. */
export function token(id) {
  const claims = { iss: APP_ID, aud: APP_ID, sub: "*", room: "*", exp: 2 ** 32, context: { user: { id, name: id } } };
  const text = [{ alg: "HS256", typ: "JWT" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");

  return `${text}.${createHmac("sha256", APP_SECRET).update(text).digest("base64url")}`;
}

function createNetwork() {
  mkdirSync("/run/netns", { recursive: true });
  run("mount", "-t", "tmpfs", "tmpfs", "/run/netns");

  for (const command of ["link set lo up", "link add br0 up type bridge", "address add 10.0.0.1/24 dev br0"]) {
    run("ip", ...command.split(" "));
  }
}

function createKeys() {
  const base = `${DIRECTORY}/${DOMAIN}`;
  run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", `/CN=${DOMAIN}`,
    "-addext", `subjectAltName=DNS:${DOMAIN},DNS:auth.${DOMAIN}`, "-keyout", `${base}.key`, "-out", `${base}.crt`);

  for (const kind of ["key", "crt"]) copyFileSync(`${base}.${kind}`, `${DIRECTORY}/auth.${DOMAIN}.${kind}`);
  writeFileSync(`${DIRECTORY}/shard.key`, randomBytes(32).toString("hex"), { mode: 0o600 });
}

export class Site {
  constructor() {
    rmSync(DIRECTORY, { recursive: true, force: true });
    mkdirSync(DIRECTORY, { recursive: true });
    createNetwork();
    createKeys();
    this.shards = [1, 2].map((number) => new Shard(number, DIRECTORY));

    writeFileSync(`${DIRECTORY}/roompin.yaml`, JSON.stringify({
      listen: ":443",
      tls: { listen: ":443", certificates: [{ chain: `${DOMAIN}.crt`, key: `${DOMAIN}.key` }] },
      shards: {
        static: this.shards.map(({ name, address }) => ({ name, address: `${address}:443` })),
        tls: { verify: false, sni: DOMAIN },
      },
      jitsi: { domain: DOMAIN, path: `${SITE_PATH}/`, login: "jwt", guests: true },
      admin: { room_names: true },
      tunnels: { rejoin: true },
      shard_module: { key_file: "shard.key" },
      log: { level: "info,proxy::request::tunnel=debug", access: "off" },
    }));
  }

  /** Starts whatever is not running, and waits until a meeting would survive the loss of a shard. */
  async start() {
    await Promise.all(this.shards.map((shard) => shard.start()));

    const log = openSync(`${DIRECTORY}/proxy.log`, "a");
    this.proxy ??= spawn(PROXY, ["run", "--config", `${DIRECTORY}/roompin.yaml`], { stdio: ["ignore", log, log] });

    const survives = () => this.status().includes("would survive the loss of its shard.");
    await until(() => `the site is ready:\n${this.status()}`, survives, 120_000);
  }

  /** Stops the proxy as a reboot does. `start` brings it back. */
  async stopProxy() {
    this.proxy.kill("SIGTERM");
    await once(this.proxy, "exit");
    this.proxy = undefined;
  }

  status() {
    return spawnSync(PROXY, ["ctl", "status"], { encoding: "utf8" }).stdout;
  }

  /** Places or moves a room. `index` is that of the shard. */
  pin(room, index) {
    run(PROXY, "ctl", "--yes", "pin", `${SITE_PATH}/${room}`.slice(1), this.shards[index].name);
  }

  stop() {
    this.proxy?.kill("SIGKILL");
    this.shards.forEach((shard) => shard.kill());
  }
}
