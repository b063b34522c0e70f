// Shows the findings, and the validity of certificates, on a status page.
import { count, fill, make, visible } from "./common.js";

/**
 * @typedef {object} Validity
 * @property {"good" | "warn" | "bad"} severity
 * @property {string} text
 */

/**
 * @typedef {object} Certificate
 * @property {number | null} expires_ms Expiry time in Unix milliseconds, or null if there is no usable certificate yet.
 * @property {number | null} expiring_ms Time from which the expiry causes a warning.
 * @property {string | null} error Status text if the last attempt to replace the certificate failed.
 */

/**
 * @typedef {object} Verdict The response of `GET /v1/status`.
 * @property {string | null} severity
 * @property {string} summary
 * @property {Finding[]} findings
 * @property {Finding[]} [notes] Failed attempts to join that are too few for a finding.
 */

/**
 * @typedef {object} Finding
 * @property {string} severity
 * @property {boolean} pending
 * @property {string[]} subjects
 * @property {string} cause
 * @property {string} cure
 * @property {string} [link] The URL of the explanation.
 * @property {string[]} [replicas] The replicas that report it, unless all of them do.
 */

/** @type {Record<string, string>} */
const STYLES = { critical: "bad", warning: "warn", info: "info", note: "info" };
const MAX_SUBJECTS = 5;
const DAY_MS = 86_400_000;

/**
 * Describes the remaining validity of a certificate, for example "in 4 days".
 * @param {Certificate} certificate
 * @param {number} nowMs
 * @returns {Validity}
 */
export function expiry({ expires_ms: expiresMs, expiring_ms: expiringMs }, nowMs) {
  if (expiresMs === null) return { severity: "bad", text: "not available" };
  if (expiresMs <= nowMs) return { severity: "bad", text: "expired" };
  const days = Math.floor((expiresMs - nowMs) / DAY_MS);
  return { severity: nowMs > (expiringMs ?? expiresMs) ? "warn" : "good", text: days === 0 ? "within a day" : `in ${count(days, "day", "days")}` };
}

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(string | Node)} children
 * @returns {HTMLElement}
 */
function element(tag, className, ...children) {
  return make(tag, { class: className }, ...children);
}

/**
 * Shows the summary in the page's header and title, and lists the findings.
 * @param {Verdict} verdict
 * @returns {void}
 */
export function showVerdict({ severity, summary, findings, notes = [] }) {
  const style = summary === "Healthy" ? "good" : STYLES[severity ?? "info"];
  const name = document.querySelector("h1")?.textContent ?? "";
  document.title = style === "bad" || style === "warn" ? `${visible(summary)} · ${name}` : name;
  document.querySelector(".top")?.setAttribute("data-severity", style);

  // A screen reader announces every change of the header.
  fill(document.getElementById("health"), element("span", `state ${style}`, summary));

  const listed = [...findings, ...notes.map((note) => ({ ...note, severity: "note" }))];
  const items = listed.map(({ severity, pending, subjects, cause, cure, link, replicas = [] }) => {
    const more = subjects.length > MAX_SUBJECTS ? ` and ${subjects.length - MAX_SUBJECTS} more` : "";
    const names = subjects.slice(0, MAX_SUBJECTS).flatMap((subject) => [", ", make("bdi", {}, subject)]);
    const about = names.length > 0 ? [...names.slice(1), `${more}: `] : [];
    const label = element("span", `state ${STYLES[severity]}`, pending ? "pending" : severity);
    const advice = element("div", "soft", cure, replicas.length > 0 ? ` Reported by ${replicas.join(", ")}.` : "");
    if (link?.startsWith("https://")) advice.append(" ", Object.assign(element("a", "", "Explanation"), { href: link }));

    return element("li", "", label, element("div", "", element("b", "", ...about), cause, advice));
  });

  const list = document.getElementById("findings");
  list?.toggleAttribute("hidden", items.length === 0);
  if (list) fill(list, ...items);
}
