// What participants of the real application experience when their room moves.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { connectRecorder } from "./recorder.mjs";
import { RECONNECTING, REPORT_DELAY, hasNotice, scenario, site } from "./scenario.mjs";
import { DOMAIN, HAS_SCTP, until } from "./shard.mjs";

const UNCONFIRMED = "Your last action may not have taken effect";

scenario("normal meeting and short loss of the connection look as without the script", async (meeting, ann, bob) => {
  const { id } = await bob.state();
  await bob.do("conference.xmpp.connection.closeWebsocket()");
  await sleep(6000);

  await bob.do("conference.sendTextMessage('still here')");
  await ann.until((state) => state.chat.includes("still here"));
  const state = await bob.state();
  assert(state.id === id && !hasNotice(state.pastNotices, /Reconnecting|moved|interrupted/), JSON.stringify(state));

  await bob.do("APP.conference.hangup(false)").catch(() => {});
  await ann.until((state) => hasNotice(state.pastNotices, /notify.left/));
});

scenario("move is announced, and keeps the lock and the chat for those who had it", async (meeting, ann, bob) => {
  await ann.do("conference.lock('secret')");
  await ann.do("dispatch({ type: 'SET_PASSWORD', conference, method: conference.lock, password: 'secret' })");
  await ann.do("dispatch({ type: 'SET_FOLLOW_ME', enabled: true })");
  await ann.do("conference.sendTextMessage('public')");
  await ann.do("conference.sendPrivateTextMessage(idOf('bob'), 'private')");
  await bob.until((state) => state.chat.length === 2);

  await meeting.move();
  await meeting.untilBothHear();
  await sleep(REPORT_DELAY);

  for (const [person, chat] of [[ann, ["public"]], [bob, ["public", "private"]]]) {
    const state = await person.state();
    assert.deepEqual([state.chat, state.isLocked, state.isModerator], [chat, true, person === ann]);
    assert(state.pastNotices.includes(RECONNECTING) && !state.notices.includes(RECONNECTING), state.pastNotices.join());
    assert(!hasNotice(state.pastNotices, /notify.left|lost its|passwordSet/), state.pastNotices.join());
  }

  assert.deepEqual([(await ann.state()).password, (await bob.state()).isFollowing], ["secret", true]);

  const eve = await meeting.guestWithPassword("eve", "secret");
  assert.deepEqual((await eve.until((state) => state.hears === "ann,bob")).chat, []);

  // The application asks before it sends an answer to a private message to everybody.
  await bob.do("dispatch({ type: 'OPEN_CHAT' })");
  await bob.page.locator("#chat-input-messagebox").fill("answer");
  await bob.page.keyboard.press("Enter");
  await bob.page.getByText("Send privately", { exact: true }).dispatchEvent("click");
  await sleep(1000);
  assert.deepEqual([(await ann.state()).chat, (await eve.state()).chat], [["public"], []]);
});

scenario("deleted messages stay deleted, and only a moderator can delete the others", async (meeting, ann, bob, context) => {
  if (!(await ann.state()).canDeleteMessages) return context.skip("this application cannot delete messages");

  const remove = (person, kind, text) => person.do(`dispatch({
    type: "SEND_MESSAGE_${kind}", message: APP.store.getState()["features/chat"].messages.find((it) => it.message === "${text}") })`);
  const untilChat = (texts) => Promise.all([ann, bob].map((person) => person.until((state) => state.chat.join() === texts)));

  for (const text of ["hello", "door code", "typo"]) await bob.do(`dispatch({ type: "SEND_MESSAGE", message: "${text}" })`);
  await untilChat("hello,door code,typo");
  await remove(ann, "MODERATION", "door code");
  await remove(bob, "RETRACTION", "typo");
  await untilChat("hello");

  await meeting.move();
  await untilChat("hello");

  // The author must not see a message vanish that the others still have.
  await remove(bob, "RETRACTION", "hello");
  await bob.do("dispatch({ type: 'SEND_MESSAGE', message: 'new' })");
  await untilChat("hello,new");

  await remove(ann, "MODERATION", "hello");
  await untilChat("new");
});

scenario("nobody who is heard again is told that they are muted", async (meeting, ann, bob) => {
  await ann.do("conference.setStartMutedPolicy({ audio: true, video: true })");

  await meeting.move();
  await meeting.untilBothHear();
  for (const person of [ann, bob]) assert(!(await person.state()).pastNotices.includes("notify.mutedTitle"), person.name);
});

scenario("browser returns muted from a breakout room, and a mobile app hangs up", async (meeting, ann, bob) => {
  // The proxy takes this page for an app, and the apps have the same library.
  const app = await meeting.person("app", "App (X11; Linux x86_64) AppleWebKit/537.36 Chrome/150.0.0.0 Safari/537.36");
  await app.open(meeting.room);
  await ann.until((state) => state.hears === "app,bob");

  await ann.do("conference.getBreakoutRooms().createBreakoutRoom('aside')");
  const rooms = "Object.values(APP.store.getState()['features/breakout-rooms'].rooms)";
  const { jid } = await until("the breakout room", () => ann.page.evaluate(`${rooms}.find((it) => !it.isMainRoom)`));
  for (const person of [app, bob]) {
    const address = await person.page.evaluate("APP.connection.getJid()");
    await ann.do(`conference.getBreakoutRooms().sendParticipantToRoom("${address}", "${jid}")`);
    await person.until((state) => state.isInBreakoutRoom);
  }
  await app.until((state) => state.hears === "bob");

  await meeting.move([ann]);
  await until("the app hangs up", () => app.log.some((line) => /conference.destroyed.*The meeting was interrupted/.test(line)));

  await bob.page.locator('[data-testid="prejoin.joinMeeting"]').dispatchEvent("click", {}, { timeout: 90_000 });
  assert.equal((await bob.until((state) => state.hears === "ann")).hasMicrophone, false);
  assert.equal((await ann.state()).hears, "");
});

scenario("room with breakout rooms keeps the host's seat after the only guest has left", async (meeting, ann, bob) => {
  await ann.do("conference.lock('secret')");
  await ann.do("conference.getBreakoutRooms().createBreakoutRoom('aside')");

  // The host's page pauses between leaving and joining.
  await ann.holdRejoin("connect");
  await sleep(REPORT_DELAY);
  const { id } = await bob.state();
  site.pin(meeting.room, 1);
  await bob.until((state) => state.id && state.id !== id);

  // Jitsi closes an empty room with breakout rooms after 5 s.
  await bob.do("APP.conference.hangup(false)").catch(() => {});
  await sleep(8000);
  await ann.proceed();
  await ann.until((state) => state.isLocked && state.isModerator && state.breakoutRooms === "aside");
});

scenario("guest in the lobby stays out, and can be admitted afterwards", async (meeting, ann) => {
  await ann.do("conference.enableLobby()");
  await ann.until((state) => state.hasLobby);
  const eve = await meeting.guest("eve");
  await ann.until((state) => state.knockers.join() === "eve");

  await meeting.move();
  await meeting.untilBothHear();
  await ann.until((state) => state.knockers.join() === "eve");
  const { id, hears, notices } = await eve.state();
  assert.deepEqual([id, hears, hasNotice(notices, /Reconnecting|interrupted/)], [undefined, "", false]);

  await ann.do("conference.lobbyApproveAccess(APP.store.getState()['features/lobby'].knockingParticipants[0].id)");
  await eve.until((state) => state.hears === "ann,bob");
  await ann.until((state) => state.hears === "bob,eve");
});

/** Lets `presenter` share its screen and start a recording. The result lists the requests that recorders have got. */
async function startLecture(presenter, listener, context) {
  const requests = [];
  const addRecorder = (shard) => connectRecorder(shard, requests).then((socket) => context.after(() => socket.destroy()));
  await Promise.all(site.shards.map(addRecorder));

  await presenter.page.keyboard.press("d");
  await listener.until((state) => state.screen.isMoving);
  await presenter.do("conference.startRecording({ mode: 'file', appData: 'lecture' })");
  await listener.until((state) => state.isRecorded);
  return { requests, addRecorder };
}

scenario("lecture continues after a move, a restart of Prosody and the loss of the shard", async (meeting, ann, bob, context) => {
  const shard = site.shards[1];
  const { requests, addRecorder } = await startLecture(ann, bob, context);
  await ann.do("conference.lock('secret')");
  await ann.do("conference.getBreakoutRooms().createBreakoutRoom('aside')");
  await ann.do("conference.getPolls().createPoll('poll', 'Which?', ['a', 'b', 'c', 'd'].map((name) => ({ name })))");
  await bob.until((state) => state.votes === "0,0,0,0");

  // The application lowers the hand of whoever speaks.
  await bob.do("APP.conference.muteAudio(true)");
  await ann.until((state) => state.hears === "");
  await bob.do("dispatch({ type: 'LOCAL_PARTICIPANT_RAISE_HAND', raisedHandTimestamp: 7 })");

  const vote = async (choice) => {
    const answers = [0, 1, 2, 3].map((n) => n === choice);
    await bob.do(`conference.getPolls().answerPoll('poll', [${answers}])`);
    return (await ann.until((state) => state.votes === answers.map(Number).join())).votes;
  };
  // After a slow restart, the room is on the other shard.
  const loss = () => site.shardOf(meeting.room).kill();
  const events = { move: undefined, restart: () => shard.restart("prosody").then(() => addRecorder(shard)), loss };

  for (const [n, [name, failure]] of Object.entries(events).entries()) {
    const votes = await vote(n);
    await meeting.move([ann, bob], failure);

    const { screen, silences } = await bob.until((state) => state.screen.isMoving && state.hears === "ann" && state.isRecorded);
    await ann.until((state) => state.votes === votes && state.hands === "7" && state.breakoutRooms === "aside" && state.isLocked);
    context.diagnostic(`${name}: ${silences.ann} ms without sound, ${screen.gap} ms without the screen`);
  }
  await vote(3);
  await ann.until((state) => state.preview.startsWith(state.id));
  assert.deepEqual(requests.map((request) => request.app_data), Array(4).fill("lecture"));

  await ann.page.keyboard.press("d");
  await ann.until((state) => !state.isCapturing && state.screen.prompts === 1);
});

scenario("lecture that another moderator stops during an outage continues only on request", async (meeting, ann, bob, context) => {
  const [shard] = site.shards;
  const { requests, addRecorder } = await startLecture(ann, bob, context);
  await ann.do("conference.grantOwner(idOf('bob'))");
  await bob.until((state) => state.isModerator);

  await meeting.move([ann, bob], async () => {
    await shard.stop("SIGTERM", ["prosody"]);
    await bob.do("conference.muteParticipant(idOf('ann'), 'desktop')").catch(() => {});
    await shard.start();
    await addRecorder(shard);
  });
  await ann.until((state) => !state.isCapturing && state.notices.includes("recording.off"));
  assert.deepEqual([(await bob.state()).seesScreen, requests.length], [false, 1]);

  for (const label of ["Share your screen", "Start recording"]) await ann.page.getByText(label, { exact: true }).dispatchEvent("click");
  await bob.until((state) => state.screen.isMoving && state.isRecorded);

  // The lost action counts against a further move for as long as its warning is shown.
  await bob.until((state) => !state.notices.includes(UNCONFIRMED));
  await site.start();
  await meeting.move([ann, bob], () => site.pin(meeting.room, site.shardOf(meeting.room) === shard ? 1 : 0));
  await bob.until((state) => state.screen.isMoving && state.isRecorded);
});

scenario("guest's microphone and share continue only while their approvals hold", async (meeting, ann, bob) => {
  const moderate = (call) => ann.do(`["audio", "desktop"].forEach((type) => conference.${call})`);
  const isApproved = () => bob.page.evaluate("APP.store.getState()['features/av-moderation'].desktopUnmuteApproved");
  await moderate("enableAVModeration(type)");
  await sleep(REPORT_DELAY);
  await moderate("avModerationApprove(type, idOf('bob'))");
  await until("the approval", isApproved);

  // Jicofo has muted the guest at the start of the moderation, and an approval does not unmute.
  await ann.until((state) => state.hears === "");
  await bob.do("APP.conference.muteAudio(false)");
  await ann.until((state) => state.hears === "bob");

  await bob.page.keyboard.press("d");
  await ann.until((state) => state.seesScreen);
  await meeting.move();
  await ann.until((state) => state.seesScreen && state.hears === "bob");

  // The guest misses the withdrawal.
  await bob.do("conference.xmpp.eventEmitter.removeAllListeners('xmpp.av_moderation.rejected')");
  await moderate("avModerationReject(type, idOf('bob'))");
  await sleep(REPORT_DELAY);
  assert(await isApproved());

  await meeting.move([ann, bob], () => site.pin(meeting.room, 0));
  await bob.until((state) => !state.isCapturing && !state.hasMicrophone);
  const { seesScreen, hears } = await ann.state();
  assert.deepEqual([seesScreen, hears], [false, ""]);
});

scenario("refused request to record does not start when the busy recorder leaves", async (meeting, ann, bob, context) => {
  const [shard] = site.shards, requests = [];
  const record = () => ann.do("conference.startRecording({ mode: 'file' })");

  const busy = await connectRecorder(shard, requests, { isBusy: true });
  context.after(() => busy.destroy());
  await sleep(1000);
  await assert.rejects(record());
  assert.equal(requests.length, 1);

  const spare = await connectRecorder(shard, requests);
  context.after(() => spare.destroy());
  await sleep(1000);
  busy.end("</stream:stream>");
  await sleep(REPORT_DELAY);
  assert.equal(requests.length, 1);

  // Jicofo does not hold this against the spare.
  await record();
  await bob.until((state) => state.isRecorded);
});

scenario("space bar that is released during a move leaves the microphone off", async (meeting, ann, bob) => {
  // The application treats the tracks of a participant who has been at the password prompt differently.
  await ann.do("conference.lock('secret')");
  const eve = await meeting.guestWithPassword("eve", "secret");
  await ann.until((state) => state.hears === "bob,eve");

  for (const guest of [bob, eve]) await guest.do("APP.conference.muteAudio(true)");
  await ann.until((state) => state.hears === "");
  for (const guest of [bob, eve]) await guest.page.keyboard.down("Space");
  await ann.until((state) => state.hears === "bob,eve");

  for (const guest of [bob, eve]) await guest.holdRejoin("connect");
  await meeting.move([ann, bob, eve], async () => {
    site.pin(meeting.room, 1);
    for (const guest of [bob, eve]) {
      await guest.untilHeld();
      await guest.page.keyboard.up("Space");
      await guest.proceed();
    }
  });
  for (const guest of [bob, eve]) await guest.until((state) => state.hears.includes("ann"));

  await sleep(2000);
  assert.deepEqual([(await bob.state()).hasMicrophone, (await eve.state()).hasMicrophone, (await ann.state()).hears], [false, false, ""]);
});

scenario("private message that a move interrupts reaches nobody", async (meeting, ann, bob) => {
  await ann.do("dispatch({ type: 'OPEN_CHAT' })");
  await bob.do("dispatch({ type: 'OPEN_CHAT', participant: APP.store.getState()['features/base/participants'].remote.get(idOf('ann')) })");
  await bob.page.locator("#chat-input-messagebox").pressSequentially("my salary ");

  await meeting.move();
  await bob.page.keyboard.type("is 123");
  await bob.page.keyboard.press("Enter");
  await bob.page.locator("#chat-input-messagebox").fill("and more");
  await bob.page.keyboard.press("Enter");
  await sleep(2000);

  const [host, guest] = [await ann.state(), await bob.state()];
  assert.deepEqual([host.chat, host.isChatOpen, guest.isChatOpen], [[], true, true]);
  assert(guest.chat.includes("and more") && guest.notices.includes("dialog.sessionRestarted"), JSON.stringify(guest));
});

scenario("long avatar and odd messages make nobody else reload", async (meeting, ann, bob) => {
  await ann.do(`conference.sendTextMessage("av_moderation urn:roompin:1 ${"=".repeat(1000)}")`);
  await ann.do(`conference.sendCommand("avatar-url", { value: "data:image/png;base64,${"A".repeat(40_000)}" })`);
  await bob.until((state) => state.chat.length === 1);

  await meeting.move([bob]);
});

scenario("participant is promoted and heard if the moderator leaves during a move", async (meeting, ann, bob) => {
  const eve = await meeting.guest("eve");
  await eve.until((state) => state.hears === "ann,bob");
  await ann.do("conference.enableAVModeration('audio')");
  await Promise.all([bob, eve].map((person) => person.until((state) => state.isModerated)));

  // The page gets as far as the request to rejoin.
  await ann.do("conference.room.eventEmitter.prependListener('xmpp.muc_destroyed', () => location.replace('about:blank'))");
  await ann.do("conference.connection.disconnect = () => new Promise(() => {})");
  meeting.leaving = 1;
  await meeting.move([bob, eve]);

  const moderator = async () => (await bob.state()).isModerator ? [bob, eve] : (await eve.state()).isModerator && [eve, bob];
  const [speaker, listener] = await until("a promotion", moderator, 40_000);
  assert((await listener.state()).isModerated);

  await speaker.do("APP.conference.muteAudio(false)");
  await listener.until((state) => state.hears === speaker.name);
});

scenario("moderators are told that a recording has stopped", async (meeting, ann, bob) => {
  // This is what the application dispatches when Jicofo reports a recorder.
  const started = "dispatch({ type: 'RECORDING_SESSION_UPDATED', sessionData: { id: 'x', mode: 'file', status: 'on' } })";
  await Promise.all([ann, bob].map((person) => person.do(started)));

  await meeting.move();
  await ann.until((state) => state.notices.includes("recording.off"));
  assert(!(await bob.state()).pastNotices.includes("recording.off"));
});

scenario("meeting of a tenant with letters outside ASCII rejoins", async (meeting) => {
  await meeting.move();
  await meeting.untilBothHear();
}, { tenant: "café/" });

scenario("iframe API's events balance, and never leave the participant alone", async (meeting, ann, bob) => {
  for (const index of [1, 0]) {
    await meeting.move([ann, bob], () => site.pin(meeting.room, index));
    await meeting.untilBothHear();
    await bob.page.waitForFunction("api.getNumberOfParticipants() === 2");
  }

  const move = ["participantJoined", "participantLeft"];
  const [first, second, ...later] = await bob.page.evaluate("events.map(([name]) => name)");
  assert.deepEqual([[first, second].sort(), later], [["participantJoined", "videoConferenceJoined"], [...move, ...move]]);
}, { isEmbedded: true });

scenario("kick during a restart of Prosody or Jicofo fails visibly, and the meeting continues", async (meeting, ann, bob) => {
  const [shard] = site.shards;
  await ann.do("conference.lock('secret')");

  for (const name of ["prosody", "jicofo"]) {
    await meeting.move([ann, bob], async () => {
      await shard.stop("SIGTERM", [name]);
      await ann.do("conference.kickParticipant(idOf('bob'))");
      await ann.until((state) => state.notices.includes(UNCONFIRMED) && state.hears === "bob");
      await shard.start();
    });

    await meeting.untilBothHear();
    await ann.until((state) => state.isLocked && state.isModerator && state.notices.includes(UNCONFIRMED));
    await ann.until((state) => !state.notices.includes(UNCONFIRMED));
  }

  await ann.forget();
  await ann.do("conference.muteParticipant(idOf('bob'))");
  await ann.until((state) => state.hears === "");
  await sleep(REPORT_DELAY);
  assert(!(await ann.state()).pastNotices.includes(UNCONFIRMED));
});

scenario("room leaves a shard whose bridge responds to pings, but not to Jicofo", async (meeting, ann, bob) => {
  const [working, overloaded] = site.shards;
  overloaded.run("prosodyctl", "shell", `>prosody.hosts["internal.auth.${DOMAIN}"].events.add_handler("iq/full",
    function(event) return event.stanza:child_with_name("conference-modify") and true end, 100)`);
  await ann.do("conference.lock('secret')");

  await meeting.move();
  await until("the room returns", () => site.shardOf(meeting.room) === working, 90_000);
  await meeting.untilBothHear();
  assert((await bob.state()).isLocked);
  await overloaded.kill();
});

scenario("participants rejoin although the proxy was away for 25 s since they joined", async (meeting, ann, bob) => {
  await ann.do("conference.lock('secret')");
  await site.stopProxy();
  await sleep(25_000);
  await site.start();
  for (const person of [ann, bob]) await person.until((state) => state.id && !state.notices.includes(RECONNECTING));

  await meeting.move();
  await meeting.untilBothHear();
});

scenario("room stays if only its media stop, or if everybody is muted while nginx is away", async (meeting, ann, bob) => {
  const [shard] = site.shards;
  const { id } = await bob.state();
  const firewall = (rules) => shard.run("nft", rules);

  firewall("table ip test { chain output { type filter hook output priority 0; udp sport 10000 drop; }; }");
  await until("the reports", () => site.log().includes("lost: 2, participants: 2"));
  await sleep(2000);
  firewall("delete table ip test");
  await meeting.untilBothHear();

  // The reports expire meanwhile.
  await sleep(7000);
  await Promise.all([ann, bob].map((person) => person.do("APP.conference.muteAudio(true)")));
  await shard.stop("SIGTERM", ["nginx"]);
  await sleep(3000);
  await shard.start();

  await sleep(8000);
  assert.deepEqual([(await bob.state()).id, site.shardOf(meeting.room)], [id, shard]);
});

scenario("host and guest pass their lobby after a reboot of the only proxy", async (meeting, ann, bob) => {
  await ann.do("conference.enableLobby()");
  await bob.until((state) => state.hasLobby);

  // The pages' own reloads come at random times. Their old sessions stay in the room for a minute.
  await site.stopProxy();
  await Promise.all([ann, bob].map((person) => person.page.goto("about:blank")));
  await sleep(20_000);
  await site.start();
  site.pin(meeting.room, 0);

  await ann.open(meeting.room, true);
  await ann.until((state) => state.isModerator && state.hasLobby);
  await bob.open(meeting.room);
  await meeting.untilBothHear();

  await ann.page.goto("about:blank");
  await ann.open(meeting.room, true);
  await ann.until((state) => state.isModerator && state.hears.includes("bob"));
  assert.equal((await bob.state()).isModerator, false);

  await meeting.guest("eve");
  await ann.until((state) => state.knockers.join() === "eve");
});

scenario("loss of the shard is announced, and the locked meeting continues", async (meeting, ann, bob) => {
  await ann.do("conference.lock('secret')");
  await ann.do("conference.sendTextMessage('public')");

  await meeting.move([ann, bob], async () => {
    await site.shards[0].kill();
    await bob.until((state) => state.pastNotices.includes(RECONNECTING));
  });
  await meeting.untilBothHear();

  const { isLocked, chat, notices, pastNotices } = await bob.state();
  assert.deepEqual([isLocked, chat, notices.includes(RECONNECTING), hasNotice(pastNotices, /notify.left/)], [true, ["public"], false, false]);
  await bob.until((state) => state.bridgeChannel === (HAS_SCTP ? "datachannel" : "websocket"));

  const eve = await meeting.guest("eve");
  await eve.until((state) => state.needsPassword);
});

scenario("next meeting after a lost shard is told why the room is locked", async (meeting, ann, bob) => {
  await ann.do("conference.enableLobby()");
  await bob.until((state) => state.hasLobby);
  await sleep(REPORT_DELAY);

  site.shards[0].kill();
  await Promise.all([ann, bob].map((person) => person.page.close()));

  const eve = await meeting.guest("eve");
  await eve.until((state) => !state.id && state.notices.includes("The meeting in this room was interrupted"));
});
