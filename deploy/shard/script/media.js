// Reports to the proxy that the bridge has fallen silent, so that the room need not wait for its failing shard.
//
// Media also stop when everybody mutes, or the only speaker loses their network. So the page reports only if the bridge
// fails to respond to it too.

import { guarded, ignore, joinedConference, page } from './application.js';
import { currentRules, withoutOwnParameters } from './session.js';

// Milliseconds without a packet after which the bridge is tested, and that it has to respond.
const PACKET_TIMEOUT = 500;
const RESPONSE_TIMEOUT = 500;
// Minimum milliseconds between two tests. A still screen share pauses all the time.
const TEST_INTERVAL = 3000;
// Milliseconds after the last packet at which the reports stop.
const REPORT_TIMEOUT = 15000;
// Milliseconds between two reports of a whole room, and the most between two of one page.
const REPORT_INTERVAL = 250;
const MAX_REPORT_INTERVAL = 4000;
// Milliseconds within which the proxy asks a connected page to rejoin its moved room.
const REQUEST_TIMEOUT = 1000;

// The counters of the connection at the start of a test, and the time at which the bridge was sent a request.
/**
 * @typedef {{ received: number, requests: number }} Counters
 * @typedef {{ start?: Counters, askedAt?: number, isLost?: boolean, isOver?: boolean, movedAt?: number }} Test
 */

// The conference and the peer connection that have received the last packet.
/** @type {{ conference?: any, peer?: any, test?: Test, packetAt: number, testedAt: number, reportedAt: number }} */
const media = { packetAt: 0, testedAt: 0, reportedAt: 0 };

/** @param {RTCPeerConnection} peer @returns {boolean} */
function isReceiving(peer) {
  const since = page.performance.timeOrigin + page.performance.now() - PACKET_TIMEOUT;
  return peer.getReceivers().some(function (receiver) {
    return receiver.getSynchronizationSources().some(function (source) { return source.timestamp > since; });
  });
}

// The browser's own STUN requests come every few seconds.
/** @param {RTCStatsReport} statistics @returns {Counters} */
function readCounters(statistics) {
  const counters = { received: 0, requests: 0 };
  statistics.forEach(function (entry) {
    if (entry.type !== 'candidate-pair') return;

    counters.received += (entry.bytesReceived || 0) + (entry.responsesReceived || 0);
    counters.requests += (entry.requestsSent || 0) + (entry.consentRequestsSent || 0);
  });
  return counters;
}

// A bridge channel that is a WebSocket would fail with the web server, and says nothing about media.
/** @returns {boolean} */
function greetBridge() {
  const channel = media.conference.rtc._channel;
  if (!channel || channel.mode !== 'datachannel' || !channel.isOpen()) return false;

  channel._send({ colibriClass: 'ClientHello' });
  return true;
}

/** @param {Test} test @param {Counters} counters @returns {void} */
function continueTest(test, counters) {
  if (!test.start) {
    test.start = counters;
    if (guarded(greetBridge)()) test.askedAt = Date.now();
  } else if (counters.received > test.start.received) {
    test.isOver = true;
  } else if (test.askedAt) {
    test.isLost = Date.now() - test.askedAt >= RESPONSE_TIMEOUT;
  } else if (counters.requests > test.start.requests) {
    test.askedAt = Date.now();
  }
}

// Jicofo ends the media session if the bridge has left.
/** @param {Test} test @returns {void} */
function testBridge(test) {
  if (media.peer.signalingState === 'closed') return void (test.isLost = true);

  media.peer.getStats().then(function (/** @type {RTCStatsReport} */ statistics) {
    continueTest(test, readCounters(statistics));
  }).catch(ignore);
}

/** @param {Test} test @param {any} conference @returns {void} */
function report(test, conference) {
  const rules = currentRules(conference), link = conference.xmpp.connection;
  const interval = Math.min(REPORT_INTERVAL * conference.getParticipantCount(), MAX_REPORT_INTERVAL);
  if (!rules || !rules.seat || Date.now() - media.reportedAt < interval) return;

  media.reportedAt = Date.now();
  const url = withoutOwnParameters(link.service).replace(/^ws/, 'http') + '&roompin=media-lost&roompin-rules='
    + encodeURIComponent(rules.id) + '&roompin-seat=' + encodeURIComponent(rules.seat)
    + '&roompin-silence=' + (Date.now() - media.packetAt);

  page.fetch(url).then(function (/** @type {Response} */ response) { return response.text(); }).then(function (/** @type {string} */ text) {
    if (text.trim() === 'moved' && !test.movedAt) test.movedAt = Date.now();
  }).catch(ignore);
}

// The page's replica may have vanished with the shard, which the application would notice after half a minute. It then
// waits up to 3 s before it resumes. Later attempts keep their delay.
/** @param {Test} test @param {any} link @returns {void} */
function hastenResumption(test, link) {
  if (!test.movedAt) return;

  const isAbandoned = link.connected && Date.now() - test.movedAt > REQUEST_TIMEOUT;
  if (isAbandoned && link._stropheConn.streamManagement.getResumeToken()) link.closeWebsocket();

  const task = link._resumeTask;
  if (!task._resumeTimeout || task.retryCount !== 1) return;

  test.isOver = true;
  task.cancelResume();
  task.resumeConnection();
}

/** @returns {void} */
export function watchMedia() {
  const conference = joinedConference();
  if (!conference || conference.isP2PActive()) return void (media.conference = undefined);

  const call = conference.jvbJingleSession, peer = call && call.peerconnection && call.peerconnection.peerconnection;
  if (peer && isReceiving(peer)) {
    return void Object.assign(media, { conference: conference, peer: peer, test: undefined, packetAt: Date.now() });
  }
  if (conference !== media.conference || Date.now() - media.packetAt > REPORT_TIMEOUT) return;

  if (!media.test && Date.now() - media.testedAt >= TEST_INTERVAL) {
    media.test = {};
    media.testedAt = Date.now();
  }
  const test = media.test;
  if (!test || test.isOver) return;

  testBridge(test);
  if (!test.isLost) return;

  report(test, conference);
  hastenResumption(test, conference.xmpp.connection);
}
