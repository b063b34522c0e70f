// What both status pages share. No library and no build step: the files are served as they are.

export const $ = (id) => document.getElementById(id);

const plain = new Intl.NumberFormat("en");
export const number = (n) => (n === null || n === undefined ? "–" : plain.format(n));
export const count = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

/** Seconds in the two units that matter. */
export function span(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  const s = Math.max(0, Math.floor(seconds));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${String(Math.floor((s % 3600) / 60)).padStart(2, "0")} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`;
}

/** The time of day by the reader's clock. */
export const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

/** Writes only what differs: a screen reader is not told the same thing twice, and nothing is laid out for nothing. */
export function text(node, value) {
  const now = String(value);
  if (node.textContent !== now) node.textContent = now;
}

export function make(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (value !== null && value !== undefined && value !== false) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children);
  return node;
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
    if (focused?.isConnected && document.activeElement !== focused) focused.focus({ preventScroll: true });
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
  constructor(list, aloud, most = 100) {
    Object.assign(this, { list, aloud, most, last: 0 });
  }

  clear() {
    this.list.replaceChildren();
    this.last = 0;
  }

  add(events, quiet) {
    for (const event of events) {
      if (event.id <= this.last) continue;
      this.last = event.id;
      const when = make("time", { datetime: new Date(event.at_ms).toISOString() }, clock(event.at_ms));
      const mark = make("span", { class: `state ${event.weight}` }, make("span", { class: "out-of-sight" }, `${{ good: "OK", warn: "Warning", bad: "Error" }[event.weight] ?? "Info"}:`));
      this.list.prepend(make("li", {}, when, mark, make("span", { class: "what" }, event.text)));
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
  return (up, seconds) => {
    main.classList.toggle("lost", !up);
    mark.classList.toggle("lost", !up);
    text(mark, up ? "live" : "disconnected");
    notice.hidden = up;
    if (!up) text(notice, `No update received for ${span(seconds)}, so this page may be out of date. Reconnecting…`);
  };
}
