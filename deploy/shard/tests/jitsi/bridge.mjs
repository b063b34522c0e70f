// Follows docs/further-hosts.md on Debian. Scripts stand in for sudo, ssh and systemctl.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Caller } from "./caller.mjs";
import { launchBrowser } from "./person.mjs";
import { BRIDGE_CONFIG, DOMAIN, Machine, run, until } from "./shard.mjs";
import { DIRECTORY, Site, token } from "./site.mjs";

const BRIDGE = "jitsi-videobridge";
const [PRIVATE, PUBLIC] = ["10.0.0.21", "203.0.113.21"];
const COMMAND = readFileSync("docs/further-hosts.md", "utf8").match(/<!-- guide: bridge -->\n```sh\n(.*?)```/s)[1];

const site = new Site();
const machine = new Machine("bridge", PRIVATE, DIRECTORY);
let browser;

function installScript(host, name, text) {
  host.append(`/usr/local/sbin/${name}`, `#!/bin/sh\n${text}\n`);
  host.run("chmod", "+x", `/usr/local/sbin/${name}`);
}

/** The file of Jitsi's package, without its STUN server, and with the limits of a busy test machine. */
function installBridge() {
  machine.append(BRIDGE_CONFIG, `videobridge {
    apis.xmpp-client.configs.shard {
      HOSTNAME = localhost, DOMAIN = "auth.${DOMAIN}", USERNAME = jvb, PASSWORD = random
      MUC_JIDS = "jvbbrewery@internal.auth.${DOMAIN}", MUC_NICKNAME = random
    }
    health.require-valid-address = false
    load-management.load-measurements.cpu-usage { load-threshold = 1000, recovery-threshold = 999 }
  }
  ice4j.harvest.mapping { aws.enabled = false, stun.addresses = [] }`);
}

/** Like Jitsi's own configuration, this denies the addresses of the test. */
function installTurn(shard) {
  shard.run("rm", "-f", "/etc/turnserver.conf");
  shard.append("/etc/turnserver.conf", `use-auth-secret\nstatic-auth-secret=__turnSecret__\nrealm=${DOMAIN}\nno-cli\nno-tls\nno-dtls
log-file=stdout\ndenied-peer-ip=10.0.0.0-10.255.255.255\ndenied-peer-ip=203.0.113.0-203.0.113.255\n`);
  shard.run("sed", "-i", '/type = "turn"/s/"udp"/"tcp"/', `/etc/prosody/conf.avail/${DOMAIN}.cfg.lua`);
}

before(async () => {
  run("ip", "address", "add", "203.0.113.1/24", "dev", "br0");
  installBridge();

  for (const host of [machine, ...site.shards]) {
    host.run("ip", "address", "add", `${host.address.replace("10.0.0", "203.0.113")}/24`, "dev", "eth0");
    installScript(host, "systemctl", 'echo "$*" >>/run/systemctl.log');
  }
  for (const shard of site.shards) {
    const namespaces = machine.namespaces.join(" ").replace("/run/", `/proc/${process.pid}/root/run/`);
    installScript(shard, "sudo", 'exec "$@"');
    installScript(shard, "ssh", `[ "$1" = root@${PRIVATE} ] && exec nsenter ${namespaces} sh -c "$2"`);
    installTurn(shard);
    // Jicofo uses a draining bridge only if it has no other.
    shard.append(BRIDGE_CONFIG, "\nvideobridge.initial-drain-mode = true\n");
  }

  await site.start();
  browser = await launchBrowser();
});
after(async () => {
  await browser?.close();
  site.stop();
  machine.kill();
});

function untilBridges(count) {
  const counts = () => JSON.parse(site.ctl("status", "--json")).shards.map((shard) => shard.bridges);
  return until(() => site.status(), () => counts().every((it) => it === count), 180_000);
}

const bridgeLog = (host) => readFileSync(`${host.directory}/${BRIDGE}.out`, "utf8");

/** Also waits for the module's warm-up, during which a bridge on a busy machine is too slow for Jicofo. */
async function startBridge() {
  machine.launchJava(BRIDGE, "org.jitsi.videobridge.MainKt", BRIDGE_CONFIG);
  await untilBridges(2);

  const isIdle = (host) => bridgeLog(host).split("RECV colibri2").length === bridgeLog(host).split("SENT colibri2").length;
  await until("the warm-up", () => sleep(2000).then(() => [machine, ...site.shards].every(isIdle)), 90_000);
}

/** Starts a call of two on each shard, and waits until the further bridge carries both. */
async function callOnEachShard(context, name) {
  await startBridge();

  const callers = [];
  context.after(() => Promise.all(callers.map((caller) => caller.close())));
  for (const index of [0, 1]) {
    site.pin(name + index, index);
    for (const id of ["ann", "bob"]) callers.push(await Caller.join(browser, `https://${DOMAIN}`, name + index, token(id)));
  }

  for (const caller of callers) await caller.untilHears((state) => [PRIVATE, PUBLIC].includes(state.bridge));
  return callers;
}

test("bridge serves both shards after the guide's command on each, which can be repeated", async () => {
  for (const shard of [...site.shards, site.shards[0]]) {
    shard.run("bash", "-eo", "pipefail", "-c", `PATH=/usr/local/sbin:$PATH; ${COMMAND}`);
    assert.equal(shard.run("grep", "restart", "/run/systemctl.log"), "try-restart coturn\n");
  }
  assert.match(machine.run("cat", "/run/systemctl.log"), /^restart jitsi-videobridge2$/m);

  await startBridge();
  assert.doesNotMatch(bridgeLog(machine), /hostname=localhost/);
});

test("participants whose UDP is blocked reach the bridge through TURN", async (context) => {
  for (const shard of site.shards) shard.launch("coturn", "turnserver", "-c", "/etc/turnserver.conf");
  run("nft", "table inet test { chain output { type filter hook output priority 0; meta l4proto udp drop; }; }");
  context.after(() => run("nft", "delete table inet test"));

  for (const caller of await callOnEachShard(context, "relayed")) await caller.untilHears((state) => state.isRelayed);
});

const losses = {
  stop: () => machine.stop("SIGTERM"),
  outage: () => (machine.unplug(), machine.kill()),
};
for (const [name, lose] of Object.entries(losses)) {
  test(`meetings continue on their shards after the bridge's ${name}`, async (context) => {
    const callers = await callOnEachShard(context, name);

    const started = Date.now();
    await lose();
    for (const caller of callers) {
      const { failures } = await caller.untilHears((state) => state.bridge && ![PRIVATE, PUBLIC].includes(state.bridge));
      assert.deepEqual(failures, []);
    }
    context.diagnostic(`everybody is heard again after ${Math.round((Date.now() - started) / 1000)} s`);

    assert.deepEqual([0, 1].map((index) => site.shardOf(name + index).name), ["shard-1", "shard-2"]);
    await untilBridges(1);
  });
}
