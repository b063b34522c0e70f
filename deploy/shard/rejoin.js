// Carries a participant through a move of the room: says what is happening, and restores the devices and the chat.
// It depends on the application's internals. A step that meets anything unexpected stops, and nobody is unmuted.
// The mobile apps parse this as ES5.
if (typeof window === 'object' && window.document) (function () {
  const page = /** @type {any} */ (window);
  const NAMESPACE = 'urn:roompin:1';
  const DESTROYED_EVENT = 'xmpp.muc_destroyed';
  // Prefix for the sender IDs of kept chat messages. It is random, so that no participant can take such an ID.
  const FORMER_SENDER_PREFIX = Math.random().toString(36).slice(2);
  // The fields of a chat message that are safe to replay. Any other may hide the message, or limit who sees it.
  const MESSAGE_FIELDS = ['displayName', 'editedAt', 'error', 'fileMetadata', 'isEdited', 'isFromGuest', 'isFromVisitor',
    'isReaction', 'message', 'messageId', 'messageType', 'participantId', 'privateMessage', 'reactions', 'recipient',
    'recipientId', 'replyToMessageId', 'sentToVisitor', 'timestamp'];
  /** @type {Record<string, 'audio' | 'video' | undefined>} */
  const SHORTCUTS = { Space: 'audio', KeyM: 'audio', KeyV: 'video' };
  // Milliseconds within which a participant must be back, and the longest pause within a typed message.
  const RESTORE_TIMEOUT = 30000, TYPING_TIMEOUT = 3000;
  // Milliseconds after which a move has failed. The shard module keeps a seat for two minutes.
  const MOVE_TIMEOUT = 150000;
  // Milliseconds before a wait is explained. The application resumes a lost connection within three seconds.
  const NOTICE_DELAY = 3500;
  // Milliseconds after a rejoin in which the others return, and within which a recording may seem to end before a move.
  const SETTLE_DELAY = 10000;

  /**
   * @typedef {{ jid: string, at: number, protections: string[], chat?: any, wasSharing?: boolean,
   *   wasSharingSound?: boolean }} Move
   */
  /**
   * @type {{ connection?: any, joining?: any, conference?: any, move?: Move, hasPromised?: boolean, error?: string }}
   */
  const last = {};
  // The devices that were on before the move and have not been muted since, and the time by which they are back on.
  const wanted = { audio: false, video: false, until: 0 };
  // The times until which each device's shortcut counts as in use, and the conference in which the space bar went down.
  /** @type {{ audio: number, video: number, pressedIn?: any }} */
  const keys = { audio: 0, video: 0 };
  // The time of the last key in a text field, and the time until which keys are still meant for a field that has closed.
  const typing = { at: 0, until: 0 };
  // The last time at which the connection worked, and the period in which the room is locked for an interrupted meeting.
  const waits = { connectedAt: 0, lockedFrom: 0, lockedUntil: 0, hasGivenUp: false };
  // The time until which arrivals and departures are not announced, and the site's own setting.
  /** @type {{ until: number, setting?: boolean, wasLocked?: boolean }} */
  const quiet = { until: 0 };
  // The last time at which each kind of recording was running, by the name of its texts.
  /** @type {Record<string, number>} */
  const recordings = {};

  /**
   * Returns a function that never throws, because the application calls it in the middle of its own work.
   * @param {Function} step @returns {(...values: any[]) => any}
   */
  function guarded(step) {
    return function () {
      try {
        return step.apply(null, arguments);
      } catch (error) {
        if (String(error) !== last.error) console.debug('Roompin skips a step', error);
        last.error = String(error);
      }
    };
  }

  /** @param {string} name @returns {any} */
  function feature(name) {
    return page.APP.store.getState()['features/' + name];
  }

  /** @param {object} action @returns {void} */
  function dispatch(action) {
    page.APP.store.dispatch(action);
  }

  // Notices

  /** @param {string} uid @param {object} props @returns {void} */
  function show(uid, props) {
    dispatch({ type: 'SHOW_NOTIFICATION', uid: uid, props: Object.assign({ appearance: 'warning' }, props) });
  }

  /** @param {string} title @returns {void} */
  function warn(title) {
    show('roompin', { title: title });
  }

  // The application clears its notifications whenever the conference changes.
  /** @param {string} uid @param {boolean} isWanted @param {object} props @returns {void} */
  function showWhile(uid, isWanted, props) {
    const isShown = feature('notifications').notifications.some(function (/** @type {any} */ it) { return it.uid === uid; });

    if (isWanted && !isShown) show(uid, props);
    if (isShown && !isWanted) dispatch({ type: 'HIDE_NOTIFICATION', uid: uid });
  }

  /** @returns {boolean} */
  function isReconnecting() {
    const state = feature('base/conference'), connection = feature('base/connection'), conference = state.conference;
    const isConnected = !conference || conference.xmpp.connection.connected;
    if (isConnected) waits.hasGivenUp = false;
    if (isConnected || waits.hasGivenUp || !window.navigator.onLine) waits.connectedAt = Date.now();

    const hasOwnScreen = connection.error || state.membersOnly || state.passwordRequired || state.authRequired;
    const hasFailed = state.error && state.error.name !== 'conference.destroyed';
    if (hasOwnScreen || hasFailed && !conference) return false;

    const isMoving = last.move !== undefined && Date.now() - last.move.at < MOVE_TIMEOUT;
    return isMoving || Date.now() - waits.connectedAt > NOTICE_DELAY;
  }

  /** @returns {void} */
  function updateNotices() {
    const isEnglish = /^(en|$)/.test(window.document.documentElement.lang);
    const title = isEnglish ? { title: 'Reconnecting\u2026' } : { titleKey: 'connection.CONNECTING' };
    showWhile('roompin-reconnecting', isReconnecting() && !feature('base/config').iAmRecorder, title);

    // The notice outlasts the lock, because the application's prompt for the password does too.
    if (feature('base/conference').conference) waits.lockedUntil = 0;
    const isLocked = waits.lockedUntil > 0 && waits.lockedFrom < Date.now();
    showWhile('roompin-interrupted', isLocked, {
      title: 'The meeting in this room was interrupted',
      description: isLocked && 'It waits for its participants. If none returns, reload this page after '
        + new Date(waits.lockedUntil).toLocaleTimeString() + '.'
    });
  }

  // Only a server component has an address without a user and a resource.
  /** @param {Element} message @returns {void} */
  function readInterruption(message) {
    const notice = message.querySelector('interrupted');
    if (!notice || /[@/]/.test(message.getAttribute('from') || '@')) return;

    // Zero means that the meeting has resumed.
    const seconds = Number(notice.getAttribute('seconds'));
    waits.lockedFrom = Date.now() + NOTICE_DELAY;
    waits.lockedUntil = seconds > 0 ? Date.now() + 1000 * seconds : 0;
  }

  /** @param {number} duration @returns {void} */
  function hideArrivalsAndDepartures(duration) {
    if (!quiet.until) quiet.setting = page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS;

    quiet.until = Date.now() + duration;
    page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = true;
  }

  /** @returns {void} */
  function showArrivalsAndDepartures() {
    if (!quiet.until || Date.now() < quiet.until) return;

    quiet.until = 0;
    page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = quiet.setting;
  }

  /** @param {string} titleKey @returns {void} */
  function hideByTitle(titleKey) {
    feature('notifications').notifications.forEach(function (/** @type {any} */ it) {
      if (it.props.titleKey === titleKey) dispatch({ type: 'HIDE_NOTIFICATION', uid: it.uid });
    });
  }

  // Recordings

  /** @returns {void} */
  function watchRecordings() {
    feature('recording').sessionDatas.forEach(function (/** @type {any} */ session) {
      if (session.status === 'on') recordings[session.mode === 'stream' ? 'liveStreaming' : 'recording'] = Date.now();
    });
    if (feature('transcribing').isTranscribing) recordings.transcribing = Date.now();
  }

  /** @param {any} conference @param {Move} move @returns {void} */
  function reportRecordings(conference, move) {
    Object.keys(recordings).forEach(function (kind) {
      const hasStopped = recordings[kind] > move.at - SETTLE_DELAY;
      if (hasStopped && conference.isModerator()) {
        show('roompin-' + kind, { titleKey: kind + '.off', description: 'The meeting has moved. Start it again if you need it.' });
      }
      delete recordings[kind];
    });
  }

  // Chat

  // Everybody has a new ID, so an answer to the old one must not reach whoever takes it.
  /** @param {any} id @returns {string} */
  function formerAddress(id) {
    return last.conference.room.roomjid + '/' + FORMER_SENDER_PREFIX + String(id).slice(-8);
  }

  /** @param {any} message @returns {boolean} */
  function isUnderstood(message) {
    return Object.keys(message).every(function (field) { return !message[field] || MESSAGE_FIELDS.indexOf(field) >= 0; });
  }

  // The application asks before it sends an answer to a private message to everybody, but only if the sender is present
  // or a visitor.
  /** @param {any} message @param {boolean} isRead @returns {void} */
  function addMessage(message, isRead) {
    // The application keeps the text of a message that a moderator has deleted.
    if (message.lobbyChat || message.isModerated || message.isDeleted) return;

    if (!isUnderstood(message)) {
      return show('roompin-messages', { title: 'The meeting has moved, and some chat messages could not be kept' });
    }

    dispatch(Object.assign({}, message, {
      type: 'ADD_MESSAGE',
      participantId: formerAddress(message.participantId),
      isFromVisitor: message.isFromVisitor || message.privateMessage && message.messageType === 'remote',
      hasRead: isRead
    }));
  }

  /** @param {any} chat @returns {void} */
  function restoreChat(chat) {
    const messages = chat.messages.slice();
    const unread = chat.isOpen ? [] : messages.splice(Math.max(messages.length - (chat.unreadMessagesCount || 0), 0));

    // Selecting the tab of the chat marks its messages as read.
    messages.forEach(function (/** @type {any} */ message) { addMessage(message, true); });
    if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: 'chat-tab' });
    if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: chat.focusedTab });
    unread.forEach(function (/** @type {any} */ message) { addMessage(message, false); });

    reopenChat(chat);
  }

  // A private chat stays private, so its next message fails instead of going to everybody. The application forgets the
  // recipient if that participant has been moved first.
  /** @param {any} chat @returns {void} */
  function reopenChat(chat) {
    const latest = chat.messages[chat.messages.length - 1] || {};
    const recipient = chat.privateMessageRecipient || chat.isLobbyChatActive && chat.lobbyMessageRecipient
      || latest.privateMessage && { name: latest.messageType === 'local' ? latest.recipient : latest.displayName };

    if (recipient) {
      show('roompin-chat', { title: 'The meeting has moved', description: 'To continue a private chat, choose its recipient again.' });
    }

    const participant = recipient ? { id: formerAddress(''), name: recipient.name, isVisitor: true } : undefined;
    if (chat.isOpen) dispatch({ type: 'OPEN_CHAT', participant: participant });
  }

  // Screen sharing

  /** @returns {boolean} */
  function isSharing() {
    return feature('base/tracks').some(function (/** @type {any} */ track) {
      return track.local && track.videoType === 'desktop' && !track.muted;
    });
  }

  /** @param {Move} move @returns {true} */
  function endShare(move) {
    const sound = feature('screen-share').desktopAudioTrack;
    move.wasSharing = isSharing();
    move.wasSharingSound = Boolean(sound);

    // The sound is not among the application's tracks.
    if (sound) {
      stopTrack(sound);
      dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
      dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
    }
    return true;
  }

  // The application offers its command for sharing only as a keyboard shortcut.
  /** @returns {boolean} */
  function share() {
    if (!isSharing()) feature('keyboard-shortcuts').shortcuts.get('D').handler();
    return true;
  }

  /** @param {Move} move @returns {void} */
  function askToShare(move) {
    if (!move.wasSharing) return show('roompin-share', { title: 'The meeting has moved, and your audio is no longer shared' });

    // The application shows no buttons on a warning.
    show('roompin-share', {
      appearance: 'normal',
      title: 'The meeting has moved, and your screen is no longer shared',
      customActionNameKey: ['dialog.shareYourScreen'],
      customActionHandler: [guarded(share)]
    });
  }

  // Microphone and camera

  /** @param {any} conference @returns {string[]} */
  function protections(conference) {
    const room = conference.room, moderated = room.avModeration._moderationEnabledByType;

    // The metadata report the end of the lobby sooner than the room does.
    const hasLobby = room.membersOnlyEnabled && conference.getMetadataHandler().getMetadata().lobbyEnabled !== false;
    return [room.locked && 'password', hasLobby && 'lobby', moderated.audio && 'audio moderation',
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

  /** @param {any} conference @param {Move} move @returns {void} */
  function rememberDevices(conference, move) {
    const own = page.APP.conference, isWatched = wanted.until > 0;
    wanted.audio = wanted.video = false;
    wanted.until = Date.now() + RESTORE_TIMEOUT;

    if (!isWatched) {
      watchToggle('audio', 'Audio');
      watchToggle('video', 'Video');
    }
    move.protections = protections(conference);

    // A camera's track stays on for a moment after the participant has turned it off.
    wanted.audio = !own.isLocalAudioMuted();
    wanted.video = !own.isLocalVideoMuted() && !feature('base/media').video.muted;
  }

  // Disposing of a track takes a while, and can fail.
  /** @param {any} jitsiTrack @returns {void} */
  function stopTrack(jitsiTrack) {
    jitsiTrack.stopStream();
    jitsiTrack.dispose().catch(function () {});
  }

  // The application keeps its tracks if the join had once failed, as at the password prompt, and would send them again.
  /** @returns {true} */
  function stopTracks() {
    feature('base/tracks').forEach(function (/** @type {any} */ track) {
      if (!track.local || !track.jitsiTrack) return;

      dispatch({ type: 'TRACK_REMOVED', track: { jitsiTrack: track.jitsiTrack } });
      stopTrack(track.jitsiTrack);
    });
    return true;
  }

  // The proxy asks a client that would keep sending media to rejoin only if its presence has this element.
  /** @param {any} conference @returns {void} */
  function promiseToStopCapture(conference) {
    const hasState = feature('base/config') && feature('screen-share') && Array.isArray(feature('base/tracks'));
    const emitter = conference.room.eventEmitter;
    if (!hasState || !emitter.prependListener || !emitter.listenerCount(DESTROYED_EVENT)) return;

    conference.room.addOrReplaceInPresence('ends-share', { attributes: { xmlns: NAMESPACE } });
    last.hasPromised = true;
  }

  // If the promise cannot be kept, the page reloads, as the proxy would have made it do without that promise.
  /** @param {Move} move @returns {void} */
  function stopCapture(move) {
    const hasEndedShare = guarded(endShare)(move), hasStoppedTracks = guarded(stopTracks)();
    const wouldKeepTracks = move.wasSharing || feature('base/conference').error;

    const mayStillSend = !hasEndedShare || wouldKeepTracks && !hasStoppedTracks;
    if (last.hasPromised && mayStillSend) window.location.reload();
  }

  /** @param {any} conference @param {Move} move @param {number} joinedAt @returns {void} */
  function restoreDevices(conference, move, joinedAt) {
    if (conference !== last.conference || !conference.room) return;
    const own = page.APP.conference, kept = protections(conference);
    const lost = move.protections.filter(function (name) { return kept.indexOf(name) < 0; });
    if (lost.length && Date.now() - joinedAt > 10000) return warn('The meeting has moved and lost its ' + lost.join(', '));

    // Under moderation, Jicofo mutes a participant on the bridge when it starts the media session.
    const awaitsBridge = /moderation/.test(kept.join()) && !conference.isModerator() && !conference.jvbJingleSession;
    const isRecent = Date.now() - move.at < RESTORE_TIMEOUT;
    if (lost.length || awaitsBridge && isRecent) return void setTimeout(guarded(restoreDevices), 50, conference, move, joinedAt);

    // The application shows a restored approval as a moderator's new request to unmute.
    dispatch({ type: 'HIDE_NOTIFICATION', uid: 'asked-to-unmute' });

    // A track exists only if the participant has used its button in the meantime.
    const used = feature('base/tracks').map(function (/** @type {any} */ track) { return track.local && track.mediaType; });
    if (isRecent && wanted.audio && keys.audio < move.at && used.indexOf('audio') < 0) own.muteAudio(false);
    if (isRecent && wanted.video && keys.video < move.at && used.indexOf('video') < 0) own.muteVideo(false);

    // The browser needs a moment to open the devices.
    wanted.until = Date.now() + 2000;
  }

  // If everyone starts muted, the application says "You're muted!" at a rejoin too.
  /** @returns {void} */
  function hideMutedNotice() {
    const isComingOn = wanted.audio && Date.now() < wanted.until;
    if (isComingOn || !page.APP.conference.isLocalAudioMuted()) hideByTitle('notify.mutedTitle');
  }

  // Reloads

  // The window's name says why the next page must start muted. It survives a reload even if storage is blocked.
  const MARK = /( roompin-e2ee| roompin-breakout)?$/;

  // What a reload would take from the current conference, and what the last reload has taken.
  const reload = { isInBreakoutRoom: false, wasEncrypted: false, awaitsEncryption: false };

  /** @param {any} conference @returns {void} */
  function rememberRoom(conference) {
    reload.isInBreakoutRoom = conference.getBreakoutRooms().isBreakoutRoom();
  }

  /** @returns {void} */
  function prepareReload() {
    if (reload.isInBreakoutRoom) window.name = window.name.replace(MARK, ' roompin-breakout');
    if (last.conference.isE2EEEnabled()) window.name = window.name.replace(MARK, ' roompin-e2ee');
  }

  // This must run before the application reads the URL.
  /** @returns {void} */
  function muteAfterReload() {
    const name = window.name;
    window.name = name.replace(MARK, '');
    if (window.name === name) return;

    reload.wasEncrypted = /e2ee$/.test(name);
    window.history.replaceState(window.history.state, '', window.location.href.replace(/^[^#]*$/, '$&#')
      + '&config.startWithAudioMuted=true&config.startWithVideoMuted=true');
  }

  /** @returns {void} */
  function showEncryptionWarning() {
    if (reload.wasEncrypted) setTimeout(guarded(warn), 0, 'End-to-end encryption is off until a moderator turns it on again');

    reload.awaitsEncryption = reload.wasEncrypted;
    reload.wasEncrypted = false;
  }

  /** @returns {void} */
  function hideEncryptionWarning() {
    if (!reload.awaitsEncryption || !feature('e2ee').enabled) return;

    reload.awaitsEncryption = false;
    setTimeout(guarded(dispatch), 0, { type: 'HIDE_NOTIFICATION', uid: 'roompin' });
  }

  // The course of a move

  // Waiting guests knock again with new IDs.
  /** @returns {void} */
  function forgetGuests() {
    feature('lobby').knockingParticipants.forEach(function (/** @type {any} */ guest) {
      dispatch({ type: 'KNOCKING_PARTICIPANT_LEFT', id: guest.id });
    });
  }

  /** @param {any} conference @returns {void} */
  function leave(conference) {
    if (feature('base/config').iAmRecorder) window.location.replace('about:blank');

    /** @type {Move} */
    const move = { jid: conference.room.roomjid, at: Date.now(), protections: [], chat: feature('chat') };
    last.move = move;
    typing.until = typing.at + TYPING_TIMEOUT;
    quiet.wasLocked = conference.room.locked;

    guarded(rememberDevices)(conference, move);
    stopCapture(move);
    guarded(forgetGuests)();
    guarded(hideArrivalsAndDepartures)(RESTORE_TIMEOUT);

    // The iframe API counts the participant again when it rejoins.
    page.APP.API.notifyUserLeft(conference.myUserId());
    if (move.wasSharing) page.APP.API.notifyScreenSharingStatusChanged(false, {});
  }

  /** @param {any} conference @param {Move} move @returns {void} */
  function arrive(conference, move) {
    setTimeout(guarded(restoreDevices), 0, conference, move, Date.now());
    setTimeout(guarded(reportRecordings), 0, conference, move);
    if (move.wasSharing || move.wasSharingSound) setTimeout(guarded(askToShare), 0, move);

    // The messages of those who have returned earlier follow at once.
    guarded(restoreChat)(move.chat);
    guarded(hideArrivalsAndDepartures)(SETTLE_DELAY);
  }

  /** @param {any} conference @returns {void} */
  function watchConference(conference) {
    const jid = conference.room.roomjid, move = last.move;
    last.conference = conference;
    last.move = undefined;

    guarded(rememberRoom)(conference);
    guarded(promiseToStopCapture)(conference);
    conference.room.eventEmitter.prependListener(DESTROYED_EVENT, guarded(function (/** @type {string} */ reason) {
      if (reason === jid) leave(conference);
    }));

    // Without a login page, the application stops reconnecting and does not say so.
    conference.connection.addEventListener('connection.token_expired', guarded(function () {
      waits.hasGivenUp = true;
      if (!feature('base/config').tokenAuthUrl) warn('You were disconnected and your link has expired. Join with a new link');
    }));

    if (move && move.jid === jid) arrive(conference, move);
    showEncryptionWarning();
  }

  /** @param {any} connection @returns {void} */
  function watchConnection(connection) {
    last.connection = connection;
    waits.lockedUntil = 0;

    connection.xmpp.connection.addHandler(function (/** @type {Element} */ message) {
      guarded(readInterruption)(message);
      return true;
    }, NAMESPACE, 'message');
  }

  /** @returns {void} */
  function update() {
    const conference = feature('base/conference').conference, link = feature('base/connection');
    if (last.conference && link.error) {
      // A recorder must neither reload nor rejoin, because the new shard would not announce its recording.
      if (feature('base/config').iAmRecorder) window.location.replace('about:blank');
      prepareReload();
    }
    guarded(hideEncryptionWarning)();

    // The application takes the restored password for a new one.
    if (quiet.until && quiet.wasLocked) guarded(hideByTitle)('notify.passwordSetRemotely');
    if (quiet.until) guarded(hideMutedNotice)();

    if (link.connection && link.connection !== last.connection) guarded(watchConnection)(link.connection);
    if (conference && conference.room && conference !== last.conference) watchConference(conference);

    // The promise must be in the first presence, because a participant may never send another.
    const joining = feature('base/conference').joining;
    if (joining && joining !== last.joining) {
      last.joining = joining;
      promiseToStopCapture(joining);
    }
  }

  guarded(muteAfterReload)();

  window.addEventListener('keydown', guarded(watchKey), true);
  window.addEventListener('keyup', guarded(watchKey), true);
  window.addEventListener('blur', releaseKey);

  setTimeout(function start() {
    if (!page.APP || !page.APP.store) return void setTimeout(start, 100);

    page.APP.store.subscribe(guarded(update));
    guarded(update)();
    [updateNotices, watchRecordings, showArrivalsAndDepartures].forEach(function (step) { setInterval(guarded(step), 250); });
  });
})();
