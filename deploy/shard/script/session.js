// Keeps the shard module's announcement, and tells the proxy what it needs if it has not observed the whole session.

import { feature, guarded, joinedConference, last, missing } from './application.js';

// Milliseconds without a word from the server after which the page no longer rejoins by itself, as after a laptop's
// sleep. Prosody keeps a session for as long.
const SESSION_TIMEOUT = 60000;
// Milliseconds without a word from the server for which failed attempts to resume are not counted.
const RETRY_TIMEOUT = 45000;
// Milliseconds after which each of the first attempts to open a WebSocket is repeated. They grow, as a shard may be slow.
const OPEN_TIMEOUTS = [4000, 4000, 8000, 16000];

// `earlier` has the IDs of the rules that these continue. A guest in the lobby has no seat.
/** @typedef {{ id: string, earlier: string[], room: string, seat: string, isWaiting: boolean }} Rules */

// The shard module's last announcement, the last time at which the server was heard, and whether anybody has used
// end-to-end encryption.
/** @type {{ rules?: Rules, heardAt: number, wasEncrypted: boolean }} */
const session = { heardAt: 0, wasEncrypted: false };

/** @param {Element} element @returns {void} */
export function readRules(element) {
  const read = function (/** @type {string} */ name) { return element.getAttribute(name) || ''; };

  session.rules = {
    id: read('id'), earlier: read('earlier').split(' '), room: read('room'), seat: read('seat'), isWaiting: element.hasAttribute('waiting')
  };
}

// A breakout room has no announcement of its own.
/** @param {any} conference @returns {Rules | undefined} */
export function currentRules(conference) {
  const rules = session.rules;
  return rules && conference && conference.room && conference.room.roomjid === rules.room ? rules : undefined;
}

/** @returns {void} */
export function watchSession() {
  const conference = joinedConference(), link = last.connection && last.connection.xmpp.connection;

  // The steps of a failed attempt to resume do not count.
  if (link && link.connected) session.heardAt = Date.now() - link.getTimeSinceLastSuccess();
  if (conference && usesEncryption(conference)) session.wasEncrypted = true;
}

// The application's own reading of the property still holds if the property is renamed.
/** @param {any} conference @returns {boolean} */
export function usesEncryption(conference) {
  return conference.isE2EEEnabled() || conference.getParticipants().some(function (/** @type {any} */ participant) {
    const known = feature('base/participants').remote.get(participant.getId());
    return String(participant.getProperty('e2ee.enabled')) === 'true' || known && known.e2eeEnabled;
  });
}

// The proxy decides about a session that it has observed by the same conditions.
/** @returns {string} */
function rejoinParameters() {
  const conference = joinedConference(), rules = currentRules(conference);
  if (!rules || rules.isWaiting || !last.hasPromised || missing.encryption || feature('base/config').iAmRecorder) return '';

  const isRecent = Date.now() - session.heardAt < SESSION_TIMEOUT;
  if (!isRecent || session.wasEncrypted || usesEncryption(conference)) return '';

  return '&roompin-rules=' + encodeURIComponent(rules.id) + '&roompin-room=' + encodeURIComponent(rules.room);
}

/** @param {string} url @returns {string} */
export function withoutOwnParameters(url) {
  return url.replace(/&roompin-(rules|room)=[^&]*/g, '');
}

// The application reloads after two refused connections, which can be 3 s apart. A replica takes longer to restart, and
// a browser may not try the other one at once.
/** @param {any} link @returns {void} */
function keepRetrying(link) {
  if (Date.now() - session.heardAt < RETRY_TIMEOUT) link._resumeTask._resumeRetryN = 0;
}

// The WebSocket that is being opened, and the number of attempts that it has replaced.
/** @type {{ socket?: WebSocket, since: number, replaced: number }} */
const attempt = { since: 0, replaced: 0 };

// For up to a minute, a load balancer or an ingress sends some connections to a machine that has lost power. The browser
// would wait for longer than the session lasts. The application does not notice the new attempt.
/** @returns {void} */
export function replaceStalledSocket() {
  const link = feature('base/connection'), connection = link.connecting || link.connection;
  const transport = last.conference && connection && connection.xmpp.connection._stropheConn._proto;
  const socket = transport && transport.socket;
  if (!socket) return;

  if (socket.readyState === socket.OPEN) attempt.replaced = 0;
  if (socket !== attempt.socket) Object.assign(attempt, { socket: socket, since: Date.now() });

  const isStalled = socket.readyState === socket.CONNECTING && Date.now() - attempt.since >= OPEN_TIMEOUTS[attempt.replaced];
  if (!isStalled) return;

  attempt.replaced++;
  transport._connect();
}

/** @param {any} connection @returns {void} */
export function startSession(connection) {
  session.rules = undefined;
  session.wasEncrypted = false;

  const strophe = connection.xmpp.connection._stropheConn, streams = strophe.streamManagement, resume = streams.resume;
  streams.resume = function () {
    strophe.service = withoutOwnParameters(strophe.service) + (guarded(rejoinParameters)() || '');
    guarded(keepRetrying)(connection.xmpp.connection);
    return resume.apply(streams, arguments);
  };
}
