-- Keeps a ledger of the latest change of each account, and merges it with the other host's. The later change wins.
--
-- The ledger lies among the accounts' files. A host that loses them, or returns to a backup, therefore loses the
-- ledger too, and receives the later changes again instead of undoing them.

local datamanager = require "core.storagemanager".olddm;
local hashes = require "util.hashes";
local lfs = require "lfs";
local now = require "util.time".monotonic;
local usermanager = require "core.usermanager";

local STORE = "accounts";
-- No account can have this name.
local LEDGER = "@roompin";
-- Seconds for which a file must be missing, so that a restore in progress deletes nothing on the other host.
local DELETION_DELAY = 3;

---@class AccountChange
---@field digest string? A hash of the credentials. It is absent if the account was deleted.
---@field time number
---@field is_confirmed boolean False for a file that was found instead of being seen to change. It may be outdated.

---@class AccountState
---@field changes table<string, AccountChange>
---@field credentials table<string, table>
---@field summary string A hash that is equal on both hosts if they have nothing to exchange.
---@field is_new boolean Whether the host has never had an account.
---@field scanned_at number
---@field failed string[] The accounts whose files cannot be read or written.

---@type table<string, number>
local missing_since = {};
-- The result of the last scan, while its files are unchanged. Reading them all would hold up the meetings.
local cached = {};

---@class AccountsLibrary
local accounts = {};

---@param lines string[]
---@return string
local function hash(lines)
    table.sort(lines);
    return hashes.sha256(table.concat(lines, "\n"), true):sub(1, 32);
end

---@param credentials table
---@return string
local function digest_of(credentials)
    local lines = {};
    for field, value in pairs(credentials) do
        if type(value) ~= "table" then table.insert(lines, field .. "=" .. tostring(value)); end
    end
    return hash(lines);
end

---@param changes table<string, AccountChange>
---@return string
local function summarise(changes)
    local lines = {};
    for name, it in pairs(changes) do
        table.insert(lines, ("%s %s %d %s"):format(name, it.digest or "", it.time, tostring(it.is_confirmed)));
    end
    return hash(lines);
end

---@param domain string
---@return string
local function directory_of(domain)
    return datamanager.getpath(LEDGER, domain, STORE):match("(.*)/");
end

--- Returns a text that changes with the files, or nothing if one is so new that its time may not show the next change.
---@param directory string
---@return string?
local function stamp_of(directory)
    if not lfs.attributes(directory, "mode") then return nil; end

    local times, is_settled, now_on_disk = {}, true, os.time();
    for file in lfs.dir(directory) do
        local time = file ~= ".." and lfs.attributes(directory .. "/" .. file, "change") or 0;
        is_settled = is_settled and math.abs(now_on_disk - time) > 1;
        table.insert(times, time);
    end
    return is_settled and table.concat(times, " ") or nil;
end

--- Prosody creates each directory only once, even if it is lost later.
---@param domain string
local function create_directory(domain)
    lfs.mkdir(directory_of(domain):match("(.*)/"));
    lfs.mkdir(directory_of(domain));
end

---@param domain string
---@param state AccountState
local function save(domain, state)
    local ledger = { changes = state.changes, scanned_at = state.scanned_at };
    if not datamanager.list_store(LEDGER, domain, STORE, { ledger }) then table.insert(state.failed, LEDGER); end
end

--- Returns the time of a local change. It follows the previous change even if the hosts' clocks differ.
---@param time number
---@param previous AccountChange?
---@return number
local function after(time, previous)
    return math.max(time, previous and previous.time + 1 or 0);
end

--- Returns the change that an account's file shows.
---@param digest string
---@param modified number
---@param previous AccountChange?
---@param scanned_at number? The time of the scan that the ledger records.
---@return AccountChange
local function change_of_file(digest, modified, previous, scanned_at)
    -- A file that is older than the ledger comes from a backup, unless the clock was set back.
    local is_new = scanned_at ~= nil and (modified >= scanned_at - 1 or scanned_at > os.time());
    local time = math.min(modified, os.time());

    return { digest = digest, time = is_new and after(time, previous) or time, is_confirmed = is_new };
end

--- Reads the accounts, and records what has changed on this host.
---@param domain string
---@return AccountState
function accounts.scan(domain)
    local started = os.time();
    local stamp = stamp_of(directory_of(domain));
    if stamp and stamp == cached.stamp and not next(missing_since) and #cached.state.failed == 0 then
        cached.state.scanned_at = started;
        return cached.state;
    end

    local ledger = (datamanager.list_load(LEDGER, domain, STORE) or {})[1] or { changes = {} };
    local is_new = not lfs.attributes(directory_of(domain), "mode");
    local state = { changes = ledger.changes, credentials = {}, is_new = is_new, scanned_at = started, failed = {} };
    local has_changed = not is_new and not ledger.scanned_at;
    local listed, missing = {}, {};

    for name in datamanager.users(domain, STORE) do
        local credentials = datamanager.load(name, domain, STORE);
        local modified = lfs.attributes(datamanager.getpath(name, domain, STORE), "modification");
        local digest = modified and type(credentials) == "table" and digest_of(credentials);
        local previous = state.changes[name];

        listed[name] = true;
        state.credentials[name] = digest and credentials or nil;
        if not digest then
            if modified then table.insert(state.failed, name); end
        elseif not previous or previous.digest ~= digest then
            state.changes[name] = change_of_file(digest, modified, previous, ledger.scanned_at);
            has_changed = true;
        end
    end

    for name, previous in pairs(state.changes) do
        missing[name] = previous.digest and not listed[name] and (missing_since[name] or now()) or nil;
        if missing[name] and now() - missing[name] >= DELETION_DELAY then
            state.changes[name] = { time = after(os.time(), previous), is_confirmed = true };
            has_changed = true;
        end
    end
    missing_since = missing;

    if has_changed then save(domain, state); end
    state.summary = summarise(state.changes);
    cached = { stamp = stamp, state = state };
    return state;
end

--- Returns whether the other host's change replaces ours. Of two simultaneous changes, a deletion wins.
---@param theirs AccountChange
---@param ours AccountChange?
---@param is_new boolean
---@return boolean
local function replaces(theirs, ours, is_new)
    if not ours then return theirs.is_confirmed or is_new; end
    if theirs.is_confirmed ~= ours.is_confirmed then return theirs.is_confirmed; end
    if theirs.time ~= ours.time then return theirs.time > ours.time; end

    return (theirs.digest or "") <= (ours.digest or "");
end

---@param domain string
---@param name string
---@param credentials table? Nothing deletes the account, which also ends its sessions.
---@return boolean
local function write(domain, name, credentials)
    if credentials then
        -- JSON has no integers, which SCRAM needs.
        for field, value in pairs(credentials) do
            if type(value) == "number" and value % 1 == 0 then credentials[field] = math.floor(value); end
        end
        create_directory(domain);
        datamanager.store(name, domain, STORE, credentials);
    else
        usermanager.delete_user(name, domain);
    end

    -- Prosody does not report every failure.
    local stored, problem = datamanager.load(name, domain, STORE);
    if problem or (stored and digest_of(stored)) ~= (credentials and digest_of(credentials)) then return false; end

    module:log("info", "%s the account %s, as on the other host", credentials and "Stored" or "Deleted", name);
    return true;
end

--- Applies the other host's later changes to the files and to `state`, which must be fresh.
---@param domain string
---@param state AccountState
---@param other AccountState
function accounts.merge(domain, state, other)
    for name, theirs in pairs(other.changes) do
        local ours = state.changes[name];
        local credentials = other.credentials[name];
        local is_equal = theirs.digest == (ours and ours.digest);
        local is_due = not is_equal and replaces(theirs, ours, state.is_new) and (credentials or not theirs.digest);

        if is_due and not write(domain, name, credentials) then
            table.insert(state.failed, name);
        elseif is_due or is_equal then
            local time = is_equal and ours and math.max(ours.time, theirs.time) or theirs.time;
            state.changes[name] = { digest = theirs.digest, time = time, is_confirmed = true };
            state.credentials[name] = is_due and credentials or is_equal and state.credentials[name] or nil;
        end
    end

    local summary = summarise(state.changes);
    if summary == state.summary then return; end

    state.summary = summary;
    create_directory(domain);
    save(domain, state);
end

--- Returns the accounts of which nothing shows whether `state` has added them, or `other` has deleted them.
---@param state AccountState
---@param other AccountState
---@return string[]
function accounts.unconfirmed(state, other)
    local names = {};
    for name, change in pairs(state.changes) do
        if not change.is_confirmed and not other.changes[name] and not other.is_new then table.insert(names, name); end
    end

    table.sort(names);
    return names;
end

return accounts;
