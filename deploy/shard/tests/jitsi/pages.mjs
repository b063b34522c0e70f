// What a page of the real application sends, and how its rejoin ends if something else fails.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { RECONNECTING, REPORT_DELAY, scenario, site } from "./scenario.mjs";
import { DOMAIN, until } from "./shard.mjs";
import { token } from "./site.mjs";

const PHONE = "Mozilla/5.0 (Linux; Android 14; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/150.0.0.0 Mobile Safari/537.36";
const WAIT_TIMEOUT = 110_000;

const hasEnded = (state) => state.hasScreen && state.devices === "" && state.sends === "";
const each = (people, action) => Promise.all(people.map(action));
/** Runs Lua code in the second shard's Prosody. */
const shell = (code) => site.shards[1].run("prosodyctl", "shell", `>${code}`);

/** Locks the meeting, moves it to the second shard, and holds both pages at a step of their rejoin. */
async function moveAndHold(meeting, step) {
  await meeting.ann.do("conference.lock('secret')");
  await each(meeting.people, (person) => person.holdRejoin(step));
  await sleep(REPORT_DELAY);

  site.pin(meeting.room, 1);
  await each(meeting.people, (person) => person.untilHeld());
}

scenario("phone keeps its rear camera, also while it is turned off", async (meeting, ann, bob) => {
  const command = (name) => bob.page.evaluate(`api.executeCommand("${name}")`);
  await command("toggleVideo");
  await ann.until((state) => state.seesCamera);
  await command("toggleCamera");
  const { deviceRequests } = await bob.until((state) => state.hasCamera && state.devices === "audio,environment");

  await meeting.move();
  await ann.until((state) => state.seesCamera && state.hears === "bob");
  const state = await bob.state();
  assert.deepEqual([state.devices, state.deviceRequests], ["audio,environment", deviceRequests]);

  await command("toggleVideo");
  await bob.until((state) => state.devices === "audio");
  await meeting.move([ann, bob], () => site.pin(meeting.room, 0));
  await meeting.untilBothHear();
  assert.equal((await bob.state()).sends, "audio");

  await command("toggleVideo");
  await ann.until((state) => state.seesCamera);
  assert.equal((await bob.state()).devices, "audio,environment");
}, { isEmbedded: true, userAgent: PHONE });

scenario("iframe API shows and controls the devices during a move", async (meeting, ann, bob) => {
  const muted = () => bob.page.evaluate("Promise.all([api.isAudioMuted(), api.isVideoMuted()])");
  await bob.page.evaluate("api.executeCommand('toggleVideo')");
  await ann.until((state) => state.seesCamera);

  await moveAndHold(meeting, "join");
  await bob.until((state) => state.calls === 0, 2500);
  assert.deepEqual([await muted(), (await bob.state()).sends], [[false, false], ""]);
  await bob.page.evaluate("api.executeCommand('toggleAudio')");
  await until("the mute", async () => (await muted())[0]);

  await each([ann, bob], (person) => person.proceed());
  await bob.until((state) => state.hears === "ann");
  await ann.until((state) => state.seesCamera);
  assert.deepEqual([await muted(), (await ann.state()).hears], [[true, false], ""]);

  await bob.page.evaluate("api.executeCommand('toggleAudio')");
  await ann.until((state) => state.hears === "bob");
}, { isEmbedded: true });

scenario("sound continues through a move, and the first answer has the microphone and the camera", async (meeting, ann, bob) => {
  await bob.do("APP.conference.muteVideo(false)");
  await ann.until((state) => state.seesCamera);

  await meeting.move();
  await each([ann, bob], (person) => person.until((state) => state.calls === 2));
  await meeting.untilBothHear();
  await ann.until((state) => state.seesCamera && state.hearsOldCall === "");
  assert.equal((await bob.state()).firstAnswer, "audio,video");
  await each([ann, bob], (person) => person.until((state) => state.calls === 1, 11_000));
});

for (const [name, action] of [["kicked", "kickParticipant(idOf('bob'))"], ["muted", "muteParticipant(idOf('eve'), 'audio')"]]) {
  scenario(`old call ends for everybody when a participant is ${name}`, async (meeting, ann, bob) => {
    const other = await meeting.guest("eve");
    await bob.until((state) => state.hears === "ann,eve");

    // This page does not close its old connection.
    await bob.page.evaluate("RTCPeerConnection.prototype.close = () => {}");
    await meeting.move([ann, bob, other]);
    await ann.until((state) => state.hears === "bob,eve" && state.calls === 2);

    await ann.do(`conference.${action}`);
    await each([ann, other], (person) => person.until((state) => state.calls === 1, 1500));
    await bob.until((state) => !state.receivesOldCall, 1500);
  });
}

scenario("microphone that is muted during the overlap is not heard on the old call", async (meeting, ann, bob) => {
  await meeting.move();
  await ann.until((state) => state.receivesOldCall && state.calls === 2);

  await bob.page.evaluate("api.executeCommand('toggleAudio')");
  await ann.until((state) => !state.receivesOldCall && state.calls === 2, 1500);
}, { isEmbedded: true });

scenario("iframe API reports a message that is sent during a move", async (meeting, ann, bob) => {
  await moveAndHold(meeting, "join");
  await bob.page.evaluate("api.executeCommand('sendChatMessage', 'early')");
  await bob.page.waitForFunction("events.some(([, { error }]) => error?.name === 'roompin.messageNotSent' && error.params[0] === 'early')");

  await each([ann, bob], (person) => person.proceed());
  await meeting.untilBothHear();
  await bob.page.evaluate("api.executeCommand('sendChatMessage', 'late')");
  await ann.until((state) => state.chat.join() === "late");
}, { isEmbedded: true });

/** Moves the meeting, and lets only the host return. */
async function returnHostFirst(meeting) {
  await moveAndHold(meeting, "connect");
  await meeting.ann.proceed();
  await meeting.ann.until((state) => state.isModerator && !state.notices.includes(RECONNECTING));
}

for (const hasLobby of [true, false]) {
  scenario(`guest who passes the ${hasLobby ? "lobby" : "password prompt"} during its rejoin stays, muted`, async (meeting, ann, bob) => {
    if (hasLobby) await ann.do("conference.enableLobby()");
    await returnHostFirst(meeting);
    await ann.do("conference.lock('new')");
    await bob.proceed();
    await bob.until((state) => state.devices === "" && state.notices.some((title) => /turned off/.test(title)), 10_000);

    if (hasLobby) {
      await ann.until((state) => state.knockers.join() === "bob");
      await ann.do("conference.lobbyApproveAccess(APP.store.getState()['features/lobby'].knockingParticipants[0].id)");
    } else {
      await bob.page.fill("input[name=lockKey]", "new");
      await bob.page.keyboard.press("Enter");
    }

    await bob.until((state) => state.hears === "ann");
    await sleep(16_000);
    const { hasScreen, hears, sends } = await bob.state();
    assert.deepEqual([hasScreen, hears, sends], [false, "ann", ""]);
  });
}

scenario("guest whose meeting ends during its rejoin is told so, and does not enter the next one", async (meeting, ann, bob) => {
  await returnHostFirst(meeting);
  await ann.do("conference.end()");
  await ann.until((state) => !state.id);
  await bob.proceed();
  await bob.page.getByText("The meeting has been terminated").waitFor();
  assert.equal((await bob.state()).devices, "");

  await ann.page.goto("about:blank");
  await ann.open(meeting.room, true);
  await ann.until((state) => state.isModerator);
  await sleep(8000);
  assert.equal((await bob.state()).id, undefined);
});

scenario("hand that is raised or lowered during a move is shown to the others", async (meeting, ann, bob) => {
  // The application lowers the hand of whoever speaks.
  await bob.do("APP.conference.muteAudio(true)");

  for (const [index, time] of [[1, 7], [0, 0]]) {
    await bob.holdRejoin("connect");
    await sleep(REPORT_DELAY);
    site.pin(meeting.room, index);
    await bob.untilHeld();
    await bob.do(`dispatch({ type: 'LOCAL_PARTICIPANT_RAISE_HAND', raisedHandTimestamp: ${time} })`);
    await bob.proceed();

    await bob.until((state) => state.hears === "ann");
    await sleep(REPORT_DELAY);
    assert.deepEqual(await each([ann, bob], async (person) => (await person.state()).hands), Array(2).fill(time ? "7" : ""));
  }
});

scenario("closed chat whose last message is private causes no notice", async (meeting, ann, bob) => {
  await ann.do("conference.sendPrivateTextMessage(idOf('bob'), 'private')");
  await bob.until((state) => state.chat.includes("private"));

  await meeting.move();
  await meeting.untilBothHear();
  assert(!(await bob.state()).pastNotices.includes("dialog.sessionRestarted"));
});

scenario("microphone can be changed during a move", async (meeting, ann, bob) => {
  await moveAndHold(meeting, "connect");
  const { deviceRequests } = await bob.state();
  await bob.do("APP.conference.onAudioDeviceChanged('default')");
  await bob.until((state) => state.deviceRequests > deviceRequests && state.devices === "audio");

  await each([ann, bob], (person) => person.proceed());
  await meeting.untilBothHear();
  await bob.do("APP.conference.muteAudio(true)");
  await ann.until((state) => state.hears === "");
});

scenario("microphone that is chosen while the kept one is being added replaces it", async (meeting, ann, bob) => {
  await bob.page.evaluate(async () => {
    const [chosen] = await globalThis.JitsiMeetJS.createLocalTracks({ devices: ["audio"] });
    const methods = Object.getPrototypeOf(globalThis.APP.conference._room), { addTrack } = methods;

    methods.addTrack = function (track) {
      methods.addTrack = addTrack;
      const added = addTrack.call(this, track);
      globalThis.APP.conference.useAudioStream(chosen).then(() => (globalThis.hasChosen = true));
      return added;
    };
  });

  await meeting.move();
  await bob.page.waitForFunction("window.hasChosen");
  await meeting.untilBothHear();
  await bob.until((state) => state.devices === "audio" && state.sends === "audio");
});

scenario("peer-to-peer call with cameras continues after a restart and a move", async (meeting, ann, bob) => {
  const untilBothMeet = () => each([ann, bob], (person) => person.until((state) => state.isP2P && state.seesCamera && state.hears
    && state.isEachConnectionSending));
  await untilBothMeet();

  await meeting.move([ann, bob], () => site.shards[0].restart("prosody"));
  await untilBothMeet();

  await site.start();
  await meeting.move([ann, bob], () => site.pin(meeting.room, site.shardOf(meeting.room) === site.shards[0] ? 1 : 0));
  await untilBothMeet();
}, { settings: { "p2p.enabled": true, startWithVideoMuted: false } });

// A page that is back after 30 s has its microphone off, and says so.
const isBack = (state) => state.id && state.isLocked && !state.notices.includes(RECONNECTING)
  && (state.sends === "audio" || !state.hasMicrophone && state.notices.some((title) => /turned off/.test(title)));

for (const step of ["connect", "join"]) {
  scenario(`rejoin waits for a Jicofo that restarts before the page can ${step}`, async (meeting, ann, bob) => {
    const shard = site.shards[1];
    await moveAndHold(meeting, step);
    await shard.stop("SIGTERM", ["jicofo"]);
    await each([ann, bob], (person) => person.proceed());
    await shard.start();

    // If Jicofo is slow, the room moves again. The proxy cannot ask a page that is not yet in the room to rejoin.
    const mayEnd = () => site.shardOf(meeting.room) !== shard;
    await each([ann, bob], (person) => person.until((state) => isBack(state) || hasEnded(state) && mayEnd(), WAIT_TIMEOUT));
  });

  scenario(`rejoin ends if Prosody restarts before the page can ${step}`, async (meeting, ann, bob) => {
    await moveAndHold(meeting, step);
    await site.shards[1].stop("SIGTERM", ["prosody"]);
    await each([ann, bob], (person) => person.proceed());

    const outcomes = each([ann, bob], (person) => person.until((state) => isBack(state) || hasEnded(state), WAIT_TIMEOUT));
    await Promise.all([outcomes, site.shards[1].start()]);
  });
}

for (const name of ["prosody", "jicofo"]) {
  scenario(`microphones return if ${name} restarts as soon as the pages are back`, async (meeting, ann, bob) => {
    await ann.do("conference.lock('secret')");
    await meeting.move();
    // The application itself gives up if it loses its connection while it answers Jicofo's offer.
    await meeting.untilBothHear();
    const ids = await each([ann, bob], async (person) => (await person.state()).id);

    await site.shards[1].restart(name);
    await each([ann, bob], (person, n) => person.until((state) => state.id !== ids[n] && isBack(state), WAIT_TIMEOUT));
    assert((await ann.state()).isModerator);
  });
}

scenario("page whose conference request fails shows Jitsi's screen, and reloads muted", async (meeting, ann, bob) => {
  await moveAndHold(meeting, "join");
  shell(`prosody.hosts["focus.${DOMAIN}"].events.add_handler("iq/host", function(event)
    if prosody.has_jicofo or not event.stanza:child_with_name("conference") then return end
    return event.origin.send(require "util.stanza".error_reply(event.stanza, "wait", "internal-server-error")) or true end, 100)`);

  await each([ann, bob], (person) => person.proceed());
  await each([ann, bob], (person) => person.until(hasEnded));
  shell("prosody.has_jicofo = true");

  await ann.page.locator('[data-testid="prejoin.joinMeeting"]').dispatchEvent("click", {}, { timeout: 90_000 });
  await ann.until((state) => state.isModerator && state.isLocked && !state.hasMicrophone);
});

scenario("participants whose tokens have expired leave the old call", async (meeting, ann, bob) => {
  const cat = await meeting.person("cat");
  await cat.open(meeting.room, true);
  await cat.until((state) => state.hears === "ann,bob");
  for (const person of [ann, cat]) await person.do(`APP.connection.xmpp.token = "${token(person.name, 1)}"`);

  await site.shards[0].stop("SIGTERM", ["prosody"]);
  await each([ann, cat], (person) => person.until((state) => hasEnded(state) && state.hears === "", 10_000));
  await bob.until((state) => state.hears === "", 5000);
});

scenario("pages leave their call after 100 s without a server", async (meeting, ann, bob) => {
  await site.shards[1].kill();
  await site.shards[0].stop("SIGTERM", ["prosody"]);
  await sleep(30_000);
  await meeting.untilBothHear();

  await each([ann, bob], (person) => person.until(hasEnded, 80_000));
});

scenario("pages leave a room whose shard cannot confirm its rules", async (meeting, ann, bob) => {
  const shard = site.shards[1];
  await moveAndHold(meeting, "connect");
  shard.run("prosodyctl", "shell", "module", "unload", "roompin", `conference.${DOMAIN}`);
  await each([ann, bob], (person) => person.proceed());

  await each([ann, bob], (person) => person.until((state) => state.id && state.hasMicrophone && !state.isLocked));
  await sleep(5000);
  for (const person of [ann, bob]) assert.equal((await person.state()).sends, "");

  await each([ann, bob], (person) => person.until(hasEnded));
  await shard.kill();
});

scenario("room stays closed while the proxy cannot reach the shard module", async (meeting, ann, bob) => {
  await moveAndHold(meeting, "connect");
  shell(`require "net.http.server".add_handler("POST /http-bind",
    function(event) return not prosody.has_feed and event.request.headers.roompin_feed and 503 or nil end, 200)`);
  await sleep(17_000);

  const eve = await meeting.person("eve");
  await each([ann, bob], (person) => person.proceed());
  await eve.open(meeting.room, true);
  await sleep(8000);
  for (const person of meeting.people) assert.equal((await person.state()).id, undefined, person.name);

  shell("prosody.has_feed = true");
  await each([ann, bob], (person) => person.until(isBack, WAIT_TIMEOUT));
  await eve.until((state) => state.needsPassword, WAIT_TIMEOUT);
});

scenario("content returns with the participants, and reaches neither the log nor the next meeting", async (meeting, ann, bob) => {
  const whiteboard = "APP.store.getState()['features/base/conference'].conference.getMetadataHandler().getMetadata().whiteboard";
  await ann.do("conference.setSubject('salaries')");
  await ann.do("conference.getMetadataHandler().setMetadata('whiteboard', { collabDetails: { roomKey: 'board-key' } })");
  await ann.do("conference.getBreakoutRooms().createBreakoutRoom('aside')");
  await ann.do("conference.getPolls().createPoll('poll', 'Which?', [{ name: 'a' }, { name: 'b' }])");
  await bob.until((state) => state.votes === "0,0");

  await meeting.move();
  await bob.until((state) => state.votes === "0,0" && state.subject === "salaries" && state.breakoutRooms === "aside");
  assert.equal((await bob.page.evaluate(whiteboard)).collabDetails.roomKey, "board-key");
  assert.doesNotMatch(readFileSync(`${site.shards[1].directory}/prosody.log`, "utf8"), /board-key/);

  await sleep(REPORT_DELAY);
  site.shards[1].kill();
  await each([ann, bob], (person) => person.page.close());

  const eve = await meeting.person("eve");
  await eve.open(meeting.room, true);
  await eve.until((state) => state.id, 90_000);
  await sleep(REPORT_DELAY);
  const { votes, subject, breakoutRooms } = await eve.state();
  assert.deepEqual([votes, subject || "", breakoutRooms, await eve.page.evaluate(whiteboard)], ["", "", "", undefined]);
});

scenario("status names an internal that the application lacks", async (meeting, ann) => {
  const eve = await meeting.person("eve");

  // The application sets this field again at times, so each read has to remove it.
  await eve.page.addInitScript(`const timer = setInterval(() => {
    const store = window.APP?.store, getState = store?.getState;
    if (!store) return;

    clearInterval(timer);
    store.getState = () => (delete getState()["features/chat"].isLobbyChatActive, getState());
  }, 20)`);
  await eve.open(meeting.room);
  await until(() => `the finding:\n${site.status()}`, () => /page script/.test(site.status()));

  await meeting.guest("cat");
  await ann.until((state) => state.hears.includes("cat"));
  await until("the end of the finding", () => !/page script/.test(site.status()));
});
