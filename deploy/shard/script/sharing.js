// Ends a screen share when a move begins, and offers to start it again.

import { dispatch, feature, guarded, stopTrack } from './application.js';
import { show } from './notices.js';
/** @import { Move } from './application.js' */

/** @returns {boolean} */
function isSharing() {
  return feature('base/tracks').some(function (/** @type {any} */ track) {
    return track.local && track.videoType === 'desktop' && !track.muted;
  });
}

/** @param {Move} move @returns {true} */
export function endShare(move) {
  const sound = feature('screen-share').desktopAudioTrack;
  move.wasSharing = isSharing();
  move.wasSharingSound = Boolean(sound);

  // The sound is not among the application's tracks.
  if (sound) {
    stopTrack(sound);
    dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
    dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
  }
  return true;
}

// The application offers its command for sharing only as a keyboard shortcut.
/** @returns {boolean} */
function share() {
  if (!isSharing()) feature('keyboard-shortcuts').shortcuts.get('D').handler();
  return true;
}

/** @param {Move} move @returns {void} */
export function askToShare(move) {
  if (!move.wasSharing) return show('roompin-share', { title: 'The meeting was interrupted, and your audio is no longer shared' });

  // The application shows no buttons on a warning.
  show('roompin-share', {
    appearance: 'normal',
    title: 'The meeting was interrupted, and your screen is no longer shared',
    customActionNameKey: ['dialog.shareYourScreen'],
    customActionHandler: [guarded(share)]
  });
}
