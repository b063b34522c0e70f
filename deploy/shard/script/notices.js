// Shows the script's notices, and hides those of the application that a move makes untrue.

import { dispatch, feature, guarded, page } from './application.js';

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

/** @param {string} title @returns {void} */
export function warn(title) {
  show('roompin', { title: title });
}

// The application clears its notifications whenever the conference changes.
/** @param {string} uid @param {boolean} isWanted @param {object} props @returns {void} */
export function showWhile(uid, isWanted, props) {
  const isShown = feature('notifications').notifications.some(function (/** @type {any} */ it) { return it.uid === uid; });

  if (isWanted && !isShown) show(uid, props);
  if (isShown && !isWanted) dispatch({ type: 'HIDE_NOTIFICATION', uid: uid });
}

/** @param {string} titleKey @returns {void} */
export function hideByTitle(titleKey) {
  feature('notifications').notifications.forEach(function (/** @type {any} */ it) {
    if (it.props.titleKey === titleKey) dispatch({ type: 'HIDE_NOTIFICATION', uid: it.uid });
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
