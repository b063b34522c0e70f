// Tells the next page to start muted, if a reload would take a protection away.

import { feature, joinedConference, last, missing } from './application.js';
import { hide, show } from './notices.js';

// The window's name says why the next page must start muted. It survives a reload even if storage is blocked.
// The proxy recognises the script by the first of these texts.
const MARK = /( roompin-e2ee| roompin-rejoin| roompin-breakout| roompin-muted)?$/;

// What a reload would take from the current conference, and what the last reload has taken.
const reload = { isInBreakoutRoom: false, wasEncrypted: false };

/** @param {string} reason @returns {void} */
export function markWindow(reason) {
  const isMarked = window.name !== window.name.replace(MARK, '');
  if (!isMarked || reason !== 'muted') window.name = window.name.replace(MARK, ' roompin-' + reason);
}

/** @param {any} conference @returns {void} */
export function rememberRoom(conference) {
  if (missing.errors) return markWindow('muted');

  reload.isInBreakoutRoom = conference.getBreakoutRooms().isBreakoutRoom();
}

/** @returns {void} */
export function prepareReload() {
  if (reload.isInBreakoutRoom) markWindow('muted');
  if (last.conference.isE2EEEnabled()) markWindow('e2ee');
}

// This must run before the application reads the URL.
/** @returns {void} */
export function muteAfterReload() {
  const name = window.name;
  window.name = name.replace(MARK, '');
  if (window.name === name) return;

  reload.wasEncrypted = /e2ee$/.test(name);
  missing.rejoin = /rejoin$/.test(name);
  window.history.replaceState(window.history.state, '', window.location.href.replace(/^[^#]*$/, '$&#')
    + '&config.startWithAudioMuted=true&config.startWithVideoMuted=true');
}

/** @returns {void} */
export function warnOfLostEncryption() {
  if (feature('e2ee').enabled) hide('roompin-e2ee');
  if (!reload.wasEncrypted || !joinedConference()) return;

  reload.wasEncrypted = false;
  show('roompin-e2ee', { title: 'End-to-end encryption is off until a moderator turns it on again' });
}
