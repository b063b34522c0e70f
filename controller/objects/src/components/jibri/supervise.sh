#!/bin/sh
# Follows a Jibri through its only session, and reports the outcome to the controller. If Jibri crashes, this script
# stops the capture and stores the partial recording. The postStart hook runs `start`, and the preStop hook runs `stop`.
# Jibri starts ffmpeg through `capture`.
#
# The files in this directory survive a restart of the container:
#   used, captured   Jibri has accepted a request; ffmpeg or the SIP client has run
#   directory        the directory of the recording. Other directories may belong to recorders that share the volume
#   result           the result of finalize.sh
#   crash            how the session was interrupted
#   hybrid           ffmpeg can write the index of a fragmented file
#   threshold        the percentage of free disk space at which the kubelet may start to evict pods
#   stopping, done   the pod is terminating; the outcome has been reported
state=/run/roompin
# Disk space in MiB that is kept free for the end of a recording.
reserve=256
# A file that occupies up to this many MiB of the node's disk. Its directory exists only if recordings are on that disk.
ballast=/ballast/file
max_ballast=1024

# Runs pgrep or pkill on the processes of this container only, because a pod can share its process namespace.
own() {
    "$@" --ns $$ --nslist mnt
}

report() {
    [ -z "${ROOMPIN_WEBHOOK:-}" ] || curl -sf -m 5 -o /dev/null "$ROOMPIN_WEBHOOK/v1/status" \
        -d "{\"jibriId\":\"supervisor\",\"status\":{\"busyStatus\":\"IDLE\"},$1}"
}

# Sets $status, and records what Jibri is doing.
observe() {
    health=$(curl -s -m 5 http://localhost:2222/jibri/api/v1.0/health)
    case $?:$health in
        7:*) status=DOWN ;;
        *'"IDLE"'*) status=IDLE ;;
        *'"BUSY"'*) status=BUSY ;;
        *'"EXPIRED"'*) status=EXPIRED ;;
        *) status=SILENT ;;
    esac
    case $status in BUSY | EXPIRED) touch $state/used ;; esac
    if [ "$status" != IDLE ] && [ ! -e $state/captured ] && capturer=$(own pgrep -ox 'ffmpeg|pjsua'); then
        output=$(tr '\0' '\n' <"/proc/$capturer/cmdline" | tail -n 1)
        case $output in /*) dirname "$output" >$state/directory ;; esac
        touch $state/used $state/captured
    fi
}

# Waits until the image has started Jibri, and then trusts the same certificate authorities.
load_authorities() {
    until [ -e $state/used ] || curl -s -m 5 -o /dev/null http://localhost:2222/jibri/api/v1.0/health; do sleep 1; done
    # shellcheck source=/dev/null
    [ ! -r /run/ca/env ] || . /run/ca/env
}

# Reports whether the browser can open the public URL, until a session starts.
check_site() {
    case ${CHROMIUM_FLAGS:-}:${IGNORE_CERTIFICATE_ERRORS:-0} in
        *host-r*ules* | *proxy-*) return ;;
        *ignore-certificate-errors* | :[!0fF]*) verify=--insecure ;;
        *) verify=--no-insecure ;;
    esac
    reported=0
    while [ ! -e $state/used ]; do
        curl -sI -m 10 --retry 2 -o /dev/null "$verify" --url "$PUBLIC_URL"
        code=$?
        [ "$code" = "$reported" ] || { report "\"siteError\":$code" && reported=$code; }
        sleep 30
    done
}

# Reports whether the bucket would take an upload, until a session starts. A failure keeps nobody from recording.
check_bucket() {
    reported=0
    while [ ! -e $state/used ] && [ "$JIBRI_FINALIZE_RECORDING_SCRIPT_PATH" = /config/finalize.sh ]; do
        code=$(/config/finalize.sh --check-bucket)
        [ "$code" = "$reported" ] || { report "\"bucketError\":$code" && reported=$code; }
        if [ "$code$reported" = 00 ]; then sleep 600; else sleep 30; fi
    done
}

# Prints how many MiB the pod may still write, if its recordings are on the volume $1.
left_of_limit() {
    limit=${ROOMPIN_DISK_LIMIT:-0}
    used=$(du -smxc "$1" /run /config 2>/dev/null | tail -n 1 | cut -f 1)
    [ "$limit" = 0 ] && echo 999999 || echo $((limit - used - (limit / 4 < reserve ? limit / 4 : reserve)))
}

# Prints the free space in MiB that a node's disk of $1 MiB must keep. On a small disk, the full reserve would end a
# recording before the kubelet deletes images.
min_free() {
    threshold=${ROOMPIN_EVICTION_PERCENT:-$(cat $state/threshold 2>/dev/null)}
    # The kubelet's own spelling is `10%`, and an error in the arithmetic would end this script.
    threshold=${threshold%%[!0-9]*}
    echo $(($1 * ${threshold:-15} / 100 + ($1 / 200 < 64 ? 64 : $1 / 200 < reserve ? $1 / 200 : reserve)))
}

# The kubelet deletes unused images if it finds less than 16 % of the disk free, but looks only every 5 minutes. By then
# a recording may have reached 15 %, where evictions start. So the ballast takes a disk that is near 16 % just below
# that mark, and shrinks as others write. Space is then short only after the kubelet has deleted what it can.
adjust_ballast() {
    read -r size free <<END
$(df -m --output=size,avail "${ballast%/*}" 2>/dev/null | tail -n 1)
END
    [ -n "$free" ] || return

    held=$(($(stat -c %s $ballast 2>/dev/null || echo 0) / 1048576))
    target=$((size * 16 / 100 - 8))
    wanted=$((free + held - target))
    if [ "$wanted" -le 0 ] || [ "$wanted" -gt $max_ballast ] || [ $((target - 32)) -lt "$(min_free "$size")" ] ||
        [ "$wanted" -gt "$(left_of_limit /storage)" ]; then
        [ ! -e $ballast ] || rm $ballast
    elif [ "$wanted" -lt "$held" ]; then
        truncate -s "${wanted}M" $ballast
    else
        # It grows slowly, because other recorders on the node see the same free space.
        fallocate -l "$((wanted < held + 8 ? wanted : held + 8))M" $ballast 2>/dev/null
    fi
}

# Succeeds if the recording in $1 is about to fill its volume, or to get the pod evicted.
is_disk_short() {
    read -r size free mount <<END
$(df -m --output=size,avail,target "$1" | tail -n 1)
END
    [ -n "$mount" ] || return
    [ "$free" -gt $((size / 4 < reserve ? size / 4 : reserve)) ] || return 0

    # Other volumes do not count towards the pod's ephemeral storage.
    findmnt -no SOURCE "$mount" | grep -q 'kubernetes.io~empty-dir' || return
    [ "$(left_of_limit "$mount")" -le 0 ] || [ "$free" -lt "$(min_free "$size")" ]
}

# A kubelet admits no pod below its threshold for evictions. That is 15 % by default, and 10 % or 5 % in some distributions.
estimate_threshold() {
    read -r size free <<END
$(df -m --output=size,avail /storage | tail -n 1)
END
    [ -n "$free" ] || return

    for threshold in 15 10 5 0; do
        [ "$free" -lt $((size * threshold / 100)) ] || break
    done
    echo "$threshold" >$state/threshold
}

# On SIGTERM, ffmpeg completes its file. Jibri stores that, and reports an error, so that Jicofo tries another recorder.
protect_recording() {
    adjust_ballast
    if [ ! -s $state/directory ] || [ -e $state/crash ] || [ -e $state/storing ]; then return; fi

    if is_disk_short "$(cat $state/directory)" && own pkill -TERM -x ffmpeg; then
        echo "its disk space was nearly used up" >$state/crash
    fi
}

# Succeeds between the end of the capture and the start of finalize.sh. Jibri never gets there if it cannot quit Chrome.
awaits_finalize() {
    [ "$JIBRI_FINALIZE_RECORDING_SCRIPT_PATH" = /config/finalize.sh ] && [ -s $state/directory ] &&
        [ ! -e $state/storing ] && ! own pgrep -x ffmpeg >/dev/null
}

# Returns when the session has ended, and fails if Jibri has crashed or has hung for two minutes.
wait_for_session() {
    timeouts=0
    waited=0
    while [ ! -s $state/result ]; do
        [ -e $state/used ] && was_used=true || was_used=false
        observe
        protect_recording
        [ "$status" = SILENT ] && timeouts=$((timeouts + 1)) || timeouts=0
        case $was_used:$status:$timeouts in
            *:EXPIRED:*) return 0 ;;
            true:DOWN:* | true:IDLE:* | true:SILENT:20) [ -s $state/result ]; return ;;
        esac

        awaits_finalize && waited=$((waited + 1)) || waited=0
        if [ "$waited" = 120 ]; then
            [ -e $state/crash ] || echo "Jibri hung" >$state/crash
            return 1
        fi
        sleep 1
    done
}

# s6 would restart Jibri, and Jicofo would then select it for another conference.
keep_jibri_down() {
    while :; do
        /command/s6-svc -dk /run/service/*jibri 2>/dev/null
        sleep 1
    done
}

store_partial_recording() {
    # ffmpeg completes its file on SIGINT.
    if own pkill -INT -x ffmpeg; then
        echo "Jibri crashed" >$state/crash
    elif [ ! -e $state/captured ]; then
        echo "Jibri exited" >$state/crash
    elif [ ! -e $state/storing ] && [ ! -e $state/crash ]; then
        echo "Jibri and ffmpeg were killed" >$state/crash
    fi
    own pkill 'chrom|pjsua'
    for _ in $(seq 60); do
        own pgrep -x ffmpeg >/dev/null || break
        sleep 1
    done
    own pkill -KILL 'chrom|pjsua|ffmpeg'
    [ ! -s $state/directory ] || "$JIBRI_FINALIZE_RECORDING_SCRIPT_PATH" "$(cat $state/directory)"
}

# Jibri also ends its session if finalize.sh was killed. Reporting an outcome would then get the recording deleted.
finish_storing() {
    if [ "$JIBRI_FINALIZE_RECORDING_SCRIPT_PATH" != /config/finalize.sh ] || [ ! -s $state/directory ]; then return; fi

    while [ ! -s $state/result ] && [ -d "$(cat $state/directory)" ]; do
        report '"recordingWaits":"SCRIPT_FAILED"'
        /config/finalize.sh "$(cat $state/directory)"
        [ -s $state/result ] || sleep 30
    done
}

report_outcome() {
    # Only the names of errors are taken from the logs, whose lines can contain passwords.
    errors=$(grep -soE 'net::ERR_[A-Z_]+|Error: [A-Za-z]+ (SESSION|SYSTEM)' /storage/logs/log.0.txt |
        sed -E 's/Error: | (SESSION|SYSTEM)//g' | sort -u | head -n 3 | tr '\n' ' ')
    cause=$(cat $state/crash 2>/dev/null || echo "${errors% }")
    [ -e $state/captured ] && result=ENDED || result=FAILED
    [ ! -s $state/result ] || result=$(cat $state/result)
    case $result:$cause in
        STORED:?*) result=INCOMPLETE ;;
        ENDED:?*) result=FAILED ;;
    esac
    echo "the session has ended: $result $cause"
    attempts=12
    until report "\"outcome\":{\"result\":\"$result\",\"cause\":\"$cause\"}" || [ "$attempts" = 0 ]; do
        [ ! -e $state/stopping ] || attempts=$((attempts - 1))
        sleep 5
    done
}

# Runs in at most one process at a time. Later calls wait for the first.
supervise() (
    flock 8
    [ ! -e $state/done ] || exit 0
    wait_for_session && crashed=false || crashed=true
    rm -f $ballast
    if $crashed; then
        keep_jibri_down >/dev/null 2>&1 8>&- &
        store_partial_recording
    fi
    finish_storing
    report_outcome
    touch $state/done
) 8>$state/supervising

# Waits for a session that has started, and leaves time for the leader to read its outcome from the pod.
finish_session() {
    if [ -e $state/used ] && [ ! -e $state/done ]; then
        supervise
        sleep 15
    fi
}

# Asks Jibri to exit once it is idle, and waits until it has exited or $1 exists. The wait is limited, as Jibri may hang.
shut_down() {
    curl -s -m 5 -X POST http://localhost:3333/jibri/api/internal/v1.0/gracefulShutdown
    for _ in $(seq 10); do
        observe
        if [ "$status" = DOWN ] || [ -e "$1" ]; then break; fi
        sleep 1
    done
}

# ffmpeg has this flag since 7.1. `capture` cannot look for it, because `observe` would take that for a session.
detect_ffmpeg() {
    if ffmpeg -h muxer=mp4 2>&1 | grep -q hybrid_fragmented; then touch $state/hybrid; fi
}

# Runs the command of ffmpeg. Without an index, a browser would fetch every fragment before it shows the first frame.
capture() {
    flags=+frag_keyframe+empty_moov+default_base_moof
    [ ! -e $state/hybrid ] || flags=+frag_keyframe+hybrid_fragmented

    for argument; do
        shift
        [ "$argument" != MOVFLAGS ] || argument=$flags
        set -- "$@" "$argument"
    done
    exec "$@"
}

mkdir -p $state
case $1 in
    capture)
        shift
        capture "$@"
        ;;
    start)
        [ -e $state/threshold ] || estimate_threshold
        detect_ffmpeg
        { load_authorities && check_site; } &
        { load_authorities && check_bucket; } &
        supervise
        ;;
    stop)
        touch $state/stopping
        # Jibri's exit stops the container, so this has to be in place first.
        setsid sh "$0" kill-after $$ </dev/null >/dev/null 2>&1 &
        [ -e $state/captured ] || shut_down $state/used
        finish_session
        shut_down ''
        ;;
    kill-after)
        # s6 waits for every process, and the kubelet waits for hours. Once the pod holds no recording, whatever ignores
        # SIGTERM can be killed.
        trap '' TERM HUP
        while kill -0 "$2"; do sleep 1; done

        # The end of the preStop hook proves nothing, because a restart of the kubelet kills it.
        finish_session
        /command/s6-svc -dk /run/service/*jibri
        for _ in $(seq 20); do
            own pgrep -x s6-svscan || break
            sleep 1
        done

        # Killing the processes of s6 itself would cancel its shutdown and restart Jibri.
        for service in /run/service/[0-9]*; do /command/s6-svc -dk "$service"; done
        while own pgrep -x s6-svscan; do sleep 1; done

        # If Jibri's exit has stopped s6, nothing signals the remaining processes, such as those of `start`.
        exec pkill -KILL . --ns $$ --nslist mnt
        ;;
esac
