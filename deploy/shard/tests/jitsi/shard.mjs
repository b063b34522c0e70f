// A shard from the templates of Jitsi's Debian packages, prepared by `roompin-shard setup`, in its own network and mount
// namespaces. Hosts have tokens, and guests wait for them.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const DOMAIN = "meet.example.org";
/** The path below which the site is served, such as `/video`. */
export const SITE_PATH = process.env.SITE_PATH ?? "";
/** Whether the bridge channel uses SCTP, as in Jitsi's packages and images, instead of a WebSocket. */
export const HAS_SCTP = !process.env.COLIBRI_WEBSOCKETS;
export const APP_ID = "test";
export const APP_SECRET = "secret";
export const RECORDER_BREWERY = `jibribrewery@internal.auth.${DOMAIN}`;
export const BRIDGE_CONFIG = "/etc/jitsi/videobridge/jvb.conf";

const JICOFO_CONFIG = "/etc/jitsi/jicofo/jicofo.conf";
/** These hide the machine's services, and any Jitsi or Roompin that is installed on it. */
const EMPTY_DIRECTORIES = [
  "/run", "/etc/jitsi", "/etc/roompin", "/etc/nginx/conf.d", "/etc/nginx/sites-enabled", "/etc/prosody/conf.avail", "/etc/prosody/conf.d",
  "/var/lib/prosody", "/var/lib/roompin-shard",
];
const SHARE = `${process.env.JITSI}/usr/share`;
const START_TIMEOUT = 180_000;

/** Runs a program to its end, and returns its output. */
export function run(program, ...values) {
  return execFileSync(program, values, { encoding: "utf8", stdio: "pipe", timeout: 120_000 });
}

/** Waits until `attempt` returns something true, and returns that. */
export async function until(what, attempt, timeout = 45_000) {
  const deadline = Date.now() + timeout;
  for (;;) {
    const result = await attempt();
    if (result) return result;

    if (Date.now() >= deadline) assert.fail(`timed out: ${typeof what === "function" ? what() : what}`);
    await sleep(100);
  }
}

/** Returns a template with each text replaced. Fails if Jitsi has changed it so much that one is missing. */
function fill(template, replacements) {
  let text = readFileSync(`${SHARE}/${template}`, "utf8");
  for (const [old, replacement] of replacements) {
    assert(text.includes(old), `${template} does not contain ${old}`);
    text = text.replaceAll(old, () => replacement);
  }
  return text;
}

/** Creates a network namespace that is attached to the site's bridge. */
export function createHost(name, address) {
  run("ip", "netns", "add", name);
  run("ip", "link", "add", name, "master", "br0", "up", "type", "veth", "peer", "name", "eth0", "netns", name);
  for (const command of ["link set lo up", `address add ${address}/24 dev eth0`, "link set eth0 up"]) {
    run("ip", "-n", name, ...command.split(" "));
  }
}

/** Delays a host's link by `milliseconds` in each direction. Not every kernel has netem, so the packets pass VDE's wirefilter. */
export function delayHost(name, milliseconds, directory) {
  const [bridge, near, far] = ["br", "a", "b"].map((suffix) => `${name}-${suffix}`);
  const socket = `${directory}/${name}.vde`;
  for (const command of [
    `link add ${bridge} up type bridge`, `tuntap add ${near} mode tap`, `tuntap add ${far} mode tap`,
    `link set ${name} master ${bridge}`, `link set ${near} master ${bridge} up`, `link set ${far} master br0 up`,
  ]) run("ip", ...command.split(" "));

  // wirefilter exits at the end of its standard input.
  const log = openSync(`${directory}/${name}.out`, "a"), options = { stdio: ["ignore", log, log] };
  execFileSync("vde_switch", ["--daemon", "--hub", "--tap", near, "--sock", socket], options);
  execFileSync("setsid", ["-f", "sh", "-c", 'sleep infinity | wirefilter -v "$0" -d "$1"', `${socket}:tap://${far}`, `${milliseconds}`], options);
}

export class Machine {
  /** The running programs by their names. */
  processes = new Map();

  /** `site` is the directory with the certificate and the module's key. */
  constructor(name, address, site) {
    this.name = name;
    this.address = address;
    this.site = site;
    this.directory = `${site}/${name}`;

    createHost(this.name, this.address);
    this.createFileSystem();
  }

  /** Runs a program on the machine. */
  run(...command) {
    return run("nsenter", ...this.namespaces, ...command);
  }

  append(path, input) {
    this.run("mkdir", "-p", dirname(path));
    execFileSync("nsenter", [...this.namespaces, "tee", "--append", path], { input, stdio: ["pipe", "ignore", "inherit"] });
  }

  /** Gives the machine this machine's files with Jitsi's, and keeps all its changes and logs in its own directory. */
  createFileSystem() {
    mkdirSync(this.directory);
    chmodSync(this.directory, 0o777);

    // A process holds the namespace, because binding it to a file sometimes fails inside another mount namespace.
    const holder = run("unshare", "--mount", "sh", "-c", "sleep infinity >/dev/null 2>&1 & echo $!").trim();
    this.namespaces = [`--net=/run/netns/${this.name}`, `--mount=/proc/${holder}/ns/mnt`];

    const mount = (path, ...options) => this.run("mount", "--no-mtab", "--mkdir", ...options, path);
    for (const name of ["etc", "usr", "var"]) {
      const [upper, work] = ["changes", "work"].map((kind) => `${this.directory}/${kind}/${name}`);
      run("mkdir", "-p", upper, work);
      mount(`/${name}`, "-t", "overlay", "-o", `lowerdir=/${name},upperdir=${upper},workdir=${work}`, "overlay");
    }

    for (const path of EMPTY_DIRECTORIES) mount(path, "-t", "tmpfs", "-o", "mode=755", "tmpfs");
    for (const name of ["nginx", "prosody"]) mount(`/var/log/${name}`, "--bind", this.directory);
    mount("/usr/share/jitsi-meet", "--bind", `${SHARE}/jitsi-meet`);
    this.run("install", "-d", "--owner=prosody", "/run/prosody", "/var/lib/prosody");
  }

  launch(name, ...command) {
    if (this.processes.has(name)) return;

    const log = openSync(`${this.directory}/${name}.out`, "a");
    this.processes.set(name, spawn("nsenter", [...this.namespaces, ...command], { stdio: ["ignore", log, log] }));
  }

  launchJava(name, main, configuration) {
    const options = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.net.preferIPv4Stack=true"];
    const classes = `${SHARE}/${name}/${name}.jar:${SHARE}/${name}/lib/*`;
    this.launch(name, "java", ...options, `-Dconfig.file=${configuration}`, "-cp", classes, main);
  }

  get(url) {
    return spawnSync("ip", ["netns", "exec", this.name, "curl", "--silent", "--max-time", "3", url], { encoding: "utf8" }).stdout;
  }

  /** Sends a signal to some programs, or to all, and waits until they have exited. */
  stop(signal, names = [...this.processes.keys()]) {
    return Promise.all(names.map((name) => {
      const process = this.processes.get(name);
      this.processes.delete(name);
      process.kill(signal);
      return once(process, "exit");
    }));
  }

  kill() {
    return this.stop("SIGKILL");
  }

  /** Suspends all programs. The kernel still accepts connections. */
  freeze() {
    this.processes.forEach((process) => process.kill("SIGSTOP"));
  }

  unplug() {
    run("ip", "link", "set", this.name, "nomaster");
  }
}

export class Shard extends Machine {
  constructor(number, site) {
    super(`shard-${number}`, `10.0.0.1${number}`, site);
    this.configureProsody();
    this.configureJava();
    this.configureWeb();

    this.run("dpkg", "--install", resolve(process.env.SHARD_PACKAGE));
    this.run("roompin-shard", "setup", "--name", this.name, "--proxy", "10.0.0.0/29", "--key-file", `${site}/module.key`,
      "--public-host", this.address);
  }

  configureProsody() {
    const jitsi = fill("jitsi-meet-prosody/prosody.cfg.lua-jvb.example", [
      ["jitmeet.example.com", DOMAIN],
      ["focusUser", "focus"],
      // No coturn runs here.
      ['{ type = "turns"', '-- { type = "turns"'],
      ['authentication = "jitsi-anonymous"', `authentication = "token"; app_id = "${APP_ID}"; app_secret = "${APP_SECRET}"`],
      ['"muc_lobby_rooms";', '"muc_lobby_rooms"; "persistent_lobby";'],
      ['"muc_password_whitelist";', '"muc_password_whitelist"; "token_verification"; "muc_wait_for_host";'],
      ["muc_password_whitelist = {", `token_verification_allowlist = { "guest.${DOMAIN}" }; muc_password_whitelist = {`],
    ]);

    this.append(`/etc/prosody/conf.avail/${DOMAIN}.cfg.lua`, `${jitsi}
      VirtualHost "guest.${DOMAIN}"
        authentication = "jitsi-anonymous"
        modules_enabled = { "smacks" }
        c2s_require_encryption = false`);
    this.run("ln", "-s", `../conf.avail/${DOMAIN}.cfg.lua`, "/etc/prosody/conf.d");

    const keys = [DOMAIN, `auth.${DOMAIN}`].flatMap((host) => [`${this.site}/${host}.crt`, `${this.site}/${host}.key`]);
    this.run("install", "--owner=prosody", ...keys, "/etc/prosody/certs");

    for (const account of ["focus", "jvb"]) this.run("prosodyctl", "register", account, `auth.${DOMAIN}`, "secret");
    this.run("prosodyctl", "mod_roster_command", "subscribe", `focus.${DOMAIN}`, `focus@auth.${DOMAIN}`);
  }

  /** The bridge's defaults would contact STUN servers and a cloud's metadata address. */
  configureJava() {
    this.append(JICOFO_CONFIG, `jicofo {
      xmpp.client {
        hostname = "127.0.0.1", client-proxy = "focus.${DOMAIN}", xmpp-domain = "${DOMAIN}", domain = "auth.${DOMAIN}"
        username = focus, password = secret, disable-certificate-verification = true
      }
      bridge.brewery-jid = "JvbBrewery@internal.auth.${DOMAIN}"
      jibri.brewery-jid = "${RECORDER_BREWERY}"
      sctp.enabled = ${HAS_SCTP}
    }`);

    this.append(BRIDGE_CONFIG, `videobridge {
      apis.xmpp-client.configs.shard {
        HOSTNAME = "127.0.0.1", DOMAIN = "auth.${DOMAIN}", USERNAME = jvb, PASSWORD = secret
        MUC_JIDS = "jvbbrewery@internal.auth.${DOMAIN}", MUC_NICKNAME = bridge, DISABLE_CERTIFICATE_VERIFICATION = true
      }
      http-servers.public.port = 9090
      health.require-valid-address = false
      sctp.enabled = ${HAS_SCTP}
      websockets { enabled = ${!HAS_SCTP}, tls = true, domain = "${DOMAIN}:443" }
      load-management.load-measurements.cpu-usage { load-threshold = 1000, recovery-threshold = 999 }
    }
    ice4j.harvest.mapping { aws.enabled = false, stun.addresses = [] }`);
  }

  configureWeb() {
    const config = fill("jitsi-meet-web-config/config.js", [
      ["jitsi-meet.example.com", DOMAIN],
      [`://${DOMAIN}/`, `://${DOMAIN}${SITE_PATH}/`],
    ]);
    this.append(`/etc/jitsi/meet/${DOMAIN}-config.js`, `${config}
      config.hosts.anonymousdomain = 'guest.${DOMAIN}';
      config.p2p = { enabled: false, stunServers: [] };
      config.disableThirdPartyRequests = true;`);
    this.run("cp", `${this.site}/${DOMAIN}.crt`, `${this.site}/${DOMAIN}.key`, "/etc/jitsi/meet");

    this.append(`/etc/nginx/sites-enabled/${DOMAIN}.conf`, fill("jitsi-meet-web-config/jitsi-meet.example", [
      ["jitsi-meet.example.com", DOMAIN],
      ["gzip on;", `gzip off; ${SITE_PATH && `rewrite ^${SITE_PATH}(/.*) $1;`}`],
      ["listen [::]", "# listen [::]"],
      ["location = /xmpp-websocket {", `location ^~ /colibri-ws/ {
          proxy_pass http://127.0.0.1:9090;
          proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection upgrade;
        }
        location = /xmpp-websocket {`],
    ]));
  }

  /** Starts the programs that are not running, and waits until Jicofo has a bridge. */
  async start() {
    run("ip", "link", "set", this.name, "master", "br0");
    this.launch("prosody", "setpriv", "--reuid=prosody", "--regid=prosody", "--init-groups", "prosody", "-F");
    this.launch("nginx", "nginx", "-g", "daemon off; master_process off;");
    await until(`Prosody starts, see ${this.directory}`, () => this.get("127.0.0.1:5280"), START_TIMEOUT);

    this.launchJava("jicofo", "org.jitsi.jicofo.Main", JICOFO_CONFIG);
    this.launchJava("jitsi-videobridge", "org.jitsi.videobridge.MainKt", BRIDGE_CONFIG);
    const hasBridge = () => /"operational_bridge_count": *[1-9]/.test(this.get("127.0.0.1:8888/stats"));
    await until(`Jicofo finds the bridge, see ${this.directory}`, hasBridge, START_TIMEOUT);
  }

  /** Does what `systemctl restart` does. */
  async restart(...names) {
    await this.stop("SIGTERM", names);
    await this.start();
  }
}
