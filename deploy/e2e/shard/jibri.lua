-- Stands in for a single-use Jibri: its health API, its graceful shutdown, and the processes that it starts. In place
-- of Jicofo, a test requests /start/SESSION, /stop or /fail.
local socket = require "socket"
local servers = { assert(socket.bind("0.0.0.0", 2222)), assert(socket.bind("127.0.0.1", 3333)) }
local status, directory, exiting = "IDLE", nil, false

-- Starts a process that inherits no socket.
local function spawn(command)
    os.execute(("setsid -f sh -c '%s' 3>&- 4>&- 5>&-"):format(command))
end

local function handle(path)
    local session = path:match("^/start/(%w+)")
    if session then
        status, directory = "BUSY", os.getenv("JIBRI_RECORDING_DIR") .. "/" .. session
        spawn(("mkdir -p %s; sh /config/supervise.sh capture ffmpeg %s/room.mp4; touch /tmp/captured")
            :format(directory, directory))
    elseif path == "/stop" then
        spawn("pkill -INT -x ffmpeg")
    elseif path == "/fail" then
        -- Without a file, Jibri does not run the finalize script.
        os.execute("echo 'Error: FailedToJoinCall SESSION Failed to join the call' >/storage/logs/log.0.txt")
        status = "EXPIRED"
    elseif path:match("/gracefulShutdown$") then
        exiting = true
    end
    local context = status == "BUSY" and ',"environmentContext":{}' or ""
    return ('{"status":{"busyStatus":"%s","health":{"healthStatus":"HEALTHY"}}%s}'):format(status, context)
end

while not exiting or status == "BUSY" do
    for _, server in ipairs((socket.select(servers, nil, 0.5))) do
        local client = server:accept()
        local request = client:receive() or ""
        repeat until (client:receive() or "") == ""
        local body = handle(request:match(" (%S+)") or "")
        client:send(("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"):format(#body, body))
        client:close()
    end
    if directory and os.remove("/tmp/captured") then
        spawn("$JIBRI_FINALIZE_RECORDING_SCRIPT_PATH " .. directory .. "; touch /tmp/finalized")
    end
    if os.remove("/tmp/finalized") then status = "EXPIRED" end
end
os.exit(255)
