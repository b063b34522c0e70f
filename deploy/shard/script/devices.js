// Turns the microphone and the camera back on, if the room has kept its protection.

import { RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, last, page } from './application.js';
import { hasUsedShortcut } from './keyboard.js';
import { hideByTitle, warn } from './notices.js';
/** @import { Move } from './application.js' */

// The devices that were on before the move and have not been muted since, and the time by which they are back on.
const wanted = { audio: false, video: false, until: 0 };

/** @param {any} conference @returns {string[]} */
function protections(conference) {
  const room = conference.room, moderated = room.avModeration._moderationEnabledByType;

  // The metadata report the end of the lobby sooner than the room does.
  const hasLobby = room.membersOnlyEnabled && conference.getMetadataHandler().getMetadata().lobbyEnabled !== false;
  return [room.locked && 'password', hasLobby && 'lobby', moderated.audio && 'audio moderation',
    moderated.video && 'video moderation', moderated.desktop && 'screen moderation',
    conference.isE2EEEnabled() && 'end-to-end encryption'].filter(Boolean);
}

/** @param {string} type @returns {boolean} */
export function hasApproval(type) {
  return Boolean(feature('av-moderation')[type + 'UnmuteApproved']);
}

// The application would keep an approval whose withdrawal it has missed. The new room repeats those that still hold.
/** @returns {void} */
export function forgetApprovals() {
  ['audio', 'video', 'desktop'].filter(hasApproval).forEach(function (type) {
    dispatch({ type: 'LOCAL_PARTICIPANT_REJECTED', mediaType: type });
  });
}

// The iframe API does not report that a move turns a device off, so a toggle before it is back on means "mute".
/** @param {'audio' | 'video'} type @param {string} name @returns {void} */
function watchToggle(type, name) {
  const own = page.APP.conference, toggle = own['toggle' + name + 'Muted'];
  own['toggle' + name + 'Muted'] = function () {
    if (!wanted[type] || Date.now() > wanted.until) return toggle.apply(own, arguments);

    wanted[type] = false;
    own['mute' + name](true);
  };
}

/** @param {any} conference @param {Move} move @returns {void} */
export function rememberDevices(conference, move) {
  const own = page.APP.conference, isWatched = wanted.until > 0;
  wanted.audio = wanted.video = false;
  wanted.until = Date.now() + RESTORE_TIMEOUT;

  if (!isWatched) {
    watchToggle('audio', 'Audio');
    watchToggle('video', 'Video');
  }
  move.protections = protections(conference);
  move.knowsProtections = true;

  // A camera's track stays on for a moment after the participant has turned it off.
  wanted.audio = !own.isLocalAudioMuted() && !hasApproval('audio');
  wanted.video = !own.isLocalVideoMuted() && !feature('base/media').video.muted && !hasApproval('video');
}

// A track exists only if the participant has used its button in the meantime.
/** @param {'audio' | 'video'} type @param {Move} move @returns {boolean} */
function isStillWanted(type, move) {
  const hasTrack = feature('base/tracks').some(function (/** @type {any} */ track) {
    return track.local && track.mediaType === type;
  });
  return wanted[type] && !hasUsedShortcut(type, move) && !hasTrack;
}

/** @param {any} conference @param {Move} move @returns {string[]} */
function lostProtections(conference, move) {
  const kept = protections(conference);
  return move.protections.filter(function (name) { return kept.indexOf(name) < 0; });
}

// An overloaded page can give up before it has read the room's settings. Its devices still stay off.
/** @param {any} conference @param {Move} move @param {number} deadline @returns {void} */
function withdrawWarning(conference, move, deadline) {
  if (conference !== last.conference || !conference.room) return;

  if (!lostProtections(conference, move).length) dispatch({ type: 'HIDE_NOTIFICATION', uid: 'roompin' });
  else if (Date.now() < deadline) setTimeout(guarded(withdrawWarning), 250, conference, move, deadline);
}

/** @param {any} conference @param {Move} move @param {number} joinedAt @returns {void} */
export function restoreDevices(conference, move, joinedAt) {
  if (conference !== last.conference || !conference.room) return;
  const own = page.APP.conference, kept = protections(conference);
  const lost = lostProtections(conference, move);
  if (lost.length && Date.now() - joinedAt > SETTLE_DELAY) {
    warn('The meeting was interrupted and lost its ' + lost.join(', '));
    return withdrawWarning(conference, move, Date.now() + SETTLE_DELAY);
  }

  // Under moderation, Jicofo mutes a participant on the bridge when it starts the media session.
  const awaitsBridge = /moderation/.test(kept.join()) && !conference.isModerator() && !conference.jvbJingleSession;
  const isRecent = Date.now() - move.at < RESTORE_TIMEOUT;
  if (lost.length || awaitsBridge && isRecent) return void setTimeout(guarded(restoreDevices), 50, conference, move, joinedAt);

  // The application shows a restored approval as a moderator's new request to unmute.
  dispatch({ type: 'HIDE_NOTIFICATION', uid: 'asked-to-unmute' });

  if (isRecent && isStillWanted('audio', move)) own.muteAudio(false);
  if (isRecent && isStillWanted('video', move)) own.muteVideo(false);
  if (isRecent && move.knowsProtections) move.verified = conference;

  // The browser needs a moment to open the devices.
  wanted.until = Date.now() + 2000;
}

/** @returns {boolean} */
export function isMicrophoneComingOn() {
  return wanted.audio && Date.now() < wanted.until;
}

// If everyone starts muted, the application says "You're muted!" at a rejoin too.
/** @returns {void} */
export function hideMutedNotice() {
  if (isMicrophoneComingOn() || !page.APP.conference.isLocalAudioMuted()) hideByTitle('notify.mutedTitle');
}
