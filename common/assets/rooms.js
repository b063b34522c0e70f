// Rooms: one page at a time is asked for, and asked for again as long as it is looked at.
import { $, Rows, count, enable, fill, known, make, number, request, roomLabel, span, text, time } from "./common.js";
import { RoomsTile, hasPeers } from "./counts.js";

const PAGE = 10;
const AGAIN = 5000;

export class Rooms {
  constructor(picture, orders) {
    Object.assign(this, { picture, places: [null], turn: 0 });
    this.tile = new RoomsTile(() => this.refresh());
    const line = (cell) => cell.parentElement.data;
    const button = (cell, order, label) => make("button", { type: "button", onclick: () => orders.room(line(cell), order) }, label);
    this.rows = new Rows($("room-rows"), [
      {
        head: true,
        make: (cell, row) => cell.append(this.link(row.key, make("bdi"))),
        show(cell, row) {
          const name = cell.querySelector("bdi");
          text(name, roomLabel(row));
          name.className = row.name ? "" : "code";
          name.title = row.key;
        },
      },
      { class: "name", make: (cell) => cell.append(make("span")), show: (cell, row) => text(cell.firstElementChild, row.shard) },
      { class: "n", show: (cell, row) => text(cell, known(row.tunnels, !hasPeers(picture()))) },
      { class: "n wide", show: (cell, row) => text(cell, span(row.age_s)) },
      { class: "n wide", show: (cell, row) => text(cell, row.tunnels ? "now" : `${span(row.idle_s)} ago`) },
      { class: "n wider", show: (cell, row) => text(cell, number(row.epoch)) },
      { class: "wider", show: (cell, row) => text(cell, this.decider(row.decider)) },
      {
        class: "actions",
        make: (cell) => cell.append(button(cell, "move", "Move"), button(cell, "unpin", "Unpin")),
        show(cell, row) {
          const who = roomLabel(row);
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

  /** Loads the list when the stream starts or resumes, and from then on at intervals. */
  start() {
    this.timer ??= setInterval(() => this.refresh(), AGAIN);
    this.ask();
  }

  refresh() {
    if (!document.hidden && !this.busy) this.ask();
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
    else if (chosen) this.anew();
  }

  decider(id) {
    const members = this.picture().members;
    const member = members.find((one) => one.id === id);
    if (!member) return members.length ? "a former replica" : "this proxy";
    return member.own ? "this replica" : member.address;
  }

  /** Creates a link that searches for a room by its key, and moves the focus to the result. */
  link(key, label) {
    const onclick = async (event) => {
      event.preventDefault();
      $("find").value = key;
      $("of-shard").value = "";
      await this.anew();
      $($("explained").hidden ? "find" : "explained").focus();
    };
    return make("a", { href: "#rooms", onclick }, label);
  }

  anew() {
    this.places = [null];
    this.following = null;
    return this.ask();
  }

  go(step) {
    if (step > 0 ? !this.following : this.places.length === 1) return;
    if (step > 0) this.places.push(this.following);
    else this.places.pop();
    // The next cursor is known only when this page has arrived.
    this.following = null;
    this.ask();
  }

  async ask() {
    const turn = ++this.turn;
    const query = new URLSearchParams({ limit: PAGE, sort: $("sort").value });
    const [search, shard, after] = [$("find").value.trim(), $("of-shard").value, this.places.at(-1)];
    for (const [name, value] of Object.entries({ search, shard, after })) if (value) query.set(name, value);

    this.busy = true;
    const result = await find(query, search).catch((error) => ({ error }));
    if (turn !== this.turn) return;
    this.busy = false;

    const { list, room, error } = result;
    $("rooms-card").classList.toggle("outdated", Boolean(error));
    $("rooms-error").hidden = !error;
    if (error) {
      text($("rooms-error"), `This list is out of date. ${error.status ? "Refused: " : ""}${error.message}.`);
      this.tile.setListed(null);
    } else if (after && list.rooms.length === 0) {
      // The rooms of this page have ended.
      this.go(-1);
    } else {
      this.show(list, search, shard);
      showRoom(room);
    }
  }

  show(list, search, shard) {
    const { rooms, total, next } = list;
    // Rooms come and go while the reader turns the pages, so the page's number does not give its position.
    const first = list.offset ?? (this.places.length - 1) * PAGE;
    if (first === 0) this.places = [null];
    this.following = next;

    this.rows.show(rooms);
    this.tile.setListed(search || shard ? null : total);
    text($("rooms-count"), count(total, "room", "rooms") + (search || shard ? " found" : ""));
    text($("range"), rooms.length ? `${number(first + 1)} to ${number(first + rooms.length)} of ${number(total)}` : "");
    enable($("next"), Boolean(next));
    enable($("back"), first > 0);

    $("no-rooms").hidden = rooms.length > 0;
    $("room-rows").parentElement.hidden = rooms.length === 0;
    const place = shard ? ` on ${shard}` : "";
    text($("no-rooms"), search ? `No room${place} matches. Enter a full room name or the beginning of a key.` : `There are no rooms${place}.`);
    $("names-partial").hidden = !this.picture().own.room_names || rooms.every((room) => room.name);
  }
}

/** Returns a page of the list, and the explanation of the room that a search means, if any. */
async function find(query, search) {
  // Text that names no room, or several, can still match rows.
  const explain = (room) =>
    request(`v1/explain?${new URLSearchParams({ room })}`).catch((error) => (error.status < 500 ? null : Promise.reject(error)));
  const [list, named] = await Promise.all([request(`v1/rooms?${query}`), search ? explain(search) : null]);
  if (!search || list.total === 0 || named?.pin || named?.moves?.length) return { list, room: named };

  // The text is only a part of a name or a key, so a room of exactly that name is not what the reader means.
  return { list, room: list.total === 1 && list.rooms[0] ? await explain(list.rooms[0].key) : null };
}

/** Shows where a room is, how many participants it has, and when and why it moved. */
function showRoom(room) {
  $("explained").hidden = !room;
  if (!room) return;

  const name = room.name === room.key ? room.pin?.name : room.name;
  const key = make("span", { class: "code" }, room.key.slice(0, 8));
  const title = name ? [make("bdi", {}, roomLabel({ name })), make("span", { class: "soft" }, ", key ", key)] : [key];
  fill($("explained-room"), "Room ", ...title);

  const owner = room.owner && !room.pin ? ` ${room.owner.own ? "This replica" : `Replica ${room.owner.address}`} is responsible for placing it.` : "";
  const silent = room.silent_replicas ? ` (no count from ${count(room.silent_replicas, "replica", "replicas")})` : "";
  const participants = room.pin ? ` Participants: ${known(room.participants, !silent)}${silent}.` : "";
  text($("explained-place"), `It is ${room.why}.${participants}${owner}`);

  const moves = room.moves ?? [];
  text($("explained-moves"), moves.length ? "Its moves, newest first, in UTC:" : "No move is on record.");
  fill($("moves"), ...moves.toReversed().map(({ at_ms: at, from, to, why }) => make("li", {}, time(at), make("span", {}, `from ${from} to ${to}: ${why}`))));
}
