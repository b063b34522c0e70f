# shellcheck shell=bash disable=SC2034 # The variables are used by the scripts that source this file.
# The clients' machine and the hosts, in the namespaces that `run` has created.
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
# shellcheck source=../../e2e/cluster/lib/common.sh
. "$here/../../e2e/cluster/lib/common.sh"
init_machine client
hosts=()

# on HOST COMMANDS: runs them in Jitsi's directory.
on() { nsenter --target "${hosts[$1]}" --all env HOME=/home COMPOSE_PROGRESS=quiet bash -eo pipefail -c "mkdir -p ~/jitsi; cd ~/jitsi; $2"; }

# guide NAME: the commands after `<!-- compose: NAME -->`, which leave files instead of calling ssh.
guide() {
  sed -n "/^<!-- compose: $1 -->/,/^\`\`\`\$/p" "$here/../../../docs/docker-compose.md" |
    sed -E "1,2d; \$d; s/^sudo //; s#\| ssh root@[0-9.]+ ((\w+).*)#>$CLUSTER_DIR/\2.input; echo '\1' >$CLUSTER_DIR/\2.command#"
}

# get HOST PATH OPTION...
get() { curl --silent --noproxy '*' --insecure --max-time 10 --connect-to "::203.0.113.1$1:" "https://meet.example.org$2" "${@:3}"; }
status_of() { get "$@" --output /dev/null --write-out '%{http_code}'; }
shard_of() { get "$1" "/http-bind?room=$2" --data '<body/>' --output /dev/null --write-out '%header{x-jitsi-shard}'; }
shards_of_rooms() { for room in {1..20}; do shard_of "$1" "room$room" && echo; done; }

# expect DESCRIPTION EXPECTED COMMAND...
expect() {
  local actual
  actual=$("${@:3}") || true
  [[ $actual == "$2" ]] || die "$1 is wrong: $(diff <(echo "$2") <(echo "$actual"))"
}

# Prints what clients see of the site's own headers, redirects and access rules.
behaviour() {
  local path address
  for path in / /static /office; do
    for address in 203.0.113.{2,3}; do
      get 1 $path --interface "$address" --include --header 'X-Forwarded-For: 203.0.113.2' --header 'X-Real-IP: 203.0.113.2' |
        grep -viE '^(date|connection|content-length|transfer-encoding):|x-jitsi-shard' | sed -E 's|^Location: https?://[^/]*|Location: |' | sort
    done
  done
}

start_hosts() {
  local number
  # By default, a bridge changes its address when it loses a port.
  ip link add lan address 02:00:00:00:00:02 up type bridge
  for number in 2 3; do ip address add "203.0.113.$number/24" dev lan; done
  echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables

  for number in ${HOSTS:-1 2}; do
    mkdir -p "../node-$number"/{log,home}
    (join_cgroups "$number" && exec unshare --mount --net --uts --ipc --cgroup --pid --fork --mount-proc "$here/host" "$number") &
    wait_for 30 "host $number" test -e "../node-$number/started"
    hosts[number]=$(pgrep --parent $!)
    ip link add "host$number" master lan up type veth peer name eth0 netns $!

    wait_for 60 "the engine of host $number" on "$number" 'docker info'
    on "$number" "docker load --quiet <$CLUSTER_DIR/stubs.tar" >/dev/null
  done
}

start_plain_site() {
  on 1 "DOCKER_BUILDKIT=0 docker build --quiet --tag roompin $CLUSTER_DIR/image 2>/dev/null
    cp -r $here/project/. . && mv env .env && mkdir -p ~/.jitsi-meet-cfg && mv web ~/.jitsi-meet-cfg
    echo ENABLE_AUTH=${ENABLE_AUTH:-0} >>.env
    sed '1s|.*|#!/usr/bin/lua5.4|' /usr/bin/prosodyctl >prosodyctl && chmod +x prosodyctl
    mkdir -p ~/.jitsi-meet-cfg/storage/prosody && chown 1000 ~/.jitsi-meet-cfg/storage/prosody
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=meet.example.org -keyout key -out cert 2>/dev/null
    cat key cert >~/.jitsi-meet-cfg/web/site.pem
    docker compose up --detach"
  wait_for 60 'the plain site' expect Prosody 200 status_of 1 /http-bind --data '<body/>'

  plain_behaviour=$(behaviour)
  plain_project=$(on 1 'docker compose config')
}
