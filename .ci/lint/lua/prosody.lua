---@meta
-- The globals that Prosody gives to each module. Without this file, `module` has the type of Lua 5.1's function.
-- luacheck: globals prosody

---@class ProsodyModule
---@field [string] any
module = {};

---@type table<string, any>
prosody = {};
