// Stands in for Jibri towards a shard's real Prosody and Jicofo. It records nothing.
import { once } from "node:events";
import { connect } from "node:net";
import { connect as startTls } from "node:tls";

import { DOMAIN, RECORDER_BREWERY } from "./shard.mjs";

const NAMESPACE = "http://jitsi.org/protocol/jibri";
const STREAM = `<stream:stream to="auth.${DOMAIN}" version="1.0" xmlns="jabber:client" xmlns:stream="http://etherx.jabber.org/streams">`;
const STATUS = `<jibri-status xmlns="${NAMESPACE}"><busy-status status="idle"/>
  <health-status xmlns="http://jitsi.org/protocol/health" status="healthy"/></jibri-status>`;

async function exchange(socket, request, expected) {
  socket.write(request);
  for (let response = ""; !response.includes(expected); ) response += await once(socket, "data");
}

async function logIn(address) {
  const plain = connect(5222, address);
  await exchange(plain, STREAM, "</stream:features>");
  await exchange(plain, '<starttls xmlns="urn:ietf:params:xml:ns:xmpp-tls"/>', "<proceed");

  const socket = startTls({ socket: plain, rejectUnauthorized: false });
  await exchange(socket, STREAM, "</stream:features>");
  await exchange(socket, `<auth xmlns="urn:ietf:params:xml:ns:xmpp-sasl" mechanism="PLAIN">${btoa("\0jvb\0secret")}</auth>`, "<success");
  await exchange(socket, STREAM, "</stream:features>");
  await exchange(socket, '<iq type="set" id="bind"><bind xmlns="urn:ietf:params:xml:ns:xmpp-bind"/></iq>', "</iq>");
  return socket;
}

/**
 * Connects a recorder until its Prosody stops. It adds the attributes of each request to start to `requests`. With
 * `isBusy`, it refuses them, like a recorder that has just accepted another.
 */
export async function connectRecorder(shard, requests, { isBusy = false } = {}) {
  const socket = await logIn(shard.address);
  socket.on("error", () => socket.destroy());
  socket.write(`<presence to="${RECORDER_BREWERY}/${Date.now()}"><x xmlns="http://jabber.org/protocol/muc"/>${STATUS}</presence>`);

  socket.on("data", (data) => {
    for (const [stanza] of String(data).matchAll(/<iq [^>]*><jibri [^>]*action=[^>]*>/g)) {
      const request = Object.fromEntries([...stanza.matchAll(/(\w+)='([^']*)'/g)].map((match) => match.slice(1)));
      const send = (type, status, reason = "") => socket.write(`<iq type="${type}" id="${request.id}" to="${request.from}">
        <jibri xmlns="${NAMESPACE}" status="${status}" session_id="${request.session_id}" ${reason}/></iq>`);
      if (request.action === "start") requests.push(request);

      if (request.action !== "start") {
        send("result", "off");
      } else if (isBusy) {
        send("result", "off", 'failure_reason="busy" should_retry="true"');
      } else {
        send("result", "pending");
        setTimeout(send, 500, "set", "on");
      }
    }
  });
  return socket;
}
