// What a page does when it is asked to rejoin, when it is in the room again, and when the room's rules are confirmed.

import { RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, joinedConference, last, missing, page } from './application.js';
import { restoreChat } from './chat.js';
import { prepareStatement } from './consent.js';
import { holdEvents } from './embedder.js';
import { interruptTyping } from './keyboard.js';
import { hideArrivalsAndDepartures, quiet } from './notices.js';
import { endOverlap, startOverlap } from './overlap.js';
import { closeRecorder, rememberRecordings, resumeRecordings } from './recordings.js';
import { currentRules, usesEncryption } from './session.js';
import { endShare } from './sharing.js';
import { WAIT_TIMEOUT, enter, giveUp, isOver, state, stopCapture } from './states.js';
import { forgetApprovals, keepTracks, withheld, withholdTracks } from './tracks.js';
/** @import { Move } from './application.js' */

// The last times at which the page was running, and at which it woke up. `isLeaving` is set while it handles a request.
const clock = { runningAt: 0, wokeAt: 0, isLeaving: false };

/** @returns {void} */
export function watchClock() {
  if (clock.runningAt && Date.now() - clock.runningAt > WAIT_TIMEOUT) clock.wokeAt = Date.now();
  clock.runningAt = Date.now();
}

// Waiting guests knock again with new IDs.
/** @returns {void} */
function forgetGuests() {
  feature('lobby').knockingParticipants.forEach(function (/** @type {any} */ guest) {
    dispatch({ type: 'KNOCKING_PARTICIPANT_LEFT', id: guest.id });
  });
}

/** @param {any} conference @param {Move} move @returns {true} */
function secureTracks(conference, move) {
  // The statements about a share do not outlast a second move.
  if (withheld.share) endShare();
  Object.assign(withheld, { devices: move, share: move, isLate: false, aloneAt: undefined, queue: undefined });

  if (!move.rules || missing.tracks || missing.sharing || missing.moderation || missing.encryption) return stopCapture();

  // Until it has a new conference, the application changes devices in the old one.
  withholdTracks(conference);
  forgetApprovals();
  keepTracks();
  return true;
}

/** @param {any} conference @returns {void} */
export function leave(conference) {
  endOverlap();
  if (isOver()) return;
  closeRecorder();

  // A room that has not been verified does not count.
  const rules = currentRules(conference), jid = conference.room.roomjid;
  const isVerified = !last.move, origin = last.move || { at: Date.now(), rules: rules && rules.id, wasWaiting: state.name === 'outside' };
  const room = feature('base/conference'), password = room.locked === 'LOCKED_LOCALLY' && room.password;

  const move = { jid: jid, at: origin.at, rules: origin.rules, wasWaiting: origin.wasWaiting, chat: feature('chat'), password: password };
  last.move = Object.assign(move, { hand: feature('base/participants').local.raisedHandTimestamp });
  quiet.wasLocked = conference.room.locked;
  enter('rejoining');

  // The request may have waited while the page was suspended. No shard can restore end-to-end encryption.
  watchClock();
  const isStale = clock.wokeAt && Date.now() - clock.wokeAt < SETTLE_DELAY, isEncrypted = guarded(usesEncryption)(conference);
  const mayRejoin = guarded(secureTracks)(conference, move) && !isStale && !isEncrypted;
  if (!mayRejoin) setTimeout(guarded(giveUp), 0);
  if (mayRejoin && isVerified && isEncrypted === false) guarded(startOverlap)(conference, move);

  clock.isLeaving = true;
  page.Promise.resolve().then(function () { clock.isLeaving = false; });

  interruptTyping();
  if (!move.wasWaiting) guarded(holdEvents)();
  [prepareStatement, rememberRecordings, forgetGuests].forEach(function (step) { guarded(step)(conference, move); });
  guarded(hideArrivalsAndDepartures)(RESTORE_TIMEOUT);
}

// An application that hangs up at the request has taken it for the end of the meeting.
/** @returns {void} */
export function watchHangup() {
  const own = page.APP.conference, hangup = own.hangup;

  own.hangup = function () {
    if (clock.isLeaving) return void setTimeout(guarded(giveUp), 0, 'rejoin');

    if (!isOver()) enter(last.move ? 'left' : 'outside');
    last.move = undefined;
    if (withheld.devices || withheld.share) guarded(stopCapture)();
    return hangup.apply(own, arguments);
  };
}

/** @param {any} conference @param {Move} move @returns {void} */
export function arrive(conference, move) {
  enter('verifying');

  // Media flow only after the join, so nothing has been sent yet.
  if (conference.getLocalTracks().length) {
    missing.tracks = true;
    stopCapture();
  }

  // The messages of those who have returned earlier follow at once.
  if (conference.room.roomjid === move.jid) guarded(restoreChat)(move.chat);
  guarded(hideArrivalsAndDepartures)(SETTLE_DELAY);
}

/** @param {Move} move @returns {void} */
export function resume(move) {
  const conference = joinedConference(), rules = currentRules(conference);
  move.returnedAt = Date.now();

  // Whoever has met a prompt is a newcomer, perhaps to another meeting, and "everyone starts muted" applies.
  if (!conference && !move.wasWaiting) page.APP.API.notifyConferenceLeft(page.APP.conference.roomName);
  if (!conference) return void delete last.joining._updateStartMutedPolicy;

  if (move.rules && Date.now() - move.at < RESTORE_TIMEOUT) move.verified = conference;
  guarded(resumeRecordings)(conference, move);

  // The application lowers the hand in a move, and announces only changes. Its time keeps its place in the queue.
  const hand = feature('base/participants').local.raisedHandTimestamp || move.hand;
  if (hand) [0, hand].forEach(function (it) { dispatch({ type: 'LOCAL_PARTICIPANT_RAISE_HAND', raisedHandTimestamp: it }); });

  // Whoever has set the password can still see it, unless it may have changed.
  if (move.password && rules && rules.id === move.rules) {
    dispatch({ type: 'SET_PASSWORD', conference: conference, method: conference.lock, password: move.password });
  }

  // The application announces "Follow me" only when it is switched.
  if (feature('follow-me').followMeEnabled) [false, true].forEach(function (it) { dispatch({ type: 'SET_FOLLOW_ME', enabled: it }); });
}
