// Runs in each page before the application. It reports what the participant sees and hears.
(() => {
  // Milliseconds after which a participant no longer counts as heard.
  const SILENCE = 500;

  const connections = [];
  const captured = [];
  const heard = {};
  const notices = new Set();
  const silences = {};
  const screen = { prompts: 0, seenAt: 0, gap: 0 };

  window.RTCPeerConnection = new Proxy(window.RTCPeerConnection, {
    construct: (target, values) => connections[connections.push(new target(...values)) - 1],
  });

  const getDisplayMedia = navigator.mediaDevices?.getDisplayMedia.bind(navigator.mediaDevices);
  if (getDisplayMedia) {
    navigator.mediaDevices.getDisplayMedia = async (options) => {
      const stream = await getDisplayMedia(options);
      screen.prompts++;
      captured.push(...stream.getTracks());
      return stream;
    };
  }

  const { clone } = MediaStreamTrack.prototype;
  MediaStreamTrack.prototype.clone = function () {
    const copy = clone.call(this);
    if (captured.includes(this)) captured.push(copy);
    return copy;
  };

  // Animations would take most of the processor's time.
  addEventListener("DOMContentLoaded", () => {
    const textContent = "* { animation-duration: 0s !important; transition: none !important }";
    document.head.append(Object.assign(document.createElement("style"), { textContent }));
  });

  const feature = (name) => window.APP.store.getState()[`features/${name}`];
  const titles = () => feature("notifications").notifications.map(({ props }) => props.title ?? props.titleKey);

  /** Judges by the level of the decoded sound. */
  function listen() {
    const receivers = connections.filter((it) => it.connectionState === "connected").flatMap((it) => it.getReceivers());

    for (const receiver of receivers) {
      const isAudible = receiver.getSynchronizationSources().some((it) => it.audioLevel > 0.005 && Date.now() - it.timestamp < 400);
      const track = isAudible && feature("base/tracks").find((it) => it.jitsiTrack?.track === receiver.track);
      const name = track && feature("base/participants").remote.get(track.participantId)?.name;
      if (!name) continue;

      silences[name] = Math.max(silences[name] ?? 0, Date.now() - (heard[name] ?? Date.now()));
      heard[name] = Date.now();
    }
  }

  /** Judges by the time of the last complete frame. */
  function watchScreen() {
    const track = feature("base/tracks").find((it) => !it.local && it.videoType === "desktop")?.jitsiTrack.track;
    const receiver = connections.flatMap((it) => it.getReceivers()).find((it) => it.track === track);
    if (!receiver?.getSynchronizationSources().some((it) => Date.now() - it.timestamp < 400)) return;

    screen.gap = Math.max(screen.gap, Date.now() - (screen.seenAt || Date.now()));
    screen.seenAt = Date.now();
  }

  setInterval(() => {
    if (!window.APP?.store) return;

    listen();
    watchScreen();
    titles().forEach((title) => notices.add(title));
  }, 50);

  /** Forgets the notices and the silences so far. */
  window.forget = () => {
    notices.clear();
    screen.gap = 0;
    Object.keys(silences).forEach((name) => delete silences[name]);
  };

  window.observe = () => {
    if (!window.APP?.store) return {};

    const { conference, locked, passwordRequired } = feature("base/conference");
    const lobby = feature("lobby");
    return {
      id: conference?.myUserId(),
      isModerator: conference?.isModerator(),
      isInBreakoutRoom: conference?.getBreakoutRooms()?.isBreakoutRoom(),
      bridgeChannel: conference?.rtc._channel?.isOpen() && conference.rtc._channel.mode,
      canDeleteMessages: "messageModerationSupported" in feature("chat"),
      isLocked: Boolean(locked),
      needsPassword: Boolean(passwordRequired),
      hasLobby: lobby.lobbyEnabled,
      isKnocking: lobby.knocking,
      knockers: lobby.knockingParticipants.map((guest) => guest.name),
      isModerated: feature("av-moderation").audioModerationEnabled,
      hasMicrophone: feature("base/tracks").some((track) => track.local && track.mediaType === "audio" && !track.muted),
      isCapturing: captured.some((track) => track.readyState === "live"),
      seesScreen: feature("base/tracks").some((track) => !track.local && track.videoType === "desktop" && !track.muted),
      hears: Object.keys(heard).filter((name) => Date.now() - heard[name] < SILENCE).sort().join(),
      silences,
      screen: { ...screen, isMoving: Date.now() - screen.seenAt < SILENCE },
      isRecorded: feature("recording").sessionDatas.some((session) => session.status === "on"),
      hands: feature("base/participants").raisedHandsQueue.map((hand) => hand.raisedHandTimestamp).join(),
      votes: Object.values(feature("polls").polls).flatMap((poll) => poll.answers.map((it) => it.voters?.length ?? 0)).join(),
      breakoutRooms: Object.values(feature("breakout-rooms").rooms).filter((it) => !it.isMainRoom).map((it) => it.name).join(),
      chat: feature("chat").messages.filter((entry) => !entry.isModerated && !entry.isDeleted).map((entry) => entry.message),
      isChatOpen: feature("chat").isOpen,
      notices: titles(),
      pastNotices: [...notices],
    };
  };
})();
