import assert from "node:assert/strict";
import { test } from "node:test";

import { Page, ROOM } from "./page.mjs";

test("chat returns only to the same room, without the old IDs and the lobby's messages", async () => {
  const privateMessage = { message: "c", participantId: "y", privateMessage: true, messageType: "remote" };
  const messages = [{ message: "a", participantId: "x" }, { message: "b", lobbyChat: true }, privateMessage];

  for (const [roomjid, expected] of [[ROOM, ["a true false", "c false true"]], ["other@conference.meet.test", []]]) {
    const page = new Page();
    page.state.chat = { messages, unreadMessagesCount: 1 };
    await page.leave();
    page.join({ roomjid });
    assert.deepEqual(page.messages().map((it) => `${it.message} ${it.hasRead} ${Boolean(it.isFromVisitor)}`), expected);
    page.messages().forEach((it) => assert.match(it.participantId, /^board@conference.meet.test\/\w+[xy]$/));
  }
});

test("notice about a private chat appears only if the chat is open", async () => {
  for (const isOpen of [false, true]) {
    const page = new Page();
    page.state.chat = { messages: [{ privateMessage: true, messageType: "remote", displayName: "Ann" }], isOpen };
    await page.leave();
    page.join();
    assert.deepEqual(page.notices(), isOpen ? ["dialog.sessionRestarted"] : []);
  }
});

test("deleted message stays deleted, and one with an unknown mark is left out with a notice", async () => {
  for (const [marks, kept, notices] of [
    [{ isEdited: true, editedAt: 1, isHidden: false }, ["a true", "b false"], []],
    [{ isModerated: true, moderationReason: "secret" }, ["a true"], []],
    [{ isDeleted: true, retractedBy: "x" }, ["a true"], []],
    [{ isHidden: true }, ["a true"], ["The meeting was interrupted, and some chat messages could not be kept"]],
  ]) {
    const page = new Page();
    page.state.chat = { messages: [{ message: "a" }, { message: "b", ...marks }], unreadMessagesCount: 1 };
    await page.leave();
    page.join();
    assert.deepEqual([page.messages().map((it) => `${it.message} ${it.hasRead}`), page.notices()], [kept, notices]);
  }
});

test("open private chat stays private, with a recipient whom no message reaches", async () => {
  const ann = { id: "a", name: "Ann" };

  for (const [chat, name] of [
    [{}, undefined],
    [{ privateMessageRecipient: ann }, "Ann"],
    [{ isLobbyChatActive: true, lobbyMessageRecipient: ann }, "Ann"],
    [{ messages: [{ privateMessage: true, messageType: "local", recipient: "Ann" }] }, "Ann"],
  ]) {
    const page = new Page();
    page.state.chat = { messages: [], isOpen: true, ...chat };
    await page.leave();
    page.join();

    const { participant } = page.actions.find((action) => action.type === "OPEN_CHAT");
    assert.equal(participant?.name, name);
    assert.notEqual(participant?.id, ann.id);
  }
});
