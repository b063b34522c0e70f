// The dialog for an operator's action. It shows the proxy's current preview of the consequences, and then sends the action.
import { $, enable, fill, isEnabled, make, refocus, request, roomLabel, text } from "./common.js";

const TOKEN_KEY = "roompin-token";
const PREVIEW_INTERVAL = 2000;
const WORDS = { drain: "Drain", down: "Take down", evacuate: "Evacuate", ready: "Make ready", weight: "Set the weight of", move: "Move", unpin: "Unpin" };
const CHECKING = { text: "Checking the consequences…", canConfirm: false };
const WRONG_TOKEN = "Wrong token. Enter the contents of admin.token_file.";

export class Orders {
  /** The open dialog's action with its `preview` and `isSent`, or null. A response affects only the action that requested it. */
  #action = null;
  #isConnected = true;
  #previews = 0;
  #previewTimer;

  constructor(picture, done) {
    Object.assign(this, { picture, done, dialog: $("order") });
    $("order-form").addEventListener("submit", (event) => {
      event.preventDefault();
      if (isEnabled($("order-go"))) this.#send(this.#action);
    });
    $("order-cancel").addEventListener("click", () => this.dialog.close());
    this.dialog.addEventListener("close", () => this.#closed());
    for (const id of ["order-to", "order-weight"]) $(id).addEventListener("input", () => this.#restartPreview());

    const hideOnClick = (id, act) =>
      $(id).addEventListener("click", () => {
        act();
        $("theme").focus({ preventScroll: true });
      });
    hideOnClick("token", () => this.#keepToken(null));
    hideOnClick("dismiss", () => ($("failure").hidden = true));
    $("token").hidden = sessionStorage.getItem(TOKEN_KEY) === null;
  }

  /** Opens the dialog for an action on a shard. */
  shard(row, order) {
    $("order-weight").value = row.operator_weight ?? "";
    this.#open({ order, shard: row.name, title: order === "ready" ? [`Make ${row.name} ready`] : [`${WORDS[order]} ${row.name}`] });
  }

  /** Opens the dialog for moving or unpinning a room. */
  room(row, order) {
    $("order-to").replaceChildren();
    this.#open({ order, room: row, title: [`${WORDS[order]} room `, make("bdi", {}, roomLabel(row))] });
  }

  /** Withholds the preview while the page receives no updates, because it may no longer be true. */
  setConnected(isConnected) {
    if (isConnected === this.#isConnected) return;
    this.#isConnected = isConnected;
    if (this.#action) this.#restartPreview();
  }

  #open(action) {
    const opener = document.activeElement;
    this.#action = { ...action, opener, table: opener.closest(".scroll") };
    fill($("order-title"), ...action.title, "?");
    text($("order-go"), action.order === "weight" ? "Set weight" : WORDS[action.order]);
    $("order-to-field").hidden = action.order !== "move";
    $("order-weight-field").hidden = action.order !== "weight";
    $("order-token-field").hidden = !this.picture().own.needs_token || sessionStorage.getItem(TOKEN_KEY) !== null;
    $("order-token").value = "";
    $("order-refused").hidden = true;

    this.#restartPreview();
    this.dialog.showModal();
    // An accidental Enter cancels.
    $(action.order === "weight" ? "order-weight" : "order-cancel").focus();
  }

  #closed() {
    // The event is asynchronous, so the next dialog may already be open.
    if (this.dialog.open || !this.#action) return;
    const { opener, table } = this.#action;
    this.#action = null;
    if (table) refocus(opener, table);
  }

  #show() {
    const { preview, isSent } = this.#action;
    const unknown = "The proxy is not responding, so the consequences are unknown.";
    const sent = "The request has been sent, and can no longer be cancelled. Waiting for the result…";
    text($("order-will"), isSent ? sent : this.#isConnected ? preview.text : unknown);
    enable($("order-go"), !isSent && this.#isConnected && preview.canConfirm);
    text($("order-cancel"), isSent || this.#action.isApplied ? "Close" : "Cancel");
  }

  #restartPreview() {
    this.#action.preview = CHECKING;
    this.#show();
    this.#updatePreview(this.#action);
  }

  async #updatePreview(action) {
    if (action !== this.#action) return;
    clearTimeout(this.#previewTimer);
    const turn = ++this.#previews;
    const preview = await this.#fetchPreview(action);
    if (turn !== this.#previews || action !== this.#action) return;

    action.preview = preview;
    this.#show();
    this.#previewTimer = setTimeout(() => this.#updatePreview(action), PREVIEW_INTERVAL);
  }

  async #fetchPreview({ order, shard, room }) {
    const refuse = (text) => ({ text, canConfirm: false });
    const query = new URLSearchParams(room ? { order, room: room.key } : { order, shard });
    if (order === "move") {
      this.#listTargets(room.shard);
      if (!$("order-to").value) return refuse("No other shard accepts new rooms.");
      query.set("shard", $("order-to").value);
    }
    if (order === "weight" && weight()) query.set("weight", weight());

    try {
      const { text, refusal } = await request(`v1/consequences?${query}`);
      return { text, canConfirm: !refusal };
    } catch (error) {
      return refuse(error.status ? `This will be refused, because ${error.message}.` : `${error.message}, so the consequences are unknown.`);
    }
  }

  /** Lists the shards that accept a room. The chosen one always stays, so that the target never changes by itself. */
  #listTargets(from) {
    const list = $("order-to");
    const chosen = list.value;
    const shards = [...this.picture().shards.values()];
    const names = shards.filter((shard) => shard.state === "ready" && shard.name !== from).map((shard) => shard.name);
    if (chosen && !names.includes(chosen)) names.unshift(chosen);
    fill(list, ...names.map((name) => make("option", { value: name, selected: name === chosen }, name)));
  }

  async #send(action) {
    const token = $("order-token").value.trim() || sessionStorage.getItem(TOKEN_KEY);
    // A token is printable ASCII, and a browser cannot send most other characters in a header.
    if (/[^ -~]/.test(token ?? "")) return this.#askForToken(action, WRONG_TOKEN);

    const [path, method, body] = requestFor(action);
    const headers = { ...(token && { authorization: `Bearer ${token}` }), ...(body && { "content-type": "application/json" }) };
    action.isSent = true;
    $("order-refused").hidden = true;
    this.#show();

    try {
      const { save_error: saveError } = await request(path, { method, headers, body: JSON.stringify(body) });
      action.isApplied = true;
      this.#keepToken(token);
      if (saveError) this.#report(action, `The change is in effect, but could not be saved, so a restart may lose it: ${saveError}`);
      else if (action === this.#action) this.dialog.close();
    } catch (error) {
      if (error.status === 401) this.#askForToken(action, "Changes need a token. Enter the contents of admin.token_file.");
      else if (error.status === 403 && this.picture().own.needs_token) this.#askForToken(action, WRONG_TOKEN);
      else if (error.status) this.#report(action, `Refused: ${error.message}`);
      else this.#report(action, `${error.message}. The change may still take effect, so check the events before you repeat it.`);
    }

    action.isSent = false;
    if (action === this.#action && this.dialog.open) this.#show();
    this.done();
  }

  #askForToken(action, message) {
    this.#keepToken(null);
    this.#report(action, message);
    if (action !== this.#action) return;
    $("order-token-field").hidden = false;
    $("order-token").focus();
  }

  /** Shows a failure in the action's dialog, or on the page if that dialog has been closed. */
  #report(action, message) {
    const isOpen = action === this.#action && this.dialog.open;
    if (isOpen) text($("order-refused"), message);
    else fill($("failure-text"), ...action.title.map((part) => part.cloneNode?.(true) ?? part), `: ${message}`);
    $(isOpen ? "order-refused" : "failure").hidden = false;
  }

  #keepToken(token) {
    if (token) sessionStorage.setItem(TOKEN_KEY, token);
    else sessionStorage.removeItem(TOKEN_KEY);
    $("token").hidden = !token;
  }
}

/** Returns the weight as it was entered, for the proxy to judge. It is empty for the configured weight. */
function weight() {
  return $("order-weight").value.trim();
}

/** Returns the path, method and body of an action's request. */
function requestFor({ order, shard, room }) {
  if (order === "move") return [`v1/rooms/${room.key}`, "PUT", { shard: $("order-to").value }];
  if (order === "unpin") return [`v1/rooms/${room.key}`, "DELETE"];

  const path = `v1/shards/${encodeURIComponent(shard)}/${order}`;
  if (order !== "weight") return [path, "POST"];
  return weight() ? [path, "PUT", { weight: Number(weight()) }] : [path, "DELETE"];
}
