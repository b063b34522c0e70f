// Keeps the sound of the old call while the page rejoins, for as long as nothing has happened that could forbid it.

import { feature, guarded, ignore, joinedConference, missing, page } from './application.js';
import { formerId, hasObjection } from './consent.js';
import { mayHaveStopped } from './moderation.js';
import { currentRules } from './session.js';
import { isPrompting, state } from './states.js';
import { MEDIA, isModerated, ownTracks, sharedSound } from './tracks.js';
/** @import { Move } from './application.js' */

// Milliseconds after the request to rejoin at which the old call ends. The old shard waits for as long.
const OVERLAP = 10000;
// Milliseconds after a join within which the shard module announces the rules.
const CONFIRMATION_DELAY = 1000;
const CHECK_INTERVAL = 50;

/**
 * `voices` has the elements that play the old call, each with its participant's former ID.
 * @typedef {{ move: Move, peer: RTCPeerConnection, voices: { id: string, element: HTMLAudioElement }[], timer: number }} Overlap
 */

/** @type {{ current?: Overlap }} */
const overlap = {};

/** @returns {void} */
export function endOverlap() {
  const current = overlap.current;
  if (!current) return;

  overlap.current = undefined;
  clearInterval(current.timer);
  page.RTCPeerConnection.prototype.close.call(current.peer);
  current.voices.forEach(function (voice) { voice.element.srcObject = null; });
}

/** @param {Move} move @returns {boolean} */
function mayContinue(move) {
  const conference = joinedConference(), rules = currentRules(conference);
  if (Date.now() - move.at > OVERLAP || isPrompting() || Object.keys(MEDIA).some(isModerated)) return false;

  // Each kick, and each change of the password, the lobby or the moderation, gives the rules a new ID. A page that
  // may have lost a moderator's action objects to the share.
  if (state.name === 'meeting' || state.name === 'verifying' && rules) {
    const isObjected = conference && (hasObjection(conference, 'overlap') || hasObjection(conference, 'share'));
    return Boolean(rules && rules.id === move.rules) && !isObjected;
  }
  return state.name === 'rejoining' || state.name === 'verifying' && Date.now() - state.since < CONFIRMATION_DELAY;
}

// The sound of a share is mixed into the microphone's track.
/** @returns {MediaStreamTrack | undefined} */
function openMicrophone() {
  const entry = ownTracks('audio')[0];
  const isOpen = entry && !entry.muted && !feature('base/media').audio.muted && !sharedSound();
  return isOpen ? entry.jitsiTrack.getTrack() : undefined;
}

/** @param {any} conference @returns {string[]} */
function heardOnNewCall(conference) {
  const session = conference && conference.getActiveMediaSession();
  const receivers = session ? session.peerconnection.peerconnection.getReceivers() : [];

  return feature('base/tracks').filter(function (/** @type {any} */ entry) {
    return !entry.local && entry.mediaType === 'audio' && receivers.some(function (/** @type {RTCRtpReceiver} */ receiver) {
      return receiver.track === entry.jitsiTrack.getTrack() && receiver.getSynchronizationSources().length > 0;
    });
  }).map(function (/** @type {any} */ entry) { return formerId(conference.getParticipantById(entry.participantId)); });
}

/** @param {Overlap} current @returns {boolean} */
function continueOverlap(current) {
  if (!mayContinue(current.move)) return false;

  const microphone = openMicrophone();
  current.peer.getSenders().forEach(function (sender) {
    if (sender.track && sender.track !== microphone) sender.replaceTrack(null).catch(guarded(endOverlap));
  });

  const heard = state.name === 'rejoining' ? [] : heardOnNewCall(joinedConference());
  current.voices.forEach(function (voice) { if (heard.indexOf(voice.id) >= 0) voice.element.muted = true; });
  return true;
}

// An error ends the overlap too.
/** @returns {void} */
export function watchOverlap() {
  if (overlap.current && !guarded(continueOverlap)(overlap.current)) endOverlap();
}

// Plays what the application's element plays, with the same volume and speakers.
/** @param {any} original @returns {HTMLAudioElement} */
function takeOver(original) {
  const element = new page.Audio();
  Object.assign(element, { srcObject: new page.MediaStream(original.srcObject.getAudioTracks()), volume: original.volume, muted: original.muted });

  const isRouted = original.sinkId ? element.setSinkId(original.sinkId) : page.Promise.resolve();
  isRouted.then(function () { return element.play(); }).catch(ignore);
  original.muted = true;
  return element;
}

/** @param {any} conference @param {Move} move @returns {void} */
export function startOverlap(conference, move) {
  const session = conference.getActiveMediaSession(), peer = session && session.peerconnection.peerconnection;
  const isKnown = move.rules && !move.wasWaiting && !missing.actions && !missing.tracks && !missing.sharing && !missing.moderation && !missing.encryption
    && !feature('base/config').iAmRecorder;
  if (!isKnown || !peer || peer.connectionState !== 'connected' || mayHaveStopped(conference).indexOf('share') >= 0) return;

  // The application closes its connection when it leaves the room.
  const current = { move: move, peer: peer, voices: /** @type {Overlap['voices']} */ ([]), timer: setInterval(watchOverlap, CHECK_INTERVAL) };
  overlap.current = current;
  peer.close = ignore;

  feature('base/tracks').forEach(function (/** @type {any} */ entry) {
    const original = !entry.local && entry.mediaType === 'audio' && entry.jitsiTrack.containers[0];
    if (original) current.voices.push({ id: entry.participantId, element: takeOver(original) });
  });
  watchOverlap();
}
