// Keeps recorders out of a moved room, and requests a new one. The request, with a stream's key, stays in the page of
// whoever has made it.

import { SETTLE_DELAY, feature, guarded, ignore, joinedConference } from './application.js';
import { hasConsent, hasObjection } from './consent.js';
import { hide, show, showWhile, withButton } from './notices.js';
/** @import { Move } from './application.js' */

// Milliseconds before each repetition of a refused request. The recorder may still be busy with the first part, and
// Jitsi allows three requests per minute.
const RETRY_DELAYS = [7000, 14000, 21000, 21000, 21000];
// Milliseconds after the rejoin in which the participant can cancel the first request.
const FIRST_DELAY = 2000;

// A request for a recorder, and the ID of its session.
/**
 * @typedef {{ options: any, conference: any, id: string }} Request
 * @typedef {{ request: Request, move: Move, conference: any, due: number, attempts: number }} Restart
 */

// The keys of these tables are the kinds of recordings, as the application's texts name them.
/** @type {Record<string, number>} */
const lastRunning = {};
/** @type {Record<string, Request>} */
const requests = {};
/** @type {Record<string, Restart>} */
const restarts = {};

// A recorder must neither reload nor rejoin, because the new shard would not announce its recording.
/** @returns {void} */
export function closeRecorder() {
  if (feature('base/config').iAmRecorder) window.location.replace('about:blank');
}

/** @param {{ mode: string }} session @returns {string} */
function kindOf(session) {
  return session.mode === 'stream' ? 'liveStreaming' : 'recording';
}

/** @param {any} conference @returns {void} */
export function watchRequests(conference) {
  const start = conference.startRecording;

  conference.startRecording = function (/** @type {any} */ options) {
    const result = start.apply(conference, arguments);
    result.then(guarded(function (/** @type {any} */ session) {
      requests[kindOf(options)] = { options: options, conference: conference, id: session.getID() };
    }), ignore);
    return result;
  };
}

// The application's own status follows the recorder's presence. Only Jicofo's shows a deliberate stop at once.
/** @param {any} conference @param {Move} move @returns {void} */
export function rememberRecordings(conference, move) {
  move.wasRecordingLocally = feature('recording').localRecordingRunning;

  // A restart that this move interrupts is left to a moderator.
  Object.keys(restarts).forEach(function (kind) {
    lastRunning[kind] = move.at;
    endRestart(kind);
  });

  move.recordings = Object.keys(requests).filter(function (kind) {
    const session = requests[kind].conference === conference && conference.recordingManager.getSession(requests[kind].id);
    return session && /^(on|pending)$/.test(session._statusFromJicofo);
  });
  move.recordings.forEach(function (kind) { lastRunning[kind] = move.at; });
}

// The application's dialog also sets these metadata, from which the other pages announce the recording.
/** @param {any} conference @param {any} options @returns {Promise<void>} */
function requestRecorder(conference, options) {
  return conference.startRecording(options).then(guarded(function () {
    const handler = conference.getMetadataHandler();
    const metadata = Object.assign({}, handler.getMetadata().recording, { isRecordingRequested: true });
    if (options.mode === 'file') handler.setMetadata('recording', metadata);
  }));
}

/** @param {string} kind @returns {object} */
function stopNotice(kind) {
  return { titleKey: kind + '.off', descriptionKey: 'dialog.sessionRestarted' };
}

/** @param {any} conference @param {string} kind @returns {void} */
function offerRestart(conference, kind) {
  const service = feature('base/config').recordingService;
  const needsNoKey = kind === 'recording' && service && service.enabled;
  const options = requests[kind] ? requests[kind].options : needsNoKey && { mode: 'file' };
  if (!options) return show('roompin-' + kind, stopNotice(kind));

  // The application reports a refusal itself.
  const label = kind === 'recording' ? 'dialog.startRecording' : 'dialog.startLiveStreaming';
  show('roompin-' + kind, withButton(stopNotice(kind), label, function () {
    requestRecorder(conference, options).catch(function () { offerRestart(conference, kind); });
  }));
}

/** @param {string} kind @returns {void} */
function endRestart(kind) {
  delete restarts[kind];
  hide('roompin-restart-' + kind);
}

/** @param {string} kind @param {Restart} restart @returns {void} */
function giveUpRestart(kind, restart) {
  if (restarts[kind] !== restart) return;

  endRestart(kind);
  offerRestart(restart.conference, kind);
}

/** @param {Restart} restart @returns {boolean} */
function isStopped(restart) {
  return hasObjection(restart.conference, 'recording') || hasObjection(restart.conference, restart.request.id);
}

/** @param {string} kind @param {Restart} restart @returns {true} */
function attemptRestart(kind, restart) {
  const delay = RETRY_DELAYS[restart.attempts++];
  restart.due = Infinity;

  // A request that is under way cannot be cancelled, only stopped afterwards.
  hide('roompin-restart-' + kind);
  requestRecorder(restart.conference, restart.request.options).then(function () {
    if (restarts[kind] === restart) endRestart(kind);
    if (isStopped(restart)) restart.conference.stopRecording(requests[kind].id);
  }, function () {
    if (delay) restart.due = Date.now() + delay;
    else giveUpRestart(kind, restart);
  });
  return true;
}

/** @param {string} kind @returns {void} */
function advanceRestart(kind) {
  const restart = restarts[kind], conference = restart.conference;
  if (conference !== joinedConference()) return endRestart(kind);
  if (restart.due === Infinity) return;
  if (guarded(isStopped)(restart) !== false) return giveUpRestart(kind, restart);

  // The application's notices about a refusal would stay after a later request has succeeded.
  ['.busyTitle', '.unavailableTitle', '.failedToStart'].forEach(function (key) { hide(kind + key); });

  const notice = withButton({ titleKey: kind + '.pending', descriptionKey: 'dialog.sessionRestarted' }, 'dialog.Cancel',
    function () { endRestart(kind); });
  showWhile('roompin-restart-' + kind, true, notice);
  if (Date.now() < restart.due) return;

  const isSafe = restart.move.verified === conference && guarded(hasConsent)(conference, restart.move, 'recording');
  const hasFailed = isSafe ? !guarded(attemptRestart)(kind, restart) : Date.now() > restart.due + SETTLE_DELAY;
  if (hasFailed) giveUpRestart(kind, restart);
}

/** @param {string} kind @returns {void} */
function noteRunning(kind) {
  lastRunning[kind] = Date.now();
  hide('roompin-' + kind);
}

/** @returns {void} */
export function watchRecordings() {
  feature('recording').sessionDatas.forEach(function (/** @type {any} */ session) {
    if (session.status === 'on') noteRunning(kindOf(session));

    // Somebody else has taken over, and may stop again.
    if (/^(on|pending)$/.test(session.status) && restarts[kindOf(session)]) endRestart(kindOf(session));
  });
  if (feature('transcribing').isTranscribing) noteRunning('transcribing');

  Object.keys(restarts).forEach(advanceRestart);
}

/** @param {any} conference @param {Move} move @returns {void} */
export function resumeRecordings(conference, move) {
  // The application has saved the file. A new one needs the participant's choice of a name.
  if (move.wasRecordingLocally) show('roompin-local-recording', stopNotice('recording'));

  Object.keys(lastRunning).forEach(function (kind) {
    const hasStopped = lastRunning[kind] > move.at - SETTLE_DELAY;
    delete lastRunning[kind];

    if (move.recordings && move.recordings.indexOf(kind) >= 0) {
      restarts[kind] = { request: requests[kind], move: move, conference: conference, due: Date.now() + FIRST_DELAY, attempts: 0 };
    } else if (hasStopped && conference.isModerator()) {
      offerRestart(conference, kind);
    }
  });
}
