// Runs in each page before the application. It reports what the participant sees and hears, and logs violations.
(() => {
  // Milliseconds after which a participant no longer counts as heard.
  const SILENCE = 500;
  // The number of samples by which a track may lag behind its button, and the milliseconds that a wait may take.
  const MAX_LAG = 20;
  const LONGEST_WAIT = 105_000;

  const connections = [];
  const players = new Set();
  const captured = [];
  const heard = {};
  const heardOn = { call: {}, oldCall: {} };
  const notices = new Set();
  const silences = {};
  const screen = { prompts: 0, seenAt: 0, gap: 0 };
  const devices = [];
  const lags = {};
  let attendedAt;

  window.RTCPeerConnection = new Proxy(window.RTCPeerConnection, {
    construct: (target, values) => connections[connections.push(new target(...values)) - 1],
  });

  const { createAnswer } = RTCPeerConnection.prototype;
  RTCPeerConnection.prototype.createAnswer = function (...values) {
    this.firstAnswer ??= this.getSenders().flatMap(({ track }) => track?.kind ?? []).sort().join();
    return createAnswer.apply(this, values);
  };

  const { play } = HTMLAudioElement.prototype;
  HTMLAudioElement.prototype.play = function () {
    players.add(this);
    return play.call(this);
  };

  const getDisplayMedia = navigator.mediaDevices?.getDisplayMedia.bind(navigator.mediaDevices);
  if (getDisplayMedia) {
    navigator.mediaDevices.getDisplayMedia = async (options) => {
      const stream = await getDisplayMedia(options);
      screen.prompts++;
      captured.push(...stream.getTracks());
      return stream;
    };
  }

  // Chromium's fake cameras face nowhere, so the second stands for a rear camera. It has no colours, so its picture comes
  // from the first. Small pictures save time.
  const getUserMedia = navigator.mediaDevices?.getUserMedia.bind(navigator.mediaDevices);
  if (getUserMedia) {
    navigator.mediaDevices.getUserMedia = async ({ audio, video }) => {
      const [front, rear] = (await navigator.mediaDevices.enumerateDevices()).filter((it) => it.kind === "videoinput").map((it) => it.deviceId);
      const deviceId = video?.deviceId?.exact ?? (video?.facingMode === "environment" ? rear : front);
      const stream = await getUserMedia({ audio, video: video && { deviceId: { exact: front }, width: 320, height: 180 } });

      for (const track of stream.getVideoTracks()) {
        const settings = { ...track.getSettings(), deviceId, facingMode: deviceId === rear ? "environment" : "user" };
        track.getSettings = () => settings;
      }
      devices.push(...stream.getTracks());
      return stream;
    };
  }

  // Animations would take most of the processor's time.
  addEventListener("DOMContentLoaded", () => {
    const textContent = "* { animation-duration: 0s !important; transition: none !important }";
    document.head.append(Object.assign(document.createElement("style"), { textContent }));
  });

  const feature = (name) => window.APP.store.getState()[`features/${name}`];
  const titles = () => feature("notifications").notifications.map(({ props }) => props.title ?? props.titleKey);

  /** The packets of a peer-to-peer call do not state their level, so the result lags by one sample. */
  function decodedLevel(receiver) {
    receiver.getStats().then((report) => report.forEach((it) => it.type === "inbound-rtp" && (receiver.level = it.audioLevel)));
    return receiver.level;
  }

  function isPlayed(track) {
    return [...players].some((it) => !it.paused && !it.muted && it.volume > 0 && it.srcObject?.getTracks().includes(track));
  }

  /** Judges by the level of the decoded sound. A receiver keeps its name when the application has forgotten it. */
  function listen() {
    const receivers = connections.filter((it) => it.connectionState === "connected").flatMap((it) => it.getReceivers());
    const voices = [];

    for (const receiver of receivers.filter((it) => it.track.kind === "audio")) {
      const track = feature("base/tracks").find((it) => it.jitsiTrack?.track === receiver.track);
      const name = receiver.name = feature("base/participants").remote.get(track?.participantId)?.name ?? receiver.name;

      const sources = receiver.getSynchronizationSources();
      const isAudible = sources.some((it) => Date.now() - it.timestamp < 400 && (it.audioLevel ?? decodedLevel(receiver)) > 0.005);
      if (!name || !isAudible || !isPlayed(receiver.track)) continue;

      silences[name] = Math.max(silences[name] ?? 0, Date.now() - (heard[name] ?? Date.now()));
      heard[name] = Date.now();
      (track ? heardOn.call : heardOn.oldCall)[name] = Date.now();
      voices.push(name);
    }

    lags.echo = new Set(voices).size < voices.length ? lags.echo + 1 : 0;
    if (lags.echo === MAX_LAG) console.log("Violation: plays somebody twice");
  }

  /** Judges by the time of the last complete frame. */
  function watchScreen() {
    const track = feature("base/tracks").find((it) => !it.local && it.videoType === "desktop")?.jitsiTrack.track;
    const receiver = connections.flatMap((it) => it.getReceivers()).find((it) => it.track === track);
    if (!receiver?.getSynchronizationSources().some((it) => Date.now() - it.timestamp < 400)) return;

    screen.gap = Math.max(screen.gap, Date.now() - (screen.seenAt || Date.now()));
    screen.seenAt = Date.now();
  }

  const recent = (times) => Object.keys(times).filter((name) => Date.now() - times[name] < SILENCE).sort().join();
  const isLoud = (source) => Date.now() - source.timestamp < 400 && source.audioLevel > 0.005;
  const isLive = (track) => track?.readyState === "live";
  const isOn = (type) => feature("base/tracks").some((track) => track.local && track.mediaType === type && !track.muted);
  const hasScreen = () => Boolean(document.querySelector("#reload_overlay_title"));

  /** Returns whether a remote camera delivers frames. */
  function seesCamera() {
    const track = feature("base/tracks").find((it) => !it.local && it.videoType === "camera" && !it.muted)?.jitsiTrack.track;
    const receiver = connections.flatMap((it) => it.getReceivers()).find((it) => it.track === track);
    return Boolean(receiver?.getSynchronizationSources().some((it) => Date.now() - it.timestamp < 1000));
  }

  /** Returns the kinds of tracks on any connection, including one that the application has forgotten. */
  function sentKinds() {
    const senders = connections.filter((it) => it.connectionState === "connected").flatMap((it) => it.getSenders());
    const tracks = senders.map((sender) => sender.track).filter((track) => isLive(track) && track.enabled);
    return tracks.map((track) => captured.includes(track) && track.kind === "video" ? "screenshare" : track.kind);
  }

  /** The buttons follow the tracks, and the iframe API's event for the microphone follows the state `base/media`. */
  function checkSending() {
    const isDisconnected = hasScreen() || titles().some((title) => /disconnected/i.test(title));
    const sent = sentKinds();

    for (const kind of ["audio", "video", "screenshare"]) {
      const isShown = isOn(kind) && !feature("base/media")[kind].muted || kind === "audio" && feature("screen-share").desktopAudioTrack;
      lags[kind] = sent.includes(kind) && (isDisconnected || !isShown) ? lags[kind] + 1 : 0;
      if (lags[kind] === MAX_LAG) console.log(`Violation: sends ${kind}, and shows "${isDisconnected ? "disconnected" : "muted"}"`);
    }
  }

  function checkWaiting() {
    const { conference, membersOnly } = feature("base/conference");
    const isExplained = membersOnly || hasScreen() || feature("base/dialog").component || !window.APP.conference._room;
    if (conference?.xmpp.connection.connected || attendedAt && isExplained) attendedAt = Date.now();
    if (!attendedAt || Date.now() - attendedAt < LONGEST_WAIT) return;

    console.log("Violation: shows an empty meeting for too long");
    attendedAt = undefined;
  }

  setInterval(() => {
    if (!window.APP?.store) return;

    checkSending();
    checkWaiting();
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
      hasMicrophone: isOn("audio"),
      hasCamera: isOn("video"),
      hasScreen: hasScreen(),
      isP2P: conference?.isP2PActive(),
      devices: devices.filter(isLive).map((track) => track.getSettings().facingMode ?? track.kind).sort().join(),
      deviceRequests: devices.length,
      sends: [...new Set(sentKinds())].sort().join(),
      calls: connections.filter((it) => it.connectionState === "connected").length,
      receivesOldCall: connections[0]?.getReceivers().some((it) => it.getSynchronizationSources().some(isLoud)),
      firstAnswer: connections.at(-1)?.firstAnswer,
      isEachConnectionSending: connections.every((it) => it.connectionState !== "connected" || it.getSenders().some(({ track }) => track?.kind === "audio")),
      seesCamera: seesCamera(),
      subject: feature("base/conference").subject,
      password: feature("base/conference").password,
      isFollowing: Boolean(feature("follow-me").moderator),
      preview: feature("base/participants").localScreenShare?.id,
      isCapturing: captured.some((track) => track.readyState === "live"),
      seesScreen: feature("base/tracks").some((track) => !track.local && track.videoType === "desktop" && !track.muted),
      hears: recent(heardOn.call),
      hearsOldCall: recent(heardOn.oldCall),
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
