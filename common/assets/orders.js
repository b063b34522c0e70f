// Orders: what will happen to how many people is asked of the proxy before, and said; then the token is sent along.
import { $, make, text } from "./common.js";

const KEPT = "roompin-token";
const WORDS = { drain: "Drain", down: "Take down", evacuate: "Evacuate", ready: "Make ready", weight: "Set the weight of", move: "Move", unpin: "Unpin" };

export class Orders {
  constructor(picture, done) {
    Object.assign(this, { picture, done, now: null, asked: 0 });
    this.dialog = $("order");
    $("order-form").addEventListener("submit", (event) => {
      event.preventDefault();
      this.give();
    });
    $("order-cancel").addEventListener("click", () => this.dialog.close());
    $("order-to").addEventListener("change", () => this.tell());
    $("order-weight").addEventListener("input", () => this.tell());
    $("token").addEventListener("click", () => {
      sessionStorage.removeItem(KEPT);
      this.mark();
    });
    this.mark();
  }

  get open() {
    return this.dialog.open;
  }

  /** An order for a shard. */
  shard(row, order) {
    this.start({ shard: row.name, order });
    $("order-weight").value = row.operator_weight ?? "";
    this.show();
  }

  /** Moving or forgetting a room. */
  room(row, order) {
    this.start({ room: row, order });
    const others = [...this.picture().shards.values()].filter((shard) => shard.state === "ready" && shard.name !== row.shard);
    $("order-to").replaceChildren(...others.map((shard) => make("option", { value: shard.name }, shard.name)));
    this.show();
  }

  start(order) {
    this.now = order;
    $("order-refused").hidden = true;
    $("order-token").value = "";
  }

  show() {
    $("order-to-field").hidden = this.now.order !== "move";
    $("order-weight-field").hidden = this.now.order !== "weight";
    $("order-token-field").hidden = !this.picture().own.needs_token || sessionStorage.getItem(KEPT) !== null;
    this.tell();
    this.dialog.showModal();
    // Cancelling is what Enter does by mistake.
    $(this.now.order === "weight" ? "order-weight" : "order-cancel").focus();
  }

  /** What will happen, in the proxy's own words. */
  async tell() {
    const { order, shard, room } = this.now;
    const what = shard ?? `room ${room.name ?? room.key.slice(0, 8)}`;
    text($("order-title"), order === "ready" ? `Make ${what} ready?` : `${WORDS[order]} ${what}?`);
    text($("order-go"), order === "weight" ? "Set weight" : WORDS[order]);
    $("order-go").disabled = true;
    const query = new URLSearchParams({ order });
    if (shard) query.set("shard", shard);
    const weight = $("order-weight").value;
    if (order === "weight" && weight) query.set("weight", weight);
    if (room) query.set("room", room.key);
    if (order === "move") {
      if (!$("order-to").value) return text($("order-will"), "No other shard accepts new rooms.");
      query.set("shard", $("order-to").value);
    }
    const turn = ++this.asked;
    try {
      const answer = await fetch(`v1/consequences?${query}`);
      const said = await answer.json();
      if (turn !== this.asked) return;
      text($("order-will"), said.text ?? said.error);
      $("order-go").disabled = !answer.ok || "refusal" in said;
    } catch {
      if (turn === this.asked) text($("order-will"), "The proxy is not responding.");
    }
  }

  async give() {
    const { order, shard, room } = this.now;
    const typed = $("order-token").value.trim();
    const token = typed || sessionStorage.getItem(KEPT);
    const headers = token ? { authorization: `Bearer ${token}` } : {};
    const put = (body) => ({ method: "PUT", headers: { ...headers, "content-type": "application/json" }, body: JSON.stringify(body) });
    const weight = $("order-weight").value;
    const requests = {
      weight: () => [`v1/shards/${encodeURIComponent(shard)}/weight`, weight ? put({ weight: Number(weight) }) : { method: "DELETE", headers }],
      unpin: () => [`v1/rooms/${room.key}`, { method: "DELETE", headers }],
      move: () => [`v1/rooms/${room.key}`, put({ shard: $("order-to").value })],
    };
    const request = requests[order]?.() ?? [`v1/shards/${encodeURIComponent(shard)}/${order}`, { method: "POST", headers }];
    $("order-go").disabled = true;
    try {
      const answer = await fetch(...request);
      if (answer.ok) {
        if (typed) sessionStorage.setItem(KEPT, typed);
        this.mark();
        const { save_error: saveError } = shard ? await answer.json() : {};
        if (saveError) this.refused(`The change is in effect, but could not be saved, so a restart may lose it: ${saveError}`);
        else this.dialog.close();
        this.done();
        return;
      }
      const said = await answer.json();
      if (answer.status === 401 || answer.status === 403) {
        sessionStorage.removeItem(KEPT);
        this.mark();
        $("order-token-field").hidden = false;
        $("order-token").focus();
      }
      this.refused(`Refused: ${said.error}`);
    } catch {
      this.refused("The proxy is not responding.");
    }
    $("order-go").disabled = false;
  }

  refused(why) {
    text($("order-refused"), why);
    $("order-refused").hidden = false;
  }

  mark() {
    $("token").hidden = sessionStorage.getItem(KEPT) === null;
  }
}
