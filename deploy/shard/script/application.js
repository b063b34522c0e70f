// Access to Jitsi Meet's state, and what all parts of the script share.

export const page = /** @type {any} */ (window);
export const NAMESPACE = 'urn:roompin:1';
export const DESTROYED_EVENT = 'xmpp.muc_destroyed';
// Milliseconds within which a participant must be back to keep its devices on.
export const RESTORE_TIMEOUT = 30000;
// Milliseconds after a rejoin in which the others return, and within which a recording may seem to end before a move.
export const SETTLE_DELAY = 10000;

// What the page had when it was asked to rejoin. `verified` is the new conference, if its rules were confirmed in time.
/**
 * @typedef {{ jid: string, at: number, rules?: string, wasWaiting: boolean, chat: any, password?: string,
 *   hand?: number, wasRecordingLocally?: boolean, recordings?: string[],
 *   awaited?: { id: string, isModerator: boolean }[], returnedAt?: number, verified?: any }} Move
 */

// The application's objects as the script has last seen them, and the move that is in progress.
/** @type {{ connection?: any, joining?: any, conference?: any, move?: Move, hasPromised?: boolean, error?: string }} */
export const last = {};

// The groups of internals that this release of the application lacks.
/** @type {Record<string, boolean>} */
export const missing = {};

// Returns a function that never throws, because the application calls it in the middle of its own work.
/** @param {Function} step @returns {(...values: any[]) => any} */
export function guarded(step) {
  return function () {
    try {
      return step.apply(null, arguments);
    } catch (error) {
      if (String(error) !== last.error) console.debug('Roompin skips a step', error);
      last.error = String(error);
    }
  };
}

/** @param {string} name @returns {any} */
export function feature(name) {
  return page.APP.store.getState()['features/' + name];
}

/** @returns {any} */
export function joinedConference() {
  return feature('base/conference').conference;
}

/** @param {object} action @returns {void} */
export function dispatch(action) {
  page.APP.store.dispatch(action);
}

/** @returns {void} */
export function ignore() {}
