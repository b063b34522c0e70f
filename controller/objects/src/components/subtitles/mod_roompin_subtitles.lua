-- Marks every room for transcription by the bridges. Without the mark, a request for subtitles dials Jigasi instead.
--
-- Jitsi's room metadata component sends the mark to Jicofo and the participants. The bridges send no audio to the
-- transcription service until a participant starts subtitles.
module:hook("muc-room-created", function(event)
    local room = event.room;
    room.jitsiMetadata = room.jitsiMetadata or {};
    room.jitsiMetadata.asyncTranscription = true;
end);
