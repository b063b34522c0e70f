// Finds out whether anybody has tried to stop a share or a recording. Such a request can be lost in the failure that
// causes a move, so each page that rejoins says in its first presence what it may have stopped.

import { feature, last, missing } from './application.js';
import { mayHaveStopped } from './moderation.js';
/** @import { Move } from './application.js' */

// Its value is the participant's former ID, followed by the activities, separated by spaces. An activity is `share`,
// `recording`, the ID of one recording's session, or `overlap` for the sound of the old call.
const STATEMENT = 'roompinStopped';
// Marks a participant whose token lets it stop a recording even if it is no moderator.
const MAY_RECORD = 'roompinMayRecord';

// This page's statement.
const stated = { id: '', activities: /** @type {string[]} */ ([]) };

/** @returns {string} */
function ownStatement() {
  return [stated.id].concat(stated.activities).join(' ');
}

/** @param {any} participant @returns {string[]} */
function statementOf(participant) {
  return String(participant.getProperty(STATEMENT) || '').split(' ');
}

/** @param {any} participant @returns {string} */
export function formerId(participant) {
  return participant ? statementOf(participant)[0] : '';
}

// Adds to this page's statement, also after its first presence.
/** @param {string} activity @returns {void} */
export function objectTo(activity) {
  if (stated.activities.indexOf(activity) < 0) stated.activities.push(activity);

  const state = feature('base/conference'), conference = state.conference || state.joining;
  if (conference) conference.setLocalParticipantProperty(STATEMENT, ownStatement());
}

/** @param {any} conference @param {Move} move @returns {void} */
export function prepareStatement(conference, move) {
  if (missing.actions) return;

  stated.id = conference.myUserId();
  stated.activities = mayHaveStopped(conference);

  const entitled = conference.getParticipants().filter(function (/** @type {any} */ it) {
    return !it.isHidden() && (it.isModerator() || it.getProperty(MAY_RECORD));
  });
  move.awaited = entitled.map(function (/** @type {any} */ it) { return { id: it.getId(), isModerator: it.isModerator() }; });
}

/** @param {any} conference @returns {void} */
export function sendStatement(conference) {
  const room = conference.room;
  if (last.move && last.move.awaited) room.addOrReplaceInPresence('jitsi_participant_' + STATEMENT, { value: ownStatement() });

  const rights = feature('base/participants').local.features || {};
  const mayRecord = String(rights.recording) === 'true' || String(rights.livestreaming) === 'true';
  if (mayRecord) room.addOrReplaceInPresence('jitsi_participant_' + MAY_RECORD, { value: 'true' });
}

/** @param {any} conference @param {string} activity @returns {boolean} */
export function hasObjection(conference, activity) {
  return stated.activities.indexOf(activity) >= 0 || conference.getParticipants().some(function (/** @type {any} */ it) {
    return statementOf(it).indexOf(activity, 1) >= 0;
  });
}

// Returns whether all who could have stopped the activity are back, and state that they have not.
/** @param {any} conference @param {Move} move @param {'share' | 'recording'} activity @returns {boolean} */
export function hasConsent(conference, move, activity) {
  if (!move.awaited || hasObjection(conference, activity)) return false;

  /** @type {Record<string, any>} */
  const returned = Object.create(null);
  conference.getParticipants().forEach(function (/** @type {any} */ it) { returned[formerId(it)] = it; });

  return move.awaited.every(function (awaited) {
    const participant = returned[awaited.id];
    return awaited.isModerator ? participant && participant.isModerator() : participant || activity === 'share';
  });
}
