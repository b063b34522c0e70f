// Follows the application through a move, and calls the other parts.

import { DESTROYED_EVENT, NAMESPACE, RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, last, page } from './application.js';
import { promiseToStopCapture, stopCapture } from './capture.js';
import { restoreChat } from './chat.js';
import { prepareStatement, sendStatement, watchEmbedder } from './consent.js';
import { forgetApprovals, hideMutedNotice, rememberDevices, restoreDevices } from './devices.js';
import { interruptTyping, releaseKey, watchKey } from './keyboard.js';
import { watchMedia } from './media.js';
import { warnOfLostActions, watchModerator } from './moderation.js';
import { hideArrivalsAndDepartures, hideByTitle, quiet, showArrivalsAndDepartures } from './notices.js';
import { closeRecorder, rememberRecordings, resumeRecordings, watchRecordings, watchRequests } from './recordings.js';
import { hideEncryptionWarning, isAboutToReload, muteAfterReload, prepareReload, rememberRoom, showEncryptionWarning } from './reload.js';
import { readRules, startSession, watchSession } from './session.js';
import { reportShare, watchShare } from './sharing.js';
import { forgetInterruption, readInterruption, reportExpiredToken, updateNotices } from './waiting.js';
/** @import { Move } from './application.js' */

// Waiting guests knock again with new IDs.
/** @returns {void} */
function forgetGuests() {
  feature('lobby').knockingParticipants.forEach(function (/** @type {any} */ guest) {
    dispatch({ type: 'KNOCKING_PARTICIPANT_LEFT', id: guest.id });
  });
}

/** @param {Move} move @returns {void} */
function rememberHand(move) {
  move.handRaisedAt = feature('base/participants').local.raisedHandTimestamp;
}

// The original time keeps the participant's place in the queue.
/** @param {Move} move @returns {void} */
function restoreHand(move) {
  if (move.handRaisedAt) dispatch({ type: 'LOCAL_PARTICIPANT_RAISE_HAND', raisedHandTimestamp: move.handRaisedAt });
}

/** @param {any} conference @returns {void} */
function leave(conference) {
  closeRecorder();

  /** @type {Move} */
  const move = { jid: conference.room.roomjid, at: Date.now(), protections: [], chat: feature('chat') };
  last.move = move;
  quiet.wasLocked = conference.room.locked;

  interruptTyping();
  guarded(forgetApprovals)();
  guarded(rememberDevices)(conference, move);
  stopCapture(move);

  guarded(prepareStatement)(conference, move);
  guarded(rememberRecordings)(conference, move);
  guarded(rememberHand)(move);
  guarded(forgetGuests)();
  guarded(hideArrivalsAndDepartures)(RESTORE_TIMEOUT);

  // The iframe API counts the participant again when it rejoins.
  page.APP.API.notifyUserLeft(conference.myUserId());
  if (move.wasSharing) page.APP.API.notifyScreenSharingStatusChanged(false, {});
}

/** @param {any} conference @param {Move} move @returns {void} */
function arrive(conference, move) {
  setTimeout(guarded(restoreDevices), 0, conference, move, Date.now());
  setTimeout(guarded(resumeRecordings), 0, conference, move);
  setTimeout(guarded(reportShare), 0, move);
  setTimeout(guarded(restoreHand), 0, move);

  // The messages of those who have returned earlier follow at once.
  guarded(restoreChat)(move.chat);
  guarded(hideArrivalsAndDepartures)(SETTLE_DELAY);
}

/** @param {any} conference @returns {void} */
function watchConference(conference) {
  const jid = conference.room.roomjid, move = last.move;
  last.conference = conference;
  last.move = undefined;

  guarded(rememberRoom)(conference);
  guarded(promiseToStopCapture)(conference);
  guarded(watchModerator)(conference);
  guarded(watchRequests)(conference);
  conference.room.eventEmitter.prependListener(DESTROYED_EVENT, guarded(function (/** @type {string} */ reason) {
    if (reason === jid) leave(conference);
  }));
  conference.connection.addEventListener('connection.token_expired', guarded(reportExpiredToken));

  if (move && move.jid === jid) arrive(conference, move);
  showEncryptionWarning();
}

// Only a server component has an address without a user and a resource. An error echoes what the page has sent.
/** @param {Element} message @returns {void} */
function readMessage(message) {
  if (/[@/]/.test(message.getAttribute('from') || '@') || message.getAttribute('type') === 'error') return;

  guarded(readRules)(message);
  readInterruption(message);
}

/** @param {any} connection @returns {void} */
function watchConnection(connection) {
  last.connection = connection;
  forgetInterruption();
  guarded(startSession)(connection);

  connection.xmpp.connection.addHandler(function (/** @type {Element} */ message) {
    guarded(readMessage)(message);
    return true;
  }, NAMESPACE, 'message');
}

/** @returns {void} */
function update() {
  const conference = feature('base/conference').conference, link = feature('base/connection');
  if (last.conference && isAboutToReload()) {
    closeRecorder();
    prepareReload();
  }
  guarded(hideEncryptionWarning)();

  // The application takes the restored password for a new one.
  if (quiet.until && quiet.wasLocked) guarded(hideByTitle)('notify.passwordSetRemotely');
  if (quiet.until) guarded(hideMutedNotice)();

  if (link.connection && link.connection !== last.connection) guarded(watchConnection)(link.connection);
  if (conference && conference.room && conference !== last.conference) watchConference(conference);

  // The promise must be in the first presence, because a participant may never send another.
  const joining = feature('base/conference').joining;
  if (joining && joining !== last.joining) {
    last.joining = joining;
    promiseToStopCapture(joining);
    sendStatement(joining);
  }
}

guarded(muteAfterReload)();

window.addEventListener('keydown', guarded(watchKey), true);
window.addEventListener('keyup', guarded(watchKey), true);
window.addEventListener('blur', releaseKey);
window.addEventListener('message', guarded(watchEmbedder));

setTimeout(function start() {
  if (!page.APP || !page.APP.store) return void setTimeout(start, 100);

  page.APP.store.subscribe(guarded(update));
  guarded(update)();

  const steps = [updateNotices, warnOfLostActions, watchMedia, watchSession, watchRecordings, watchShare, showArrivalsAndDepartures];
  steps.forEach(function (step) { setInterval(guarded(step), 250); });
});
