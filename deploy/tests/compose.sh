#!/usr/bin/env bash
# Runs the Compose guide's commands for a host, and checks what Compose makes of the files. Needs no Docker engine.
set -euo pipefail
cd "$(dirname "$0")/../.."
repository=$PWD
.ci/need jq

if command -v micromamba >/dev/null; then
  compose=("$(.ci/need-conda docker-compose docker-compose=5.5.1)/docker-compose")
elif docker compose version &>/dev/null; then
  compose=(docker compose)
else
  echo 'This test needs Docker Compose, or micromamba to install it.' >&2
  exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "$0: $*" >&2; exit 1; }

# Variables of the caller would take precedence over .env.
config() { env -i PATH="$PATH" HOME="$HOME" "${compose[@]}" config --format json; }

# expect FILTER JSON: compares a part of the merged configuration.
expect() {
  local actual
  actual=$(config | jq --compact-output "$1")
  [[ $actual == "$2" ]] || fail "$1 is $actual instead of $2"
}

# block NAME: the commands after `<!-- compose: NAME -->` in the guide.
block() { sed -n "/^<!-- compose: $1 -->/,/^\`\`\`\$/p" "$repository/docs/docker-compose-shards.md" | sed '1,2d; $d'; }

cd "$repository/deploy/compose"
expect '[.services.proxy.ports[].target]' '[80,443]'
expect '[.services.proxy.volumes[].target]' '["/etc/roompin","/var/lib/roompin"]'

# In the Rust coreutils, `install` rejects a numeric owner that has no account.
if grep -rE 'install .*(-[og]|--owner|--group)[ =]?[0-9$]' "$repository/docs"; then fail 'use chown instead'; fi
user=$(sed -n 's/^USER //p' ../Dockerfile)
[[ $(block proxy) == *"chown $user /etc/roompin"* ]] || fail "the image's user is $user"

# The key is private, and gets the chosen owner. Local stand-ins replace sudo, ssh and /etc/roompin.
owner=$((EUID == 0 ? 101 : EUID))
echo secret >"$work/module.key"
block key | sed "s|/etc/roompin|$work|g; s/^sudo //; s/ssh root@[0-9.]*/sh -c/; s/^owner=1000/owner=$owner/" | bash -e
cmp "$work/module.key" "$work/shard.key"
[[ $(stat --format '%u %a' "$work/shard.key") == "$owner 600" ]] || fail 'the key has the wrong owner or mode'

# A host whose Compose file has the shape of Jitsi's, and whose .env lacks the last line break.
cd "$work"
ln -s "$repository/deploy" roompin
cat >docker-compose.yml <<'END'
services:
  web:
    image: web
    ports: ["${HTTP_PORT}:8000", "${HTTPS_PORT}:8443"]
    volumes: ["./web:/config"]
    environment: [DEPLOYMENTINFO_SHARD, ENABLE_LETSENCRYPT, PUBLIC_URL, TZ]
  prosody:
    image: prosody
    environment: [PROSODY_TRUSTED_PROXIES, XMPP_MUC_MODULES]
END
printf 'HTTP_PORT=80\nHTTPS_PORT=443\nENABLE_LETSENCRYPT=1\nDEPLOYMENTINFO_SHARD=a\nPUBLIC_URL=https://old\nTZ=UTC' >.env
block host | grep -v -e '^docker ' -e '^ROOMPIN_CONTAINER_PORT=8000' | bash -e

expect '.services.web.ports | map([.host_ip, .published, .target])' '[["10.0.0.11","8000",8000]]'
expect '.services.web.environment | [.PUBLIC_URL, .TZ, .ENABLE_LETSENCRYPT, .DEPLOYMENTINFO_SHARD]' \
  '["https://meet.example.org","UTC","0",""]'
expect '.services.web.volumes | any(.target == "/config")' true
expect .services.prosody.environment.XMPP_MUC_MODULES '"roompin"'

# The mounted files exist, and config.js includes the script from where it is mounted.
sources=$(config | jq -r '.services[].volumes[].source | select(contains("/roompin/"))')
[[ $(wc -l <<<"$sources") == 3 ]] || fail "unexpected mounts: $sources"
while read -r source; do [[ -e $source ]] || fail "$source does not exist"; done <<<"$sources"
script=$(config | jq -r '.services.web.volumes[] | select(.source | endswith("/rejoin.js")).target')
expect '.services.web.environment.WEB_CONFIG_PREFIX | split("\"")[1]' "\"${script#/usr/share/jitsi-meet}\""

# The operator's values are kept.
printf 'XMPP_MUC_MODULES=a,b\nPROSODY_TRUSTED_PROXIES=100.64.0.0/10\nWEB_CONFIG_PREFIX=//ours\n' >>.env
expect .services.prosody.environment.XMPP_MUC_MODULES '"a,b,roompin"'
expect '.services.prosody.environment.PROSODY_TRUSTED_PROXIES | startswith("100.64.0.0/10,10.0.0.0/8,")' true
expect '.services.web.environment.WEB_CONFIG_PREFIX | endswith("-->//ours")' true

# Images before stable-11146 listen on port 80.
echo ROOMPIN_CONTAINER_PORT=80 >>.env
expect '.services.web.ports | map([.published, .target])' '[["8000",80]]'

# Without a private address, the web server is not published on all addresses.
echo ROOMPIN_SHARD_IP= >>.env
if error=$(config 2>&1); then fail 'an empty ROOMPIN_SHARD_IP was accepted'; fi
[[ $error == *'private address of this host'* ]] || fail "$error"
echo 'The Compose files are correct.'
