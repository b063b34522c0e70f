// The proxy's status page: a stream of what changed, kept as a picture, and shown.
import { showChecks, showSurvival } from "./checks.js";
import { $, Log, Rows, count, known, link, listen, make, number, span, state, text, theme, trend } from "./common.js";
import { hasPeers } from "./counts.js";
import { expiry, showVerdict } from "./health.js";
import { Orders } from "./orders.js";
import { Rooms } from "./rooms.js";

const picture = { own: {}, shards: new Map(), members: [], trends: {}, every: 10, at: 0, media: null, relays: [], certificates: [], refused_reload: null };
const orders = new Orders(() => picture, () => rooms.ask());
const rooms = new Rooms(() => picture, orders);
const log = new Log($("log"), $("aloud"), withRoomLinks);

/** Turns the short keys in an event about rooms into links to those rooms. */
function withRoomLinks(event) {
  if (!["move", "order"].includes(event.about)) return [event.text];
  const parts = event.text.split(/(?<= )([0-9a-f]{8})(?=[ ,]|$)/);
  return parts.map((part, n) => (n % 2 && !picture.shards.has(part) ? rooms.link(event.room ?? part, make("span", { class: "code" }, part)) : part));
}

const figure = (name) => ({ show: (cell, row) => text(cell, number(row[name])) });
const perSecond = (name) => ({
  class: "n roomy",
  show: (cell, row) => text(cell, row[name] >= 10 || row[name] === 0 ? number(Math.round(row[name])) : row[name].toFixed(1)),
});

/** Since when a shard is as it is and why, and what else HAProxy's page says of a server. */
function details(row) {
  const check = row.last_check;
  const why = row.why !== "no problem found" && row.why.replaceAll(/ \(os error \d+\)/g, "");
  return [
    row.addresses.slice(0, 3).join(", ") + (row.addresses.length > 3 ? ` and ${row.addresses.length - 3} more` : ""),
    why,
    !why && check && `health check ${check.ok ? "OK," : "failed after"} ${check.took_ms}\u00a0ms`,
    row.operator_weight !== null && "weight set by an operator",
    row.queued > 0 && `${count(row.queued, "request", "requests")} queued`,
    row.traffic > 0 && `WebSocket traffic ${bytes(row.traffic)}/s`,
  ]
    .filter(Boolean)
    .join(" · ");
}

const ACTIONS = { ready: "Ready", drain: "Drain", down: "Down", evacuate: "Evacuate" };
const actions = (row) => [row.operator ? "ready" : "drain", row.operator === "down" ? "drain" : "down", "evacuate"];

const shardRows = new Rows($("shard-rows"), [
  {
    head: true,
    make: (cell) => cell.append(make("span"), make("span", { class: "why" })),
    show(cell, row) {
      text(cell.children[0], row.name);
      text(cell.children[1], details(row));
      cell.children[1].title = row.addresses.join(", ");
    },
  },
  {
    make: (cell) => cell.append(make("span"), make("span", { class: "since" })),
    show(cell, row) {
      state(cell, row.state);
      text(cell.children[1], ` ${span((picture.at - row.since_ms) / 1000)}`);
    },
  },
  { class: "n", ...figure("rooms") },
  { class: "n participants", show: (cell, row) => text(cell, known(row.check?.participants)) },
  { class: "n wider", ...figure("people") },
  { class: "n wider", ...figure("here") },
  perSecond("rate"),
  perSecond("errors"),
  { class: "roomy", show: (cell, row) => trend(cell, picture.trends[row.name] ?? [], `Rooms of ${row.name}`, picture.every) },
  {
    class: "actions",
    make(cell) {
      const line = () => cell.parentElement.data;
      cell.append(
        make("button", { type: "button", class: "weight", onclick: () => orders.shard(line(), "weight") }),
        ...[0, 1, 2].map((n) => make("button", { type: "button", onclick: () => orders.shard(line(), actions(line())[n]) })),
      );
    },
    show(cell, row) {
      const [weight, ...buttons] = cell.children;
      text(weight, `Weight ${row.weight / 100}`);
      weight.setAttribute("aria-label", `Weight ${row.weight / 100} of ${row.name}…`);
      actions(row).forEach((action, n) => {
        text(buttons[n], ACTIONS[action]);
        buttons[n].hidden = action === "evacuate" && row.state !== "draining";
        buttons[n].setAttribute("aria-label", `${ACTIONS[action]} ${row.name}…`);
      });
    },
  },
]);

const certificateRows = new Rows($("certificate-rows"), [
  {
    head: true,
    make: (cell) => cell.append(make("span"), make("span", { class: "why code" }), make("span", { class: "why error" })),
    show(cell, row) {
      text(cell.children[0], row.names.join(", ") || "No DNS names");
      text(cell.children[1], row.file);
      text(cell.children[2], row.error ?? "");
    },
  },
  {
    class: "n",
    make: (cell) => cell.append(make("span"), make("span", { class: "why" })),
    show(cell, row) {
      const left = expiry(row, picture.at);
      state(cell, left.text, left.severity);
      text(cell.children[1], row.expires_ms === null ? "" : new Date(row.expires_ms).toISOString().slice(0, 10));
    },
  },
]);

function showCertificates() {
  const rows = picture.certificates.map((certificate, key) => ({ key, ...certificate }));
  certificateRows.show(rows.sort((a, b) => a.expires_ms - b.expires_ms));
  $("certificates-card").hidden = rows.length === 0;
  text($("certificates-count"), count(rows.length, "certificate", "certificates"));
}

function showHealth() {
  const refused = picture.refused_reload;
  $("reload").hidden = !refused;
  if (!refused) return;
  text($("reload-age"), `${span((picture.at - refused.at_ms) / 1000)} ago`);
  text($("reload-error"), refused.error);
  text($("reload-advice"), refused.advice);
}

const memberRows = new Rows($("member-rows"), [
  {
    head: true,
    make: (cell) => cell.append(make("span"), make("span", { class: "why" })),
    show(cell, row) {
      text(cell.children[0], row.address);
      text(cell.children[1], `${row.own ? "this replica, " : ""}up ${span((picture.at - row.started_ms) / 1000)}`);
      cell.title = row.id;
    },
  },
  { show: (cell, row) => state(cell, row.state) },
  { class: "n", show: (cell, row) => text(cell, row.own ? "–" : row.link ? `${number(row.link.lag_ms)} ms` : "unreachable") },
  { class: "n", show: (cell, row) => text(cell, row.link ? bytes(row.link.waiting) : "–") },
]);

const bridgeRows = new Rows($("bridge-rows"), [
  {
    head: true,
    make: (cell) => cell.append(make("span"), make("span", { class: "why" })),
    show(cell, row) {
      text(cell.children[0], row.name);
      text(cell.children[1], row.address);
    },
  },
  ...["open", "asking", "resting"].map((name) => ({ class: "n", ...figure(name) })),
  ...["bytes_to_bridge", "bytes_to_clients"].map((name) => ({ class: "n wide", show: (cell, row) => text(cell, bytes(row[name])) })),
]);

const relayRows = new Rows($("relay-rows"), [
  {
    head: true,
    make: (cell) => cell.append(make("span"), make("span", { class: "why" }), make("span", { class: "why error" })),
    show(cell, row) {
      text(cell.children[0], row.name);
      text(cell.children[1], row.address);
      text(cell.children[2], row.error ?? "");
    },
  },
  ...["open", "opened", "failed"].map((name) => ({ class: "n", ...figure(name) })),
  ...["bytes_to_server", "bytes_to_clients"].map((name) => ({ class: "n wide", show: (cell, row) => text(cell, bytes(row[name])) })),
]);

function showRelays(relays) {
  $("relays-card").hidden = relays.length === 0;
  relayRows.show(relays.map((relay, key) => ({ key, ...relay })));
  text($("relays-count"), count(sum(relays, "open"), "connection", "connections"));
}

/** A process without shards shows nothing of shards and rooms. */
function showMedia(media) {
  $("media-card").hidden = !media;
  for (const part of document.querySelectorAll(".skip, #figures, .shards, .rooms, .members")) part.hidden = !picture.own.expects_shards;
  if (!media) return;
  bridgeRows.show(media.bridges.map((bridge) => ({ key: bridge.name, ...bridge })));
  const flows = sum(media.bridges, "open") + sum(media.bridges, "asking");
  text($("media-count"), `UDP ${media.listen}, ${count(media.bridges.length, "bridge", "bridges")}, ${number(flows)} of ${number(media.max_flows)} flows`);
  const dropped = Object.entries(media.dropped).filter(([, n]) => n > 0);
  text($("media-dropped"), `Packets dropped: ${dropped.map(([reason, n]) => `${number(n)} ${reason}`).join(", ") || "none"}`);
}

function bytes(n) {
  if (n < 1024) return `${n} B`;
  if (n >= 1024 ** 3) return `${(n / 1024 ** 3).toFixed(1)} GiB`;
  return n < 1024 * 1024 ? `${(n / 1024).toFixed(0)} KiB` : `${(n / 1024 / 1024).toFixed(1)} MiB`;
}

function take(message) {
  picture.at = message.at;
  if (message.full) {
    picture.shards.clear();
    picture.trends = message.trends;
    picture.every = message.every_s;
  }
  for (const shard of message.shards ?? []) picture.shards.set(shard.name, { key: shard.name, ...shard });
  for (const name of message.gone ?? []) {
    picture.shards.delete(name);
    delete picture.trends[name];
  }
  for (const [name, value] of Object.entries(message.sample ?? {})) {
    const values = (picture.trends[name] ??= []);
    values.push(value);
    if (values.length > message.samples) values.shift();
  }
  if (message.members) picture.members = message.members.map((member) => ({ key: member.id, ...member }));
  if ("media" in message) picture.media = message.media;
  if (message.relays) picture.relays = message.relays;
  if (message.certificates) picture.certificates = message.certificates;
  if ("refused_reload" in message) picture.refused_reload = message.refused_reload;
  if (message.verdict) showVerdict(message.verdict);
  if (message.verdict) showSurvival(message.verdict.survival);
  if (message.own) picture.own = message.own;
  if (message.full) log.reset(message.events ?? []);
  else log.add(message.events ?? []);
  show();
  if (message.full) rooms.start();
}

const sum = (list, field) => list.reduce((total, row) => total + row[field], 0);
const worst = { down: 0, draining: 1, ready: 2 };

function show() {
  for (const id of ["left", "right"]) $(id).hidden = false;
  showMedia(picture.media);
  showRelays(picture.relays);
  const { own } = picture;
  const shards = [...picture.shards.values()];
  const sorted = shards.sort((a, b) => worst[a.state] - worst[b.state] || a.name.localeCompare(b.name, "en", { numeric: true }));
  shardRows.show(sorted);
  showChecks(sorted);
  memberRows.show(picture.members);
  rooms.shards(sorted.map((shard) => shard.name));

  showHealth();
  showCertificates();
  $("names-off").hidden = own.room_names;
  $("participants-partial").hidden = !hasPeers(picture);
  text($("who"), `${own.version}, up ${span((picture.at - own.started_ms) / 1000)}`);

  const of = (word) => shards.filter((shard) => shard.state === word).length;
  text($("f-shards"), `${of("ready")} of ${shards.length}`);
  const others = [[of("draining"), "draining"], [of("down"), "down"]].filter(([n]) => n > 0);
  text($("f-shards-note"), others.length ? others.map(([n, word]) => `${n} ${word}`).join(", ") : shards.length ? "all ready" : "none discovered");
  text($("shards-count"), count(shards.length, "shard", "shards"));
  rooms.tile.setStreamed(sum(shards, "rooms"));
  text($("f-rooms-note"), `limit ${number(own.max_rooms)}`);
  const people = sum(shards, "people");
  text($("f-people"), known(own.participants));
  text($("f-people-note"), count(people, "tunnel", "tunnels") + (picture.members.length > 1 ? `, ${number(sum(shards, "here"))} on this replica` : ""));
  text($("f-rate"), number(Math.round(sum(shards, "rate"))));
  const errors = sum(shards, "errors");
  text($("f-rate-note"), (errors ? `${errors.toFixed(1)} errors per second` : "no errors") + (hasPeers(picture) ? ", on this replica" : ""));
  const ready = picture.members.filter((member) => member.state === "ready").length;
  text($("f-members"), picture.members.length ? `${ready} of ${picture.members.length + picture.own.missing_replicas}` : "1");
  const lag = Math.max(0, ...picture.members.map((member) => member.link?.lag_ms ?? 0));
  const lost = picture.members.filter((member) => !member.own && !member.link).length + picture.own.missing_replicas;
  text($("f-members-note"), !picture.members.length ? "standalone" : lost ? `${number(lost)} unreachable` : lag ? `lag up to ${number(lag)} ms` : "no lag");
  text($("members-count"), picture.members.length ? count(picture.members.length, "replica", "replicas") : "");
  $("alone").hidden = picture.members.length > 0;
  $("member-rows").parentElement.hidden = picture.members.length === 0;
}

theme($("theme"));
const showLink = link($("main"), $("live"), $("lost"));
listen("v1/stream", take, (isUp, seconds) => {
  showLink(isUp, seconds);
  orders.setConnected(isUp);
});
