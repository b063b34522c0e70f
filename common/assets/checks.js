// Shows each shard's check results and the steps of joining, and whether a meeting would survive the loss of its shard.
import { $, Rows, count, make, number, state, text } from "./common.js";

/** @typedef {"ok" | "failing" | "untried" | null} Outcome */

/**
 * @typedef {object} Step A step of joining. The counts cover the last five to ten minutes on this replica.
 * @property {string} step
 * @property {Outcome} state
 * @property {number} attempts
 * @property {number} failures
 */

/**
 * @typedef {object} Check A shard's results. Null means "not checked".
 * @property {boolean | null} websocket
 * @property {boolean | null} jicofo
 * @property {number | null} bridges
 * @property {string | null} login
 * @property {Outcome} media
 * @property {boolean | null} module Whether the shard module is connected.
 * @property {string | null} [jitsi] The build number of the web application.
 * @property {boolean | null} [jitsi_supported] Whether that release is recent enough for the silent rejoin.
 * @property {Step[]} joining
 */

/**
 * @typedef {object} Result
 * @property {string} label
 * @property {"good" | "warn" | "bad" | "untried" | "unknown" | "plain"} style CSS class, which selects shape and colour.
 */

/** @typedef {{key: string, check: Check}} Row */

/** @type {Result} */
const NOT_CHECKED = { label: "not checked", style: "unknown" };

/** @type {Record<string, Result>} */
const OUTCOMES = {
  ok: { label: "OK", style: "good" },
  failing: { label: "failing", style: "bad" },
  untried: { label: "unconfirmed", style: "untried" },
};

/** @type {Record<string, string>} */
const STEP_NAMES = { tls: "TLS", page: "Page", websocket: "WebSocket", login: "Login", conference: "Conference", media: "Media" };

/** Steps that only some sites can check. They are omitted unless a shard has a result. */
const OPTIONAL_STEPS = ["tls", "media"];

/**
 * The result columns by heading, in the order of proxy.html.
 * @type {Record<string, (check: Check) => Result>}
 */
const COLUMNS = {
  WebSocket: ({ websocket }) => flagResult(websocket, OUTCOMES.ok, OUTCOMES.failing),
  Jicofo: ({ jicofo }) => flagResult(jicofo, OUTCOMES.ok, OUTCOMES.failing),
  Bridges: ({ bridges }) => (bridges === null ? NOT_CHECKED : { label: number(bridges), style: bridges > 0 ? "good" : "bad" }),
  // The login method has no mark, because it does not show whether logins succeed.
  Login: ({ login }) => (login === null ? NOT_CHECKED : { label: login, style: "plain" }),
  Media: ({ media }) => outcomeResult(media),
  Module: ({ module }) => flagResult(module, { label: "connected", style: "good" }, { label: "not connected", style: "warn" }),
  Jitsi({ jitsi, jitsi_supported: isSupported }) {
    if (!jitsi) return NOT_CHECKED;
    if (isSupported === false) return { label: `${jitsi} (too old to rejoin)`, style: "warn" };
    return { label: isSupported ? `${jitsi} (supported)` : jitsi, style: "plain" };
  },
};

/**
 * @param {boolean | null} flag
 * @param {Result} ifTrue
 * @param {Result} ifFalse
 * @returns {Result}
 */
function flagResult(flag, ifTrue, ifFalse) {
  if (flag === null) return NOT_CHECKED;
  return flag ? ifTrue : ifFalse;
}

/**
 * @param {Outcome} outcome
 * @returns {Result}
 */
function outcomeResult(outcome) {
  return OUTCOMES[outcome ?? ""] ?? NOT_CHECKED;
}

/**
 * Returns whether any of a shard's results or steps has the given style.
 * @param {Row} row
 * @param {Result["style"]} style
 * @returns {boolean}
 */
function hasResult({ check }, style) {
  const columns = Object.values(COLUMNS).map((result) => result(check));
  const steps = check.joining.map((step) => outcomeResult(step.state));
  return [...columns, ...steps].some((result) => result.style === style);
}

/**
 * Returns the sort rank of a shard: failures first, then warnings.
 * @param {Row} row
 * @returns {number}
 */
function rank(row) {
  if (hasResult(row, "bad")) return 0;
  return hasResult(row, "warn") ? 1 : 2;
}

/**
 * Creates the list item for a step: a mark, a name and counts, and one sentence that replaces them for screen readers.
 * @returns {HTMLElement}
 */
function createStep() {
  const visible = ["state", "name", "tally"].map((name) => make("span", { class: name, "aria-hidden": "true" }));
  return make("li", {}, ...visible, make("span", { class: "out-of-sight" }));
}

/**
 * Updates a step in place, so that a screen reader keeps its position when the counts change.
 * @param {Element} item
 * @param {Step} step
 * @returns {void}
 */
function showStep(item, { step, state: outcome, attempts, failures }) {
  const { label, style } = outcomeResult(outcome);
  const name = STEP_NAMES[step] ?? step;
  const counts = attempts > 0 ? `, ${number(failures)} of ${count(attempts, "attempt", "attempts")} failed` : "";
  const description = `${name}: ${label}${counts}`;
  if (item.getAttribute("title") === description) return;

  const [mark, caption, tally, sentence] = item.children;
  item.setAttribute("title", description);
  mark.className = `state ${style}`;
  text(caption, name);
  text(tally, failures > 0 ? `${number(failures)} of ${number(attempts)} failed` : "");
  text(sentence, description);
}

/** @type {{head?: boolean, class?: string, make?: (cell: HTMLElement) => void, show: (cell: HTMLElement, row: Row) => void}[]} */
const cells = [{ head: true, show: (cell, row) => text(cell, row.key) }];
for (const [heading, result] of Object.entries(COLUMNS)) {
  cells.push({
    // A narrow screen shows the heading in each cell.
    make: (cell) => cell.setAttribute("data-heading", heading),
    show(cell, row) {
      const { label, style } = result(row.check);
      state(cell, label, style);
    },
  });
}
cells.push({
  make: (cell) => cell.append(make("ol", { class: "steps" })),
  show(cell, row) {
    const [list] = cell.children;
    row.check.joining.forEach((step, n) => showStep(list.children[n] ?? list.appendChild(createStep()), step));
    while (list.children.length > row.check.joining.length) list.lastChild?.remove();
  },
});
const table = new Rows($("check-rows"), cells);

/**
 * Lists the shards' results. An older process sends none, and the table is then hidden.
 * @param {{name: string, check?: Check}[]} shards
 * @returns {void}
 */
export function showChecks(shards) {
  const checked = new Set(shards.flatMap(({ check }) => check?.joining ?? []).map((it) => it.state && it.step));
  /** @param {Step} step */
  const isShown = ({ step }) => checked.has(step) || !OPTIONAL_STEPS.includes(step);
  const rows = shards.flatMap(({ name, check }) => (check ? [{ key: name, check: { ...check, joining: check.joining.filter(isShown) } }] : []));
  table.show(rows.sort((a, b) => rank(a) - rank(b)));
  $("checks-card")?.toggleAttribute("hidden", rows.length === 0);

  const failing = rows.filter((row) => hasResult(row, "bad")).length;
  text($("checks-count"), count(rows.length, "shard", "shards") + (failing > 0 ? `, ${number(failing)} with failures` : ""));
}

/**
 * Shows whether a meeting would survive the loss of its shard. A process without shards sends no result.
 * @param {{survives: boolean | null, set_up?: boolean, text: string, prediction?: {lines: string[]} | null} | null | undefined} survival
 * @returns {void}
 */
export function showSurvival(survival) {
  $("survival")?.toggleAttribute("hidden", !survival);
  if (!survival) return;

  const style = survival.survives ? "good" : "warn";
  // A site that has not set up the silent rejoin has nothing to be warned of.
  const isPlain = survival.set_up === false;
  state($("survival-result"), survival.text, isPlain || survival.survives === null ? "unknown" : style);
  text($("prediction"), isPlain ? "" : (survival.prediction?.lines.join("\n") ?? ""));
}
