// Keeps the sound of the old call while the page rejoins, for as long as nothing has happened that could forbid it.

import { feature, guarded, ignore, joinedConference, missing, page } from './application.js';
import { formerId, hasObjection } from './consent.js';
import { mayHaveStopped } from './moderation.js';
import { currentRules, usesEncryption } from './session.js';
import { isPrompting, state } from './states.js';
import { MEDIA, isModerated, ownTracks, sharedSound } from './tracks.js';
/** @import { Move } from './application.js' */

// Milliseconds after the request to rejoin at which the old call ends. The old shard waits for as long.
const OVERLAP = 10000;
// Milliseconds for which a page may have missed a moderator's action. It pings the server to learn that it has not.
const MAX_UNCERTAINTY = 1500;
const PING_INTERVAL = 500;
// Milliseconds after the request in which nobody can have rejoined and acted.
const MIN_REJOIN_TIME = 500;
const CHECK_INTERVAL = 50;

// `voices` has the elements that play the old call, each with its participant's former ID. The page knows of everything
// that has happened in the meeting until `knownUntil`.
/**
 * @typedef {{ move: Move, peer: RTCPeerConnection, voices: { id: string, element: HTMLAudioElement }[], timer: number,
 *   knownUntil: number, pingedAt: number }} Overlap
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

// Each kick, and each change of the password, the lobby or the moderation, gives the rules a new ID. A page that may have
// lost a moderator's action objects to the share.
/** @param {any} conference @param {Move} move @returns {boolean} */
function isUnchanged(conference, move) {
  const rules = currentRules(conference);
  if (!rules || rules.id !== move.rules || usesEncryption(conference)) return false;

  return !hasObjection(conference, 'overlap') && !hasObjection(conference, 'share');
}

// Stanzas stay in order, so a response shows that the page has received whatever was sent before the ping.
/** @param {Overlap} current @param {any} conference @returns {void} */
function askForNews(current, conference) {
  const sentAt = Date.now();
  if (sentAt - current.pingedAt < PING_INTERVAL) return;

  current.pingedAt = sentAt;
  conference.xmpp.connection.ping.ping(conference.xmpp.connection.pingDomain, function () { current.knownUntil = sentAt; }, ignore, MAX_UNCERTAINTY);
}

/** @param {Overlap} current @returns {boolean} */
function mayContinue(current) {
  const conference = joinedConference(), isLate = Date.now() > Math.min(current.move.at + OVERLAP, current.knownUntil + MAX_UNCERTAINTY);
  if (isLate || isPrompting() || Object.keys(MEDIA).some(isModerated)) return false;
  if (state.name === 'rejoining' || state.name === 'verifying' && !currentRules(conference)) return true;

  const isInRoom = state.name === 'meeting' || state.name === 'verifying';
  if (!isInRoom || !isUnchanged(conference, current.move)) return false;

  askForNews(current, conference);
  return true;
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
  if (!mayContinue(current)) return false;

  // The sound of a share is mixed into the microphone's track.
  const entry = ownTracks('audio')[0], isOpen = entry && !entry.muted && !feature('base/media').audio.muted && !sharedSound();
  const microphone = isOpen && entry.jitsiTrack.getTrack();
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

  /** @type {Overlap} */
  const current = {
    move: move, peer: peer, voices: [], timer: setInterval(watchOverlap, CHECK_INTERVAL), knownUntil: move.at + MIN_REJOIN_TIME, pingedAt: 0
  };
  overlap.current = current;

  // The application closes its connection when it leaves the room.
  peer.close = ignore;

  feature('base/tracks').forEach(function (/** @type {any} */ entry) {
    const original = !entry.local && entry.mediaType === 'audio' && entry.jitsiTrack.containers[0];
    if (original) current.voices.push({ id: entry.participantId, element: takeOver(original) });
  });
  watchOverlap();
}
