// Sends a shared screen again after a move if that is safe. Otherwise, it ends the share and offers a button.

import { RESTORE_TIMEOUT, SETTLE_DELAY, dispatch, feature, guarded, ignore, joinedConference, last } from './application.js';
import { hasConsent, hasObjection } from './consent.js';
import { hide, show, withButton } from './notices.js';
import { awaitsBridge, isAllowed, ownTracks, releaseDevices, sendTrack, sharedSound, stopTrack, turnOff, withheld } from './tracks.js';
/** @import { Move } from './application.js' */

// What the script has ended, and has yet to report.
const ended = { screen: false, sound: false };

// A track stays on for a moment after the presenter has stopped.
/** @returns {any} */
function sharedScreen() {
  return !feature('base/media').screenshare.muted && ownTracks('screenshare').find(function (entry) { return !entry.muted; });
}

/** @returns {void} */
export function endShare() {
  const sound = sharedSound();
  ended.screen = ended.screen || Boolean(sharedScreen());
  ended.sound = ended.sound || Boolean(sound);

  if (sound) {
    stopTrack(sound);
    ownTracks('audio').forEach(function (entry) { entry.jitsiTrack.setEffect(undefined).catch(ignore); });
    dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
    dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
  }
  ownTracks('screenshare').forEach(turnOff);
  withheld.share = undefined;
}

// The presenter's own preview is named after the track, which has a new name in the new conference.
/** @returns {void} */
function renewPreview() {
  const preview = feature('base/participants').localScreenShare;
  dispatch({ type: 'PARTICIPANT_LEFT', participant: { id: preview.id, fakeParticipant: preview.fakeParticipant } });
  dispatch({ type: 'TRACK_UPDATED', track: { jitsiTrack: sharedScreen().jitsiTrack } });
}

/** @param {Move} move @returns {void} */
function releaseShare(move) {
  const conference = joinedConference(), screen = sharedScreen();
  const deadline = move.returnedAt ? move.returnedAt + SETTLE_DELAY : move.at + RESTORE_TIMEOUT;
  if (!screen && !feature('screen-share').isSharingAudio || Date.now() > deadline) return endShare();

  if (!conference || conference !== move.verified) return;
  if (hasObjection(conference, 'share')) return endShare();
  if (awaitsBridge(conference) || !isAllowed(conference, 'screenshare') || !guarded(hasConsent)(conference, move, 'share')) return;

  if (!screen) ownTracks('screenshare').forEach(turnOff);
  withheld.share = undefined;
  releaseDevices();
  if (screen) sendTrack(conference, screen).then(guarded(renewPreview));
}

// The application offers its command for sharing only as a keyboard shortcut, and only with the toolbar's button.
/** @returns {void} */
function offerShare() {
  const notice = { titleKey: 'dialog.screenSharingFailedTitle', descriptionKey: 'dialog.sessionRestarted' };
  const command = function () { return feature('keyboard-shortcuts').shortcuts.get('D'); };

  show('roompin-share', command() ? withButton(notice, 'dialog.shareYourScreen', function () {
    if (!sharedScreen()) command().handler();
  }) : notice);
}

/** @returns {void} */
export function watchShare() {
  if (withheld.share) releaseShare(withheld.share);
  if (last.move || !joinedConference()) return;

  if (ended.screen) guarded(offerShare)();
  else if (ended.sound) show('roompin-share', { title: 'The meeting was interrupted, and your audio is no longer shared' });
  else if (sharedScreen()) hide('roompin-share');
  ended.screen = ended.sound = false;
}
