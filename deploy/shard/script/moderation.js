// Warns a moderator whose action may have been lost in a failure of the shard. The application only logs that.

import { feature, guarded, last } from './application.js';
import { showWhile } from './notices.js';

// The methods of a conference that take something away from its participants, or protect the room.
const ACTIONS = ['kickParticipant', 'muteParticipant', 'end', 'lock', 'enableLobby', 'enableAVModeration',
  'avModerationReject', 'revokeOwner', 'stopRecording'];
// Milliseconds within which an action must be confirmed.
const CONFIRMATION_TIMEOUT = 2000;
// Milliseconds for which the warning stays once the meeting is connected again.
const WARNING_TTL = 10000;

// The actions that have no confirmation, each with its time, and the last time at which the meeting was interrupted.
/** @type {{ unconfirmed: { at: number }[], interruptedAt: number }} */
const actions = { unconfirmed: [], interruptedAt: 0 };

// Stanzas stay in order, so Jicofo's response to a ping shows that Prosody and Jicofo have handled the action.
/** @param {any} conference @returns {void} */
function awaitConfirmation(conference) {
  const action = { at: Date.now() };
  actions.unconfirmed.push(action);

  // Without a connection, the application drops the action, but would send the ping later.
  if (!conference.xmpp.connection.connected) return;

  conference.xmpp.connection.ping.ping(conference.room.roomjid + '/focus', function () {
    actions.unconfirmed = actions.unconfirmed.filter(function (other) { return other !== action; });
  }, function () {}, WARNING_TTL);
}

/** @param {any} conference @returns {void} */
export function watchModerator(conference) {
  ACTIONS.forEach(function (name) {
    const act = conference[name];
    if (!act) return;

    conference[name] = function () {
      try {
        return act.apply(conference, arguments);
      } finally {
        guarded(awaitConfirmation)(conference);
      }
    };
  });
}

/** @returns {void} */
export function warnOfLostActions() {
  const conference = feature('base/conference').conference, isMoving = last.move !== undefined;
  if (isMoving || conference && !conference.xmpp.connection.connected) actions.interruptedAt = Date.now();

  // A moderator who has ended the meeting gets no confirmation.
  actions.unconfirmed = actions.unconfirmed.filter(function (action) {
    return (conference || isMoving) && Date.now() < Math.max(action.at, actions.interruptedAt) + WARNING_TTL;
  });

  const isOverdue = actions.unconfirmed.some(function (action) { return Date.now() > action.at + CONFIRMATION_TIMEOUT; });
  showWhile('roompin-action', isOverdue, {
    title: 'Your last action may not have taken effect',
    description: 'The server has not confirmed it. Check the result, and repeat the action if necessary.'
  });
}
