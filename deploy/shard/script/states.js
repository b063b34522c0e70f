// The states of a page. Each wait ends in the meeting, or in the application's own screen with all capture stopped.
//
//   outside      not yet admitted, at a prompt that has ended a move, or after hanging up
//   meeting      in the meeting
//   interrupted  without a connection to the server; the call may continue
//   rejoining    asked to rejoin, and not yet in the room
//   verifying    in the room, and waiting for the shard module to confirm its rules
//   ended        in the screen from which the application reloads
//   left         after hanging up during a move

import { dispatch, feature, guarded, joinedConference, last } from './application.js';
import { resume } from './move.js';
import { NOTICE_DELAY, showWhile } from './notices.js';
import { closeRecorder } from './recordings.js';
import { markWindow, prepareReload } from './reload.js';
import { currentRules } from './session.js';
import { endShare } from './sharing.js';
import { ownDevices, stopTrack, turnOff } from './tracks.js';
/** @import { Move } from './application.js' */

/** @typedef {'outside' | 'meeting' | 'interrupted' | 'rejoining' | 'verifying' | 'ended' | 'left'} State */

// Milliseconds for which a page waits. The proxy holds a page for as long, and the shard module keeps its seat for longer.
export const WAIT_TIMEOUT = 100000;
/** @type {Record<string, number>} */
const TIMEOUTS = { interrupted: WAIT_TIMEOUT, rejoining: WAIT_TIMEOUT, verifying: 15000 };

// The errors after which the application shows its screen.
export const FATAL_ERRORS = ['connection.droppedError', 'connection.otherError', 'connection.serverError', 'conference.focusDisconnected',
  'conference.focusLeft', 'conference.videobridgeNotAvailable', 'conference.iceFailed', 'conference.offerAnswerFailed'];

/** @type {{ name: State, since: number }} */
export const state = { name: 'outside', since: 0 };

/** @param {State} name @returns {void} */
export function enter(name) {
  if (name !== state.name) console.debug('Roompin: ' + state.name + ' -> ' + name);
  Object.assign(state, { name: name, since: Date.now() });
}

/** @returns {boolean} */
export function isOver() {
  return state.name === 'ended' || state.name === 'left';
}

/** @param {(error: any) => boolean} matches @returns {boolean} */
function hasError(matches) {
  return [feature('base/connection').error, feature('base/conference').error].filter(Boolean).some(matches);
}

/** @returns {boolean} */
function hasFatalError() {
  return hasError(function (error) { return FATAL_ERRORS.indexOf(error.name) >= 0; });
}

/** @returns {true} */
export function stopCapture() {
  ownDevices().forEach(turnOff);
  endShare();
  return true;
}

// The application leaves the call when it takes its connection for lost.
/** @returns {boolean} */
function showScreen() {
  const link = feature('base/connection'), connection = link.connection || link.connecting || last.connection;
  dispatch({ type: 'CONNECTION_FAILED', connection: connection, error: { name: FATAL_ERRORS[0] } });
  guarded(function () { connection.disconnect(); })();
  return hasFatalError();
}

/** @returns {void} */
function end() {
  last.move = undefined;
  enter('ended');
  closeRecorder();
  guarded(prepareReload)();
}

/** @param {string} [reason] The reason for the next page to start muted. @returns {void} */
export function giveUp(reason) {
  if (state.name === 'left') return;

  markWindow(reason || 'muted');
  end();

  const hasStopped = guarded(stopCapture)();
  if (!guarded(showScreen)() || !hasStopped) window.location.reload();
}

// A rejoin or a request for a device may have been under way. The devices stay listed, so that after the application's
// own failure the next page starts with the same devices, as it does without this script.
/** @returns {void} */
function stayEnded() {
  if (!hasFatalError()) return giveUp();

  ownDevices().forEach(function (entry) { if (!entry.jitsiTrack.disposed) stopTrack(entry.jitsiTrack); });
  endShare();
}

// Without a login page, the application stops reconnecting and does not say so. It names the reason at the next join.
/** @returns {void} */
export function handleExpiredToken() {
  if (!feature('base/config').tokenAuthUrl && state.name !== 'outside' && !isOver()) giveUp();
}

// The application asks for a password or a login, or waits for a host or a moderator.
/** @returns {boolean} */
export function isPrompting() {
  return Boolean(feature('base/conference').membersOnly) || hasError(function (error) { return error.recoverable; });
}

// A seat passes the lobby and the password, so a page that meets either is a newcomer. A page that waits for a host
// or a login remains in its move, because it would otherwise enter the room's next meeting without anybody's decision.
/** @param {Move} move @returns {State} */
function afterRejoining(move) {
  const room = feature('base/conference');
  if (room.passwordRequired || room.membersOnly && (move.wasWaiting || !room.lobbyWaitingForHost)) return 'outside';

  // The request to rejoin is an error too.
  const hasFailed = hasError(function (error) { return !error.recoverable && error.name !== 'conference.destroyed'; });
  return hasFailed ? 'ended' : 'rejoining';
}

// On a site without the module, the page knows no rules, and has stopped its capture instead.
/** @param {Move} move @returns {State} */
function afterVerifying(move) {
  const rules = currentRules(joinedConference());
  if (!move.rules) return 'meeting';
  if (!rules || rules.isWaiting) return 'verifying';

  return rules.id === move.rules || rules.earlier.indexOf(move.rules) >= 0 ? 'meeting' : 'ended';
}

/** @returns {State} */
function nextState() {
  if (hasFatalError() || Date.now() - state.since > TIMEOUTS[state.name]) return 'ended';
  if (last.move) return state.name === 'rejoining' ? afterRejoining(last.move) : afterVerifying(last.move);

  const conference = joinedConference(), error = feature('base/connection').error;
  if (error && !error.recoverable) return 'ended';

  return conference && !conference.xmpp.connection.connected ? 'interrupted' : 'meeting';
}

/** @returns {void} */
export function advance() {
  if (state.name === 'ended') return stayEnded();
  if (state.name === 'outside' || state.name === 'left') return;

  // An offline page sends nothing, and could not reload.
  if (state.name === 'interrupted' ? !window.navigator.onLine : state.name === 'rejoining' && isPrompting()) enter(state.name);

  const move = last.move, next = nextState();
  if (next === 'ended') return hasFatalError() && !move ? end() : giveUp();
  if (next === state.name) return;

  if (next === 'outside' && move && !move.wasWaiting) stopCapture();
  enter(next);
  last.move = undefined;
  if (move) guarded(resume)(move);
}

/** @returns {void} */
export function explainWait() {
  const isLasting = state.name === 'interrupted' && Date.now() - state.since > NOTICE_DELAY;
  const isMoving = state.name === 'verifying' || state.name === 'rejoining' && !isPrompting();
  const text = /^(en|$)/.test(window.document.documentElement.lang) ? { title: 'Reconnecting\u2026' } : { titleKey: 'connection.CONNECTING' };
  showWhile('roompin-reconnecting', (isLasting || isMoving) && !feature('base/config').iAmRecorder, text);
}
