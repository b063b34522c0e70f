// Restores the microphone and camera after Roompin has moved the room. The mobile apps parse this as ES5.
// It depends on the application's internals. If anything is unexpected, nobody is unmuted.
if (typeof window === 'object' && window.document) (function () {
  const page = /** @type {any} */ (window);
  /** @type {Record<string, 'audio' | 'video' | undefined>} */
  const SHORTCUTS = { Space: 'audio', KeyM: 'audio', KeyV: 'video' };
  // Milliseconds within which a participant must be back, and the longest pause within a typed message.
  const RESTORE_TIMEOUT = 30000, TYPING_TIMEOUT = 3000;

  /** @typedef {{ jid: string, at: number, protections: string[] }} Move */
  /** @type {{ conference?: any, move?: Move, wasEncrypted?: boolean, awaitsEncryption?: boolean }} */
  const last = {};
  // The devices that were on before the move and have not been muted since, and the time by which they are back on.
  const wanted = { audio: false, video: false, until: 0 };
  // The times until which each device's shortcut counts as in use, and the conference in which the space bar went down.
  /** @type {{ audio: number, video: number, pressedIn?: any }} */
  const keys = { audio: 0, video: 0 };
  // The time of the last key in a text field, and the time until which keys are still meant for a field that has closed.
  const typing = { at: 0, until: 0 };

  /** @param {string} title @returns {void} */
  function warn(title) {
    page.APP.store.dispatch({ type: 'SHOW_NOTIFICATION', uid: 'roompin', props: { appearance: 'warning', title: title } });
  }

  /** @param {any} conference @returns {string[]} */
  function protections(conference) {
    const room = conference.room, moderated = room.avModeration._moderationEnabledByType;
    return [room.locked && 'password', room.membersOnlyEnabled && 'lobby', moderated.audio && 'audio moderation',
      moderated.video && 'video moderation', conference.isE2EEEnabled() && 'end-to-end encryption'].filter(Boolean);
  }

  /** @returns {void} */
  function releaseKey() {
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
  function watchKey(event) {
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

  // The iframe API does not report that a move turns a device off, so a toggle before it is back on means "mute".
  /** @param {'audio' | 'video'} type @param {string} name @returns {void} */
  function watchToggle(type, name) {
    const own = page.APP.conference, toggle = own['toggle' + name + 'Muted'];
    own['toggle' + name + 'Muted'] = function () {
      if (!wanted[type] || Date.now() > wanted.until) return toggle.apply(own, arguments);

      wanted[type] = false;
      own['mute' + name](true);
    };
  }

  /** @param {any} conference @returns {void} */
  function leave(conference) {
    const store = page.APP.store, own = page.APP.conference, state = store.getState();
    if (state['features/base/config'].iAmRecorder) window.location.replace('about:blank');

    if (!wanted.until) {
      watchToggle('audio', 'Audio');
      watchToggle('video', 'Video');
    }

    // A camera's track stays on for a moment after the participant has turned it off.
    wanted.audio = !own.isLocalAudioMuted();
    wanted.video = !own.isLocalVideoMuted() && !state['features/base/media'].video.muted;
    wanted.until = Date.now() + RESTORE_TIMEOUT;
    typing.until = typing.at + TYPING_TIMEOUT;

    // The application ends the picture of a screen share, but not its sound.
    const sound = state['features/screen-share'].desktopAudioTrack;
    if (sound) {
      sound.dispose();
      store.dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
      store.dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
    }

    // Waiting guests knock again with new IDs.
    state['features/lobby'].knockingParticipants.forEach(function (/** @type {any} */ guest) {
      store.dispatch({ type: 'KNOCKING_PARTICIPANT_LEFT', id: guest.id });
    });
    last.move = { jid: conference.room.roomjid, at: Date.now(), protections: protections(conference) };
  }

  /** @param {any} conference @param {Move} move @param {number} joinedAt @returns {void} */
  function restore(conference, move, joinedAt) {
    if (conference !== last.conference || !conference.room) return;
    const own = page.APP.conference, kept = protections(conference);
    const lost = move.protections.filter(function (name) { return kept.indexOf(name) < 0; });
    if (lost.length && Date.now() - joinedAt > 10000) return warn('The meeting has moved and lost its ' + lost.join(', '));

    // Under moderation, Jicofo mutes a participant on the bridge when it starts the media session.
    const awaitsBridge = /moderation/.test(kept.join()) && !conference.isModerator() && !conference.jvbJingleSession;
    const isRecent = Date.now() - move.at < RESTORE_TIMEOUT;
    if (lost.length || awaitsBridge && isRecent) return void setTimeout(restore, 50, conference, move, joinedAt);

    // The application shows a restored approval as a moderator's new request to unmute.
    page.APP.store.dispatch({ type: 'HIDE_NOTIFICATION', uid: 'asked-to-unmute' });

    // A track exists only if the participant has used its button in the meantime.
    const used = page.APP.store.getState()['features/base/tracks'].map(function (/** @type {any} */ track) {
      return track.local && track.mediaType;
    });
    if (isRecent && wanted.audio && keys.audio < move.at && used.indexOf('audio') < 0) own.muteAudio(false);
    if (isRecent && wanted.video && keys.video < move.at && used.indexOf('video') < 0) own.muteVideo(false);

    // The browser needs a moment to open the devices.
    wanted.until = Date.now() + 2000;
  }

  /** @returns {void} */
  function update() {
    const state = page.APP.store.getState(), conference = state['features/base/conference'].conference, move = last.move;
    if (last.conference && state['features/base/connection'].error) {
      // A recorder must neither reload nor rejoin, because the new shard would not announce its recording.
      if (state['features/base/config'].iAmRecorder) window.location.replace('about:blank');
      if (last.conference.isE2EEEnabled()) window.name = window.name.replace(/( roompin-e2ee)?$/, ' roompin-e2ee');
    }
    if (last.awaitsEncryption && state['features/e2ee'].enabled) {
      last.awaitsEncryption = false;
      setTimeout(page.APP.store.dispatch, 0, { type: 'HIDE_NOTIFICATION', uid: 'roompin' });
    }
    if (!conference || !conference.room || conference === last.conference) return;

    const jid = conference.room.roomjid;
    last.conference = conference;
    last.move = undefined;
    conference.room.eventEmitter.prependListener('xmpp.muc_destroyed', function (/** @type {string} */ reason) {
      if (reason === jid) leave(conference);
    });

    // Without a login page, the application stops reconnecting and does not say so.
    conference.connection.addEventListener('connection.token_expired', function () {
      if (!state['features/base/config'].tokenAuthUrl) warn('You were disconnected and your link has expired. Join with a new link');
    });

    if (move && move.jid === jid) setTimeout(restore, 0, conference, move, Date.now());
    if (last.wasEncrypted) setTimeout(warn, 0, 'End-to-end encryption is off until a moderator turns it on again');
    last.awaitsEncryption = last.wasEncrypted;
    last.wasEncrypted = false;
  }

  // A page that reloads out of an encrypted meeting starts muted. The window's name survives even if storage is blocked.
  last.wasEncrypted = / roompin-e2ee$/.test(window.name);
  if (last.wasEncrypted) {
    window.name = window.name.replace(/ roompin-e2ee$/, '');
    window.history.replaceState(window.history.state, '', window.location.href.replace(/^[^#]*$/, '$&#')
      + '&config.startWithAudioMuted=true&config.startWithVideoMuted=true');
  }

  window.addEventListener('keydown', watchKey, true);
  window.addEventListener('keyup', watchKey, true);
  window.addEventListener('blur', releaseKey);

  setTimeout(function watch() {
    if (!page.APP || !page.APP.store) return void setTimeout(watch, 100);
    page.APP.store.subscribe(update);
    update();
  });
})();
