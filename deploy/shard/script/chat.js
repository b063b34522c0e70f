// Restores the chat after a move, and keeps a private chat private.

import { dispatch, last, missing } from './application.js';
import { show } from './notices.js';

// Prefix for the sender IDs of kept chat messages. It is random, so that no participant can take such an ID.
const FORMER_SENDER_PREFIX = Math.random().toString(36).slice(2);
// The fields of a chat message that are safe to replay. Any other may hide the message, or limit who sees it.
const MESSAGE_FIELDS = ['displayName', 'editedAt', 'error', 'fileMetadata', 'isEdited', 'isFromGuest', 'isFromVisitor',
  'isReaction', 'message', 'messageId', 'messageType', 'participantId', 'privateMessage', 'reactions', 'recipient',
  'recipientId', 'replyToMessageId', 'sentToVisitor', 'timestamp'];

// Everybody has a new ID, so an answer to the old one must not reach whoever takes it.
/** @param {any} id @returns {string} */
function formerAddress(id) {
  return last.conference.room.roomjid + '/' + FORMER_SENDER_PREFIX + String(id).slice(-8);
}

// The application asks before it sends an answer to a private message to everybody, but only if the sender is present
// or a visitor.
/** @param {any} message @param {boolean} isRead @returns {void} */
function addMessage(message, isRead) {
  // The application keeps the text of a message that a moderator has deleted.
  if (message.lobbyChat || message.isModerated || message.isDeleted) return;

  if (Object.keys(message).some(function (field) { return message[field] && MESSAGE_FIELDS.indexOf(field) < 0; })) {
    return show('roompin-messages', { title: 'The meeting was interrupted, and some chat messages could not be kept' });
  }

  dispatch(Object.assign({}, message, {
    type: 'ADD_MESSAGE',
    participantId: formerAddress(message.participantId),
    isFromVisitor: message.isFromVisitor || message.privateMessage && message.messageType === 'remote',
    hasRead: isRead
  }));
}

/** @param {any} chat @returns {void} */
export function restoreChat(chat) {
  const messages = chat.messages.slice();
  const unread = chat.isOpen ? [] : messages.splice(Math.max(messages.length - (chat.unreadMessagesCount || 0), 0));

  // Selecting the tab of the chat marks its messages as read.
  messages.forEach(function (/** @type {any} */ message) { addMessage(message, true); });
  if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: 'chat-tab' });
  if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: chat.focusedTab });
  unread.forEach(function (/** @type {any} */ message) { addMessage(message, false); });

  if (chat.isOpen && !missing.chat) reopenChat(chat);
}

// A private chat stays private, so its next message fails instead of going to everybody. The application forgets the
// recipient if that participant has been moved first.
/** @param {any} chat @returns {void} */
function reopenChat(chat) {
  const latest = chat.messages[chat.messages.length - 1] || {};
  const recipient = chat.privateMessageRecipient || chat.isLobbyChatActive && chat.lobbyMessageRecipient
    || latest.privateMessage && { name: latest.messageType === 'local' ? latest.recipient : latest.displayName };

  if (recipient) {
    show('roompin-chat', { titleKey: 'dialog.sessionRestarted', description: 'To continue a private chat, choose its recipient again.' });
  }

  const participant = recipient ? { id: formerAddress(''), name: recipient.name, isVisitor: true } : undefined;
  dispatch({ type: 'OPEN_CHAT', participant: participant });
}
