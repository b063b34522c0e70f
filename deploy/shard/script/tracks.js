// Keeps the participant's own tracks in the application during a move, and withholds them from the new conference.
// The buttons and the iframe API therefore go on showing and controlling what is sent, or is about to be.

import { RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, ignore, joinedConference, last, page } from './application.js';
import { hide, showWhile } from './notices.js';
/** @import { Move } from './application.js' */

// The application's name of each medium under moderation, by the type of its track.
/** @type {Record<string, string>} */
export const MEDIA = { audio: 'audio', video: 'video', screenshare: 'desktop' };

// The moves since which the devices and the share are withheld. `queue` adds one video at a time to the conference.
/** @type {{ devices?: Move, share?: Move, isLate?: boolean, hasLostDevice?: boolean, aloneAt?: number, queue?: any }} */
export const withheld = {};

/** @param {string} [type] @returns {any[]} */
export function ownTracks(type) {
  return feature('base/tracks').filter(function (/** @type {any} */ entry) {
    return entry.local && entry.jitsiTrack && (!type || entry.mediaType === type);
  });
}

/** @returns {any[]} */
export function ownDevices() {
  return ownTracks('audio').concat(ownTracks('video'));
}

// The sound of a share is not among the application's tracks. It is mixed into the microphone's, if that exists.
/** @returns {any} */
export function sharedSound() {
  return feature('screen-share').desktopAudioTrack;
}

// Disposing of a track takes a while, and can fail.
/** @param {any} track @returns {void} */
export function stopTrack(track) {
  track.stopStream();
  track.dispose().catch(ignore);
}

/** @param {any} entry @returns {void} */
export function turnOff(entry) {
  const type = entry.mediaType, wasOn = !entry.muted;
  stopTrack(entry.jitsiTrack);
  dispatch({ type: 'TRACK_REMOVED', track: { jitsiTrack: entry.jitsiTrack } });

  if (type === 'audio') page.APP.conference.muteAudio(true);
  if (type === 'video') page.APP.conference.muteVideo(true);
  if (wasOn && type === 'screenshare') page.APP.API.notifyScreenSharingStatusChanged(false, {});
  else if (wasOn) withheld.hasLostDevice = true;
}

// The application disposes of all tracks within the task in which it leaves, and removes them once that is complete.
/** @returns {void} */
export function keepTracks() {
  ownTracks().forEach(function (entry) {
    const restore = function () { delete entry.jitsiTrack.dispose; };
    entry.jitsiTrack.dispose = function () { return new page.Promise(restore); };
    setTimeout(restore, 0);
  });
}

/** @param {any} track @returns {boolean} */
function isWithheld(track) {
  return Boolean(withheld.devices || withheld.share && track && track.videoType === 'desktop');
}

/** @param {any} conference @returns {void} */
export function withholdTracks(conference) {
  ['addTrack', 'replaceTrack'].forEach(function (name) {
    const method = conference[name];
    conference[name] = function (/** @type {any} */ first) {
      const tracks = Array.from(arguments);
      const call = function () { return tracks.some(isWithheld) ? page.Promise.resolve() : method.apply(conference, tracks); };

      // The library would not replace a track that it is still adding, and would go on sending it.
      const adding = name === 'replaceTrack' && first && !isWithheld(first) && first.roompinSent;
      return adding ? adding.then(call) : call();
    };
  });

  // A moderator's request to mute reaches only the conference's tracks.
  Object.keys(MEDIA).forEach(function (type) {
    conference.room.eventEmitter.on('xmpp.' + MEDIA[type] + '_muted_by_focus', guarded(function () {
      ownTracks(type).filter(function (entry) { return isWithheld(entry.jitsiTrack); }).forEach(turnOff);
    }));
  });

  // "Everyone starts muted" is for newcomers.
  if (last.move && !last.move.wasWaiting) conference._updateStartMutedPolicy = ignore;
}

// The library overlooks a session that starts while it is adding the track.
/** @param {any} conference @param {any} track @returns {Promise<any> | undefined} */
function addTrack(conference, track) {
  if (!conference.room || track.disposed || conference.getLocalTracks().indexOf(track) >= 0) return;

  const earlier = conference.getMediaSessions(), isSecondVideo = track.videoType && conference.getLocalTracks('video').length;
  return conference.addTrack(track).then(function () {
    const missed = conference.getMediaSessions().filter(function (/** @type {any} */ session) { return earlier.indexOf(session) < 0; });
    return page.Promise.all(missed.map(function (/** @type {any} */ session) {
      return isSecondVideo ? session.addTracks([track]) : session.replaceTrack(null, track);
    }));
  });
}

// The library names a video after the number of those that it has already.
/** @param {any} conference @param {any} entry @returns {Promise<void>} */
export function sendTrack(conference, entry) {
  const track = entry.jitsiTrack, turn = page.Promise.resolve(track.videoType && withheld.queue);
  const sent = turn.then(function () { return addTrack(conference, track); }).catch(guarded(function () {
    if (conference.room) turnOff(entry);
  }));

  track.roompinSent = sent;
  if (track.videoType) withheld.queue = sent;
  return sent;
}

// The application would keep an approval whose withdrawal it has missed. The new room repeats those that still hold.
/** @returns {void} */
export function forgetApprovals() {
  Object.values(MEDIA).forEach(function (medium) {
    if (feature('av-moderation')[medium + 'UnmuteApproved']) dispatch({ type: 'LOCAL_PARTICIPANT_REJECTED', mediaType: medium });
  });
}

/** @param {string} type @returns {boolean} */
export function isModerated(type) {
  return feature('av-moderation')[MEDIA[type] + 'ModerationEnabled'];
}

/** @param {any} conference @param {string} type @returns {boolean} */
export function isAllowed(conference, type) {
  return !isModerated(type) || conference.isModerator() || feature('av-moderation')[MEDIA[type] + 'UnmuteApproved'] === true;
}

/** @returns {boolean} */
function isSafari() {
  return page.JitsiMeetJS.util.browser.isWebKitBased();
}

/** @param {any} conference @param {any} entry @returns {boolean} */
function maySend(conference, entry) {
  // The bridge could take a muted microphone for the speaker, which lowers a raised hand. Safari needs it to play sound.
  if (entry.muted) return entry.mediaType === 'video' || entry.mediaType === 'audio' && guarded(isSafari)();

  // A camera stays on for a moment after the participant has turned it off.
  return !feature('base/media')[entry.mediaType].muted && isAllowed(conference, entry.mediaType);
}

// Under moderation, Jicofo mutes a participant when it starts the media session, and adding a track undoes that. A
// peer-to-peer session that cannot connect would hold the track up. Jicofo starts that session once the page is not alone.
/** @param {any} conference @returns {boolean} */
export function awaitsBridge(conference) {
  if (!withheld.aloneAt || !conference.getParticipants().length) withheld.aloneAt = Date.now();
  if (conference.jvbJingleSession || Date.now() > withheld.aloneAt + SETTLE_DELAY) return false;

  return Boolean(conference.p2pJingleSession) || !conference.isModerator() && Object.keys(MEDIA).some(isModerated);
}

/** @returns {void} */
export function releaseDevices() {
  const move = withheld.devices, conference = joinedConference() || feature('base/conference').membersOnly;
  if (!move) return;

  if (!withheld.isLate && (move.returnedAt || Date.now()) - move.at > RESTORE_TIMEOUT) {
    ownDevices().forEach(turnOff);
    withheld.isLate = true;
  }

  const awaitsShare = withheld.share && sharedSound();
  if (last.move || !conference || awaitsShare || awaitsBridge(conference)) return;

  const hasMicrophone = ownTracks('audio').some(function (entry) { return maySend(conference, entry); });
  if (sharedSound() && !hasMicrophone) sendTrack(conference, { jitsiTrack: sharedSound() });

  ownDevices().concat(withheld.share ? [] : ownTracks('screenshare')).forEach(function (entry) {
    if (maySend(conference, entry)) sendTrack(conference, entry);
    else turnOff(entry);
  });
  withheld.devices = undefined;

  // The application shows a restored approval as a moderator's new request to unmute.
  hide('asked-to-unmute');
}

// Until the page is in the room, the application may clear the notice.
/** @returns {void} */
export function reportLostDevice() {
  if (withheld.hasLostDevice) showWhile('roompin', true, { title: 'The meeting was interrupted, and your microphone or camera was turned off' });
  if (!withheld.devices) withheld.hasLostDevice = false;
}
