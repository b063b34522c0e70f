-- Helpers for asynchronous and periodic work.

local promise = require "util.promise";

---@class TasksLibrary
local tasks = {};

--- Returns a promise, and a function that resolves it. That function can be called at once, whereas Prosody runs the
--- argument of `promise.new` only in the next iteration of its event loop.
---@return table
---@return fun(value: any)
function tasks.deferred()
    local resolve_promise;
    local early;

    local result = promise.new(function(resolve)
        resolve_promise = resolve;
        if early then resolve(early.value); end
    end);

    return result, function(value)
        if resolve_promise then resolve_promise(value); else early = early or { value = value }; end
    end;
end

--- Wraps a function so that its errors are only logged. An error would end a timer, or skip an event's other handlers.
---@param work function
---@return function
function tasks.guarded(work)
    return function(...)
        local is_ok, problem = xpcall(work, debug.traceback, ...);
        if not is_ok then module:log("error", "%s", problem); end
    end;
end

---@param seconds number
---@param work function
function tasks.every(seconds, work)
    local run = tasks.guarded(work);
    module:add_timer(seconds, function()
        run();
        return seconds;
    end);
end

--- Compares two results by their content.
---@param a any
---@param b any
---@return boolean
function tasks.equals(a, b)
    if type(a) ~= "table" or type(b) ~= "table" then return a == b; end

    for key, value in pairs(a) do
        if not tasks.equals(value, b[key]) then return false; end
    end
    for key in pairs(b) do
        if a[key] == nil then return false; end
    end
    return true;
end

return tasks;
