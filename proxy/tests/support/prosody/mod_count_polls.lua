-- Appends a byte to the file `polls` for each poll of the shard module's feed.
module:hook_object_event(require "net.http.server", "POST /http-bind", function(event)
    if not event.request.headers.roompin_feed then return; end

    local file = assert(io.open(prosody.paths.config .. "/polls", "a"));
    file:write(".");
    file:close();
end, 200);
