// Keeps a move from looking like the end of the call to a page that embeds the application with the iframe API.
//
// A former ID is only its participant's own claim, so it cannot stand for the new one: the embedder's private messages and
// commands would reach whoever has made the claim. Instead, former IDs leave only after the new ones have joined.

import { feature, guarded, last, page } from './application.js';
import { objectTo } from './consent.js';
import { noteStoppedRecording } from './moderation.js';
import { quiet } from './notices.js';
import { state } from './states.js';

// `id` is the one by which the embedder knows this participant. `held` has the events that wait for `count` participants.
/** @type {{ send?: any, id?: string, count: number, held: any[] }} */
const embedder = { count: 0, held: [] };

/** @returns {void} */
export function holdEvents() {
  const participants = feature('base/participants');
  embedder.id = embedder.id || participants.local.id;
  embedder.count = participants.remote.size;
}

/** @returns {void} */
export function releaseEvents() {
  if (embedder.id && quiet.until && feature('base/participants').remote.size < embedder.count) return;

  embedder.count = 0;
  embedder.held.splice(0).forEach(embedder.send);
}

/** @param {any} event @returns {void} */
function filterEvent(event) {
  // The participant hangs up, changes rooms, or becomes a visitor.
  if (event.name === 'video-conference-left' || event.visitor) {
    embedder.id = undefined;
    releaseEvents();
  }

  // The list of rooms sets the API's counter, so it must stay in order with the departures.
  if (embedder.count && /^(participant-left|breakout-rooms-updated)$/.test(event.name)) return void embedder.held.push(event);

  const isRequest = last.move && event.error && event.error.params && event.error.params[0] === last.move.jid;
  if (isRequest || embedder.id && event.name === 'video-conference-joined') return;

  if (embedder.id && event.id === feature('base/participants').local.id) event.id = embedder.id;
  embedder.send(event);
}

/** @returns {void} */
export function watchEvents() {
  embedder.send = page.APP.API._sendEvent.bind(page.APP.API);
  page.APP.API._sendEvent = guarded(filterEvent);
}

/** @param {MessageEvent} event @returns {void} */
export function watchCommand(event) {
  const text = event.source === window.parent ? String(event.data) : '';

  // Between the two parts of a recording, the application ignores this command.
  if (/"name":"stop-recording"/.test(text)) {
    noteStoppedRecording();
    objectTo('recording');
  }

  // The application would drop the message without an event, or send it to a room that has not been verified.
  const isCutOff = last.conference && state.name !== 'meeting' || embedder.held.some(function (it) { return text.indexOf(it.id) >= 0; });
  if (!isCutOff || !/"name":"send-(chat|endpoint-text)-message"/.test(text)) return;

  event.stopImmediatePropagation();
  page.APP.API.notifyError({ name: 'roompin.messageNotSent', isFatal: false, params: JSON.parse(text).params.data.data });
}
