// Mutes a page that reloads out of a breakout room or an encrypted meeting.

import { dispatch, feature, guarded, last } from './application.js';
import { warn } from './notices.js';

// The window's name says why the next page must start muted. It survives a reload even if storage is blocked.
// The proxy recognises the script by the first of these texts.
const MARK = /( roompin-e2ee| roompin-breakout)?$/;
// The errors with which the application reports the loss of Jicofo or of all bridges.
const SHARD_ERRORS = ['conference.focusDisconnected', 'conference.focusLeft', 'conference.videobridgeNotAvailable'];

// What a reload would take from the current conference, and what the last reload has taken.
const reload = { isInBreakoutRoom: false, wasEncrypted: false, awaitsEncryption: false };

/** @param {any} conference @returns {void} */
export function rememberRoom(conference) {
  reload.isInBreakoutRoom = conference.getBreakoutRooms().isBreakoutRoom();
}

/** @returns {boolean} */
export function isAboutToReload() {
  const error = feature('base/conference').error;
  const hasFailed = Boolean(error) && SHARD_ERRORS.indexOf(error.name) >= 0;

  return Boolean(feature('base/connection').error || hasFailed);
}

/** @returns {void} */
export function prepareReload() {
  if (reload.isInBreakoutRoom) window.name = window.name.replace(MARK, ' roompin-breakout');
  if (last.conference.isE2EEEnabled()) window.name = window.name.replace(MARK, ' roompin-e2ee');
}

// This must run before the application reads the URL.
/** @returns {void} */
export function muteAfterReload() {
  const name = window.name;
  window.name = name.replace(MARK, '');
  if (window.name === name) return;

  reload.wasEncrypted = /e2ee$/.test(name);
  window.history.replaceState(window.history.state, '', window.location.href.replace(/^[^#]*$/, '$&#')
    + '&config.startWithAudioMuted=true&config.startWithVideoMuted=true');
}

/** @returns {void} */
export function showEncryptionWarning() {
  if (reload.wasEncrypted) setTimeout(guarded(warn), 0, 'End-to-end encryption is off until a moderator turns it on again');

  reload.awaitsEncryption = reload.wasEncrypted;
  reload.wasEncrypted = false;
}

/** @returns {void} */
export function hideEncryptionWarning() {
  if (!reload.awaitsEncryption || !feature('e2ee').enabled) return;

  reload.awaitsEncryption = false;
  setTimeout(guarded(dispatch), 0, { type: 'HIDE_NOTIFICATION', uid: 'roompin' });
}
