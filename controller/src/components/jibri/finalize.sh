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
