// Restores the microphone and camera after Roompin has moved the room. The mobile apps parse this as ES5.
if (typeof window === 'object' && window.document) setTimeout(function watch() {
  const app = /** @type {any} */ (window).APP;
  if (!app || !app.store) return void setTimeout(watch, 500);
  /** @type {{ conference?: any, moved?: { jid: string, at: number, audio: boolean, video: boolean, e2ee: boolean } }} */
  const last = {};

  app.store.subscribe(function () {
    const state = app.store.getState(), conference = state['features/base/conference'].conference, moved = last.moved;
    // A recorder must neither reload nor rejoin, because the new shard would not announce its recording.
    const isRecorder = state['features/base/config'].iAmRecorder;
    if (isRecorder && last.conference && state['features/base/connection'].error) window.location.replace('about:blank');
    if (!conference || !conference.room || conference === last.conference) return;

    const jid = conference.room.roomjid, own = app.conference;
    last.conference = conference;
    last.moved = undefined;
    conference.room.eventEmitter.prependListener('xmpp.muc_destroyed', function (/** @type {string} */ reason) {
      if (reason !== jid) return;
      if (isRecorder) window.location.replace('about:blank');
      last.moved = { jid: jid, at: Date.now(), audio: !own.isLocalAudioMuted(), video: !own.isLocalVideoMuted(),
        e2ee: conference.isE2EEEnabled() };

      // The application ends the picture of a screen share, but not its sound.
      const sound = app.store.getState()['features/screen-share'].desktopAudioTrack;
      if (!sound) return;
      sound.dispose();
      app.store.dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
      app.store.dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
    });

    if (moved && moved.jid === jid) setTimeout(function () {
      const warning = { appearance: 'warning', title: 'The meeting has moved, and end-to-end encryption is off' };
      if (moved.e2ee) app.store.dispatch({ type: 'SHOW_NOTIFICATION', uid: 'roompin', props: warning });
      if (moved.e2ee || Date.now() - moved.at > 30000) return;

      // A track exists only if the participant has used its button in the meantime.
      const used = app.store.getState()['features/base/tracks'].map(function (/** @type {any} */ track) {
        return track.local && track.mediaType;
      });
      if (moved.audio && used.indexOf('audio') < 0) own.muteAudio(false);
      if (moved.video && used.indexOf('video') < 0) own.muteVideo(false);
    });
  });
});
