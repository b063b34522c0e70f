// What both status pages share. No library and no build step: the files are served as they are.

export const $ = (id) => document.getElementById(id);

const plain = new Intl.NumberFormat("en");
export const number = (n) => (n === null || n === undefined ? "–" : plain.format(n));
export const count = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

/** Formats a count that may be unknown, or only a lower bound. An unknown count never reads as 0. */
export function known(n, isComplete = true) {
  if (n === null || n === undefined || (n === 0 && !isComplete)) return "unknown";
  return isComplete ? number(n) : `at least ${number(n)}`;
}

/**
 * Percent-encodes control characters other than tabs and line feeds, and those that change the direction of text. All
 * text passes through this function on its way into the page, because clients and shards choose some of it.
 */
export const visible = (value) => String(value).replace(/(?![\t\n])[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, encodeURIComponent);

/** Returns a room's name on one line, or the beginning of its key. */
export const roomLabel = ({ name, key }) => visible(name ?? key.slice(0, 8)).replace(/[\t\n]/g, encodeURIComponent);

/** Seconds in the two units that matter. */
export function span(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  const s = Math.max(0, Math.floor(seconds));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${String(Math.floor((s % 3600) / 60)).padStart(2, "0")} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`;
}

const utc = new Intl.DateTimeFormat("en-GB", { timeZone: "UTC", day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" });

/** Creates a `time` element. It uses UTC, as the findings and the logs do. */
export const time = (ms) => make("time", { datetime: new Date(ms).toISOString() }, utc.format(ms));

/** Writes only what differs: a screen reader is not told the same thing twice, and nothing is laid out for nothing. */
export function text(node, value) {
  const now = visible(value);
  if (node.textContent !== now) node.textContent = now;
}

export function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (value !== null && value !== undefined && value !== false) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children.map((child) => (typeof child === "string" ? visible(child) : child)));
  return node;
}

/** Replaces a node's children if their text differs. A focused link passes the focus to its successor. */
export function fill(node, ...children) {
  const next = make("div", {}, ...children);
  if (node.textContent === next.textContent) return;
  const focused = [...node.querySelectorAll("a")].indexOf(document.activeElement);
  node.replaceChildren(...next.childNodes);
  node.querySelectorAll("a")[focused]?.focus({ preventScroll: true });
}

/** Enables or disables a button. The attribute `disabled` would take the focus away, so handlers ask `isEnabled`. */
export const enable = (button, isOn) => button.setAttribute("aria-disabled", !isOn);
export const isEnabled = (button) => button.getAttribute("aria-disabled") !== "true";

const REQUEST_TIMEOUT = 30_000;

/**
 * Sends a request to the admin API, and returns its JSON. It throws an error for the reader, which has a `status` if
 * the API itself refused the request.
 */
export async function request(path, options = {}) {
  // `fetch` rejects a relative URL if the page's own contains a password.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, { ...options, signal: AbortSignal.timeout(REQUEST_TIMEOUT) }).catch(() => null);
  if (!response) throw new Error("The proxy is not responding");

  const body = await response.json().catch(() => null);
  if (response.ok && body) return body;
  if (body?.error) throw Object.assign(new Error(body.error), { status: response.status });
  throw new Error(`The response, with status ${response.status}, is incomplete or not from the proxy`);
}

/** Returns the focus to an element, or to `fallback` if the element is no longer shown. */
export function refocus(element, fallback) {
  (element.checkVisibility() ? element : fallback).focus({ preventScroll: true });
}

/** A table's rows by key. A column has `make(cell, row)`, once, and `show(cell, row)`, whenever the row is shown. */
export class Rows {
  constructor(body, columns) {
    this.body = body;
    this.columns = columns;
    this.rows = new Map();
  }

  show(list) {
    // A line that is moved loses the focus.
    const focused = this.body.contains(document.activeElement) ? document.activeElement : null;
    const seen = new Set();
    let before = null;
    for (const row of list) {
      seen.add(row.key);
      let line = this.rows.get(row.key);
      if (!line) {
        line = document.createElement("tr");
        for (const column of this.columns) {
          const cell = make(column.head ? "th" : "td", { class: column.class, scope: column.head ? "row" : null });
          column.make?.(cell, row);
          line.append(cell);
        }
        this.rows.set(row.key, line);
      }
      line.data = row;
      const place = before ? before.nextSibling : this.body.firstChild;
      if (place !== line) this.body.insertBefore(line, place);
      before = line;
      this.columns.forEach((column, n) => column.show?.(line.children[n], row));
      if (line.dataset.state && line.dataset.state !== row.state) {
        line.classList.remove("changed");
        // Read, so that the animation starts anew.
        void line.offsetWidth;
        line.classList.add("changed");
      }
      if (row.state) line.dataset.state = row.state;
    }
    for (const [key, line] of this.rows) {
      if (!seen.has(key)) {
        line.remove();
        this.rows.delete(key);
      }
    }
    if (focused && document.activeElement !== focused) refocus(focused, this.body.closest(".scroll"));
  }
}

/** A state's word in its colour and shape. */
export function state(cell, word, kind = word) {
  let mark = cell.firstElementChild;
  if (!mark) {
    mark = make("span");
    cell.append(mark);
  }
  const wanted = `state ${kind}`;
  if (mark.className !== wanted) mark.className = wanted;
  text(mark, word);
}

/** A line of the last values, as wide as the time it covers, with the last one marked. */
export function trend(cell, values, what, every) {
  const [width, height] = [120, 22];
  const known = values.filter((value) => value !== null);
  const drawn = values.join();
  if (cell.drawn === drawn) return;
  cell.drawn = drawn;
  cell.replaceChildren();
  if (known.length < 2) return;
  const [least, most] = [Math.min(...known), Math.max(...known)];
  const scale = most - least || 1;
  const x = (n) => (n / (values.length - 1)) * width;
  const y = (value) => (most === least && most !== 0 ? height / 2 : height - 2 - ((value - least) / scale) * (height - 4));
  const points = values.map((value, n) => (value === null ? null : `${x(n).toFixed(1)},${y(value).toFixed(1)}`));
  const line = points.filter((point) => point !== null);
  const start = points.findIndex((point) => point !== null);
  const ns = "http://www.w3.org/2000/svg";
  const svg = document.createElementNS(ns, "svg");
  svg.setAttribute("class", "trend");
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("role", "img");
  const last = known.at(-1);
  const words = `${what} in the last ${span((values.length - start - 1) * every)}: ${number(least)} to ${number(most)}, now ${number(last)}`;
  svg.setAttribute("aria-label", words);
  const title = document.createElementNS(ns, "title");
  title.textContent = words;
  const under = document.createElementNS(ns, "path");
  under.setAttribute("class", "under");
  under.setAttribute("d", `M${x(start).toFixed(1)},${height} L${line.join(" ")} L${width},${height} Z`);
  const path = document.createElementNS(ns, "path");
  path.setAttribute("d", `M${line.join(" ")}`);
  svg.append(title, under, path);
  cell.append(svg);
}

/** Events as they come, the latest first; those that come while one looks are said aloud. */
export class Log {
  /** `render` returns the nodes and strings that show an event's text. */
  constructor(list, aloud, render = (event) => [event.text]) {
    Object.assign(this, { list, aloud, render, most: 100, last: null });
  }

  /** Shows exactly these events. The list stays untouched, and keeps the focus, if it already ends with the last one. */
  reset(events) {
    if (JSON.stringify(events.at(-1)) === JSON.stringify(this.last)) return;
    this.list.replaceChildren();
    this.last = null;
    this.add(events, true);
  }

  add(events, quiet) {
    for (const event of events) {
      if (event.id <= this.last?.id) continue;
      this.last = event;
      const mark = make("span", { class: `state ${event.weight}` }, make("span", { class: "out-of-sight" }, `${{ good: "OK", warn: "Warning", bad: "Error" }[event.weight] ?? "Info"}:`));
      const item = make("li", { "data-at": event.at_ms }, time(event.at_ms), mark, make("span", { class: "what" }, ...this.render(event)));
      // A move can arrive after later events.
      this.list.insertBefore(item, [...this.list.children].find((other) => Number(other.dataset.at) <= event.at_ms) ?? null);
    }
    while (this.list.childElementCount > this.most) this.list.lastElementChild.remove();
    if (!quiet && events.length) text(this.aloud, events.slice(-3).map((event) => event.text).join(". "));
  }
}

/** Listens to a stream of server-sent events as long as the page is looked at. Silence counts as loss. */
export function listen(url, onMessage, onLink) {
  const SILENCE = 5000;
  const RETRY = 3000;
  let source = null;
  let heard = Date.now();
  let since = 0;
  const close = () => {
    source?.close();
    source = null;
  };
  const open = () => {
    close();
    since = Date.now();
    source = new EventSource(url);
    source.onmessage = (event) => {
      heard = Date.now();
      onLink(true, 0);
      onMessage(JSON.parse(event.data));
    };
  };
  setInterval(() => {
    if (document.hidden) return;
    const now = Date.now();
    if (now - heard > SILENCE) onLink(false, Math.round((now - heard) / 1000));
    const closed = !source || source.readyState === EventSource.CLOSED;
    if ((closed && now - since > RETRY) || now - Math.max(heard, since) > 3 * SILENCE) open();
  }, 1000);
  document.addEventListener("visibilitychange", () => (document.hidden ? close() : open()));
  open();
}

/** Light, dark, or as the system has it. */
export function theme(button) {
  const order = ["auto", "light", "dark"];
  const show = (name) => {
    if (name === "auto") delete document.documentElement.dataset.theme;
    else document.documentElement.dataset.theme = name;
    text(button.lastElementChild, name);
  };
  let now = order.includes(localStorage.getItem("roompin-theme")) ? localStorage.getItem("roompin-theme") : "auto";
  show(now);
  button.addEventListener("click", () => {
    now = order[(order.indexOf(now) + 1) % order.length];
    localStorage.setItem("roompin-theme", now);
    show(now);
  });
}

/** Shows whether what the page says is fresh. */
export function link(main, mark, notice) {
  const LOST = "Disconnected · ";
  return (up, seconds) => {
    if (up === document.title.startsWith(LOST)) document.title = up ? document.title.slice(LOST.length) : LOST + document.title;
    main.classList.toggle("lost", !up);
    mark.classList.toggle("lost", !up);
    text(mark, up ? "live" : "disconnected");
    notice.hidden = up;
    if (!up) text(notice, `No update received for ${span(seconds)}, so this page is out of date. Reconnecting…`);
  };
}
