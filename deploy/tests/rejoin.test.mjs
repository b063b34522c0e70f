// The tests of deploy/shard/rejoin.js.
import "./rejoin/capture.mjs";
import "./rejoin/chat.mjs";
import "./rejoin/delivery.mjs";
import "./rejoin/devices.mjs";
import "./rejoin/keyboard.mjs";
import "./rejoin/lecture.mjs";
import "./rejoin/media.mjs";
import "./rejoin/moderation.mjs";
import "./rejoin/notices.mjs";
import "./rejoin/reload.mjs";
import "./rejoin/session.mjs";
