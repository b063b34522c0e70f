// The controller's status page: pictures as they come, shown.
import { $, Log, Rows, count, known, link, listen, make, number, span, state, text, theme, trend } from "./common.js";
import { showVerdict } from "./health.js";

const log = new Log($("log"), $("aloud"));
let picture = null;
let trends = { every_s: 60, load: {}, wanted: {} };
let at = 0;

// The words of phases and states, as the style sheet knows them.
const KINDS = {
  ready: "ready", active: "ready", spare: "ready", recording: "ready",
  draining: "draining", drained: "draining", stopping: "draining", silent: "draining", paused: "draining", progressing: "joining",
  degraded: "down", invalid: "down",
};
const kind = (word) => KINDS[word] ?? "unknown";

/** A name, and beneath it what is to be said about it. */
const named = (say) => ({
  head: true,
  make: (cell) => cell.append(make("span"), make("span", { class: "why" })),
  show(cell, row) {
    const why = say(row) ?? "";
    text(cell.children[0], row.key);
    text(cell.children[1], why);
    cell.children[1].hidden = why === "";
  },
});
const figure = (name, hidden = "") => ({ class: `n ${hidden}`, show: (cell, row) => text(cell, number(row[name])) });
/** A figure with the line of its last hours before it. */
const course = (name, what, past, hidden = "") => ({
  class: `n ${hidden}`,
  make: (cell) => cell.append(make("span", { class: "course wide" }), make("span", { class: "now" })),
  show(cell, row) {
    const values = [...(past(row.key) ?? []), row[name]];
    trend(cell.children[0], values.some(Boolean) ? values : [], `${what} of ${row.key}`, trends.every_s);
    text(cell.children[1], number(row[name]));
  },
});
const load = (place) => (key) => trends.load[key]?.map((figures) => figures[place]);
const word = (name) => ({ show: (cell, row) => state(cell, row[name] === "silent" ? "not reporting" : row[name], kind(row[name])) });
const heard = (hidden) => ({ class: `n ${hidden}`, show: (cell, row) => text(cell, row.heard_ms ? `${span((at - row.heard_ms) / 1000)} ago` : "–") });

const REASONS = {
  ScaleDown: "scaling down", Outdated: "outdated template", ReplacedInPlace: "being replaced in place",
  NodeCordoned: "node is cordoned", Asked: "requested by an operator", NotReady: "not ready for too long", StoppedByHand: "shut down manually",
};
const reason = (row) => [row.why && (REASONS[row.why] ?? row.why), row.protected && "protected from scaling down"].filter(Boolean).join("; ");

const shardRows = new Rows($("shard-rows"), [
  named((row) => row.why),
  word("phase"),
  course("people", "Participants", load(0)),
  course("conferences", "Conferences", load(1), "wide"),
  course("calls", "Phone calls", load(2), "wide"),
  figure("rooms", "wider"),
  figure("tunnels", "wider"),
  { class: "n wide", show: (cell, row) => text(cell, row.drain_deadline_ms ? `in ${span((row.drain_deadline_ms - at) / 1000)}` : "–") },
]);
const groupRows = new Rows($("group-rows"), [
  named((row) => [row.kind === "shard" ? `shards: ${row.why}` : row.why, row.limited && `scaling limited: ${row.limited}`].filter(Boolean).join("; ")),
  course("desired", "Desired count", (key) => trends.wanted[key]),
  figure("count"),
  figure("ready", "wide"),
  figure("draining", "wide"),
  { class: "n", show: (cell, row) => text(cell, row.stress ?? "–") },
  { class: "wide", show: (cell, row) => text(cell, row.period ?? "–") },
]);
const bridgeRows = new Rows($("bridge-rows"), [
  named(reason),
  word("state"),
  {
    make: (cell) => cell.append(make("span", { class: "meter", "aria-hidden": "true" }, make("span")), make("span")),
    show(cell, row) {
      const hasStress = row.stress !== null;
      cell.children[0].hidden = !hasStress;
      cell.children[0].firstElementChild.style.width = `${Math.min(100, 100 * (row.stress ?? 0))}%`;
      cell.children[0].className = `meter ${row.stress >= 0.9 ? "bad" : row.stress >= 0.7 ? "warn" : ""}`;
      text(cell.children[1], hasStress ? row.stress.toFixed(2) : "–");
    },
  },
  figure("endpoints"),
  figure("conferences", "wide"),
  heard("wide"),
]);
const recorderRows = new Rows($("recorder-rows"), [named(reason), word("state"), heard("")]);

function take(message) {
  at = message.at;
  if (message.picture) picture = message.picture;
  if (message.trends) trends = message.trends;
  if (message.full) log.reset(message.events ?? []);
  else log.add(message.events ?? []);
  if (picture) show();
}

function sum(list, field) {
  const values = list.map((row) => row[field]).filter((value) => value !== null);
  return { total: values.reduce((all, value) => all + value, 0), unknown: list.length - values.length };
}

function show() {
  const { shards, groups, instances } = picture;
  text($("leads"), picture.leads);
  $("waits").hidden = picture.waits === null;
  text($("waits"), picture.waits ?? "");
  for (const id of ["figures", "left", "right"]) $(id).hidden = picture.waits !== null;
  const bridges = instances.filter((row) => row.kind === "bridge" || row.kind === "gateway");
  const recorders = instances.filter((row) => row.kind.endsWith("recorder"));
  shardRows.show(shards.map((row) => ({ ...row, state: row.phase })));
  groupRows.show(groups);
  bridgeRows.show(bridges);
  recorderRows.show(recorders);
  $("no-shards").hidden = shards.length > 0;

  const of = (list, ...words) => list.filter((row) => words.includes(row.phase ?? row.state)).length;
  text($("f-shards"), `${of(shards, "ready")} of ${shards.length}`);
  const waiting = shards.filter((row) => row.why).length;
  text($("f-shards-note"), waiting ? `${number(waiting)} with pending steps` : "no pending steps");
  text($("shards-count"), count(shards.length, "shard", "shards"));
  const conferences = sum(shards, "conferences");
  text($("f-conferences"), known(conferences.total, conferences.unknown === 0));
  text($("f-conferences-note"), conferences.unknown ? `no data from ${count(conferences.unknown, "shard", "shards")}` : "reported by Jicofo");
  const jvbs = bridges.filter((row) => row.kind === "bridge");
  text($("f-bridges"), `${of(jvbs, "active")} of ${jvbs.length}`);
  text($("f-bridges-note"), of(jvbs, "draining", "stopping") ? `${of(jvbs, "draining", "stopping")} draining` : "none draining");
  const stress = jvbs.filter((row) => row.state === "active" && row.stress !== null).map((row) => row.stress);
  text($("f-stress"), stress.length ? (stress.reduce((a, b) => a + b, 0) / stress.length).toFixed(2) : "–");
  text($("f-stress-note"), stress.length ? `highest ${Math.max(...stress).toFixed(2)}` : "no reports");
  text($("f-recorders"), number(of(recorders, "recording")));
  text($("f-recorders-note"), `${count(of(recorders, "spare"), "spare", "spares")}, ${count(recorders.length, "recorder", "recorders")} in total`);
  text($("bridges-count"), count(bridges.length, "instance", "instances") + (picture.more ? `, ${number(picture.more)} more not shown` : ""));
  text($("recorders-count"), count(recorders.length, "recorder", "recorders"));
  if (picture.machines) showMachines(picture.machines, groups);
}

/** Replaces the parts about shards, because a process that manages virtual machines has none. */
function showMachines(machines, groups) {
  $("shards-card").hidden = true;
  $("skip").href = "#groups";
  text($("skip"), "Skip to the groups");
  text($("f-shards-title"), "Machines");
  text($("f-shards"), number(machines.existing));
  text($("f-shards-note"), `in ${count(groups.length, "group", "groups")}, limit ${number(machines.limit)}`);
  text($("f-conferences"), number(machines.conferences));
  text($("f-conferences-note"), "sum over all bridges");
  $("problems").hidden = machines.problems.length === 0;
  text($("problems"), machines.problems.join(" · "));

  const problems = machines.problems.length;
  const short = groups.filter((group) => group.ready < group.desired).length;
  const causes = [problems && count(problems, "problem", "problems"), short && `${count(short, "group", "groups")} below the desired count`];
  showVerdict({ severity: problems ? "critical" : short ? "warning" : null, summary: causes.filter(Boolean).join(", ") || "No problem found", findings: [] });
}

theme($("theme"));
listen("v1/stream", take, link($("main"), $("live"), $("lost")));
