// Shows the script's notices, and hides those of the application that a move makes untrue.

import { dispatch, feature, guarded, joinedConference, page } from './application.js';

// Milliseconds before a wait is explained. The application resumes a lost connection within three seconds.
export const NOTICE_DELAY = 3500;

// The period in which the room is locked for an interrupted meeting.
const lock = { from: 0, until: 0 };

// The time until which arrivals and departures are not announced, and the site's own setting.
/** @type {{ until: number, setting?: boolean, wasLocked?: boolean }} */
export const quiet = { until: 0 };

/** @param {string} uid @param {object} props @returns {void} */
export function show(uid, props) {
  dispatch({ type: 'SHOW_NOTIFICATION', uid: uid, props: Object.assign({ appearance: 'warning' }, props) });
}

// The application shows no buttons on a warning. It closes the notice if the handler returns true.
/** @param {object} props @param {string} labelKey @param {Function} action @returns {object} */
export function withButton(props, labelKey, action) {
  const handler = guarded(function () {
    action();
    return true;
  });
  return Object.assign({ appearance: 'normal', customActionNameKey: [labelKey], customActionHandler: [handler] }, props);
}

// The application clears its notifications whenever the conference changes.
/** @param {string} uid @param {boolean} isWanted @param {object} props @returns {void} */
export function showWhile(uid, isWanted, props) {
  if (!isWanted) return hide(uid);

  if (!feature('notifications').notifications.some(function (/** @type {any} */ it) { return it.uid === uid; })) show(uid, props);
}

// The name is a notice's ID, or the key of its title.
/** @param {string} name @returns {void} */
export function hide(name) {
  feature('notifications').notifications.forEach(function (/** @type {any} */ it) {
    if (it.uid === name || it.props.titleKey === name) dispatch({ type: 'HIDE_NOTIFICATION', uid: it.uid });
  });
}

/** @param {number} duration @returns {void} */
export function hideArrivalsAndDepartures(duration) {
  if (!quiet.until) quiet.setting = page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS;

  quiet.until = Date.now() + duration;
  page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = true;
}

/** @returns {void} */
export function showArrivalsAndDepartures() {
  if (!quiet.until || Date.now() < quiet.until) return;

  quiet.until = 0;
  page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = quiet.setting;
}

// Zero means that the meeting has resumed.
/** @param {number} seconds @returns {void} */
export function noteLock(seconds) {
  lock.from = Date.now() + NOTICE_DELAY;
  lock.until = seconds > 0 ? Date.now() + 1000 * seconds : 0;
}

// The notice outlasts the lock, because the application's prompt for the password does too.
/** @returns {void} */
export function explainLock() {
  if (joinedConference()) lock.until = 0;

  const isLocked = lock.until > 0 && lock.from < Date.now();
  showWhile('roompin-interrupted', isLocked, {
    title: 'The meeting in this room was interrupted',
    description: isLocked && 'It waits for its participants. If none returns, reload this page after '
      + new Date(lock.until).toLocaleTimeString() + '.'
  });
}
