// Keeps keys that are pressed around a move from turning a device on.

import { last } from './application.js';
/** @import { Move } from './application.js' */

/** @type {Record<string, 'audio' | 'video' | undefined>} */
const SHORTCUTS = { Space: 'audio', KeyM: 'audio', KeyV: 'video' };
// Milliseconds of the longest pause within a typed message.
const TYPING_TIMEOUT = 3000;

// The times until which each device's shortcut counts as in use, and the conference in which the space bar went down.
/** @type {{ audio: number, video: number, pressedIn?: any }} */
const keys = { audio: 0, video: 0 };
// The time of the last key in a text field, and the time until which keys are still meant for a field that has closed.
const typing = { at: 0, until: 0 };

/** @returns {void} */
export function releaseKey() {
  keys.audio = Math.min(keys.audio, Date.now());
}

// The application has no keyboard shortcuts during a move, so it misses the release of the push-to-talk key.
/** @param {KeyboardEvent} event @returns {void} */
function watchShortcut(event) {
  const type = SHORTCUTS[event.code], isHeld = event.code === 'Space' && event.type === 'keydown';
  if (type) keys[type] = isHeld ? Infinity : Date.now() + 1000;
  if (!isHeld) return;

  // A key that still repeats after the move would open the microphone, and a release at that moment would be lost.
  if (!event.repeat) keys.pressedIn = last.conference;
  if (keys.pressedIn !== last.conference) event.stopImmediatePropagation();
}

// A move closes the chat. The rest of the message would act as shortcuts, which turn the microphone and camera on.
/** @param {KeyboardEvent} event @returns {void} */
export function watchKey(event) {
  const target = /** @type {any} */ (event.target), isInterrupted = Date.now() < typing.until;
  if (isInterrupted) typing.until = Date.now() + TYPING_TIMEOUT;

  if (target.isContentEditable || /^(INPUT|TEXTAREA)$/.test(target.tagName)) {
    typing.at = Date.now();
    releaseKey();
  } else if (isInterrupted) {
    event.stopImmediatePropagation();
  } else {
    watchShortcut(event);
  }
}

/** @returns {void} */
export function interruptTyping() {
  typing.until = typing.at + TYPING_TIMEOUT;
}

/** @param {'audio' | 'video'} type @param {Move} move @returns {boolean} */
export function hasUsedShortcut(type, move) {
  return keys[type] >= move.at;
}
