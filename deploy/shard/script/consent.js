// Finds out whether anybody has tried to stop a share or a recording. Such a request can be lost in the failure that
// causes a move, so each page that rejoins says in its first presence what it may have stopped.

import { guarded } from './application.js';
import { mayHaveStopped } from './moderation.js';
/** @import { Move } from './application.js' */

// Its value is the participant's former ID, followed by the activities, separated by spaces.
const STATEMENT = 'roompinStopped';

/** @param {any} conference @param {Move} move @returns {void} */
export function prepareStatement(conference, move) {
  move.statement = [conference.myUserId()].concat(mayHaveStopped(conference)).join(' ');

  const moderators = conference.getParticipants().filter(function (/** @type {any} */ it) {
    return it.isModerator() && !it.isHidden();
  });
  move.moderators = moderators.map(function (/** @type {any} */ it) { return it.getId(); });
}

/** @param {any} conference @param {Move} move @returns {void} */
export function sendStatement(conference, move) {
  if (move.statement) conference.room.addOrReplaceInPresence('jitsi_participant_' + STATEMENT, { value: move.statement });
}

/** @param {any} conference @param {Move} move @param {string} activity @returns {boolean} */
function readStatements(conference, move, activity) {
  if (!move.moderators || !move.statement) return false;

  const statements = [move.statement.split(' ')];
  /** @type {string[]} */
  const returned = [];

  conference.getParticipants().forEach(function (/** @type {any} */ participant) {
    const words = String(participant.getProperty(STATEMENT) || '').split(' ');
    statements.push(words);
    if (participant.isModerator()) returned.push(words[0]);
  });

  const hasObjection = statements.some(function (words) { return words.indexOf(activity, 1) >= 0; });
  return !hasObjection && move.moderators.every(function (id) { return returned.indexOf(id) >= 0; });
}

/**
 * Returns whether all moderators are back with a statement, and nobody may have stopped the activity.
 * @param {any} conference @param {Move} move @param {'share' | 'recording'} activity @returns {boolean}
 */
export function hasConsent(conference, move, activity) {
  return guarded(readStatements)(conference, move, activity) === true;
}
