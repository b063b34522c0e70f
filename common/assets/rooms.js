// Rooms: one page at a time is asked for, and asked for again as long as it is looked at.
import { $, Rows, count, make, number, span, text } from "./common.js";
import { RoomsTile, participants } from "./counts.js";

const PAGE = 10;
const AGAIN = 5000;

export class Rooms {
  constructor(picture, orders) {
    Object.assign(this, { picture, orders, places: [null], running: false, turn: 0 });
    this.tile = new RoomsTile(() => this.refresh());
    const line = (cell) => cell.parentElement.data;
    const column = (name, label) => ({
      make: (cell) => cell.append(make("button", { type: "button", onclick: () => orders.room(line(cell), name) }, label)),
    });
    this.rows = new Rows($("room-rows"), [
      {
        head: true,
        make: (cell) => cell.append(make("span")),
        show(cell, row) {
          const name = cell.firstElementChild;
          text(name, row.name ?? row.key.slice(0, 8));
          name.className = row.name ? "" : "code";
          name.title = row.key;
        },
      },
      { show: (cell, row) => text(cell, row.shard) },
      { class: "n", show: (cell, row) => text(cell, participants(row.tunnels, picture())) },
      { class: "n wide", show: (cell, row) => text(cell, span(row.age_s)) },
      { class: "n wide", show: (cell, row) => text(cell, row.tunnels ? "now" : `${span(row.idle_s)} ago`) },
      { class: "n wider", show: (cell, row) => text(cell, number(row.epoch)) },
      { class: "wider", show: (cell, row) => text(cell, this.decider(row.decider)) },
      {
        class: "actions",
        make(cell) {
          column("move", "Move").make(cell);
          const unpin = make("button", { type: "button", onclick: () => orders.room(line(cell), "unpin") }, "Unpin");
          cell.append(unpin);
        },
        show(cell, row) {
          const who = row.name ?? row.key.slice(0, 8);
          cell.children[0].setAttribute("aria-label", `Move room ${who}…`);
          cell.children[1].setAttribute("aria-label", `Unpin room ${who}…`);
        },
      },
    ]);
    let typing;
    $("search").addEventListener("submit", (event) => {
      event.preventDefault();
      this.anew();
    });
    $("find").addEventListener("input", () => {
      clearTimeout(typing);
      typing = setTimeout(() => this.anew(), 250);
    });
    for (const id of ["of-shard", "sort"]) $(id).addEventListener("change", () => this.anew());
    $("next").addEventListener("click", () => this.go(1));
    $("back").addEventListener("click", () => this.go(-1));
  }

  /** Begins, once. */
  start() {
    if (this.running) return;
    this.running = true;
    this.ask();
    setInterval(() => this.refresh(), AGAIN);
  }

  refresh() {
    if (!document.hidden && !this.orders.open && !this.busy) this.ask();
  }

  /** The shards to choose from. */
  shards(names) {
    const list = $("of-shard");
    const there = [...list.options].slice(1).map((option) => option.value);
    const wanted = [...names].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
    if (there.join("\n") === wanted.join("\n")) return;
    const chosen = list.value;
    list.replaceChildren(list.options[0], ...wanted.map((name) => make("option", { value: name }, name)));
    if (wanted.includes(chosen)) list.value = chosen;
  }

  decider(id) {
    const members = this.picture().members;
    const member = members.find((one) => one.id === id);
    if (!member) return members.length ? "a former replica" : "this proxy";
    return member.own ? "this replica" : member.address;
  }

  anew() {
    this.places = [null];
    this.ask();
  }

  go(step) {
    if (step > 0 && this.following) this.places.push(this.following);
    if (step < 0 && this.places.length > 1) this.places.pop();
    // What comes next is known when this page is there.
    for (const id of ["next", "back"]) $(id).disabled = true;
    this.ask();
  }

  async ask() {
    const turn = ++this.turn;
    const query = new URLSearchParams({ limit: PAGE, sort: $("sort").value });
    const search = $("find").value.trim();
    if (search) query.set("search", search);
    if ($("of-shard").value) query.set("shard", $("of-shard").value);
    const after = this.places.at(-1);
    if (after) query.set("after", after);
    this.busy = true;
    try {
      const [list, explained] = await Promise.all([get(`v1/rooms?${query}`), search ? get(`v1/explain?${new URLSearchParams({ room: search })}`) : null]);
      if (turn === this.turn) this.show(list, explained, search);
    } catch (error) {
      if (turn !== this.turn) return;
      text($("rooms-count"), error.message);
      this.tile.setListed(null);
    } finally {
      if (turn === this.turn) this.busy = false;
    }
  }

  show(list, explained, search) {
    this.following = list.next;
    this.rows.show(list.rooms.map((room) => ({ ...room, key: room.key })));
    const filtered = search || $("of-shard").value;
    this.tile.setListed(filtered ? null : list.total);
    text($("rooms-count"), filtered ? `${count(list.total, "room", "rooms")} found` : count(list.total, "room", "rooms"));
    const first = (this.places.length - 1) * PAGE;
    text($("range"), list.rooms.length ? `${number(first + 1)} to ${number(first + list.rooms.length)} of ${number(list.total)}` : "");
    $("next").disabled = !list.next;
    $("back").disabled = this.places.length === 1;
    $("no-rooms").hidden = list.rooms.length > 0;
    $("room-rows").parentElement.hidden = list.rooms.length === 0;
    text($("no-rooms"), filtered ? "No room matches. Enter a full room name or the beginning of a key." : "There are no rooms.");
    $("names-partial").hidden = !this.picture().own.room_names || list.rooms.every((room) => room.name);
    $("explained").hidden = !explained;
    if (explained) {
      const owner = explained.owner ? ` ${explained.owner.own ? "This replica" : `Replica ${explained.owner.address}`} is responsible for placing it.` : "";
      text($("explained"), `Room “${explained.name}”, key ${explained.key.slice(0, 8)}: ${explained.why}.${owner}`);
    }
  }
}

async function get(url) {
  const answer = await fetch(url);
  const said = await answer.json();
  if (!answer.ok) throw new Error(said.error);
  return said;
}
