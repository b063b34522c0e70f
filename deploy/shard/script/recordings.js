// Keeps recorders out of a moved room, and tells its moderators which recordings have stopped.

import { SETTLE_DELAY, feature } from './application.js';
import { show, showWhile } from './notices.js';
/** @import { Move } from './application.js' */

// The last time at which each kind of recording was running, by the name of its texts.
/** @type {Record<string, number>} */
const recordings = {};

// A recorder must neither reload nor rejoin, because the new shard would not announce its recording.
/** @returns {void} */
export function closeRecorder() {
  if (feature('base/config').iAmRecorder) window.location.replace('about:blank');
}

/** @returns {void} */
export function watchRecordings() {
  feature('recording').sessionDatas.forEach(function (/** @type {any} */ session) {
    if (session.status === 'on') noteRunning(session.mode === 'stream' ? 'liveStreaming' : 'recording');
  });
  if (feature('transcribing').isTranscribing) noteRunning('transcribing');
}

/** @param {string} kind @returns {void} */
function noteRunning(kind) {
  recordings[kind] = Date.now();
  showWhile('roompin-' + kind, false, {});
}

/** @param {any} conference @param {Move} move @returns {void} */
export function reportRecordings(conference, move) {
  Object.keys(recordings).forEach(function (kind) {
    const hasStopped = recordings[kind] > move.at - SETTLE_DELAY;
    if (hasStopped && conference.isModerator()) {
      show('roompin-' + kind, { titleKey: kind + '.off', description: 'The meeting was interrupted. Start it again if you need it.' });
    }
    delete recordings[kind];
  });
}
