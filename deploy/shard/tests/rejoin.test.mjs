// The tests of deploy/shard/rejoin.js.
import "./rejoin/chat.mjs";
import "./rejoin/delivery.mjs";
import "./rejoin/embedder.mjs";
import "./rejoin/internals.mjs";
import "./rejoin/keyboard.mjs";
import "./rejoin/lecture.mjs";
import "./rejoin/media.mjs";
import "./rejoin/moderation.mjs";
import "./rejoin/notices.mjs";
import "./rejoin/overlap.mjs";
import "./rejoin/reload.mjs";
import "./rejoin/sequences.mjs";
import "./rejoin/session.mjs";
import "./rejoin/states.mjs";
import "./rejoin/tracks.mjs";
