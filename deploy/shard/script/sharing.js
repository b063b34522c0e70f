// Keeps the capture of a shared screen during a move, and shares it again if that is safe. Otherwise, it offers a button.

import { RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, last, page, stopTrack } from './application.js';
import { hasConsent } from './consent.js';
import { hasApproval, isMicrophoneComingOn } from './devices.js';
import { show, showWhile, withButton } from './notices.js';
/** @import { Move } from './application.js' */

// Milliseconds within which the application must have shared the capture.
const HANDOVER_TIMEOUT = 5000;

/**
 * Copies of the captured tracks, which are sent nowhere. `prompt` is the browser's own `getDisplayMedia`.
 * @typedef {{ tracks: any[], move: Move, deadline: number, prompt?: Function, isTaken?: boolean }} Capture
 */

/** @type {{ capture?: Capture }} */
const held = {};

/** @returns {any} */
function sharedScreen() {
  return feature('base/tracks').find(function (/** @type {any} */ track) {
    return track.local && track.videoType === 'desktop' && !track.muted;
  });
}

/** @param {Capture} capture @returns {void} */
function forgetCapture(capture) {
  held.capture = undefined;
  if (capture.prompt) page.navigator.mediaDevices.getDisplayMedia = capture.prompt;
  dispatch({ type: 'HIDE_NOTIFICATION', uid: 'roompin-capture' });
}

/** @returns {void} */
function releaseCapture() {
  if (!held.capture) return;

  held.capture.tracks.forEach(function (track) { track.stop(); });
  forgetCapture(held.capture);
}

/** @returns {void} */
function cancelShare() {
  if (held.capture) held.capture.move.wasSharing = held.capture.move.wasSharingSound = false;
  releaseCapture();
}

// The participant is in a room unless the move takes too long. In that case, `reportShare` follows at its end.
/** @param {Move} move @returns {void} */
function giveUpShare(move) {
  releaseCapture();
  if (!last.move) reportShare(move);
}

// The browser keeps showing its own indicator, whose button also ends the copies.
/** @param {Move} move @returns {void} */
function holdCapture(move) {
  // A track stays on for a moment after the presenter has stopped. The desktop app has a prompt of its own.
  const screen = sharedScreen();
  if (!screen || feature('base/media').screenshare.muted || /Electron/.test(page.navigator.userAgent)) return;
  if (hasApproval('desktop')) return;

  const originals = [screen.jitsiTrack, feature('screen-share').desktopAudioTrack].filter(Boolean).map(function (it) {
    return it.getTrack();
  });
  const tracks = originals.map(function (track) { return track.clone(); });
  held.capture = { tracks: tracks, move: move, deadline: move.at + RESTORE_TIMEOUT };
}

/** @param {Move} move @returns {true} */
export function endShare(move) {
  const sound = feature('screen-share').desktopAudioTrack;
  move.wasSharing = Boolean(sharedScreen() || held.capture);
  move.wasSharingSound = Boolean(sound);

  // The capture from an earlier move ends, because the room in between has not been verified.
  releaseCapture();
  guarded(holdCapture)(move);

  // The sound is not among the application's tracks.
  if (sound) {
    stopTrack(sound);
    dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
    dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
  }
  return true;
}

// The application offers its command for sharing only as a keyboard shortcut.
/** @returns {any} */
function shareCommand() {
  return feature('keyboard-shortcuts').shortcuts.get('D');
}

// The application checks the presenter's rights as usual, and then gets the copies instead of the browser's prompt.
/** @param {Capture} capture @returns {void} */
function handOver(capture) {
  const devices = page.navigator.mediaDevices;
  capture.prompt = devices.getDisplayMedia;
  capture.deadline = Date.now() + HANDOVER_TIMEOUT;

  devices.getDisplayMedia = function () {
    capture.isTaken = true;
    devices.getDisplayMedia = capture.prompt;
    return page.Promise.resolve(new page.MediaStream(capture.tracks));
  };
  shareCommand().handler();
}

/** @param {Capture} capture @returns {boolean} */
function mayShareAgain(capture) {
  const conference = feature('base/conference').conference;
  if (!conference || conference !== capture.move.verified || !shareCommand()) return false;

  // The application mixes the sound into the microphone's track, which has to exist first.
  const awaitsMicrophone = capture.tracks.length > 1 && isMicrophoneComingOn() && !conference.getLocalAudioTrack();
  return !awaitsMicrophone && hasConsent(conference, capture.move, 'share');
}

/** @param {Capture} capture @returns {true} */
function advanceShare(capture) {
  if (sharedScreen() && capture.isTaken) {
    forgetCapture(capture);
  } else if (sharedScreen() || capture.tracks[0].readyState !== 'live') {
    cancelShare();
  } else if (Date.now() > capture.deadline) {
    giveUpShare(capture.move);
  } else {
    showWhile('roompin-capture', true, withButton({ titleKey: 'largeVideo.screenIsShared' }, 'toolbar.stopScreenSharing', cancelShare));
    if (!capture.prompt && mayShareAgain(capture)) handOver(capture);
  }
  return true;
}

/** @returns {void} */
export function watchShare() {
  const capture = held.capture;
  if (capture && !guarded(advanceShare)(capture)) giveUpShare(capture.move);
  if (sharedScreen()) showWhile('roompin-share', false, {});
}

/** @param {Move} move @returns {void} */
export function reportShare(move) {
  if (held.capture) {
    held.capture.deadline = Math.min(held.capture.deadline, Date.now() + SETTLE_DELAY);
  } else if (move.wasSharing) {
    show('roompin-share', withButton({ titleKey: 'dialog.screenSharingFailedTitle', descriptionKey: 'dialog.sessionRestarted' },
      'dialog.shareYourScreen', function () { if (!sharedScreen()) shareCommand().handler(); }));
  } else if (move.wasSharingSound) {
    show('roompin-share', { title: 'The meeting was interrupted, and your audio is no longer shared' });
  }
}
