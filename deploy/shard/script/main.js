// Connects the application's events to the other parts.

import { DESTROYED_EVENT, NAMESPACE, feature, guarded, joinedConference, last, page } from './application.js';
import { objectTo, sendStatement } from './consent.js';
import { releaseEvents, watchCommand, watchEvents } from './embedder.js';
import { declareAbilities } from './internals.js';
import { watchKey } from './keyboard.js';
import { watchMedia } from './media.js';
import { warnOfLostActions, watchModerator } from './moderation.js';
import { arrive, leave, watchClock, watchHangup } from './move.js';
import { explainLock, hide, noteLock, quiet, showArrivalsAndDepartures } from './notices.js';
import { watchOverlap } from './overlap.js';
import { watchRecordings, watchRequests } from './recordings.js';
import { muteAfterReload, rememberRoom, warnOfLostEncryption } from './reload.js';
import { readRules, replaceStalledSocket, startSession, watchSession } from './session.js';
import { watchShare } from './sharing.js';
import { advance, enter, explainWait, handleExpiredToken, isOver, state } from './states.js';
import { releaseDevices, reportLostDevice, withheld, withholdTracks } from './tracks.js';

// Nothing is released unless the state is current.
/** @returns {void} */
function proceed() {
  advance();
  if (isOver()) return;

  guarded(releaseDevices)();
  reportLostDevice();
  watchShare();
}

/** @param {any} conference @returns {void} */
function watchJoin(conference) {
  if (!last.joining) guarded(watchHangup)();
  last.joining = conference;

  // Both must be in the first presence, because a participant may never send another.
  guarded(declareAbilities)(conference);
  guarded(sendStatement)(conference);

  const jid = conference.room.roomjid;
  conference.room.eventEmitter.prependListener(DESTROYED_EVENT, guarded(function (/** @type {string} */ reason) {
    if (reason === jid) leave(conference);
  }));
}

/** @param {any} conference @returns {void} */
function watchConference(conference) {
  last.conference = conference;
  if (state.name === 'outside') enter('meeting');
  if (last.move) arrive(conference, last.move);

  guarded(watchModerator)(conference, function () { objectTo('overlap'); });
  guarded(rememberRoom)(conference);
  guarded(watchRequests)(conference);
}

// Only a server component has an address without a user and a resource. An error echoes what the page has sent.
/** @param {Element} message @returns {void} */
function readMessage(message) {
  if (/[@/]/.test(message.getAttribute('from') || '@') || message.getAttribute('type') === 'error') return;

  const rules = message.querySelector('rules'), interruption = message.querySelector('interrupted'), ending = message.querySelector('ended');
  if (interruption) noteLock(Number(interruption.getAttribute('seconds')));
  if (rules) readRules(rules);

  // The application then ends the call as it has for those who were in the room.
  const hasEnded = ending && last.move && String(ending.getAttribute('ids')).split(' ').indexOf(String(last.move.rules)) >= 0;
  if (hasEnded) last.joining.room.eventEmitter.emit(DESTROYED_EVENT, 'The meeting has been terminated');
  setTimeout(guarded(proceed), 0);
}

/** @param {any} connection @returns {void} */
function watchConnection(connection) {
  // The application continues a rejoin after the participant has hung up.
  if (isOver()) setTimeout(function () { connection.disconnect(); }, 0);

  const create = connection.initJitsiConference;
  connection.initJitsiConference = function () {
    const conference = create.apply(connection, arguments);
    if (withheld.devices || withheld.share) guarded(withholdTracks)(conference);
    return conference;
  };

  noteLock(0);
  guarded(startSession)(connection);
  connection.addEventListener('connection.token_expired', function () { setTimeout(guarded(handleExpiredToken), 0); });
  connection.xmpp.connection.addHandler(function (/** @type {Element} */ message) {
    guarded(readMessage)(message);
    return true;
  }, NAMESPACE, 'message');
}

/** @returns {void} */
function update() {
  const conference = joinedConference(), joining = feature('base/conference').joining, link = feature('base/connection');

  // The application takes the restored password for a new one.
  if (quiet.until && quiet.wasLocked) guarded(hide)('notify.passwordSetRemotely');

  if (link.error && !isOver()) setTimeout(guarded(proceed), 0);
  if (link.connection && link.connection !== last.connection) {
    last.connection = link.connection;
    guarded(watchConnection)(link.connection);
  }
  if (joining && joining.room && joining !== last.joining) watchJoin(joining);
  if (conference && conference.room && conference !== last.conference) watchConference(conference);
  watchOverlap();
}

guarded(muteAfterReload)();

window.addEventListener('keydown', guarded(watchKey), true);
window.addEventListener('keyup', guarded(watchKey), true);
window.addEventListener('message', guarded(watchCommand));

setTimeout(function start() {
  if (!page.APP || !page.APP.store) return void setTimeout(start, 100);

  guarded(watchEvents)();
  page.APP.store.subscribe(guarded(update));
  guarded(update)();

  const steps = [watchClock, proceed, explainWait, explainLock, warnOfLostActions, watchMedia, watchSession, watchRecordings,
    replaceStalledSocket, showArrivalsAndDepartures, releaseEvents, warnOfLostEncryption];
  steps.forEach(function (step) { setInterval(guarded(step), 250); });
});
