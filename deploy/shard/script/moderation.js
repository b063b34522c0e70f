// Warns a moderator whose action may have been lost in a failure of the shard. The application only logs that.

import { feature, guarded, ignore, joinedConference, last } from './application.js';
import { showWhile } from './notices.js';

// The methods of a conference that take something away from its participants, or protect the room.
export const ACTIONS = ['kickParticipant', 'muteParticipant', 'end', 'lock', 'enableLobby', 'enableAVModeration',
  'avModerationReject', 'revokeOwner', 'stopRecording'];
// Milliseconds within which an action must be confirmed.
const CONFIRMATION_TIMEOUT = 2000;
// Milliseconds for which the warning stays once the meeting is connected again.
const WARNING_TTL = 10000;
// Milliseconds for which a participant can be offline without leaving the room, and so miss the end of a recording.
const OFFLINE_TIMEOUT = 150000;

// `isHandled` tells whether the server has handled the action. `mute` has the arguments of a request to mute.
/** @typedef {{ at: number, conference: any, isHandled?: boolean, mute?: { id: string, kind: string } }} Action */

// The actions that have no confirmation, and the last time at which the meeting was interrupted. `lostIn` is the last
// conference in which an action was never confirmed. `stop` has the recordings that the page knew when it last stopped one.
/** @type {{ unconfirmed: Action[], interruptedAt: number, lostIn?: any, stop?: { at: number, sessions: string[] } }} */
const actions = { unconfirmed: [], interruptedAt: 0 };

/** @returns {void} */
export function noteStoppedRecording() {
  const sessions = feature('recording').sessionDatas.map(function (/** @type {any} */ session) { return session.id; });
  actions.stop = { at: Date.now(), sessions: sessions };
}

// Stanzas stay in order, so Jicofo's response to a ping shows that Prosody and Jicofo have handled the action.
/** @param {any} conference @param {string} name @param {IArguments} values @returns {void} */
function awaitConfirmation(conference, name, values) {
  /** @type {Action} */
  const action = { at: Date.now(), conference: conference };
  if (name === 'muteParticipant') action.mute = { id: values[0], kind: values[1] || 'audio' };
  actions.unconfirmed.push(action);
  if (name === 'stopRecording') noteStoppedRecording();

  // Without a connection, the application drops the action, but would send the ping later.
  if (!conference.xmpp.connection.connected) return;

  conference.xmpp.connection.ping.ping(conference.room.roomjid + '/focus', function () {
    action.isHandled = true;
  }, ignore, WARNING_TTL);
}

/** @param {any} participant @param {string} kind Either `audio`, `video` or `desktop`. @returns {boolean} */
function isSending(participant, kind) {
  const sources = participant.getSources().get(kind === 'audio' ? 'audio' : 'video');

  return Array.from(sources ? sources.values() : []).some(function (/** @type {any} */ source) {
    return !source.muted && (source.videoType === 'desktop') === (kind === 'desktop');
  });
}

// Jicofo only passes a request to mute on. If its recipient is offline, a restart discards the request.
/** @param {Action} action @param {any} conference @returns {boolean} */
function isConfirmed(action, conference) {
  if (!action.isHandled) return false;
  if (!action.mute) return true;
  if (action.conference !== conference) return false;

  const participant = conference.getParticipantById(action.mute.id);
  return !participant || !guarded(isSending)(participant, action.mute.kind);
}

/** @param {any} conference @param {() => void} onAction @returns {void} */
export function watchModerator(conference, onAction) {
  ACTIONS.forEach(function (name) {
    const act = conference[name];
    if (!act) return;

    conference[name] = function () {
      try {
        return act.apply(conference, arguments);
      } finally {
        guarded(awaitConfirmation)(conference, name, arguments);
        guarded(onAction)();
      }
    };
  });

  // The moderator's page may not have this script.
  conference.room.eventEmitter.on('xmpp.audio_muted_by_focus', guarded(onAction));
}

// Any lost action counts against both, because it may have been a kick or a new protection.
/** @param {any} conference @returns {string[]} */
export function mayHaveStopped(conference) {
  const isInDoubt = actions.unconfirmed.some(function (action) { return !isConfirmed(action, conference); });
  if (isInDoubt || actions.lostIn === conference) return ['share', 'recording'];

  return actions.stop && Date.now() < actions.stop.at + OFFLINE_TIMEOUT ? actions.stop.sessions.slice() : [];
}

/** @returns {void} */
export function warnOfLostActions() {
  const conference = joinedConference(), isMoving = last.move !== undefined;
  if (isMoving || conference && !conference.xmpp.connection.connected) actions.interruptedAt = Date.now();

  // A moderator who has ended the meeting gets no confirmation.
  actions.unconfirmed = actions.unconfirmed.filter(function (action) {
    if (!conference && !isMoving || isConfirmed(action, conference)) return false;

    const isRecent = Date.now() < Math.max(action.at, actions.interruptedAt) + WARNING_TTL;
    if (!isRecent) actions.lostIn = action.conference;
    return isRecent;
  });

  const isOverdue = actions.unconfirmed.some(function (action) { return Date.now() > action.at + CONFIRMATION_TIMEOUT; });
  showWhile('roompin-action', isOverdue, {
    title: 'Your last action may not have taken effect',
    description: 'It has not been confirmed. Check the result, and repeat the action if necessary.'
  });
}
