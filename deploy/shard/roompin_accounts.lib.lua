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
-- Seconds for which a file must be missing, so that the removal of the whole directory deletes nothing elsewhere.
local DELETION_DELAY = 3;
local DIGEST_BYTES = 32;
local MAX_EARLIER_DIGESTS = 20;

---@class AccountChange
---@field digest string? A hash of the credentials. It is absent if the account was deleted.
---@field time number
---@field is_confirmed boolean False for a file that was found instead of being seen to change. It may be outdated.
---@field earlier string? The account's earlier digests, newest first.
---@field deleted_at number? The time of the latest deletion that this change is known to follow.

---@class AccountState
---@field changes table<string, AccountChange>
---@field credentials table<string, table>
---@field lost table<string, boolean> The accounts whose files are missing, although nobody has seen their deletion.
---@field summary string A hash that is equal on both hosts if they have nothing to exchange.
---@field is_confirmed boolean Whether all changes are.
---@field is_new boolean Whether the host has never had an account.
---@field scanned_at number
---@field failed string[] The accounts whose files cannot be read or written.

---@type table<string, number>
local missing_since = {};
-- The accounts whose files this process has seen beside the present ledger, and the identity of that ledger.
local seen, seen_ledger = {}, nil;
-- The result of the last scan, while its files are unchanged. Reading them all would hold up the meetings.
local cached = {};

---@class AccountsLibrary
local accounts = {};

---@param lines string[]
---@return string
local function hash(lines)
    table.sort(lines);
    return hashes.sha256(table.concat(lines, "\n"), true):sub(1, DIGEST_BYTES);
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

--- Updates the fields that follow from the others.
---@param state AccountState
local function summarise(state)
    local lines = {};
    state.is_confirmed = true;

    for name, it in pairs(state.changes) do
        local condition = state.lost[name] and "lost" or tostring(it.is_confirmed);
        table.insert(lines, ("%s %s %d %s"):format(name, it.digest or "", it.time, condition));
        state.is_confirmed = state.is_confirmed and it.is_confirmed;
    end
    state.summary = hash(lines);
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
---@return string?
local function identify_ledger(domain)
    local file = lfs.attributes(datamanager.getpath(LEDGER, domain, STORE, "list"));
    return file and file.ino .. " " .. file.change;
end

---@param domain string
---@param state AccountState
local function save(domain, state)
    local ledger = { changes = state.changes, scanned_at = state.scanned_at };
    if not datamanager.list_store(LEDGER, domain, STORE, { ledger }) then table.insert(state.failed, LEDGER); end
    seen_ledger = identify_ledger(domain);
end

--- Returns the time of a local change. It follows the previous change even if the hosts' clocks differ.
---@param time number
---@param previous AccountChange?
---@return number
local function after(time, previous)
    return math.max(time, previous and previous.time + 1 or 0);
end

--- Adds to a change what it must remember of the one that it replaces.
---@param change AccountChange
---@param previous AccountChange?
---@return AccountChange
local function replacing(change, previous)
    if not previous then return change; end

    local earlier = change.earlier or previous.earlier or "";
    local digest = previous.digest ~= change.digest and previous.digest or "";
    if not earlier:find(digest, 1, true) then earlier = digest .. earlier; end
    change.earlier = earlier:sub(1, MAX_EARLIER_DIGESTS * DIGEST_BYTES);

    local deleted_at = previous.digest and previous.deleted_at or not previous.digest and previous.time or 0;
    change.deleted_at = math.max(change.deleted_at or 0, deleted_at);
    return change;
end

--- Returns the change that an account's file shows.
---@param credentials table
---@param modified number
---@param previous AccountChange?
---@param scanned_at number? The time of the scan that the ledger records.
---@return AccountChange
local function change_of_file(credentials, modified, previous, scanned_at)
    local digest = digest_of(credentials);

    -- A file comes from a backup if it is older than the ledger, unless the clock was set back, or if it has the salt
    -- of an earlier one.
    local is_recent = scanned_at ~= nil and (modified >= scanned_at - 1 or scanned_at > os.time());
    local has_returned = credentials.salt and (previous and previous.earlier or ""):find(digest, 1, true);
    local is_new = is_recent and not has_returned;

    local time = math.min(modified, os.time());
    if is_new then time = after(time, previous); end
    return replacing({ digest = digest, time = time, is_confirmed = is_new }, previous);
end

--- Records the deletions, and returns whether there are any. A file that this process has never seen may be missing
--- because a restore has not finished.
---@param state AccountState
---@param listed table<string, boolean>
---@param delay number
---@return boolean
local function record_deletions(state, listed, delay)
    local missing, has_changed = {}, false;

    for name, previous in pairs(state.changes) do
        local is_missing = previous.digest and not listed[name];
        local since = missing_since[name] or now();

        if is_missing and not seen[name] then
            state.lost[name] = true;
        elseif is_missing and now() - since < delay then
            missing[name], listed[name] = since, true;
        elseif is_missing then
            state.changes[name] = replacing({ time = after(os.time(), previous), is_confirmed = true }, previous);
            has_changed = true;
        end
    end

    missing_since, seen = missing, listed;
    return has_changed;
end

--- Reads the accounts, and records what has changed on this host. Raises an error if their directory is unreadable.
---@param domain string
---@param is_last boolean? Whether Prosody stops, so that a deletion cannot wait for the next scan.
---@return AccountState
function accounts.scan(domain, is_last)
    local started = os.time();
    local stamp = stamp_of(directory_of(domain));
    if stamp and stamp == cached.stamp and not next(missing_since) and #cached.state.failed == 0 then
        cached.state.scanned_at = started;
        return cached.state;
    end

    if identify_ledger(domain) ~= seen_ledger then seen, seen_ledger = {}, identify_ledger(domain); end
    local ledger = (datamanager.list_load(LEDGER, domain, STORE) or {})[1] or { changes = {} };
    local is_new = not lfs.attributes(directory_of(domain), "mode");
    local state = {
        changes = ledger.changes, credentials = {}, lost = {}, failed = {},
        is_new = is_new, scanned_at = started, summary = "", is_confirmed = false,
    };
    local has_changed = not is_new and not ledger.scanned_at;
    local listed = {};
    -- Before the first account, there is no directory for a ledger.
    local scanned_at = ledger.scanned_at or cached.state and cached.state.is_new and cached.state.scanned_at or nil;

    for name in datamanager.users(domain, STORE) do
        local credentials = datamanager.load(name, domain, STORE);
        local modified = lfs.attributes(datamanager.getpath(name, domain, STORE), "modification");
        local previous = state.changes[name];
        listed[name] = true;

        if modified and type(credentials) == "table" then
            state.credentials[name] = credentials;
            if not previous or previous.digest ~= digest_of(credentials) then
                state.changes[name] = change_of_file(credentials, modified, previous, scanned_at);
                has_changed = true;
            end
        elseif modified then
            table.insert(state.failed, name);
        end
    end

    if record_deletions(state, listed, is_last and 0 or DELETION_DELAY) or has_changed then save(domain, state); end
    summarise(state);
    cached = { stamp = stamp, state = state };
    return state;
end

--- Returns whether the other host's change replaces our different one.
---@param theirs AccountChange
---@param ours AccountChange?
---@param is_new boolean
---@return boolean
local function replaces(theirs, ours, is_new)
    if not ours then return theirs.is_confirmed or is_new; end
    if theirs.is_confirmed ~= ours.is_confirmed then return theirs.is_confirmed; end

    -- A deletion wins against any change that was made without knowing of it.
    if not theirs.digest then return theirs.time > (ours.deleted_at or 0); end
    if not ours.digest then return ours.time <= (theirs.deleted_at or 0); end

    if theirs.time ~= ours.time then return theirs.time > ours.time; end
    return theirs.digest < ours.digest;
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
    local before = state.summary;

    for name, theirs in pairs(other.changes) do
        local ours = state.changes[name];
        local credentials = other.credentials[name];
        local is_equal = theirs.digest == (ours and ours.digest);
        local is_due = not is_equal and replaces(theirs, ours, state.is_new) and (credentials or not theirs.digest);

        if is_due and not write(domain, name, credentials) then
            table.insert(state.failed, name);
        elseif is_due or is_equal then
            local time = is_equal and ours and math.max(ours.time, theirs.time) or theirs.time;
            local change = { digest = theirs.digest, time = time, is_confirmed = true };
            change.earlier, change.deleted_at = theirs.earlier, theirs.deleted_at;
            state.changes[name] = replacing(change, ours);

            if is_due then state.credentials[name], state.lost[name], seen[name] = credentials, nil, true; end
        end
    end

    summarise(state);
    if state.summary == before then return; end

    create_directory(domain);
    save(domain, state);
end

--- Returns the accounts that only `state` has, and of which nothing shows whether `other` has deleted them.
---@param state AccountState
---@param other AccountState
---@return string[]
function accounts.only_on(state, other)
    local names = {};
    for name in pairs(state.credentials) do
        local ours, theirs = state.changes[name], other.changes[name];
        local is_unknown = not ours.is_confirmed and not theirs and not other.is_new;
        if is_unknown or other.lost[name] and theirs.digest == ours.digest then table.insert(names, name); end
    end

    table.sort(names);
    return names;
end

return accounts;
