-- Encrypts and authenticates the feed's messages with the keys that shards and proxies share.

local cipher = require "openssl.cipher";
local hashes = require "util.hashes";
local random = require "util.random";

local NONCE_BYTES = 12;
local TAG_BYTES = 16;
local MIN_KEY_BYTES = 32;
local MAX_FILE_BYTES = 4096;

---@class CryptoLibrary
local crypto = {};

--- Reads the key file, which has one key on each line.
---@param path string
---@return string[]? keys
---@return string? problem
function crypto.read_keys(path)
    local file, problem = io.open(path, "rb");
    if not file then return nil, problem; end

    local text = file:read(MAX_FILE_BYTES) or "";
    file:close();

    -- Keys are ASCII, so this also decodes UTF-16.
    text = text:gsub("^[\128-\255]+", ""):gsub("\0", "");

    local keys = {};
    for line in text:gmatch("%S[^\r\n]*") do
        local key = line:match("^([!-~]+)%s*$");
        if line:sub(1, 1) ~= "#" then
            if not key or #key < MIN_KEY_BYTES then
                return nil, ("%s: a key must have at least %d visible ASCII characters"):format(path, MIN_KEY_BYTES);
            end
            table.insert(keys, key);
        end
    end

    if #keys == 0 then return nil, path .. ": contains no key"; end
    return keys;
end

--- Returns a random nonce, followed by the ciphertext and its tag.
---@param key string
---@param text string
---@return string
local function seal(key, text)
    local nonce = random.bytes(NONCE_BYTES);
    local encryption = cipher.new("aes-256-gcm"):encrypt(key, nonce);
    local ciphertext = encryption:final(text);

    return nonce .. ciphertext .. encryption:getTag(TAG_BYTES);
end

---@param key string
---@param message string
---@return string?
local function open(key, message)
    if #message <= NONCE_BYTES + TAG_BYTES then return nil; end

    local decryption = cipher.new("aes-256-gcm"):decrypt(key, message:sub(1, NONCE_BYTES));
    decryption:setTag(message:sub(-TAG_BYTES));
    return (decryption:final(message:sub(NONCE_BYTES + 1, -TAG_BYTES - 1)));
end

--- The key for the response depends on the request, so a response cannot be replayed.
---@param key string
---@param request string
---@return string
local function response_key_for(key, request)
    return hashes.hmac_sha256(key, "roompin response" .. request:sub(1, NONCE_BYTES));
end

---@param key string
---@param text string
---@return string message
---@return string response_key
function crypto.seal_request(key, text)
    local message = seal(hashes.hmac_sha256(key, "roompin request"), text);
    return message, response_key_for(key, message);
end

---@param keys string[]
---@param message string
---@return string? text
---@return string? response_key
function crypto.open_request(keys, message)
    for _, key in ipairs(keys) do
        local text = open(hashes.hmac_sha256(key, "roompin request"), message);
        if text then return text, response_key_for(key, message); end
    end
    return nil;
end

crypto.seal_response = seal;
crypto.open_response = open;

return crypto;
