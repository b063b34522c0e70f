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
