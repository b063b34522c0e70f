// Shows the number of rooms, and tells whether this replica's own counts are complete.
import { $, number, text } from "./common.js";

/**
 * @typedef {object} Cluster The part of the stream's state that describes the replicas.
 * @property {unknown[]} members
 * @property {{missing_replicas: number}} own
 */

/** Room count up to which a change reloads the list at once. Each reload scans the whole pin table. */
const MAX_ROOMS_FOR_RELOAD = 100;

/**
 * The Rooms tile. It shows the total of the room list, so that the two always agree. While that total is unknown, it
 * shows the sum over the shards. The stream's `own.rooms` is unsuitable, because it includes tombstones of ended rooms.
 */
export class RoomsTile {
  /** @type {number | null} */
  #listed = null;
  /** @type {number | null} */
  #streamed = null;
  #reloadList;

  /** @param {() => void} reloadList */
  constructor(reloadList) {
    this.#reloadList = reloadList;
  }

  /**
   * @param {number | null} total The list's total, or null if the list is filtered or its request failed.
   * @returns {void}
   */
  setListed(total) {
    this.#listed = total;
    this.#show();
  }

  /**
   * @param {number} total The sum of the shards' rooms in the stream.
   * @returns {void}
   */
  setStreamed(total) {
    const hasChanged = this.#streamed !== null && total !== this.#streamed;
    this.#streamed = total;
    this.#show();
    if (hasChanged && total <= MAX_ROOMS_FOR_RELOAD) this.#reloadList();
  }

  /** @returns {void} */
  #show() {
    text($("f-rooms"), number(this.#listed ?? this.#streamed));
  }
}

/**
 * Returns whether participants may be connected through other replicas, including unreachable ones.
 * @param {Cluster} cluster
 * @returns {boolean}
 */
export function hasPeers({ members, own }) {
  return members.length > 1 || own.missing_replicas > 0;
}
