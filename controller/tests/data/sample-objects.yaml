# The objects and pods that the controller builds for sample.yaml, without Secrets and scripts.
# Written by the test in controller/objects/src/build/tests/checksums.rs.
---
apiVersion: v1
data:
  mod_roompin_brewery.lua: (omitted)
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: brewery
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-brewery
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
---
apiVersion: v1
data:
  DEPLOYMENTINFO_REGION: europe
  DEPLOYMENTINFO_SHARD: jitsi-sample-0
  ENABLE_AUTH: "0"
  ENABLE_GUESTS: "0"
  ENABLE_OCTO: "1"
  ENABLE_RECORDING: "1"
  ENABLE_XMPP_WEBSOCKET: "1"
  JIBRI_BREWERY_MUC: jibribrewery
  JIBRI_PENDING_TIMEOUT: 90 seconds
  JVB_BREWERY_MUC: jvbbrewery
  PUBLIC_URL: https://hack.liiib.re
  S6_YES_I_WANT_A_WORLD_WRITABLE_RUN_BECAUSE_KUBERNETES: "1"
  TZ: Europe/Paris
  XMPP_AUTH_DOMAIN: auth.hack.liiib.re
  XMPP_DOMAIN: hack.liiib.re
  XMPP_GUEST_DOMAIN: guest.hack.liiib.re
  XMPP_HIDDEN_DOMAIN: hidden.hack.liiib.re
  XMPP_INTERNAL_MUC_DOMAIN: internal-muc.hack.liiib.re
  XMPP_MUC_DOMAIN: muc.hack.liiib.re
  XMPP_SERVER: jitsi-sample-0-prosody
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: env
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-env
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
---
apiVersion: v1
data:
  custom-jibri.conf: |
    jibri.api.http.external-api-host = "0.0.0.0"
    jibri.ffmpeg.command-linux-recording = ["sh", "/config/supervise.sh", "capture"] ${?jibri.ffmpeg.command-linux-recording} [
      "-movflags", "MOVFLAGS", "-frag_duration", "2000000", "-flush_packets", "1"
    ]
  finalize.sh: |
    #!/bin/sh
    # What becomes of a recording; jibri calls this with the folder of its session. As long as this runs jibri is BUSY, and nobody
    # deletes a recorder that is BUSY: so it ends when the recording is safe, and not before.
    folder="$1"
    # supervise.sh reports the result in this directory to the controller.
    state=${ROOMPIN_STATE:-/run/roompin}
    custom_script=/config/custom-finalize.sh
    keys=/bucket-keys
    # These follow the spec, so a retry gets corrected settings.
    current_script=/custom-finalize/finalize.sh
    current_bucket=/bucket/address
    # The image trusts the certificate authorities that are mounted into it. The supervisor runs outside its services.
    [ ! -r /run/ca/env ] || . /run/ca/env

    # Tells the controller that a recording waits here, and why. Nothing depends on it.
    say() {
        [ -z "${ROOMPIN_WEBHOOK:-}" ] || curl -s -m 5 -o /dev/null "$ROOMPIN_WEBHOOK/v1/status" \
            -d "{\"jibriId\":\"finalize\",\"status\":{\"busyStatus\":\"BUSY\"},\"recordingWaits\":\"$1\"}" || true
    }

    # S3 takes 5 GB at once. What is larger becomes x.mp4.part0, x.mp4.part1 and so on, which `cat` joins again. The last piece is cut
    # off first, so this needs little room, and goes on where it was if it is broken off.
    cut_up() {
        mib=4096
        step=$((mib < 32 ? mib : 32))
        while piece=$((($(stat -c %s "$1") - 1) / (step * 1048576))) && start=$((piece * step)) && [ "$start" -ge "$mib" ]; do
            dd if="$1" of="$1.part$((start / mib))" bs=1048576 skip="$start" seek=$((start % mib)) conv=notrunc 2>/dev/null || return
            truncate -s "${start}M" "$1" || return
        done
        [ ! -e "$1.part1" ] || mv "$1" "$1.part0"
    }

    # S3 wants the header, which Debian's curl does not send by itself, and signs names as they are written: so the name has nothing in it
    # that could be written in two ways. A connection that hangs is given up after a minute.
    upload() {
        name=$(basename "$1" | tr -c 'A-Za-z0-9._%\n-' _ | sed 's/%/%25/g')
        # The status is checked here, because curl counts a redirect to the bucket's region as a success.
        status=$(request -f --retry 5 -o /dev/null -T "$1" "${S3_URL%/}/$S3_BUCKET/$(basename "$folder")/$name") && [ "${status%??}" = 2 ]
    }

    # Sends a signed request, and prints the HTTP status after the response.
    request() {
        # Unlike the variables, these files follow the Secret.
        [ ! -d "$keys" ] || S3_ACCESS_KEY=$(cat "$keys/ACCESS_KEY") S3_SECRET_KEY=$(cat "$keys/SECRET_KEY")
        printf 'user = "%s:%s"\n' "$S3_ACCESS_KEY" "$S3_SECRET_KEY" |
            curl -sS --config - --connect-timeout 20 --speed-limit 1 --speed-time 60 -w '%{http_code}' \
                --aws-sigv4 "aws:amz:${S3_REGION:-us-east-1}:s3" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
    }

    # Prints 0 if an upload would succeed, and otherwise the HTTP status or curl's exit code. The request has a wrong
    # checksum, so it needs the permission to upload and no other, and stores nothing.
    check_bucket() {
        response=$(request -X PUT -d check -H 'Content-Type: text/plain' -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==' \
            "${S3_URL%/}/$S3_BUCKET/roompin-check/check") || { echo $?; return; }
        case $response in
            *2??) echo 0 ;;
            # MinIO compares the checksum before it looks for the bucket.
            *Digest*) request -I -o /dev/null "${S3_URL%/}/$S3_BUCKET" | grep -x 404 || echo 0 ;;
            *) printf %s "$response" | tail -c 3 ;;
        esac
    }

    has_media() {
        find "$folder" -type f ! -name metadata.json -size +0 2>/dev/null | grep -q .
    }

    # Files that disappear from the pod may have been copied, but nothing proves it.
    note_removal() {
        [ "$result" = FAILED ] || result=REMOVED
    }

    # The arguments are the files that the last round could not upload. A room's name, and so a file's, can begin with a dot.
    upload_all() {
        while :; do
            for file; do [ -e "$file" ] || note_removal; done
            set --
            for file in "$folder"/* "$folder"/.*; do
                [ ! -f "$file" ] || cut_up "$file" || { set -- "$@" "$file"; why="no disk space to split it"; }
            done
            [ $# -gt 0 ] || for file in "$folder"/* "$folder"/.*; do
                [ -f "$file" ] || continue
                upload "$file" && rm -f "$file" || { set -- "$@" "$file"; why="HTTP status $status"; }
            done
            [ $# -gt 0 ] || return 0
            say NOT_TAKEN
            echo "not uploaded yet: $* ($why)" >&2
            sleep 30
            [ ! -s "$current_bucket" ] || read -r S3_URL S3_BUCKET S3_REGION <"$current_bucket"
        done
    }

    # Repeats the script until it succeeds, or an operator has copied and deleted the files.
    run_custom_script() {
        pause=30
        until "$custom_script" "$folder" 9>&-; do
            has_media || { note_removal; return; }
            say SCRIPT_FAILED
            echo "the finalize script failed, and runs again in $pause seconds" >&2
            sleep "$pause"

            has_media || { note_removal; return; }
            pause=$((pause < 240 ? pause * 2 : pause))
            [ ! -e "$current_script" ] || custom_script=$current_script
        done
    }

    # Waits for an operator to copy and delete the files. $1 is the reason.
    wait_for_collection() {
        while has_media; do
            say "$1"
            echo "the recording waits in $folder until its files are removed" >&2
            sleep 60
        done
        note_removal
    }

    if [ "$1" = --check-bucket ]; then
        if [ -n "${S3_BUCKET:-}" ] && [ ! -e "$custom_script" ]; then check_bucket; else echo 0; fi
        exit
    fi

    # This script outlives a Jibri that crashes. supervise.sh then starts a second instance, which waits for the first.
    trap '' PIPE
    mkdir -p "$state"
    exec 9>"$state/storing"
    flock 9
    [ "$(cat "$state/finalized" 2>/dev/null)" != "$folder" ] || exit 0
    echo "$folder" >"$state/directory"

    if has_media; then result=STORED; else result=FAILED; fi
    if [ -e "$custom_script" ]; then
        run_custom_script
    elif [ -n "${S3_BUCKET:-}" ]; then
        upload_all
    else
        wait_for_collection NO_BUCKET
    fi
    echo "$result" >"$state/result"
    echo "$folder" >"$state/finalized"
    # A Jibri that is shutting down stops the container as soon as this script exits. Leave time for the report.
    [ ! -e "$state/stopping" ] || sleep 20
  supervise.sh: |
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
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: jibri
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jibri
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
---
apiVersion: v1
data:
  mod_roompin.lua: (omitted)
  roompin_accounts.lib.lua: (omitted)
  roompin_crypto.lib.lua: (omitted)
  roompin_extras.lib.lua: (omitted)
  roompin_feed.lib.lua: (omitted)
  roompin_health.lib.lua: (omitted)
  roompin_jicofo.lib.lua: (omitted)
  roompin_join.lib.lua: (omitted)
  roompin_media.lib.lua: (omitted)
  roompin_meeting.lib.lua: (omitted)
  roompin_metadata.lib.lua: (omitted)
  roompin_overlap.lib.lua: (omitted)
  roompin_pacer.lib.lua: (omitted)
  roompin_pair.lib.lua: (omitted)
  roompin_plugins.lib.lua: (omitted)
  roompin_reconnect.lib.lua: (omitted)
  roompin_recorders.lib.lua: (omitted)
  roompin_recovery.lib.lua: (omitted)
  roompin_restart.lib.lua: (omitted)
  roompin_room.lib.lua: (omitted)
  roompin_tasks.lib.lua: (omitted)
  roompin_tracker.lib.lua: (omitted)
  roompin_warmup.lib.lua: (omitted)
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: module
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-module
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
---
apiVersion: v1
data:
  open-files.conf: |
    worker_rlimit_nofile 65536;
  prosody.conf: |
    location @roompin_prosody { proxy_pass http://jitsi-sample-0-prosody.default.svc.cluster.local:5280; }
  real-ip.conf: |
    set_real_ip_from 127.0.0.1;
    set_real_ip_from ::1;
    set_real_ip_from 10.0.0.0/8;
    set_real_ip_from 172.16.0.0/12;
    set_real_ip_from 192.168.0.0/16;
    set_real_ip_from 100.64.0.0/10;
    set_real_ip_from fc00::/7;
    real_ip_header X-Forwarded-For;
    real_ip_recursive on;
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: web
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-web
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
---
apiVersion: v1
data:
  roompin.yaml: |
    admin:
      address: "[::]:9090"
      token_file: /etc/roompin/admin/token
    cluster:
      key_file: /etc/roompin/mesh/mesh.key
      listen: "[::]:7946"
      peers:
      - jitsi-sample-proxy-mesh.default.svc.cluster.local:7946
    jitsi:
      domain: hack.liiib.re
    listen: "[::]:8080"
    log:
      format: json
    rooms:
      key_file: /etc/roompin/mesh/room.key
    shard_module:
      key_file: /etc/roompin/shard/shard.key
    shards:
      kubernetes:
      - namespace: default
        port: http
        selector: apps.jit.si/shard-state,apps.jit.si/jitsi=jitsi-sample
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy-config
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    apps.jit.si/signalling-revision: 5af331a49203b0f7-f0d5976caffdb9ae
  labels:
    app.kubernetes.io/component: jicofo
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jicofo
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: jicofo
      apps.jit.si/shard: jitsi-sample-0
  strategy:
    type: Recreate
  template:
    metadata:
      annotations:
        apps.jit.si/env-checksum: 29b749e20ec657bb
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
      labels:
        app.kubernetes.io/component: jicofo
        app.kubernetes.io/instance: jitsi-sample-0
        app.kubernetes.io/managed-by: roompin-controller
        app.kubernetes.io/name: jitsi
        app.kubernetes.io/part-of: jitsi
        apps.jit.si/jitsi: jitsi-sample
        apps.jit.si/shard: jitsi-sample-0
        apps.jit.si/signalling: 5af331a49203b0f7-f0d5976caffdb9ae
    spec:
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/shard
                  operator: In
                  values:
                  - jitsi-sample-0
                - key: app.kubernetes.io/component
                  operator: In
                  values:
                  - prosody
                  - jicofo
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 100
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: topology.kubernetes.io/zone
            weight: 5
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: topology.kubernetes.io/zone
            weight: 5
      automountServiceAccountToken: false
      containers:
      - env:
        - name: JICOFO_ENABLE_BRIDGE_HEALTH_CHECKS
          value: "true"
        - name: JICOFO_ENABLE_HEALTH_CHECKS
          value: "true"
        - name: JICOFO_ENABLE_LOAD_REDISTRIBUTION
          value: "true"
        - name: JICOFO_ENABLE_REST
          value: "true"
        - name: JICOFO_OCTO_REGION
          value: europe
        - name: OCTO_BRIDGE_SELECTION_STRATEGY
          value: RegionBasedBridgeSelectionStrategy
        - name: JICOFO_AUTH_PASSWORD
          valueFrom:
            secretKeyRef:
              key: JICOFO_AUTH_PASSWORD
              name: jitsi-sample-0-secrets
        - name: _JAVA_OPTIONS
          value: -XX:-UseBASE64Intrinsics
        envFrom:
        - configMapRef:
            name: jitsi-sample-0-env
        image: ghcr.io/jitsi/jicofo:stable-11509-1
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 9
          periodSeconds: 20
          tcpSocket:
            port: http
          timeoutSeconds: 5
        name: jicofo
        ports:
        - containerPort: 8888
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 5
          tcpSocket:
            port: http
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          periodSeconds: 5
          tcpSocket:
            port: http
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /run
          name: run
        - mountPath: /tmp
          name: tmp
        - mountPath: /config
          name: config
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir:
          sizeLimit: 256Mi
        name: run
      - emptyDir:
          sizeLimit: 16Mi
        name: tmp
      - emptyDir:
          sizeLimit: 256Mi
        name: config
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: web
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-web
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: web
      apps.jit.si/shard: jitsi-sample-0
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
      annotations:
        apps.jit.si/env-checksum: 29b749e20ec657bb
        apps.jit.si/files-checksum: 07c26eb8ef121520
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: run,tmp,config,storage
      labels:
        app.kubernetes.io/component: web
        app.kubernetes.io/instance: jitsi-sample-0
        app.kubernetes.io/managed-by: roompin-controller
        app.kubernetes.io/name: jitsi
        app.kubernetes.io/part-of: jitsi
        apps.jit.si/jitsi: jitsi-sample
        apps.jit.si/shard: jitsi-sample-0
        apps.jit.si/signalling: 5af331a49203b0f7-f0d5976caffdb9ae
    spec:
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/shard
                  operator: In
                  values:
                  - jitsi-sample-0
                - key: app.kubernetes.io/component
                  operator: In
                  values:
                  - prosody
                  - jicofo
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 100
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: topology.kubernetes.io/zone
            weight: 5
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: topology.kubernetes.io/zone
            weight: 5
      automountServiceAccountToken: false
      containers:
      - env:
        - name: DEPLOYMENTINFO_SHARD
          value: ""
        - name: DISABLE_HTTPS
          value: "1"
        - name: ENABLE_HTTP_REDIRECT
          value: "false"
        - name: NGINX_WORKER_CONNECTIONS
          value: "16384"
        - name: WEB_CONFIG_PREFIX
          value: |
            // Carries a participant through a move of the room: says what is happening, and keeps the devices and the chat.
            // It checks the application's internals, leaves out what depends on a missing one, and reports that to the shard.
            // Generated by `make rejoin-script` from Roompin's deploy/shard/script. Do not edit.
            if (typeof window === 'object' && window.document) (function () {

            var page = /** @type {any} */ (window);
            var NAMESPACE = 'urn:roompin:1';
            var DESTROYED_EVENT = 'xmpp.muc_destroyed';
            var RESTORE_TIMEOUT = 30000;
            var SETTLE_DELAY = 10000;

            /**
             * @typedef {{ jid: string, at: number, rules?: string, wasWaiting: boolean, chat: any, password?: string,
             *   hand?: number, wasRecordingLocally?: boolean, recordings?: string[],
             *   awaited?: { id: string, isModerator: boolean }[], returnedAt?: number, verified?: any }} Move
             */

            /** @type {{ connection?: any, joining?: any, conference?: any, move?: Move, hasPromised?: boolean, error?: string }} */
            var last = {};

            /** @type {Record<string, boolean>} */
            var missing = {};

            /** @param {Function} step @returns {(...values: any[]) => any} */
            function guarded(step) {
              return function () {
                try {
                  return step.apply(null, arguments);
                } catch (error) {
                  if (String(error) !== last.error) console.debug('Roompin skips a step', error);
                  last.error = String(error);
                }
              };
            }

            /** @param {string} name @returns {any} */
            function feature(name) {
              return page.APP.store.getState()['features/' + name];
            }

            /** @returns {any} */
            function joinedConference() {
              return feature('base/conference').conference;
            }

            /** @param {object} action @returns {void} */
            function dispatch(action) {
              page.APP.store.dispatch(action);
            }

            /** @returns {void} */
            function ignore() {}

            var FORMER_SENDER_PREFIX = Math.random().toString(36).slice(2);
            var MESSAGE_FIELDS = ['displayName', 'editedAt', 'error', 'fileMetadata', 'isEdited', 'isFromGuest', 'isFromVisitor',
              'isReaction', 'message', 'messageId', 'messageType', 'participantId', 'privateMessage', 'reactions', 'recipient',
              'recipientId', 'replyToMessageId', 'sentToVisitor', 'timestamp'];

            /** @param {any} id @returns {string} */
            function formerAddress(id) {
              return last.conference.room.roomjid + '/' + FORMER_SENDER_PREFIX + String(id).slice(-8);
            }

            /** @param {any} message @param {boolean} isRead @returns {void} */
            function addMessage(message, isRead) {
              if (message.lobbyChat || message.isModerated || message.isDeleted) return;

              if (Object.keys(message).some(function (field) { return message[field] && MESSAGE_FIELDS.indexOf(field) < 0; })) {
                return show('roompin-messages', { title: 'The meeting was interrupted, and some chat messages could not be kept' });
              }

              dispatch(Object.assign({}, message, {
                type: 'ADD_MESSAGE',
                participantId: formerAddress(message.participantId),
                isFromVisitor: message.isFromVisitor || message.privateMessage && message.messageType === 'remote',
                hasRead: isRead
              }));
            }

            /** @param {any} chat @returns {void} */
            function restoreChat(chat) {
              var messages = chat.messages.slice();
              var unread = chat.isOpen ? [] : messages.splice(Math.max(messages.length - (chat.unreadMessagesCount || 0), 0));

              messages.forEach(function (/** @type {any} */ message) { addMessage(message, true); });
              if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: 'chat-tab' });
              if (messages.length) dispatch({ type: 'SET_FOCUSED_TAB', tabId: chat.focusedTab });
              unread.forEach(function (/** @type {any} */ message) { addMessage(message, false); });

              if (chat.isOpen && !missing.chat) reopenChat(chat);
            }

            /** @param {any} chat @returns {void} */
            function reopenChat(chat) {
              var latest = chat.messages[chat.messages.length - 1] || {};
              var recipient = chat.privateMessageRecipient || chat.isLobbyChatActive && chat.lobbyMessageRecipient
                || latest.privateMessage && { name: latest.messageType === 'local' ? latest.recipient : latest.displayName };

              if (recipient) {
                show('roompin-chat', { titleKey: 'dialog.sessionRestarted', description: 'To continue a private chat, choose its recipient again.' });
              }

              var participant = recipient ? { id: formerAddress(''), name: recipient.name, isVisitor: true } : undefined;
              dispatch({ type: 'OPEN_CHAT', participant: participant });
            }

            var STATEMENT = 'roompinStopped';
            var MAY_RECORD = 'roompinMayRecord';

            var stated = { id: '', activities: /** @type {string[]} */ ([]) };

            /** @returns {string} */
            function ownStatement() {
              return [stated.id].concat(stated.activities).join(' ');
            }

            /** @param {any} participant @returns {string[]} */
            function statementOf(participant) {
              return String(participant.getProperty(STATEMENT) || '').split(' ');
            }

            /** @param {any} participant @returns {string} */
            function formerId(participant) {
              return participant ? statementOf(participant)[0] : '';
            }

            /** @param {string} activity @returns {void} */
            function objectTo(activity) {
              if (stated.activities.indexOf(activity) < 0) stated.activities.push(activity);

              var state = feature('base/conference'), conference = state.conference || state.joining;
              if (conference) conference.setLocalParticipantProperty(STATEMENT, ownStatement());
            }

            /** @param {any} conference @param {Move} move @returns {void} */
            function prepareStatement(conference, move) {
              if (missing.actions) return;

              stated.id = conference.myUserId();
              stated.activities = mayHaveStopped(conference);

              var entitled = conference.getParticipants().filter(function (/** @type {any} */ it) {
                return !it.isHidden() && (it.isModerator() || it.getProperty(MAY_RECORD));
              });
              move.awaited = entitled.map(function (/** @type {any} */ it) { return { id: it.getId(), isModerator: it.isModerator() }; });
            }

            /** @param {any} conference @returns {void} */
            function sendStatement(conference) {
              var room = conference.room;
              if (last.move && last.move.awaited) room.addOrReplaceInPresence('jitsi_participant_' + STATEMENT, { value: ownStatement() });

              var rights = feature('base/participants').local.features || {};
              var mayRecord = String(rights.recording) === 'true' || String(rights.livestreaming) === 'true';
              if (mayRecord) room.addOrReplaceInPresence('jitsi_participant_' + MAY_RECORD, { value: 'true' });
            }

            /** @param {any} conference @param {string} activity @returns {boolean} */
            function hasObjection(conference, activity) {
              return stated.activities.indexOf(activity) >= 0 || conference.getParticipants().some(function (/** @type {any} */ it) {
                return statementOf(it).indexOf(activity, 1) >= 0;
              });
            }

            /** @param {any} conference @param {Move} move @param {'share' | 'recording'} activity @returns {boolean} */
            function hasConsent(conference, move, activity) {
              if (!move.awaited || hasObjection(conference, activity)) return false;

              /** @type {Record<string, any>} */
              var returned = Object.create(null);
              conference.getParticipants().forEach(function (/** @type {any} */ it) { returned[formerId(it)] = it; });

              return move.awaited.every(function (awaited) {
                var participant = returned[awaited.id];
                return awaited.isModerator ? participant && participant.isModerator() : participant || activity === 'share';
              });
            }

            /** @type {{ send?: any, id?: string, count: number, held: any[] }} */
            var embedder = { count: 0, held: [] };

            /** @returns {void} */
            function holdEvents() {
              var participants = feature('base/participants');
              embedder.id = embedder.id || participants.local.id;
              embedder.count = participants.remote.size;
            }

            /** @returns {void} */
            function releaseEvents() {
              if (embedder.id && quiet.until && feature('base/participants').remote.size < embedder.count) return;

              embedder.count = 0;
              embedder.held.splice(0).forEach(embedder.send);
            }

            /** @param {any} event @returns {void} */
            function filterEvent(event) {
              if (event.name === 'video-conference-left' || event.visitor) {
                embedder.id = undefined;
                releaseEvents();
              }

              if (embedder.count && /^(participant-left|breakout-rooms-updated)$/.test(event.name)) return void embedder.held.push(event);

              var isRequest = last.move && event.error && event.error.params && event.error.params[0] === last.move.jid;
              if (isRequest || embedder.id && event.name === 'video-conference-joined') return;

              if (embedder.id && event.id === feature('base/participants').local.id) event.id = embedder.id;
              embedder.send(event);
            }

            /** @returns {void} */
            function watchEvents() {
              embedder.send = page.APP.API._sendEvent.bind(page.APP.API);
              page.APP.API._sendEvent = guarded(filterEvent);
            }

            /** @param {MessageEvent} event @returns {void} */
            function watchCommand(event) {
              var text = event.source === window.parent ? String(event.data) : '';

              if (/"name":"stop-recording"/.test(text)) {
                noteStoppedRecording();
                objectTo('recording');
              }

              var isCutOff = last.conference && state.name !== 'meeting' || embedder.held.some(function (it) { return text.indexOf(it.id) >= 0; });
              if (!isCutOff || !/"name":"send-(chat|endpoint-text)-message"/.test(text)) return;

              event.stopImmediatePropagation();
              page.APP.API.notifyError({ name: 'roompin.messageNotSent', isFatal: false, params: JSON.parse(text).params.data.data });
            }

            /** @param {any} object @param {string[]} names @returns {boolean} */
            function hasAll(object, names) {
              return names.every(function (name) { return name in object; });
            }

            /** @returns {boolean} */
            function knowsModeration() {
              page.APP.API.notifyParticipantRejected = ignore;
              try {
                return Object.values(MEDIA).every(function (medium) {
                  dispatch({ type: 'LOCAL_PARTICIPANT_REJECTED', mediaType: medium });
                  return hasAll(feature('av-moderation'), [medium + 'ModerationEnabled', medium + 'UnmuteApproved']);
                });
              } finally {
                delete page.APP.API.notifyParticipantRejected;
              }
            }

            /** @type {Record<string, (conference: any) => boolean>} */
            var CHECKS = {
              rejoin: function (conference) {
                return !missing.rejoin && hasAll(page.APP.conference, ['hangup']) && conference.room.eventEmitter.listenerCount(DESTROYED_EVENT) > 0;
              },
              tracks: function (conference) {
                var hearsModerators = Object.values(MEDIA).every(function (medium) {
                  return conference.room.eventEmitter.listenerCount('xmpp.' + medium + '_muted_by_focus') > 0;
                });
                return hearsModerators && Array.isArray(feature('base/tracks')) && hasAll(feature('base/media'), Object.keys(MEDIA))
                  && hasAll(page.APP.conference, ['muteAudio', 'muteVideo']) && hasAll(conference, ['addTrack', 'replaceTrack', 'getLocalTracks']);
              },
              sharing: function () {
                if (!sharedSound()) dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
                return sharedSound() !== undefined;
              },
              moderation: knowsModeration,
              actions: function (conference) { return hasAll(conference, ACTIONS); },
              recorder: function () { return String(page.APP.conference.startConference).indexOf('iAmRecorder') >= 0; },
              errors: function (conference) {
                var names = Object.values(page.JitsiMeetJS.errors.conference).concat(Object.values(page.JitsiMeetJS.errors.connection));
                return FATAL_ERRORS.every(function (name) { return names.indexOf(name) >= 0; })
                  && hasAll(conference.getBreakoutRooms(), ['isBreakoutRoom']);
              },
              encryption: function (conference) { return hasAll(conference, ['isE2EEEnabled']) && hasAll(feature('e2ee'), ['enabled']); },
              chat: function () { return hasAll(feature('chat'), ['privateMessageRecipient', 'isLobbyChatActive', 'lobbyMessageRecipient']); },
              session: function (conference) { return hasAll(conference.xmpp.connection._resumeTask, ['_resumeRetryN', 'resumeConnection']); }
            };

            /** @param {any} conference @returns {void} */
            function declareAbilities(conference) {
              if (last.hasPromised === undefined) {
                last.hasPromised = false;
                Object.keys(CHECKS).forEach(function (name) { missing[name] = guarded(CHECKS[name])(conference) !== true; });
                last.hasPromised = !missing.rejoin && !missing.tracks && !missing.sharing;
              }

              var names = Object.keys(missing).filter(function (name) { return missing[name]; });
              conference.room.addOrReplaceInPresence('page', { attributes: { xmlns: NAMESPACE, missing: names.join(' ') } });
              if (last.hasPromised) conference.room.addOrReplaceInPresence('ends-share', { attributes: { xmlns: NAMESPACE } });
            }

            var TYPING_TIMEOUT = 3000;

            var typing = { at: 0, until: 0 };

            /** @param {KeyboardEvent} event @returns {void} */
            function muteByShortcut(event) {
              if (event.type !== 'keyup' || !last.move || joinedConference()) return;

              if (event.code === 'Space' || event.code === 'KeyM') page.APP.conference.muteAudio(true);
              if (event.code === 'KeyV') page.APP.conference.muteVideo(true);
            }

            /** @param {KeyboardEvent} event @returns {void} */
            function watchKey(event) {
              var target = /** @type {any} */ (event.target), isInterrupted = Date.now() < typing.until;
              if (isInterrupted) typing.until = Date.now() + TYPING_TIMEOUT;

              if (target.isContentEditable || /^(INPUT|TEXTAREA)$/.test(target.tagName)) {
                typing.at = Date.now();
              } else if (isInterrupted) {
                event.stopImmediatePropagation();
              } else {
                muteByShortcut(event);
              }
            }

            /** @returns {void} */
            function interruptTyping() {
              typing.until = typing.at + TYPING_TIMEOUT;
            }

            var PACKET_TIMEOUT = 500;
            var RESPONSE_TIMEOUT = 500;
            var TEST_INTERVAL = 3000;
            var REPORT_TIMEOUT = 15000;
            var REPORT_INTERVAL = 250;
            var MAX_REPORT_INTERVAL = 4000;
            var REQUEST_TIMEOUT = 1000;

            /**
             * @typedef {{ received: number, requests: number }} Counters
             * @typedef {{ start?: Counters, askedAt?: number, isLost?: boolean, isOver?: boolean, movedAt?: number }} Test
             */

            /** @type {{ conference?: any, peer?: any, test?: Test, packetAt: number, testedAt: number, reportedAt: number }} */
            var media = { packetAt: 0, testedAt: 0, reportedAt: 0 };

            /** @param {RTCPeerConnection} peer @returns {boolean} */
            function isReceiving(peer) {
              var since = page.performance.timeOrigin + page.performance.now() - PACKET_TIMEOUT;
              return peer.getReceivers().some(function (receiver) {
                return receiver.getSynchronizationSources().some(function (source) { return source.timestamp > since; });
              });
            }

            /** @param {RTCStatsReport} statistics @returns {Counters} */
            function readCounters(statistics) {
              var counters = { received: 0, requests: 0 };
              statistics.forEach(function (entry) {
                if (entry.type !== 'candidate-pair') return;

                counters.received += (entry.bytesReceived || 0) + (entry.responsesReceived || 0);
                counters.requests += (entry.requestsSent || 0) + (entry.consentRequestsSent || 0);
              });
              return counters;
            }

            /** @returns {boolean} */
            function greetBridge() {
              var channel = media.conference.rtc._channel;
              if (!channel || channel.mode !== 'datachannel' || !channel.isOpen()) return false;

              channel._send({ colibriClass: 'ClientHello' });
              return true;
            }

            /** @param {Test} test @param {Counters} counters @returns {void} */
            function continueTest(test, counters) {
              if (!test.start) {
                test.start = counters;
                if (guarded(greetBridge)()) test.askedAt = Date.now();
              } else if (counters.received > test.start.received) {
                test.isOver = true;
              } else if (test.askedAt) {
                test.isLost = Date.now() - test.askedAt >= RESPONSE_TIMEOUT;
              } else if (counters.requests > test.start.requests) {
                test.askedAt = Date.now();
              }
            }

            /** @param {Test} test @returns {void} */
            function testBridge(test) {
              if (media.peer.signalingState === 'closed') return void (test.isLost = true);

              media.peer.getStats().then(function (/** @type {RTCStatsReport} */ statistics) {
                continueTest(test, readCounters(statistics));
              }).catch(ignore);
            }

            /** @param {Test} test @param {any} conference @returns {void} */
            function report(test, conference) {
              var rules = currentRules(conference), link = conference.xmpp.connection;
              var interval = Math.min(REPORT_INTERVAL * conference.getParticipantCount(), MAX_REPORT_INTERVAL);
              if (!rules || !rules.seat || Date.now() - media.reportedAt < interval) return;

              media.reportedAt = Date.now();
              var url = withoutOwnParameters(link.service).replace(/^ws/, 'http') + '&roompin=media-lost&roompin-rules='
                + encodeURIComponent(rules.id) + '&roompin-seat=' + encodeURIComponent(rules.seat)
                + '&roompin-silence=' + (Date.now() - media.packetAt);

              page.fetch(url).then(function (/** @type {Response} */ response) { return response.text(); }).then(function (/** @type {string} */ text) {
                if (text.trim() === 'moved' && !test.movedAt) test.movedAt = Date.now();
              }).catch(ignore);
            }

            /** @param {Test} test @param {any} link @returns {void} */
            function hastenResumption(test, link) {
              if (!test.movedAt) return;

              var isAbandoned = link.connected && Date.now() - test.movedAt > REQUEST_TIMEOUT;
              if (isAbandoned && link._stropheConn.streamManagement.getResumeToken()) link.closeWebsocket();

              var task = link._resumeTask;
              if (!task._resumeTimeout || task.retryCount !== 1) return;

              test.isOver = true;
              task.cancelResume();
              task.resumeConnection();
            }

            /** @returns {void} */
            function watchMedia() {
              var conference = joinedConference();
              if (!conference || conference.isP2PActive()) return void (media.conference = undefined);

              var call = conference.jvbJingleSession, peer = call && call.peerconnection && call.peerconnection.peerconnection;
              if (peer && isReceiving(peer)) {
                return void Object.assign(media, { conference: conference, peer: peer, test: undefined, packetAt: Date.now() });
              }
              if (conference !== media.conference || Date.now() - media.packetAt > REPORT_TIMEOUT) return;

              if (!media.test && Date.now() - media.testedAt >= TEST_INTERVAL) {
                media.test = {};
                media.testedAt = Date.now();
              }
              var test = media.test;
              if (!test || test.isOver) return;

              testBridge(test);
              if (!test.isLost) return;

              report(test, conference);
              hastenResumption(test, conference.xmpp.connection);
            }

            var ACTIONS = ['kickParticipant', 'muteParticipant', 'end', 'lock', 'enableLobby', 'enableAVModeration',
              'avModerationReject', 'revokeOwner', 'stopRecording'];
            var CONFIRMATION_TIMEOUT = 2000;
            var WARNING_TTL = 10000;
            var OFFLINE_TIMEOUT = 150000;

            /** @typedef {{ at: number, conference: any, isHandled?: boolean, mute?: { id: string, kind: string } }} Action */

            /** @type {{ unconfirmed: Action[], interruptedAt: number, lostIn?: any, stop?: { at: number, sessions: string[] } }} */
            var actions = { unconfirmed: [], interruptedAt: 0 };

            /** @returns {void} */
            function noteStoppedRecording() {
              var sessions = feature('recording').sessionDatas.map(function (/** @type {any} */ session) { return session.id; });
              actions.stop = { at: Date.now(), sessions: sessions };
            }

            /** @param {any} conference @param {string} name @param {IArguments} values @returns {void} */
            function awaitConfirmation(conference, name, values) {
              /** @type {Action} */
              var action = { at: Date.now(), conference: conference };
              if (name === 'muteParticipant') action.mute = { id: values[0], kind: values[1] || 'audio' };
              actions.unconfirmed.push(action);
              if (name === 'stopRecording') noteStoppedRecording();

              if (!conference.xmpp.connection.connected) return;

              conference.xmpp.connection.ping.ping(conference.room.roomjid + '/focus', function () {
                action.isHandled = true;
              }, ignore, WARNING_TTL);
            }

            /** @param {any} participant @param {string} kind Either `audio`, `video` or `desktop`. @returns {boolean} */
            function isSending(participant, kind) {
              var sources = participant.getSources().get(kind === 'audio' ? 'audio' : 'video');

              return Array.from(sources ? sources.values() : []).some(function (/** @type {any} */ source) {
                return !source.muted && (source.videoType === 'desktop') === (kind === 'desktop');
              });
            }

            /** @param {Action} action @param {any} conference @returns {boolean} */
            function isConfirmed(action, conference) {
              if (!action.isHandled) return false;
              if (!action.mute) return true;
              if (action.conference !== conference) return false;

              var participant = conference.getParticipantById(action.mute.id);
              return !participant || !guarded(isSending)(participant, action.mute.kind);
            }

            /** @param {any} conference @param {() => void} onAction @returns {void} */
            function watchModerator(conference, onAction) {
              ACTIONS.forEach(function (name) {
                var act = conference[name];
                if (!act) return;

                conference[name] = function () {
                  try {
                    return act.apply(conference, arguments);
                  } finally {
                    guarded(awaitConfirmation)(conference, name, arguments);
                    guarded(onAction)();
                  }
                };
              });

              conference.room.eventEmitter.on('xmpp.audio_muted_by_focus', guarded(onAction));
            }

            /** @param {any} conference @returns {string[]} */
            function mayHaveStopped(conference) {
              var isInDoubt = actions.unconfirmed.some(function (action) { return !isConfirmed(action, conference); });
              if (isInDoubt || actions.lostIn === conference) return ['share', 'recording'];

              return actions.stop && Date.now() < actions.stop.at + OFFLINE_TIMEOUT ? actions.stop.sessions.slice() : [];
            }

            /** @returns {void} */
            function warnOfLostActions() {
              var conference = joinedConference(), isMoving = last.move !== undefined;
              if (isMoving || conference && !conference.xmpp.connection.connected) actions.interruptedAt = Date.now();

              actions.unconfirmed = actions.unconfirmed.filter(function (action) {
                if (!conference && !isMoving || isConfirmed(action, conference)) return false;

                var isRecent = Date.now() < Math.max(action.at, actions.interruptedAt) + WARNING_TTL;
                if (!isRecent) actions.lostIn = action.conference;
                return isRecent;
              });

              var isOverdue = actions.unconfirmed.some(function (action) { return Date.now() > action.at + CONFIRMATION_TIMEOUT; });
              showWhile('roompin-action', isOverdue, {
                title: 'Your last action may not have taken effect',
                description: 'It has not been confirmed. Check the result, and repeat the action if necessary.'
              });
            }

            var clock = { runningAt: 0, wokeAt: 0, isLeaving: false };

            /** @returns {void} */
            function watchClock() {
              if (clock.runningAt && Date.now() - clock.runningAt > WAIT_TIMEOUT) clock.wokeAt = Date.now();
              clock.runningAt = Date.now();
            }

            /** @returns {void} */
            function forgetGuests() {
              feature('lobby').knockingParticipants.forEach(function (/** @type {any} */ guest) {
                dispatch({ type: 'KNOCKING_PARTICIPANT_LEFT', id: guest.id });
              });
            }

            /** @param {any} conference @param {Move} move @returns {true} */
            function secureTracks(conference, move) {
              if (withheld.share) endShare();
              Object.assign(withheld, { devices: move, share: move, isLate: false, aloneAt: undefined, queue: undefined });

              if (!move.rules || missing.tracks || missing.sharing || missing.moderation || missing.encryption) return stopCapture();

              withholdTracks(conference);
              forgetApprovals();
              keepTracks();
              return true;
            }

            /** @param {any} conference @returns {void} */
            function leave(conference) {
              endOverlap();
              if (isOver()) return;
              closeRecorder();

              var rules = currentRules(conference), jid = conference.room.roomjid;
              var isVerified = !last.move, origin = last.move || { at: Date.now(), rules: rules && rules.id, wasWaiting: state.name === 'outside' };
              var room = feature('base/conference'), password = room.locked === 'LOCKED_LOCALLY' && room.password;

              var move = { jid: jid, at: origin.at, rules: origin.rules, wasWaiting: origin.wasWaiting, chat: feature('chat'), password: password };
              last.move = Object.assign(move, { hand: feature('base/participants').local.raisedHandTimestamp });
              quiet.wasLocked = conference.room.locked;
              enter('rejoining');

              watchClock();
              var isStale = clock.wokeAt && Date.now() - clock.wokeAt < SETTLE_DELAY, isEncrypted = guarded(usesEncryption)(conference);
              var mayRejoin = guarded(secureTracks)(conference, move) && !isStale && !isEncrypted;
              if (!mayRejoin) setTimeout(guarded(giveUp), 0);
              if (mayRejoin && isVerified && isEncrypted === false) guarded(startOverlap)(conference, move);

              clock.isLeaving = true;
              page.Promise.resolve().then(function () { clock.isLeaving = false; });

              interruptTyping();
              if (!move.wasWaiting) guarded(holdEvents)();
              [prepareStatement, rememberRecordings, forgetGuests].forEach(function (step) { guarded(step)(conference, move); });
              guarded(hideArrivalsAndDepartures)(RESTORE_TIMEOUT);
            }

            /** @returns {void} */
            function watchHangup() {
              var own = page.APP.conference, hangup = own.hangup;

              own.hangup = function () {
                if (clock.isLeaving) return void setTimeout(guarded(giveUp), 0, 'rejoin');

                if (!isOver()) enter(last.move ? 'left' : 'outside');
                last.move = undefined;
                if (withheld.devices || withheld.share) guarded(stopCapture)();
                return hangup.apply(own, arguments);
              };
            }

            /** @param {any} conference @param {Move} move @returns {void} */
            function arrive(conference, move) {
              enter('verifying');

              if (conference.getLocalTracks().length) {
                missing.tracks = true;
                stopCapture();
              }

              if (conference.room.roomjid === move.jid) guarded(restoreChat)(move.chat);
              guarded(hideArrivalsAndDepartures)(SETTLE_DELAY);
            }

            /** @param {Move} move @returns {void} */
            function resume(move) {
              var conference = joinedConference(), rules = currentRules(conference);
              move.returnedAt = Date.now();

              if (!conference && !move.wasWaiting) page.APP.API.notifyConferenceLeft(page.APP.conference.roomName);
              if (!conference) return void delete last.joining._updateStartMutedPolicy;

              if (move.rules && Date.now() - move.at < RESTORE_TIMEOUT) move.verified = conference;
              guarded(resumeRecordings)(conference, move);

              var hand = feature('base/participants').local.raisedHandTimestamp || move.hand;
              if (hand) [0, hand].forEach(function (it) { dispatch({ type: 'LOCAL_PARTICIPANT_RAISE_HAND', raisedHandTimestamp: it }); });

              if (move.password && rules && rules.id === move.rules) {
                dispatch({ type: 'SET_PASSWORD', conference: conference, method: conference.lock, password: move.password });
              }

              if (feature('follow-me').followMeEnabled) [false, true].forEach(function (it) { dispatch({ type: 'SET_FOLLOW_ME', enabled: it }); });
            }

            var NOTICE_DELAY = 3500;

            var lock = { from: 0, until: 0 };

            /** @type {{ until: number, setting?: boolean, wasLocked?: boolean }} */
            var quiet = { until: 0 };

            /** @param {string} uid @param {object} props @returns {void} */
            function show(uid, props) {
              dispatch({ type: 'SHOW_NOTIFICATION', uid: uid, props: Object.assign({ appearance: 'warning' }, props) });
            }

            /** @param {object} props @param {string} labelKey @param {Function} action @returns {object} */
            function withButton(props, labelKey, action) {
              var handler = guarded(function () {
                action();
                return true;
              });
              return Object.assign({ appearance: 'normal', customActionNameKey: [labelKey], customActionHandler: [handler] }, props);
            }

            /** @param {string} uid @param {boolean} isWanted @param {object} props @returns {void} */
            function showWhile(uid, isWanted, props) {
              if (!isWanted) return hide(uid);

              if (!feature('notifications').notifications.some(function (/** @type {any} */ it) { return it.uid === uid; })) show(uid, props);
            }

            /** @param {string} name @returns {void} */
            function hide(name) {
              feature('notifications').notifications.forEach(function (/** @type {any} */ it) {
                if (it.uid === name || it.props.titleKey === name) dispatch({ type: 'HIDE_NOTIFICATION', uid: it.uid });
              });
            }

            /** @param {number} duration @returns {void} */
            function hideArrivalsAndDepartures(duration) {
              if (!quiet.until) quiet.setting = page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS;

              quiet.until = Date.now() + duration;
              page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = true;
            }

            /** @returns {void} */
            function showArrivalsAndDepartures() {
              if (!quiet.until || Date.now() < quiet.until) return;

              quiet.until = 0;
              page.interfaceConfig.DISABLE_JOIN_LEAVE_NOTIFICATIONS = quiet.setting;
            }

            /** @param {number} seconds @returns {void} */
            function noteLock(seconds) {
              lock.from = Date.now() + NOTICE_DELAY;
              lock.until = seconds > 0 ? Date.now() + 1000 * seconds : 0;
            }

            /** @returns {void} */
            function explainLock() {
              if (joinedConference()) lock.until = 0;

              var isLocked = lock.until > 0 && lock.from < Date.now();
              showWhile('roompin-interrupted', isLocked, {
                title: 'The meeting in this room was interrupted',
                description: isLocked && 'It waits for its participants. If none returns, reload this page after '
                  + new Date(lock.until).toLocaleTimeString() + '.'
              });
            }

            var OVERLAP = 10000;
            var MAX_UNCERTAINTY = 1500;
            var PING_INTERVAL = 500;
            var MIN_REJOIN_TIME = 500;
            var CHECK_INTERVAL = 50;

            /**
             * @typedef {{ move: Move, peer: RTCPeerConnection, voices: { id: string, element: HTMLAudioElement }[], timer: number,
             *   knownUntil: number, pingedAt: number }} Overlap
             */

            /** @type {{ current?: Overlap }} */
            var overlap = {};

            /** @returns {void} */
            function endOverlap() {
              var current = overlap.current;
              if (!current) return;

              overlap.current = undefined;
              clearInterval(current.timer);
              page.RTCPeerConnection.prototype.close.call(current.peer);
              current.voices.forEach(function (voice) { voice.element.srcObject = null; });
            }

            /** @param {any} conference @param {Move} move @returns {boolean} */
            function isUnchanged(conference, move) {
              var rules = currentRules(conference);
              if (!rules || rules.id !== move.rules || usesEncryption(conference)) return false;

              return !hasObjection(conference, 'overlap') && !hasObjection(conference, 'share');
            }

            /** @param {Overlap} current @param {any} conference @returns {void} */
            function askForNews(current, conference) {
              var sentAt = Date.now();
              if (sentAt - current.pingedAt < PING_INTERVAL) return;

              current.pingedAt = sentAt;
              conference.xmpp.connection.ping.ping(conference.xmpp.connection.pingDomain, function () { current.knownUntil = sentAt; }, ignore, MAX_UNCERTAINTY);
            }

            /** @param {Overlap} current @returns {boolean} */
            function mayContinue(current) {
              var conference = joinedConference(), isLate = Date.now() > Math.min(current.move.at + OVERLAP, current.knownUntil + MAX_UNCERTAINTY);
              if (isLate || isPrompting() || Object.keys(MEDIA).some(isModerated)) return false;
              if (state.name === 'rejoining' || state.name === 'verifying' && !currentRules(conference)) return true;

              var isInRoom = state.name === 'meeting' || state.name === 'verifying';
              if (!isInRoom || !isUnchanged(conference, current.move)) return false;

              askForNews(current, conference);
              return true;
            }

            /** @param {any} conference @returns {string[]} */
            function heardOnNewCall(conference) {
              var session = conference && conference.getActiveMediaSession();
              var receivers = session ? session.peerconnection.peerconnection.getReceivers() : [];

              return feature('base/tracks').filter(function (/** @type {any} */ entry) {
                return !entry.local && entry.mediaType === 'audio' && receivers.some(function (/** @type {RTCRtpReceiver} */ receiver) {
                  return receiver.track === entry.jitsiTrack.getTrack() && receiver.getSynchronizationSources().length > 0;
                });
              }).map(function (/** @type {any} */ entry) { return formerId(conference.getParticipantById(entry.participantId)); });
            }

            /** @param {Overlap} current @returns {boolean} */
            function continueOverlap(current) {
              if (!mayContinue(current)) return false;

              var entry = ownTracks('audio')[0], isOpen = entry && !entry.muted && !feature('base/media').audio.muted && !sharedSound();
              var microphone = isOpen && entry.jitsiTrack.getTrack();
              current.peer.getSenders().forEach(function (sender) {
                if (sender.track && sender.track !== microphone) sender.replaceTrack(null).catch(guarded(endOverlap));
              });

              var heard = state.name === 'rejoining' ? [] : heardOnNewCall(joinedConference());
              current.voices.forEach(function (voice) { if (heard.indexOf(voice.id) >= 0) voice.element.muted = true; });
              return true;
            }

            /** @returns {void} */
            function watchOverlap() {
              if (overlap.current && !guarded(continueOverlap)(overlap.current)) endOverlap();
            }

            /** @param {any} original @returns {HTMLAudioElement} */
            function takeOver(original) {
              var element = new page.Audio();
              Object.assign(element, { srcObject: new page.MediaStream(original.srcObject.getAudioTracks()), volume: original.volume, muted: original.muted });

              var isRouted = original.sinkId ? element.setSinkId(original.sinkId) : page.Promise.resolve();
              isRouted.then(function () { return element.play(); }).catch(ignore);
              original.muted = true;
              return element;
            }

            /** @param {any} conference @param {Move} move @returns {void} */
            function startOverlap(conference, move) {
              var session = conference.getActiveMediaSession(), peer = session && session.peerconnection.peerconnection;
              var isKnown = move.rules && !move.wasWaiting && !missing.actions && !missing.tracks && !missing.sharing && !missing.moderation && !missing.encryption
                && !feature('base/config').iAmRecorder;
              if (!isKnown || !peer || peer.connectionState !== 'connected' || mayHaveStopped(conference).indexOf('share') >= 0) return;

              /** @type {Overlap} */
              var current = {
                move: move, peer: peer, voices: [], timer: setInterval(watchOverlap, CHECK_INTERVAL), knownUntil: move.at + MIN_REJOIN_TIME, pingedAt: 0
              };
              overlap.current = current;

              peer.close = ignore;

              feature('base/tracks').forEach(function (/** @type {any} */ entry) {
                var original = !entry.local && entry.mediaType === 'audio' && entry.jitsiTrack.containers[0];
                if (original) current.voices.push({ id: entry.participantId, element: takeOver(original) });
              });
              watchOverlap();
            }

            var RETRY_DELAYS = [7000, 14000, 21000, 21000, 21000];
            var FIRST_DELAY = 2000;

            /**
             * @typedef {{ options: any, conference: any, id: string }} Request
             * @typedef {{ request: Request, move: Move, conference: any, due: number, attempts: number }} Restart
             */

            /** @type {Record<string, number>} */
            var lastRunning = {};
            /** @type {Record<string, Request>} */
            var requests = {};
            /** @type {Record<string, Restart>} */
            var restarts = {};

            /** @returns {void} */
            function closeRecorder() {
              if (feature('base/config').iAmRecorder) window.location.replace('about:blank');
            }

            /** @param {{ mode: string }} session @returns {string} */
            function kindOf(session) {
              return session.mode === 'stream' ? 'liveStreaming' : 'recording';
            }

            /** @param {any} conference @returns {void} */
            function watchRequests(conference) {
              var start = conference.startRecording;

              conference.startRecording = function (/** @type {any} */ options) {
                var result = start.apply(conference, arguments);
                result.then(guarded(function (/** @type {any} */ session) {
                  requests[kindOf(options)] = { options: options, conference: conference, id: session.getID() };
                }), ignore);
                return result;
              };
            }

            /** @param {any} conference @param {Move} move @returns {void} */
            function rememberRecordings(conference, move) {
              move.wasRecordingLocally = feature('recording').localRecordingRunning;

              Object.keys(restarts).forEach(function (kind) {
                lastRunning[kind] = move.at;
                endRestart(kind);
              });

              move.recordings = Object.keys(requests).filter(function (kind) {
                var session = requests[kind].conference === conference && conference.recordingManager.getSession(requests[kind].id);
                return session && /^(on|pending)$/.test(session._statusFromJicofo);
              });
              move.recordings.forEach(function (kind) { lastRunning[kind] = move.at; });
            }

            /** @param {any} conference @param {any} options @returns {Promise<void>} */
            function requestRecorder(conference, options) {
              return conference.startRecording(options).then(guarded(function () {
                var handler = conference.getMetadataHandler();
                var metadata = Object.assign({}, handler.getMetadata().recording, { isRecordingRequested: true });
                if (options.mode === 'file') handler.setMetadata('recording', metadata);
              }));
            }

            /** @param {string} kind @returns {object} */
            function stopNotice(kind) {
              return { titleKey: kind + '.off', descriptionKey: 'dialog.sessionRestarted' };
            }

            /** @param {any} conference @param {string} kind @returns {void} */
            function offerRestart(conference, kind) {
              var service = feature('base/config').recordingService;
              var needsNoKey = kind === 'recording' && service && service.enabled;
              var options = requests[kind] ? requests[kind].options : needsNoKey && { mode: 'file' };
              if (!options) return show('roompin-' + kind, stopNotice(kind));

              var label = kind === 'recording' ? 'dialog.startRecording' : 'dialog.startLiveStreaming';
              show('roompin-' + kind, withButton(stopNotice(kind), label, function () {
                requestRecorder(conference, options).catch(function () { offerRestart(conference, kind); });
              }));
            }

            /** @param {string} kind @returns {void} */
            function endRestart(kind) {
              delete restarts[kind];
              hide('roompin-restart-' + kind);
            }

            /** @param {string} kind @param {Restart} restart @returns {void} */
            function giveUpRestart(kind, restart) {
              if (restarts[kind] !== restart) return;

              endRestart(kind);
              offerRestart(restart.conference, kind);
            }

            /** @param {Restart} restart @returns {boolean} */
            function isStopped(restart) {
              return hasObjection(restart.conference, 'recording') || hasObjection(restart.conference, restart.request.id);
            }

            /** @param {string} kind @param {Restart} restart @returns {true} */
            function attemptRestart(kind, restart) {
              var delay = RETRY_DELAYS[restart.attempts++];
              restart.due = Infinity;

              hide('roompin-restart-' + kind);
              requestRecorder(restart.conference, restart.request.options).then(function () {
                if (restarts[kind] === restart) endRestart(kind);
                if (isStopped(restart)) restart.conference.stopRecording(requests[kind].id);
              }, function () {
                if (delay) restart.due = Date.now() + delay;
                else giveUpRestart(kind, restart);
              });
              return true;
            }

            /** @param {string} kind @returns {void} */
            function advanceRestart(kind) {
              var restart = restarts[kind], conference = restart.conference;
              if (conference !== joinedConference()) return endRestart(kind);
              if (restart.due === Infinity) return;
              if (guarded(isStopped)(restart) !== false) return giveUpRestart(kind, restart);

              ['.busyTitle', '.unavailableTitle', '.failedToStart'].forEach(function (key) { hide(kind + key); });

              var notice = withButton({ titleKey: kind + '.pending', descriptionKey: 'dialog.sessionRestarted' }, 'dialog.Cancel',
                function () { endRestart(kind); });
              showWhile('roompin-restart-' + kind, true, notice);
              if (Date.now() < restart.due) return;

              var isSafe = restart.move.verified === conference && guarded(hasConsent)(conference, restart.move, 'recording');
              var hasFailed = isSafe ? !guarded(attemptRestart)(kind, restart) : Date.now() > restart.due + SETTLE_DELAY;
              if (hasFailed) giveUpRestart(kind, restart);
            }

            /** @param {string} kind @returns {void} */
            function noteRunning(kind) {
              lastRunning[kind] = Date.now();
              hide('roompin-' + kind);
            }

            /** @returns {void} */
            function watchRecordings() {
              feature('recording').sessionDatas.forEach(function (/** @type {any} */ session) {
                if (session.status === 'on') noteRunning(kindOf(session));

                if (/^(on|pending)$/.test(session.status) && restarts[kindOf(session)]) endRestart(kindOf(session));
              });
              if (feature('transcribing').isTranscribing) noteRunning('transcribing');

              Object.keys(restarts).forEach(advanceRestart);
            }

            /** @param {any} conference @param {Move} move @returns {void} */
            function resumeRecordings(conference, move) {
              if (move.wasRecordingLocally) show('roompin-local-recording', stopNotice('recording'));

              Object.keys(lastRunning).forEach(function (kind) {
                var hasStopped = lastRunning[kind] > move.at - SETTLE_DELAY;
                delete lastRunning[kind];

                if (move.recordings && move.recordings.indexOf(kind) >= 0) {
                  restarts[kind] = { request: requests[kind], move: move, conference: conference, due: Date.now() + FIRST_DELAY, attempts: 0 };
                } else if (hasStopped && conference.isModerator()) {
                  offerRestart(conference, kind);
                }
              });
            }

            var MARK = /( roompin-e2ee| roompin-rejoin| roompin-breakout| roompin-muted)?$/;

            var reload = { isInBreakoutRoom: false, wasEncrypted: false };

            /** @param {string} reason @returns {void} */
            function markWindow(reason) {
              var isMarked = window.name !== window.name.replace(MARK, '');
              if (!isMarked || reason !== 'muted') window.name = window.name.replace(MARK, ' roompin-' + reason);
            }

            /** @param {any} conference @returns {void} */
            function rememberRoom(conference) {
              if (missing.errors) return markWindow('muted');

              reload.isInBreakoutRoom = conference.getBreakoutRooms().isBreakoutRoom();
            }

            /** @returns {void} */
            function prepareReload() {
              if (reload.isInBreakoutRoom) markWindow('muted');
              if (last.conference.isE2EEEnabled()) markWindow('e2ee');
            }

            /** @returns {void} */
            function muteAfterReload() {
              var name = window.name;
              window.name = name.replace(MARK, '');
              if (window.name === name) return;

              reload.wasEncrypted = /e2ee$/.test(name);
              missing.rejoin = /rejoin$/.test(name);
              window.history.replaceState(window.history.state, '', window.location.href.replace(/^[^#]*$/, '$&#')
                + '&config.startWithAudioMuted=true&config.startWithVideoMuted=true');
            }

            /** @returns {void} */
            function warnOfLostEncryption() {
              if (feature('e2ee').enabled) hide('roompin-e2ee');
              if (!reload.wasEncrypted || !joinedConference()) return;

              reload.wasEncrypted = false;
              show('roompin-e2ee', { title: 'End-to-end encryption is off until a moderator turns it on again' });
            }

            var SESSION_TIMEOUT = 60000;
            var RETRY_TIMEOUT = 45000;
            var OPEN_TIMEOUTS = [4000, 4000, 8000, 16000];

            /** @typedef {{ id: string, earlier: string[], room: string, seat: string, isWaiting: boolean }} Rules */

            /** @type {{ rules?: Rules, heardAt: number, wasEncrypted: boolean }} */
            var session = { heardAt: 0, wasEncrypted: false };

            /** @param {Element} element @returns {void} */
            function readRules(element) {
              var read = function (/** @type {string} */ name) { return element.getAttribute(name) || ''; };

              session.rules = {
                id: read('id'), earlier: read('earlier').split(' '), room: read('room'), seat: read('seat'), isWaiting: element.hasAttribute('waiting')
              };
            }

            /** @param {any} conference @returns {Rules | undefined} */
            function currentRules(conference) {
              var rules = session.rules;
              return rules && conference && conference.room && conference.room.roomjid === rules.room ? rules : undefined;
            }

            /** @returns {void} */
            function watchSession() {
              var conference = joinedConference(), link = last.connection && last.connection.xmpp.connection;

              if (link && link.connected) session.heardAt = Date.now() - link.getTimeSinceLastSuccess();
              if (conference && usesEncryption(conference)) session.wasEncrypted = true;
            }

            /** @param {any} conference @returns {boolean} */
            function usesEncryption(conference) {
              return conference.isE2EEEnabled() || conference.getParticipants().some(function (/** @type {any} */ participant) {
                var known = feature('base/participants').remote.get(participant.getId());
                return String(participant.getProperty('e2ee.enabled')) === 'true' || known && known.e2eeEnabled;
              });
            }

            /** @returns {string} */
            function rejoinParameters() {
              var conference = joinedConference(), rules = currentRules(conference);
              if (!rules || rules.isWaiting || !last.hasPromised || missing.encryption || feature('base/config').iAmRecorder) return '';

              var isRecent = Date.now() - session.heardAt < SESSION_TIMEOUT;
              if (!isRecent || session.wasEncrypted || usesEncryption(conference)) return '';

              return '&roompin-rules=' + encodeURIComponent(rules.id) + '&roompin-room=' + encodeURIComponent(rules.room);
            }

            /** @param {string} url @returns {string} */
            function withoutOwnParameters(url) {
              return url.replace(/&roompin-(rules|room)=[^&]*/g, '');
            }

            /** @param {any} link @returns {void} */
            function keepRetrying(link) {
              if (Date.now() - session.heardAt < RETRY_TIMEOUT) link._resumeTask._resumeRetryN = 0;
            }

            /** @type {{ socket?: WebSocket, since: number, replaced: number }} */
            var attempt = { since: 0, replaced: 0 };

            /** @returns {void} */
            function replaceStalledSocket() {
              var link = feature('base/connection'), connection = link.connecting || link.connection;
              var transport = last.conference && connection && connection.xmpp.connection._stropheConn._proto;
              var socket = transport && transport.socket;
              if (!socket) return;

              if (socket.readyState === socket.OPEN) attempt.replaced = 0;
              if (socket !== attempt.socket) Object.assign(attempt, { socket: socket, since: Date.now() });

              var isStalled = socket.readyState === socket.CONNECTING && Date.now() - attempt.since >= OPEN_TIMEOUTS[attempt.replaced];
              if (!isStalled) return;

              attempt.replaced++;
              transport._connect();
            }

            /** @param {any} connection @returns {void} */
            function startSession(connection) {
              session.rules = undefined;
              session.wasEncrypted = false;

              var strophe = connection.xmpp.connection._stropheConn, streams = strophe.streamManagement, resume = streams.resume;
              streams.resume = function () {
                strophe.service = withoutOwnParameters(strophe.service) + (guarded(rejoinParameters)() || '');
                guarded(keepRetrying)(connection.xmpp.connection);
                return resume.apply(streams, arguments);
              };
            }

            var ended = { screen: false, sound: false };

            /** @returns {any} */
            function sharedScreen() {
              return !feature('base/media').screenshare.muted && ownTracks('screenshare').find(function (entry) { return !entry.muted; });
            }

            /** @returns {void} */
            function endShare() {
              var sound = sharedSound();
              ended.screen = ended.screen || Boolean(sharedScreen());
              ended.sound = ended.sound || Boolean(sound);

              if (sound) {
                stopTrack(sound);
                ownTracks('audio').forEach(function (entry) { entry.jitsiTrack.setEffect(undefined).catch(ignore); });
                dispatch({ type: 'SET_SCREENSHARE_TRACKS', desktopAudioTrack: null });
                dispatch({ type: 'SET_SCREEN_AUDIO_SHARE_STATE', isSharingAudio: false });
              }
              ownTracks('screenshare').forEach(turnOff);
              withheld.share = undefined;
            }

            /** @returns {void} */
            function renewPreview() {
              var preview = feature('base/participants').localScreenShare;
              dispatch({ type: 'PARTICIPANT_LEFT', participant: { id: preview.id, fakeParticipant: preview.fakeParticipant } });
              dispatch({ type: 'TRACK_UPDATED', track: { jitsiTrack: sharedScreen().jitsiTrack } });
            }

            /** @param {Move} move @returns {void} */
            function releaseShare(move) {
              var conference = joinedConference(), screen = sharedScreen();
              var deadline = move.returnedAt ? move.returnedAt + SETTLE_DELAY : move.at + RESTORE_TIMEOUT;
              if (!screen && !feature('screen-share').isSharingAudio || Date.now() > deadline) return endShare();

              if (!conference || conference !== move.verified) return;
              if (hasObjection(conference, 'share')) return endShare();
              if (awaitsBridge(conference) || !isAllowed(conference, 'screenshare') || !guarded(hasConsent)(conference, move, 'share')) return;

              if (!screen) ownTracks('screenshare').forEach(turnOff);
              withheld.share = undefined;
              releaseDevices();
              if (screen) sendTrack(conference, screen).then(guarded(renewPreview));
            }

            /** @returns {void} */
            function offerShare() {
              var notice = { titleKey: 'dialog.screenSharingFailedTitle', descriptionKey: 'dialog.sessionRestarted' };
              var command = function () { return feature('keyboard-shortcuts').shortcuts.get('D'); };

              show('roompin-share', command() ? withButton(notice, 'dialog.shareYourScreen', function () {
                if (!sharedScreen()) command().handler();
              }) : notice);
            }

            /** @returns {void} */
            function watchShare() {
              if (withheld.share) releaseShare(withheld.share);
              if (last.move || !joinedConference()) return;

              if (ended.screen) guarded(offerShare)();
              else if (ended.sound) show('roompin-share', { title: 'The meeting was interrupted, and your audio is no longer shared' });
              else if (sharedScreen()) hide('roompin-share');
              ended.screen = ended.sound = false;
            }

            /** @typedef {'outside' | 'meeting' | 'interrupted' | 'rejoining' | 'verifying' | 'ended' | 'left'} State */

            var WAIT_TIMEOUT = 100000;
            /** @type {Record<string, number>} */
            var TIMEOUTS = { interrupted: WAIT_TIMEOUT, rejoining: WAIT_TIMEOUT, verifying: 15000 };

            var FATAL_ERRORS = ['connection.droppedError', 'connection.otherError', 'connection.serverError', 'conference.focusDisconnected',
              'conference.focusLeft', 'conference.videobridgeNotAvailable', 'conference.iceFailed', 'conference.offerAnswerFailed'];

            /** @type {{ name: State, since: number }} */
            var state = { name: 'outside', since: 0 };

            /** @param {State} name @returns {void} */
            function enter(name) {
              if (name !== state.name) console.debug('Roompin: ' + state.name + ' -> ' + name);
              Object.assign(state, { name: name, since: Date.now() });
            }

            /** @returns {boolean} */
            function isOver() {
              return state.name === 'ended' || state.name === 'left';
            }

            /** @param {(error: any) => boolean} matches @returns {boolean} */
            function hasError(matches) {
              return [feature('base/connection').error, feature('base/conference').error].filter(Boolean).some(matches);
            }

            /** @returns {boolean} */
            function hasFatalError() {
              return hasError(function (error) { return FATAL_ERRORS.indexOf(error.name) >= 0; });
            }

            /** @returns {true} */
            function stopCapture() {
              ownDevices().forEach(turnOff);
              endShare();
              return true;
            }

            /** @returns {boolean} */
            function showScreen() {
              var link = feature('base/connection'), connection = link.connection || link.connecting || last.connection;
              dispatch({ type: 'CONNECTION_FAILED', connection: connection, error: { name: FATAL_ERRORS[0] } });
              guarded(function () { connection.disconnect(); })();
              return hasFatalError();
            }

            /** @returns {void} */
            function end() {
              last.move = undefined;
              enter('ended');
              closeRecorder();
              guarded(prepareReload)();
            }

            /** @param {string} [reason] The reason for the next page to start muted. @returns {void} */
            function giveUp(reason) {
              if (state.name === 'left') return;

              markWindow(reason || 'muted');
              end();

              var hasStopped = guarded(stopCapture)();
              if (!guarded(showScreen)() || !hasStopped) window.location.reload();
            }

            /** @returns {void} */
            function stayEnded() {
              if (!hasFatalError()) return giveUp();

              ownDevices().forEach(function (entry) { if (!entry.jitsiTrack.disposed) stopTrack(entry.jitsiTrack); });
              endShare();
            }

            /** @returns {void} */
            function handleExpiredToken() {
              if (!feature('base/config').tokenAuthUrl && state.name !== 'outside' && !isOver()) giveUp();
            }

            /** @returns {boolean} */
            function isPrompting() {
              return Boolean(feature('base/conference').membersOnly) || hasError(function (error) { return error.recoverable; });
            }

            /** @param {Move} move @returns {State} */
            function afterRejoining(move) {
              var room = feature('base/conference');
              if (room.passwordRequired || room.membersOnly && (move.wasWaiting || !room.lobbyWaitingForHost)) return 'outside';

              var hasFailed = hasError(function (error) { return !error.recoverable && error.name !== 'conference.destroyed'; });
              return hasFailed ? 'ended' : 'rejoining';
            }

            /** @param {Move} move @returns {State} */
            function afterVerifying(move) {
              var rules = currentRules(joinedConference());
              if (!move.rules) return 'meeting';
              if (!rules || rules.isWaiting) return 'verifying';

              return rules.id === move.rules || rules.earlier.indexOf(move.rules) >= 0 ? 'meeting' : 'ended';
            }

            /** @returns {State} */
            function nextState() {
              if (hasFatalError() || Date.now() - state.since > TIMEOUTS[state.name]) return 'ended';
              if (last.move) return state.name === 'rejoining' ? afterRejoining(last.move) : afterVerifying(last.move);

              var conference = joinedConference(), error = feature('base/connection').error;
              if (error && !error.recoverable) return 'ended';

              return conference && !conference.xmpp.connection.connected ? 'interrupted' : 'meeting';
            }

            /** @returns {void} */
            function advance() {
              if (state.name === 'ended') return stayEnded();
              if (state.name === 'outside' || state.name === 'left') return;

              if (state.name === 'interrupted' ? !window.navigator.onLine : state.name === 'rejoining' && isPrompting()) enter(state.name);

              var move = last.move, next = nextState();
              if (next === 'ended') return hasFatalError() && !move ? end() : giveUp();
              if (next === state.name) return;

              if (next === 'outside' && move && !move.wasWaiting) stopCapture();
              enter(next);
              last.move = undefined;
              if (move) guarded(resume)(move);
            }

            /** @returns {void} */
            function explainWait() {
              var isLasting = state.name === 'interrupted' && Date.now() - state.since > NOTICE_DELAY;
              var isMoving = state.name === 'verifying' || state.name === 'rejoining' && !isPrompting();
              var text = /^(en|$)/.test(window.document.documentElement.lang) ? { title: 'Reconnecting\u2026' } : { titleKey: 'connection.CONNECTING' };
              showWhile('roompin-reconnecting', (isLasting || isMoving) && !feature('base/config').iAmRecorder, text);
            }

            /** @type {Record<string, string>} */
            var MEDIA = { audio: 'audio', video: 'video', screenshare: 'desktop' };

            /** @type {{ devices?: Move, share?: Move, isLate?: boolean, hasLostDevice?: boolean, aloneAt?: number, queue?: any }} */
            var withheld = {};

            /** @param {string} [type] @returns {any[]} */
            function ownTracks(type) {
              return feature('base/tracks').filter(function (/** @type {any} */ entry) {
                return entry.local && entry.jitsiTrack && (!type || entry.mediaType === type);
              });
            }

            /** @returns {any[]} */
            function ownDevices() {
              return ownTracks('audio').concat(ownTracks('video'));
            }

            /** @returns {any} */
            function sharedSound() {
              return feature('screen-share').desktopAudioTrack;
            }

            /** @param {any} track @returns {void} */
            function stopTrack(track) {
              track.stopStream();
              track.dispose().catch(ignore);
            }

            /** @param {any} entry @returns {void} */
            function turnOff(entry) {
              var type = entry.mediaType, wasOn = !entry.muted;
              stopTrack(entry.jitsiTrack);
              dispatch({ type: 'TRACK_REMOVED', track: { jitsiTrack: entry.jitsiTrack } });

              if (type === 'audio') page.APP.conference.muteAudio(true);
              if (type === 'video') page.APP.conference.muteVideo(true);
              if (wasOn && type === 'screenshare') page.APP.API.notifyScreenSharingStatusChanged(false, {});
              else if (wasOn) withheld.hasLostDevice = true;
            }

            /** @returns {void} */
            function keepTracks() {
              ownTracks().forEach(function (entry) {
                var restore = function () { delete entry.jitsiTrack.dispose; };
                entry.jitsiTrack.dispose = function () { return new page.Promise(restore); };
                setTimeout(restore, 0);
              });
            }

            /** @param {any} track @returns {boolean} */
            function isWithheld(track) {
              return Boolean(withheld.devices || withheld.share && track && track.videoType === 'desktop');
            }

            /** @param {any} conference @returns {void} */
            function withholdTracks(conference) {
              ['addTrack', 'replaceTrack'].forEach(function (name) {
                var method = conference[name];
                conference[name] = function (/** @type {any} */ first) {
                  var tracks = Array.from(arguments);
                  var call = function () { return tracks.some(isWithheld) ? page.Promise.resolve() : method.apply(conference, tracks); };

                  var adding = name === 'replaceTrack' && first && !isWithheld(first) && first.roompinSent;
                  return adding ? adding.then(call) : call();
                };
              });

              Object.keys(MEDIA).forEach(function (type) {
                conference.room.eventEmitter.on('xmpp.' + MEDIA[type] + '_muted_by_focus', guarded(function () {
                  ownTracks(type).filter(function (entry) { return isWithheld(entry.jitsiTrack); }).forEach(turnOff);
                }));
              });

              if (last.move && !last.move.wasWaiting) conference._updateStartMutedPolicy = ignore;
            }

            /** @param {any} conference @param {any} track @returns {Promise<any> | undefined} */
            function addTrack(conference, track) {
              if (!conference.room || track.disposed || conference.getLocalTracks().indexOf(track) >= 0) return;

              var earlier = conference.getMediaSessions(), isSecondVideo = track.videoType && conference.getLocalTracks('video').length;
              return conference.addTrack(track).then(function () {
                var missed = conference.getMediaSessions().filter(function (/** @type {any} */ session) { return earlier.indexOf(session) < 0; });
                return page.Promise.all(missed.map(function (/** @type {any} */ session) {
                  return isSecondVideo ? session.addTracks([track]) : session.replaceTrack(null, track);
                }));
              });
            }

            /** @param {any} conference @param {any} entry @returns {Promise<void>} */
            function sendTrack(conference, entry) {
              var track = entry.jitsiTrack, turn = page.Promise.resolve(track.videoType && withheld.queue);
              var sent = turn.then(function () { return addTrack(conference, track); }).catch(guarded(function () {
                if (conference.room) turnOff(entry);
              }));

              track.roompinSent = sent;
              if (track.videoType) withheld.queue = sent;
              return sent;
            }

            /** @returns {void} */
            function forgetApprovals() {
              Object.values(MEDIA).forEach(function (medium) {
                if (feature('av-moderation')[medium + 'UnmuteApproved']) dispatch({ type: 'LOCAL_PARTICIPANT_REJECTED', mediaType: medium });
              });
            }

            /** @param {string} type @returns {boolean} */
            function isModerated(type) {
              return feature('av-moderation')[MEDIA[type] + 'ModerationEnabled'];
            }

            /** @param {any} conference @param {string} type @returns {boolean} */
            function isAllowed(conference, type) {
              return !isModerated(type) || conference.isModerator() || feature('av-moderation')[MEDIA[type] + 'UnmuteApproved'] === true;
            }

            /** @returns {boolean} */
            function isSafari() {
              return page.JitsiMeetJS.util.browser.isWebKitBased();
            }

            /** @param {any} conference @param {any} entry @returns {boolean} */
            function maySend(conference, entry) {
              if (entry.muted) return entry.mediaType === 'video' || entry.mediaType === 'audio' && guarded(isSafari)();

              return !feature('base/media')[entry.mediaType].muted && isAllowed(conference, entry.mediaType);
            }

            /** @param {any} conference @returns {boolean} */
            function awaitsBridge(conference) {
              if (!withheld.aloneAt || !conference.getParticipants().length) withheld.aloneAt = Date.now();
              if (conference.jvbJingleSession || Date.now() > withheld.aloneAt + SETTLE_DELAY) return false;

              return Boolean(conference.p2pJingleSession) || !conference.isModerator() && Object.keys(MEDIA).some(isModerated);
            }

            /** @returns {void} */
            function releaseDevices() {
              var move = withheld.devices, conference = joinedConference() || feature('base/conference').membersOnly;
              if (!move) return;

              if (!withheld.isLate && (move.returnedAt || Date.now()) - move.at > RESTORE_TIMEOUT) {
                ownDevices().forEach(turnOff);
                withheld.isLate = true;
              }

              var awaitsShare = withheld.share && sharedSound();
              if (last.move || !conference || awaitsShare || awaitsBridge(conference)) return;

              var hasMicrophone = ownTracks('audio').some(function (entry) { return maySend(conference, entry); });
              if (sharedSound() && !hasMicrophone) sendTrack(conference, { jitsiTrack: sharedSound() });

              ownDevices().concat(withheld.share ? [] : ownTracks('screenshare')).forEach(function (entry) {
                if (maySend(conference, entry)) sendTrack(conference, entry);
                else turnOff(entry);
              });
              withheld.devices = undefined;

              hide('asked-to-unmute');
            }

            /** @returns {void} */
            function reportLostDevice() {
              if (withheld.hasLostDevice) showWhile('roompin', true, { title: 'The meeting was interrupted, and your microphone or camera was turned off' });
              if (!withheld.devices) withheld.hasLostDevice = false;
            }

            /** @returns {void} */
            function proceed() {
              advance();
              if (isOver()) return;

              guarded(releaseDevices)();
              reportLostDevice();
              watchShare();
            }

            /** @param {any} conference @returns {void} */
            function watchJoin(conference) {
              if (!last.joining) guarded(watchHangup)();
              last.joining = conference;

              guarded(declareAbilities)(conference);
              guarded(sendStatement)(conference);

              var jid = conference.room.roomjid;
              conference.room.eventEmitter.prependListener(DESTROYED_EVENT, guarded(function (/** @type {string} */ reason) {
                if (reason === jid) leave(conference);
              }));
            }

            /** @param {any} conference @returns {void} */
            function watchConference(conference) {
              last.conference = conference;
              if (state.name === 'outside') enter('meeting');
              if (last.move) arrive(conference, last.move);

              guarded(watchModerator)(conference, function () { objectTo('overlap'); });
              guarded(rememberRoom)(conference);
              guarded(watchRequests)(conference);
            }

            /** @param {Element} message @returns {void} */
            function readMessage(message) {
              if (/[@/]/.test(message.getAttribute('from') || '@') || message.getAttribute('type') === 'error') return;

              var rules = message.querySelector('rules'), interruption = message.querySelector('interrupted'), ending = message.querySelector('ended');
              if (interruption) noteLock(Number(interruption.getAttribute('seconds')));
              if (rules) readRules(rules);

              var hasEnded = ending && last.move && String(ending.getAttribute('ids')).split(' ').indexOf(String(last.move.rules)) >= 0;
              if (hasEnded) last.joining.room.eventEmitter.emit(DESTROYED_EVENT, 'The meeting has been terminated');
              setTimeout(guarded(proceed), 0);
            }

            /** @param {any} connection @returns {void} */
            function watchConnection(connection) {
              if (isOver()) setTimeout(function () { connection.disconnect(); }, 0);

              var create = connection.initJitsiConference;
              connection.initJitsiConference = function () {
                var conference = create.apply(connection, arguments);
                if (withheld.devices || withheld.share) guarded(withholdTracks)(conference);
                return conference;
              };

              noteLock(0);
              guarded(startSession)(connection);
              connection.addEventListener('connection.token_expired', function () { setTimeout(guarded(handleExpiredToken), 0); });
              connection.xmpp.connection.addHandler(function (/** @type {Element} */ message) {
                guarded(readMessage)(message);
                return true;
              }, NAMESPACE, 'message');
            }

            /** @returns {void} */
            function update() {
              var conference = joinedConference(), joining = feature('base/conference').joining, link = feature('base/connection');

              if (quiet.until && quiet.wasLocked) guarded(hide)('notify.passwordSetRemotely');

              if (link.error && !isOver()) setTimeout(guarded(proceed), 0);
              if (link.connection && link.connection !== last.connection) {
                last.connection = link.connection;
                guarded(watchConnection)(link.connection);
              }
              if (joining && joining.room && joining !== last.joining) watchJoin(joining);
              if (conference && conference.room && conference !== last.conference) watchConference(conference);
              watchOverlap();
            }

            guarded(muteAfterReload)();

            window.addEventListener('keydown', guarded(watchKey), true);
            window.addEventListener('keyup', guarded(watchKey), true);
            window.addEventListener('message', guarded(watchCommand));

            setTimeout(function start() {
              if (!page.APP || !page.APP.store) return void setTimeout(start, 100);

              guarded(watchEvents)();
              page.APP.store.subscribe(guarded(update));
              guarded(update)();

              var steps = [watchClock, proceed, explainWait, explainLock, warnOfLostActions, watchMedia, watchSession, watchRecordings,
                replaceStalledSocket, showArrivalsAndDepartures, releaseEvents, warnOfLostEncryption];
              steps.forEach(function (step) { setInterval(guarded(step), 250); });
            });

            })();
        - name: XMPP_BOSH_URL_BASE
          value: http://jitsi-sample-0-prosody.default.svc.cluster.local:5280
        envFrom:
        - configMapRef:
            name: jitsi-sample-0-env
        image: ghcr.io/jitsi/web:stable-11509-1
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            exec:
              command:
              - /bin/sh
              - -c
              - sleep 10
        livenessProbe:
          failureThreshold: 9
          periodSeconds: 20
          tcpSocket:
            port: http
          timeoutSeconds: 5
        name: web
        ports:
        - containerPort: 8000
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /http-bind
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /run
          name: run
        - mountPath: /tmp
          name: tmp
        - mountPath: /config
          name: config
        - mountPath: /storage
          name: storage
        - mountPath: /etc/nginx/modules-enabled/open-files.conf
          name: roompin-open-files
          readOnly: true
          subPath: open-files.conf
        - mountPath: /config/nginx-custom/real-ip.conf
          name: roompin-real-ip
          readOnly: true
          subPath: real-ip.conf
        - mountPath: /config/nginx-custom/roompin-prosody.conf
          name: roompin-prosody
          readOnly: true
          subPath: prosody.conf
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir:
          sizeLimit: 256Mi
        name: run
      - emptyDir:
          sizeLimit: 16Mi
        name: tmp
      - emptyDir:
          sizeLimit: 256Mi
        name: config
      - emptyDir:
          sizeLimit: 256Mi
        name: storage
      - configMap:
          items:
          - key: open-files.conf
            path: open-files.conf
          name: jitsi-sample-0-web
        name: roompin-open-files
      - configMap:
          items:
          - key: real-ip.conf
            path: real-ip.conf
          name: jitsi-sample-0-web
        name: roompin-real-ip
      - configMap:
          items:
          - key: prosody.conf
            path: prosody.conf
          name: jitsi-sample-0-web
        name: roompin-prosody
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: jibri
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jibri
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: controller
          app.kubernetes.io/name: roompin
    ports:
    - port: 2222
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: jibri
      apps.jit.si/shard: jitsi-sample-0
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: jicofo
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jicofo
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: controller
          app.kubernetes.io/name: roompin
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: prosody
          apps.jit.si/shard: jitsi-sample-0
    ports:
    - port: 8888
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: jicofo
      apps.jit.si/shard: jitsi-sample-0
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: jvb
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jvb
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ingress:
  - ports:
    - protocol: UDP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: controller
          app.kubernetes.io/name: roompin
    ports:
    - port: 8080
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: jvb
      apps.jit.si/shard: jitsi-sample-0
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: prosody
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-prosody
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: jicofo
          apps.jit.si/shard: jitsi-sample-0
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: jvb
          apps.jit.si/shard: jitsi-sample-0
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: jibri
          apps.jit.si/shard: jitsi-sample-0
    ports:
    - port: 5222
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: web
          apps.jit.si/shard: jitsi-sample-0
    ports:
    - port: 5280
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: prosody
      apps.jit.si/shard: jitsi-sample-0
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  ingress:
  - ports:
    - port: 8080
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: proxy
          apps.jit.si/jitsi: jitsi-sample
    ports:
    - port: 7946
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: controller
          app.kubernetes.io/name: roompin
    ports:
    - port: 9090
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proxy
      apps.jit.si/jitsi: jitsi-sample
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: web
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-web
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: proxy
          apps.jit.si/jitsi: jitsi-sample
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: jigasi
          apps.jit.si/jitsi: jitsi-sample
    ports:
    - port: 8000
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: web
      apps.jit.si/jitsi: jitsi-sample
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    apps.jit.si/env-checksum: 29b749e20ec657bb
    apps.jit.si/files-checksum: c2226f731105fd30
    apps.jit.si/template-revision: e395e60391571e73
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    karpenter.sh/do-not-disrupt: "false"
  labels:
    app.kubernetes.io/component: jibri
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jibri-0
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jvb
              apps.jit.si/shard: jitsi-sample-0
          topologyKey: kubernetes.io/hostname
        weight: 100
  automountServiceAccountToken: false
  containers:
  - env:
    - name: DISPLAY
      value: ":0"
    - name: JIBRI_ENABLE_PROMETHEUS
      value: "false"
    - name: JIBRI_FINALIZE_RECORDING_SCRIPT_PATH
      value: /config/finalize.sh
    - name: JIBRI_RECORDING_DIR
      value: /storage/recordings
    - name: JIBRI_SINGLE_USE_MODE
      value: "true"
    - name: XMPP_ENV_NAME
      value: jitsi-sample-0
    - name: JIBRI_INSTANCE_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: ROOMPIN_DISK_LIMIT
      valueFrom:
        resourceFieldRef:
          divisor: 1Mi
          resource: limits.ephemeral-storage
    - name: JIBRI_XMPP_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JIBRI_XMPP_PASSWORD
          name: jitsi-sample-0-secrets
    - name: JIBRI_RECORDER_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JIBRI_RECORDER_PASSWORD
          name: jitsi-sample-0-secrets
    - name: _JAVA_OPTIONS
      value: -XX:-UseBASE64Intrinsics
    envFrom:
    - configMapRef:
        name: jitsi-sample-0-env
    image: ghcr.io/jitsi/jibri:stable-11509-1
    imagePullPolicy: IfNotPresent
    lifecycle:
      postStart:
        exec:
          command:
          - /bin/sh
          - -c
          - >-
            log=/proc/1/fd/1; [ -w $log ] || log=/dev/null; setsid sh /config/supervise.sh
            start </dev/null >>$log 2>&1 &
      preStop:
        exec:
          command:
          - /bin/sh
          - -c
          - exec sh /config/supervise.sh stop
    name: jibri
    ports:
    - containerPort: 2222
      name: http
      protocol: TCP
    readinessProbe:
      exec:
        command:
        - /bin/sh
        - -c
        - "{ [ -e /run/roompin/used ] && ! flock -n /run/roompin/supervising true; } || curl -sf -m 4 http://localhost:2222/jibri/api/v1.0/health | grep '\"healthStatus\":\"HEALTHY\"' | grep -vq '\"busyStatus\":\"EXPIRED\"'"
      failureThreshold: 3
      periodSeconds: 10
      timeoutSeconds: 5
    resources:
      requests:
        cpu: "1"
        ephemeral-storage: 4Gi
        memory: 2Gi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    startupProbe:
      exec:
        command:
        - /bin/sh
        - -c
        - "{ [ -e /run/roompin/used ] && ! flock -n /run/roompin/supervising true; } || curl -sf -m 4 http://localhost:2222/jibri/api/v1.0/health | grep '\"healthStatus\":\"HEALTHY\"' | grep -vq '\"busyStatus\":\"EXPIRED\"'"
      failureThreshold: 60
      periodSeconds: 5
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /run
      name: run
    - mountPath: /config
      name: config
    - mountPath: /tmp
      name: tmp
    - mountPath: /storage
      name: recordings
    - mountPath: /ballast
      name: roompin-ballast
    - mountPath: /dev/shm
      name: shm
    - mountPath: /config/custom-jibri.conf
      name: settings
      readOnly: true
      subPath: custom-jibri.conf
    - mountPath: /config/finalize.sh
      name: finalize
      readOnly: true
      subPath: finalize.sh
    - mountPath: /config/supervise.sh
      name: roompin-supervise
      readOnly: true
      subPath: supervise.sh
  enableServiceLinks: false
  restartPolicy: OnFailure
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 1000
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile:
      type: RuntimeDefault
  terminationGracePeriodSeconds: 21660
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  volumes:
  - emptyDir:
      sizeLimit: 256Mi
    name: run
  - emptyDir:
      sizeLimit: 256Mi
    name: config
  - emptyDir:
      medium: Memory
      sizeLimit: 256Mi
    name: tmp
  - emptyDir: {}
    name: recordings
  - emptyDir: {}
    name: roompin-ballast
  - emptyDir:
      medium: Memory
      sizeLimit: 2Gi
    name: shm
  - configMap:
      items:
      - key: custom-jibri.conf
        path: custom-jibri.conf
      name: jitsi-sample-0-jibri
    name: settings
  - configMap:
      defaultMode: 365
      items:
      - key: finalize.sh
        path: finalize.sh
      name: jitsi-sample-0-jibri
    name: finalize
  - configMap:
      items:
      - key: supervise.sh
        path: supervise.sh
      name: jitsi-sample-0-jibri
    name: roompin-supervise
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    apps.jit.si/env-checksum: 29b749e20ec657bb
    apps.jit.si/files-checksum: c2226f731105fd30
    apps.jit.si/protected-until: "1970-01-01T00:00:00Z"
    apps.jit.si/recording-outcome: ""
    apps.jit.si/template-revision: unsettled
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    karpenter.sh/do-not-disrupt: "false"
  labels:
    app.kubernetes.io/component: jibri
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jibri-1
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jvb
              apps.jit.si/shard: jitsi-sample-0
          topologyKey: kubernetes.io/hostname
        weight: 100
  automountServiceAccountToken: false
  containers:
  - env:
    - name: DISPLAY
      value: ":0"
    - name: JIBRI_ENABLE_PROMETHEUS
      value: "false"
    - name: JIBRI_FINALIZE_RECORDING_SCRIPT_PATH
      value: /config/finalize.sh
    - name: JIBRI_RECORDING_DIR
      value: /storage/recordings
    - name: JIBRI_SINGLE_USE_MODE
      value: "true"
    - name: XMPP_ENV_NAME
      value: jitsi-sample-0
    - name: JIBRI_INSTANCE_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: ROOMPIN_DISK_LIMIT
      valueFrom:
        resourceFieldRef:
          divisor: 1Mi
          resource: limits.ephemeral-storage
    - name: JIBRI_XMPP_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JIBRI_XMPP_PASSWORD
          name: jitsi-sample-0-secrets
    - name: JIBRI_RECORDER_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JIBRI_RECORDER_PASSWORD
          name: jitsi-sample-0-secrets
    - name: _JAVA_OPTIONS
      value: -XX:-UseBASE64Intrinsics
    - name: ROOMPIN_WEBHOOK
      value: >-
        http://controller/webhook/default/jitsi-sample-0-jibri-1/fba8f48fa57d720581a5d4a0e1e82e698029608c
    envFrom:
    - configMapRef:
        name: jitsi-sample-0-env
    image: ghcr.io/jitsi/jibri:stable-11509-1
    imagePullPolicy: IfNotPresent
    lifecycle:
      postStart:
        exec:
          command:
          - /bin/sh
          - -c
          - >-
            log=/proc/1/fd/1; [ -w $log ] || log=/dev/null; setsid sh /config/supervise.sh
            start </dev/null >>$log 2>&1 &
      preStop:
        exec:
          command:
          - /bin/sh
          - -c
          - exec sh /config/supervise.sh stop
    name: jibri
    ports:
    - containerPort: 2222
      name: http
      protocol: TCP
    readinessProbe:
      exec:
        command:
        - /bin/sh
        - -c
        - "{ [ -e /run/roompin/used ] && ! flock -n /run/roompin/supervising true; } || curl -sf -m 4 http://localhost:2222/jibri/api/v1.0/health | grep '\"healthStatus\":\"HEALTHY\"' | grep -vq '\"busyStatus\":\"EXPIRED\"'"
      failureThreshold: 3
      periodSeconds: 10
      timeoutSeconds: 5
    resources:
      requests:
        cpu: "1"
        ephemeral-storage: 4Gi
        memory: 2Gi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    startupProbe:
      exec:
        command:
        - /bin/sh
        - -c
        - "{ [ -e /run/roompin/used ] && ! flock -n /run/roompin/supervising true; } || curl -sf -m 4 http://localhost:2222/jibri/api/v1.0/health | grep '\"healthStatus\":\"HEALTHY\"' | grep -vq '\"busyStatus\":\"EXPIRED\"'"
      failureThreshold: 60
      periodSeconds: 5
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /run
      name: run
    - mountPath: /config
      name: config
    - mountPath: /tmp
      name: tmp
    - mountPath: /storage
      name: recordings
    - mountPath: /ballast
      name: roompin-ballast
    - mountPath: /dev/shm
      name: shm
    - mountPath: /config/custom-jibri.conf
      name: settings
      readOnly: true
      subPath: custom-jibri.conf
    - mountPath: /config/finalize.sh
      name: finalize
      readOnly: true
      subPath: finalize.sh
    - mountPath: /config/supervise.sh
      name: roompin-supervise
      readOnly: true
      subPath: supervise.sh
  enableServiceLinks: false
  restartPolicy: OnFailure
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 1000
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile:
      type: RuntimeDefault
  terminationGracePeriodSeconds: 21660
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  volumes:
  - emptyDir:
      sizeLimit: 256Mi
    name: run
  - emptyDir:
      sizeLimit: 256Mi
    name: config
  - emptyDir:
      medium: Memory
      sizeLimit: 256Mi
    name: tmp
  - emptyDir: {}
    name: recordings
  - emptyDir: {}
    name: roompin-ballast
  - emptyDir:
      medium: Memory
      sizeLimit: 2Gi
    name: shm
  - configMap:
      items:
      - key: custom-jibri.conf
        path: custom-jibri.conf
      name: jitsi-sample-0-jibri
    name: settings
  - configMap:
      defaultMode: 365
      items:
      - key: finalize.sh
        path: finalize.sh
      name: jitsi-sample-0-jibri
    name: finalize
  - configMap:
      items:
      - key: supervise.sh
        path: supervise.sh
      name: jitsi-sample-0-jibri
    name: roompin-supervise
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    apps.jit.si/env-checksum: 29b749e20ec657bb
    apps.jit.si/first-port: "10000"
    apps.jit.si/template-revision: e7c49b0190a97009
    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
    karpenter.sh/do-not-disrupt: "true"
  labels:
    app.kubernetes.io/component: jvb
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jvb-0
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  affinity:
    podAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/shard
              operator: In
              values:
              - jitsi-sample-0
            - key: app.kubernetes.io/component
              operator: In
              values:
              - prosody
              - jicofo
            - key: apps.jit.si/signalling
              operator: In
              values:
              - 5af331a49203b0f7-f0d5976caffdb9ae
          topologyKey: kubernetes.io/hostname
        weight: 20
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jvb
              apps.jit.si/jitsi: jitsi-sample
          topologyKey: kubernetes.io/hostname
        weight: 100
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jibri
              apps.jit.si/jitsi: jitsi-sample
          topologyKey: kubernetes.io/hostname
        weight: 100
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/jitsi
              operator: In
              values:
              - jitsi-sample
            - key: apps.jit.si/shard
              operator: NotIn
              values:
              - jitsi-sample-0
            - key: apps.jit.si/signalling
              operator: Exists
          topologyKey: kubernetes.io/hostname
        weight: 2
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/jitsi
              operator: In
              values:
              - jitsi-sample
            - key: apps.jit.si/shard
              operator: NotIn
              values:
              - jitsi-sample-0
            - key: apps.jit.si/signalling
              operator: Exists
          topologyKey: topology.kubernetes.io/zone
        weight: 1
  automountServiceAccountToken: false
  containers:
  - env:
    - name: COLIBRI_REST_ENABLED
      value: "true"
    - name: DISABLE_AWS_HARVESTER
      value: "true"
    - name: JVB_DISABLE_STUN
      value: "false"
    - name: JVB_OCTO_REGION
      value: europe
    - name: JVB_PORT
      value: "10000"
    - name: JVB_STUN_SERVERS
      value: meet-jit-si-turnrelay.jitsi.net:443
    - name: SHUTDOWN_REST_ENABLED
      value: "true"
    - name: VIDEOBRIDGE_MAX_MEMORY
      value: 1536m
    - name: JVB_ADVERTISE_IPS
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: status.hostIP
    - name: JVB_INSTANCE_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: JVB_MUC_NICKNAME
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: JVB_OCTO_RELAY_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: status.podIP
    - name: JVB_AUTH_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JVB_AUTH_PASSWORD
          name: jitsi-sample-0-secrets
    - name: _JAVA_OPTIONS
      value: >-
        -Dvideobridge.load-management.load-measurements.load-measurement=packet-rate
        -Dvideobridge.load-management.load-measurements.packet-rate.load-threshold=50000
        -Dvideobridge.load-management.load-measurements.packet-rate.recovery-threshold=40000 -XX:-UseBASE64Intrinsics
    envFrom:
    - configMapRef:
        name: jitsi-sample-0-env
    image: ghcr.io/jitsi/jvb:stable-11509-1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        exec:
          command:
          - /bin/sh
          - -c
          - |
            #!/bin/sh
            api=http://localhost:8080/colibri
            curl -s -m 5 --retry 5 -X POST "$api/drain/enable"
            disconnected=0
            while :; do
                stats=$(curl -s -m 5 "$api/stats")
                status=$?
                [ $status -ne 7 ] || exit 0
                if [ $status -eq 0 ]; then
                    stats=$(echo "$stats" | tr -d ' ')
                    case $stats in
                        *'"shutting_down":true'*) exit 0 ;;
                        *'"local_endpoints":'[1-9]*) ;;
                        *) curl -s -m 5 -H 'Content-Type: application/json' -X POST -d '{"graceful-shutdown":"true"}' "$api/shutdown" ;;
                    esac
                    case $stats in
                        *'"muc_clients_connected":0'*) disconnected=$((disconnected + 1)) ;;
                        *) disconnected=0 ;;
                    esac
                    [ $disconnected -le 15 ] || exit 0
                fi
                sleep 2
            done
    name: jvb
    ports:
    - containerPort: 10000
      hostPort: 10000
      name: media
      protocol: UDP
    - containerPort: 8080
      name: http
      protocol: TCP
    readinessProbe:
      failureThreshold: 8
      httpGet:
        path: /about/health
        port: http
      periodSeconds: 2
      timeoutSeconds: 5
    resources:
      requests:
        cpu: 500m
        ephemeral-storage: 500Mi
        memory: 2048Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    startupProbe:
      failureThreshold: 300
      periodSeconds: 1
      tcpSocket:
        port: http
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /run
      name: run
    - mountPath: /tmp
      name: tmp
    - mountPath: /config
      name: config
  enableServiceLinks: false
  restartPolicy: OnFailure
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 1000
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile:
      type: RuntimeDefault
  terminationGracePeriodSeconds: 14520
  volumes:
  - emptyDir:
      sizeLimit: 256Mi
    name: run
  - emptyDir:
      sizeLimit: 3072Mi
    name: tmp
  - emptyDir:
      sizeLimit: 256Mi
    name: config
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    apps.jit.si/attempt: "2"
    apps.jit.si/env-checksum: 29b749e20ec657bb
    apps.jit.si/first-port: "10000"
    apps.jit.si/load-balancer: "203.0.113.7"
    apps.jit.si/protected-until: "1970-01-01T00:00:00Z"
    apps.jit.si/serves: meet-1
    apps.jit.si/shared-port: "true"
    apps.jit.si/template-revision: unsettled
    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
    karpenter.sh/do-not-disrupt: "true"
  labels:
    app.kubernetes.io/component: jvb
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jvb-1
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  affinity:
    podAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/shard
              operator: In
              values:
              - jitsi-sample-0
            - key: app.kubernetes.io/component
              operator: In
              values:
              - prosody
              - jicofo
            - key: apps.jit.si/signalling
              operator: In
              values:
              - 5af331a49203b0f7-f0d5976caffdb9ae
          topologyKey: kubernetes.io/hostname
        weight: 20
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jvb
              apps.jit.si/jitsi: jitsi-sample
          topologyKey: kubernetes.io/hostname
        weight: 100
      - podAffinityTerm:
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: jibri
              apps.jit.si/jitsi: jitsi-sample
          topologyKey: kubernetes.io/hostname
        weight: 100
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/jitsi
              operator: In
              values:
              - jitsi-sample
            - key: apps.jit.si/shard
              operator: NotIn
              values:
              - jitsi-sample-0
            - key: apps.jit.si/signalling
              operator: Exists
          topologyKey: kubernetes.io/hostname
        weight: 2
      - podAffinityTerm:
          labelSelector:
            matchExpressions:
            - key: apps.jit.si/jitsi
              operator: In
              values:
              - jitsi-sample
            - key: apps.jit.si/shard
              operator: NotIn
              values:
              - jitsi-sample-0
            - key: apps.jit.si/signalling
              operator: Exists
          topologyKey: topology.kubernetes.io/zone
        weight: 1
  automountServiceAccountToken: false
  containers:
  - env:
    - name: COLIBRI_REST_ENABLED
      value: "true"
    - name: DISABLE_AWS_HARVESTER
      value: "true"
    - name: JVB_DISABLE_STUN
      value: "false"
    - name: JVB_OCTO_REGION
      value: europe
    - name: JVB_PORT
      value: "10001"
    - name: JVB_STUN_SERVERS
      value: meet-jit-si-turnrelay.jitsi.net:443
    - name: SHUTDOWN_REST_ENABLED
      value: "true"
    - name: VIDEOBRIDGE_MAX_MEMORY
      value: 1536m
    - name: JVB_ADVERTISE_IPS
      value: "203.0.113.7"
    - name: JVB_INSTANCE_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: JVB_MUC_NICKNAME
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: JVB_OCTO_RELAY_ID
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: status.podIP
    - name: JVB_AUTH_PASSWORD
      valueFrom:
        secretKeyRef:
          key: JVB_AUTH_PASSWORD
          name: jitsi-sample-0-secrets
    - name: _JAVA_OPTIONS
      value: >-
        -Dvideobridge.load-management.load-measurements.load-measurement=packet-rate
        -Dvideobridge.load-management.load-measurements.packet-rate.load-threshold=50000
        -Dvideobridge.load-management.load-measurements.packet-rate.recovery-threshold=40000 -XX:-UseBASE64Intrinsics
    envFrom:
    - configMapRef:
        name: jitsi-sample-0-env
    image: ghcr.io/jitsi/jvb:stable-11509-1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        exec:
          command:
          - /bin/sh
          - -c
          - |
            #!/bin/sh
            api=http://localhost:8080/colibri
            curl -s -m 5 --retry 5 -X POST "$api/drain/enable"
            disconnected=0
            while :; do
                stats=$(curl -s -m 5 "$api/stats")
                status=$?
                [ $status -ne 7 ] || exit 0
                if [ $status -eq 0 ]; then
                    stats=$(echo "$stats" | tr -d ' ')
                    case $stats in
                        *'"shutting_down":true'*) exit 0 ;;
                        *'"local_endpoints":'[1-9]*) ;;
                        *) curl -s -m 5 -H 'Content-Type: application/json' -X POST -d '{"graceful-shutdown":"true"}' "$api/shutdown" ;;
                    esac
                    case $stats in
                        *'"muc_clients_connected":0'*) disconnected=$((disconnected + 1)) ;;
                        *) disconnected=0 ;;
                    esac
                    [ $disconnected -le 15 ] || exit 0
                fi
                sleep 2
            done
    name: jvb
    ports:
    - containerPort: 10001
      hostPort: 10001
      name: media
      protocol: UDP
    - containerPort: 8080
      name: http
      protocol: TCP
    readinessProbe:
      failureThreshold: 8
      httpGet:
        path: /about/health
        port: http
      periodSeconds: 2
      timeoutSeconds: 5
    resources:
      requests:
        cpu: 500m
        ephemeral-storage: 500Mi
        memory: 2048Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    startupProbe:
      failureThreshold: 300
      periodSeconds: 1
      tcpSocket:
        port: http
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /run
      name: run
    - mountPath: /tmp
      name: tmp
    - mountPath: /config
      name: config
  enableServiceLinks: false
  restartPolicy: OnFailure
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 1000
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile:
      type: RuntimeDefault
  terminationGracePeriodSeconds: 14520
  volumes:
  - emptyDir:
      sizeLimit: 256Mi
    name: run
  - emptyDir:
      sizeLimit: 3072Mi
    name: tmp
  - emptyDir:
      sizeLimit: 256Mi
    name: config
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: jicofo
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jicofo
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/component: jicofo
      apps.jit.si/shard: jitsi-sample-0
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: prosody
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-prosody
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/component: prosody
      apps.jit.si/shard: jitsi-sample-0
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: protection
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-protected
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  minAvailable: 2147483647
  selector:
    matchLabels:
      apps.jit.si/protected: "true"
      apps.jit.si/shard: jitsi-sample-0
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: web
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-web
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: web
      apps.jit.si/shard: jitsi-sample-0
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: proxy
      apps.jit.si/jitsi: jitsi-sample
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
rules:
- apiGroups:
  - ""
  resources:
  - services
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - discovery.k8s.io
  resources:
  - endpointslices
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: jitsi-sample-proxy
subjects:
- kind: ServiceAccount
  name: jitsi-sample-proxy
  namespace: default
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: jicofo
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jicofo
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - name: http
    port: 8888
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/component: jicofo
    apps.jit.si/shard: jitsi-sample-0
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: jvb
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jvb-0
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  ports:
  - name: media
    port: 10000
    protocol: UDP
    targetPort: media
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: jvb
    apps.jit.si/pod: jitsi-sample-0-jvb-0
    apps.jit.si/shard: jitsi-sample-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: jvb
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-jvb-1
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  ports:
  - name: media
    port: 10000
    protocol: UDP
    targetPort: media
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: jvb
    apps.jit.si/pod: jitsi-sample-0-jvb-1
    apps.jit.si/shard: jitsi-sample-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: prosody
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-prosody
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - name: c2s
    port: 5222
    protocol: TCP
    targetPort: c2s
  - name: http
    port: 5280
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/component: prosody
    apps.jit.si/shard: jitsi-sample-0
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: web
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/region: europe
    apps.jit.si/shard: jitsi-sample-0
    apps.jit.si/shard-state: ready
  name: jitsi-sample-0-web
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: http
    name: http
    port: 80
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/component: web
    apps.jit.si/shard: jitsi-sample-0
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: http
    name: http
    port: 80
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/component: proxy
    apps.jit.si/jitsi: jitsi-sample
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: proxy-mesh
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy-mesh
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  clusterIP: None
  ports:
  - name: mesh
    port: 7946
    protocol: TCP
    targetPort: mesh
  - name: admin
    port: 9090
    protocol: TCP
    targetPort: admin
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: proxy
    apps.jit.si/jitsi: jitsi-sample
  type: ClusterIP
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    apps.jit.si/signalling-revision: 5af331a49203b0f7-f0d5976caffdb9ae
  labels:
    app.kubernetes.io/component: prosody
    app.kubernetes.io/instance: jitsi-sample-0
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
    apps.jit.si/shard: jitsi-sample-0
  name: jitsi-sample-0-prosody
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: JitsiShard
    name: jitsi-sample-0
    uid: "7"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: prosody
      apps.jit.si/shard: jitsi-sample-0
  serviceName: jitsi-sample-0-prosody
  template:
    metadata:
      annotations:
        apps.jit.si/env-checksum: 29b749e20ec657bb
        apps.jit.si/module-checksum: 2b1aa507c90bdbe8
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
      labels:
        app.kubernetes.io/component: prosody
        app.kubernetes.io/instance: jitsi-sample-0
        app.kubernetes.io/managed-by: roompin-controller
        app.kubernetes.io/name: jitsi
        app.kubernetes.io/part-of: jitsi
        apps.jit.si/jitsi: jitsi-sample
        apps.jit.si/shard: jitsi-sample-0
        apps.jit.si/signalling: 5af331a49203b0f7-f0d5976caffdb9ae
    spec:
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/shard
                  operator: In
                  values:
                  - jitsi-sample-0
                - key: app.kubernetes.io/component
                  operator: In
                  values:
                  - prosody
                  - jicofo
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 100
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: Exists
              topologyKey: topology.kubernetes.io/zone
            weight: 5
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: kubernetes.io/hostname
            weight: 10
          - podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: apps.jit.si/jitsi
                  operator: In
                  values:
                  - jitsi-sample
                - key: apps.jit.si/shard
                  operator: NotIn
                  values:
                  - jitsi-sample-0
                - key: apps.jit.si/signalling
                  operator: In
                  values:
                  - 5af331a49203b0f7-f0d5976caffdb9ae
              topologyKey: topology.kubernetes.io/zone
            weight: 5
      automountServiceAccountToken: false
      containers:
      - env:
        - name: PROSODY_ENABLE_METRICS
          value: "false"
        - name: PROSODY_METRICS_ALLOWED_CIDR
          value: 0.0.0.0/0
        - name: PROSODY_TRUSTED_PROXIES
          value: 127.0.0.1,::1,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7
        - name: JICOFO_AUTH_PASSWORD
          valueFrom:
            secretKeyRef:
              key: JICOFO_AUTH_PASSWORD
              name: jitsi-sample-0-secrets
        - name: JVB_AUTH_PASSWORD
          valueFrom:
            secretKeyRef:
              key: JVB_AUTH_PASSWORD
              name: jitsi-sample-0-secrets
        - name: JIBRI_XMPP_PASSWORD
          valueFrom:
            secretKeyRef:
              key: JIBRI_XMPP_PASSWORD
              name: jitsi-sample-0-secrets
        - name: JIBRI_RECORDER_PASSWORD
          valueFrom:
            secretKeyRef:
              key: JIBRI_RECORDER_PASSWORD
              name: jitsi-sample-0-secrets
        - name: XMPP_INTERNAL_MUC_MODULES
          value: roompin_brewery
        - name: ROOMPIN_JICOFO_URL
          value: http://jitsi-sample-0-jicofo.default.svc.cluster.local:8888
        - name: XMPP_MUC_MODULES
          value: roompin
        envFrom:
        - configMapRef:
            name: jitsi-sample-0-env
        image: ghcr.io/jitsi/prosody:stable-11509-1
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 9
          periodSeconds: 20
          tcpSocket:
            port: c2s
          timeoutSeconds: 5
        name: prosody
        ports:
        - containerPort: 5222
          name: c2s
          protocol: TCP
        - containerPort: 5280
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /http-bind
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          periodSeconds: 5
          tcpSocket:
            port: c2s
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /run
          name: run
        - mountPath: /tmp
          name: tmp
        - mountPath: /config
          name: config
        - mountPath: /var/lib/prosody
          name: data
        - mountPath: /prosody-plugins/mod_roompin_brewery.lua
          name: roompin-brewery
          readOnly: true
          subPath: mod_roompin_brewery.lua
        - mountPath: /prosody-plugins/mod_roompin
          name: roompin-module
          readOnly: true
        - mountPath: /etc/roompin
          name: roompin-shard-key
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir:
          sizeLimit: 256Mi
        name: run
      - emptyDir:
          sizeLimit: 16Mi
        name: tmp
      - emptyDir:
          sizeLimit: 256Mi
        name: config
      - emptyDir: {}
        name: data
      - configMap:
          items:
          - key: mod_roompin_brewery.lua
            path: mod_roompin_brewery.lua
          name: jitsi-sample-0-brewery
        name: roompin-brewery
      - configMap:
          name: jitsi-sample-0-module
        name: roompin-module
      - name: roompin-shard-key
        secret:
          optional: true
          secretName: jitsi-sample-shard-key
  updateStrategy:
    type: RollingUpdate
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: jitsi-sample
    app.kubernetes.io/managed-by: roompin-controller
    app.kubernetes.io/name: jitsi
    app.kubernetes.io/part-of: jitsi
    apps.jit.si/jitsi: jitsi-sample
  name: jitsi-sample-proxy
  namespace: default
  ownerReferences:
  - apiVersion: apps.jit.si/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Jitsi
    name: jitsi-sample
    uid: ""
spec:
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: proxy
      apps.jit.si/jitsi: jitsi-sample
  serviceName: jitsi-sample-proxy-mesh
  template:
    metadata:
      annotations:
        apps.jit.si/config-checksum: 36b9140fb7b9509d
        apps.jit.si/room-key: generated
        apps.jit.si/token-checksum: 7d03
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
      labels:
        app.kubernetes.io/component: proxy
        app.kubernetes.io/instance: jitsi-sample
        app.kubernetes.io/managed-by: roompin-controller
        app.kubernetes.io/name: jitsi
        app.kubernetes.io/part-of: jitsi
        apps.jit.si/jitsi: jitsi-sample
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: proxy
                  apps.jit.si/jitsi: jitsi-sample
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: true
      containers:
      - args:
        - run
        - --config
        - /etc/roompin/config/roompin.yaml
        env:
        - name: ROOMPIN_ADVERTISE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: ROOMPIN_CONFIG
          value: /etc/roompin/config/roompin.yaml
        image: roompin:1
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 9
          httpGet:
            path: /healthz
            port: admin
          periodSeconds: 20
          timeoutSeconds: 5
        name: proxy
        ports:
        - containerPort: 8080
          name: http
          protocol: TCP
        - containerPort: 9090
          name: admin
          protocol: TCP
        - containerPort: 7946
          name: mesh
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: admin
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/roompin/config
          name: settings
        - mountPath: /etc/roompin/mesh
          name: mesh-key
        - mountPath: /etc/roompin/admin
          name: admin-token
        - mountPath: /etc/roompin/shard
          name: roompin-shard-key
        - mountPath: /var/lib/roompin
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: jitsi-sample-proxy
      terminationGracePeriodSeconds: 40
      volumes:
      - configMap:
          name: jitsi-sample-proxy-config
        name: settings
      - name: mesh-key
        secret:
          defaultMode: 288
          secretName: jitsi-sample-proxy-mesh-key
      - name: admin-token
        secret:
          defaultMode: 288
          secretName: jitsi-sample-proxy-admin
      - name: roompin-shard-key
        secret:
          defaultMode: 288
          secretName: jitsi-sample-shard-key
      - emptyDir:
          sizeLimit: 1Gi
        name: data
  updateStrategy:
    type: RollingUpdate
