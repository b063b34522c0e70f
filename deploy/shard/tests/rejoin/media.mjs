import assert from "node:assert/strict";
import { test } from "node:test";

import { ConnectedPage } from "./link.mjs";

const REPORT = "https://meet.test/xmpp-websocket?room=board&roompin=media-lost&roompin-rules=r1&roompin-seat=s%2F1";

async function losingItsBridge(options) {
  const page = new ConnectedPage(options);
  await page.stopMedia();
  page.isBridgeAlive = false;
  return page;
}

test("page reports a silent bridge within two seconds, and stops after fifteen", async () => {
  const page = await losingItsBridge();
  await page.run(2000);
  assert.equal(page.reports[0], `${REPORT}&roompin-silence=1000`);

  await page.run(14_000);
  page.reports = [];
  await page.run(10_000);
  assert.deepEqual([page.reports, page.link.connected], [[], true]);
});

test("page reports nothing if everybody is muted, the call is peer-to-peer, or it has rejoined or hears again", async () => {
  for (const [name, change] of [
    ["muted", (page) => (page.isBridgeAlive = true)],
    ["peer-to-peer", (page) => (page.isP2P = true)],
    ["rejoin", (page) => page.set("base/conference", { conference: { ...page.conference, jvbJingleSession: undefined } })],
    ["return", (page) => page.run(750).then(() => (page.packetAt = undefined))],
  ]) {
    const page = await losingItsBridge();
    await change(page);
    await page.run(10_000);
    assert.deepEqual(page.reports, [], name);
  }
});

test("without a data channel, only an unanswered STUN request or a closed connection shows the loss", async () => {
  for (const [change, isReported] of [
    [() => {}, false],
    [({ pair }) => [pair.requestsSent++, pair.responsesReceived++], false],
    [({ pair }) => pair.requestsSent++, true],
    [({ peer }) => (peer.signalingState = "closed"), true],
  ]) {
    const page = await losingItsBridge({ mode: "websocket" });
    await page.run(2000);
    change(page);
    await page.run(2000);
    assert.equal(page.reports.length > 0, isReported, String(change));
  }
});

test("page gives up its connection once, and only if the room has moved", async () => {
  const page = await losingItsBridge();
  await page.run(5000);
  assert.deepEqual([page.link.connected, page.connection.resumptions], [true, 0]);

  page.response = "moved\n";
  await page.run(2500);
  assert.deepEqual([page.link.connected, page.connection.resumptions], [false, 1]);

  page.link.connected = true;
  await page.run(2500);
  assert.deepEqual([page.link.connected, page.connection.resumptions], [true, 1]);
});

test("page does not hasten its last attempts to resume", async () => {
  const page = await losingItsBridge();
  page.link.closeWebsocket();
  page.link._resumeTask.retryCount = 2;
  page.response = "moved\n";

  await page.run(5000);
  assert.equal(page.connection.resumptions, 0);
});
