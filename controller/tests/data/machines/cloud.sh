#!/usr/bin/env bash
# A cloud whose machines are processes. It serves as the launch, list and delete script of the custom provider.
#
# $CLOUD is the cloud's directory, and $REST the controller's HOST/PORT. Machine N reports N participants and the stress
# in $CLOUD/stress. After the shutdown command, the participants leave, except on machine $STAYING.
# With $IDLE, no machine has participants.
set -uo pipefail

# Sends the JSON $2 to the sidecar route $1, and prints the response.
post() {
  exec 3<>"/dev/tcp/$REST" || return
  printf 'POST /sidecar/%s HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s' "$1" "${#2}" "$2" >&3
  local response
  IFS= read -r -d '' response <&3
  echo "$response"
}

run_machine() {
  local id=$1 participants=$1 stopping=false stress stats
  local instance="{\"instanceId\": \"$id\", \"instanceType\": \"JVB\", \"group\": \"$2\", \"privateIp\": \"10.0.0.$id\"}"
  [[ -z ${IDLE:-} ]] || participants=0
  exec 4>"$CLOUD/running-$id" && flock 4
  while [[ -e $CLOUD/machines/$id ]] && kill -0 "$TEST_PID"; do
    read -r stress <"$CLOUD/stress"
    stats="{\"participants\": $participants, \"stress_level\": $stress}"
    case $(post status "{\"instance\": $instance, \"stats\": $stats, \"shutdownStatus\": $stopping}") in
      *'"shutdown":true'*)
        if [[ $participants == 0 ]]; then
          : >"$CLOUD/empty-$id"
          : "$(post shutdown "$instance")"
        elif [[ $stopping == true && $id != "${STAYING:-}" ]]; then
          participants=0
        fi
        stopping=true
        ;;
    esac
    sleep 0.3
  done
}

launch() {
  local name=$1 group=$2 id=1
  until mkdir "$CLOUD/launched/$id" 2>/dev/null; do
    ((++id < 100)) || exit 75
  done
  echo "{\"id\": \"$id\", \"name\": \"$name\", \"group\": \"$group\", \"owner\": \"$ROOMPIN_OWNER\"}" >"$CLOUD/new-$id"
  mv "$CLOUD/new-$id" "$CLOUD/machines/$id"
  "$0" machine "$id" "$group" </dev/null &>/dev/null &
  echo "$id"
}

delete() {
  local state=busy
  [[ -e $CLOUD/empty-$1 ]] && state=empty
  [[ -e $CLOUD/machines/$1 ]] && echo "$1 $state $(date +%s.%N)" >>"$CLOUD/deleted"
  rm -f "$CLOUD/machines/$1"
  # Wait until the machine has stopped, because a deleted machine sends no reports.
  flock "$CLOUD/running-$1" true
}

case "${1:-} ${2:-}" in
  machine*) run_machine "$2" "$3" ;;
  *--name*) launch "${2#--name }" "${3#--groupName }" ;;
  *--id*) delete "${2#--id }" ;;
  *) echo '[]' && { cat "$CLOUD"/machines/* 2>/dev/null || true; } ;;
esac
