#!/usr/bin/env bash
# Tests the package roompin-shard with nginx and Prosody. .ci/test-package runs it as root on a fresh Debian system.
set -euo pipefail
trap 'echo "line $LINENO failed"; tail -20 /var/log/prosody/prosody.log' ERR

package=$(echo /packages/roompin-shard_*.deb)
config=/etc/jitsi/meet/meet.test-config.js

step() { echo "== $*"; }
get() { curl --silent --fail --insecure --retry 20 --retry-delay 1 --header 'Host: meet.test' "https://localhost$1" "${@:2}"; }
feed() { get /http-bind --header 'Roompin-Feed: 1' --output /dev/null --write-out '%{http_code}:%header{roompin-feed}'; }
prosody_pid() { systemctl show --property MainPID --value prosody; }
assert_script_follows() { get /config.js | grep -v '^// .* roompin-shard' | diff - <(cat "$1" /usr/share/roompin-shard/rejoin.js); }

/source/deploy/tests/guide/install-jitsi
cp $config /tmp/config.js
[[ $(feed) == 200: ]]
pid=$(prosody_pid)

step 'the shard package adds the script once, and reports the missing key'
dpkg --install "$package" 2>&1 | grep shard.key
dpkg --install "$package"
assert_script_follows /tmp/config.js

step 'only a restart by the operator loads the module'
openssl rand -hex 32 | install -g prosody -m 640 /dev/stdin /etc/roompin/shard.key
kill -HUP "$pid"
[[ $(prosody_pid) == "$pid" && $(feed) == 200: ]]
systemctl restart prosody
[[ $(feed) == 200:1 ]]
pid=$(prosody_pid)

step "an upgrade replaces the script, and keeps the operator's settings"
dpkg-deb --raw-extract "$package" /tmp/newer
echo '// A newer version.' >>/tmp/newer/usr/share/roompin-shard/rejoin.js
sed -i 's/^Version: /&1:/' /tmp/newer/DEBIAN/control
dpkg-deb --build /tmp/newer
printf 'config.own = true; // No newline follows.' | tee -a $config >>/tmp/config.js
echo >>/tmp/config.js
dpkg --install /tmp/newer.deb
assert_script_follows /tmp/config.js

step 'a pasted copy is reported, and a damaged block is left alone'
cat /usr/share/roompin-shard/rejoin.js >>$config
dpkg-reconfigure roompin-shard 2>&1 | grep 'pasted copy'
sed -i '/END roompin-shard/d' $config
cp $config /tmp/damaged.js
dpkg-reconfigure roompin-shard 2>&1 | grep 'was not changed'
cmp $config /tmp/damaged.js

step "a config.js that Jitsi's package creates later gets the script"
mkdir -p /tmp/jitsi/{DEBIAN,usr/share/jitsi-meet-web-config}
printf '%s\n' 'Package: jitsi-meet-web-config' 'Version: 1' 'Architecture: all' 'Maintainer: Test' 'Description: Stub' \
  >/tmp/jitsi/DEBIAN/control
printf '%s\n' '#!/bin/sh' "cp /tmp/config.js $config" | install /dev/stdin /tmp/jitsi/DEBIAN/postinst
dpkg-deb --build /tmp/jitsi
apt-get install -qq /tmp/jitsi.deb
assert_script_follows /tmp/config.js

step 'removal leaves a working Jitsi'
dpkg --remove roompin-shard
get /config.js | cmp - /tmp/config.js
[[ $(prosody_pid) == "$pid" && -z $(find /etc/prosody /usr/lib/prosody -name '*roompin*') ]]
systemctl restart prosody
[[ $(feed) == 200: && $(</var/log/prosody/prosody.err) != *roompin* ]]

site=/etc/nginx/sites-available/meet.test.conf
prosody_site=/etc/prosody/conf.avail/meet.test.cfg.lua
prosody_link=/etc/prosody/conf.d/meet.test.cfg.lua
jigasi=/etc/jitsi/jigasi/sip-communicator.properties
key=$(openssl rand -hex 32)

setup() { roompin-shard setup --name shard-1 --proxy 127.0.0.2 --key-file - "$@" <<<"$key"; }
# Lists the content, type, mode and owner of each file that setup could change.
files() {
  find /etc/{jitsi,nginx,prosody,roompin} /var/lib -path '/var/lib/*' ! -path '/var/lib/roompin-shard*' -prune -o \
    -printf '%p %y %m %u:%g %l\n' -type f -exec sha256sum {} + | sort
}
# Arguments: a pattern for the error message, and a command that must fail without changing a file.
assert_refused() {
  local before output
  before=$(files)
  if output=$("${@:2}" 2>&1); then return 1; fi
  echo "$output"
  [[ $(tr -s '\n ' ' ' <<<"$output") =~ $1 && $output != *"$key"* && $(files) == "$before" ]]
}
eventually() {
  for _ in {1..50}; do
    if "$@"; then return; fi
    sleep 0.1
  done
  return 1
}
is_trusted() {
  get /is-trusted --ipv4 --interface "$1" --header 'X-Forwarded-For: 192.0.2.3' >/dev/null &&
    grep '^192.0.2.3 .*/is-trusted' /var/log/nginx/access.log
}
has_client() {
  prosodyctl shell '>local found for _, session in pairs(require"core.moduleapi".shared({}, "/*/c2s/sessions")) do
    found = found or session.ip == "'"$1"'" end return found' | grep 'Result: true'
}
# Arguments: the connection's source, its X-Forwarded-For header, and the address that Prosody must see on a WebSocket.
prosody_sees() {
  curl --silent --insecure --http1.1 --interface "$1" https://127.0.0.1/xmpp-websocket --header 'Host: meet.test' \
    --header "X-Forwarded-For: $2" --header 'Upgrade: websocket' --header 'Sec-WebSocket-Protocol: xmpp' \
    --header 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==' >/dev/null &
  eventually has_client "$3"
  kill $!
}

rm /etc/roompin/shard.key
dpkg --install "$package" 2>&1 | grep 'roompin-shard setup'
[[ $(roompin-shard --version) == "roompin-shard $(dpkg-deb --field "$package" Version)" ]]
sed -i 's/^    identity = .*/&\n    shard_name = "one"/' $prosody_site
echo "config.deploymentInfo = { shard: 'one' };" >>$config
install -D -o nobody -m 600 /dev/stdin $jigasi <<'END'
net.java.sip.communicator.impl.protocol.jabber.acc-xmpp-1.SERVER_ADDRESS=127.0.0.1
net.java.sip.communicator.impl.protocol.jabber.acc-xmpp-1.BREWERY=calls@internal.auth.meet.test
END
chown root:prosody $prosody_site
chmod 640 $prosody_site
systemctl start jicofo
original=$(files)
pid=$(prosody_pid)

step 'setup refuses bad input'
assert_refused 'needs --name' roompin-shard setup --proxy 10.0.0.1
assert_refused 'Add --key-file' roompin-shard setup --name a --proxy 10.0.0.1
assert_refused 'Cannot read --key-file' setup --key-file "$key"
assert_refused 'expected an IP address' setup --proxy '10.0.0.1; deny all'
assert_refused 'with sudo' runuser -u nobody -- roompin-shard undo
assert_refused 'Another roompin-shard' flock /run/roompin-shard.lock roompin-shard undo

step 'a dry run shows a diff without the key'
output=$(setup --dry-run --restart)
[[ $output == *'+set_real_ip_from 127.0.0.2;'* && $output != *"$key"* ]]
[[ $(files) == "$original" && $(prosody_pid) == "$pid" ]]

step 'a configuration that nginx or Prosody rejects is not left behind'
echo 'no_such_directive;' >/etc/nginx/conf.d/own.conf
assert_refused 'present configuration.*own.conf:1' setup
echo 'server { listen 127.0.0.1:5279 ssl; ssl_reject_handshake on; server_name a; }' >/etc/nginx/conf.d/own.conf
assert_refused 'new configuration was rejected.*roompin-shard.conf' setup
rm /etc/nginx/conf.d/own.conf
echo 'a = = 1' >/etc/prosody/conf.d/own.cfg.lua
assert_refused 'Prosody cannot load.*own.cfg.lua:1' setup
rm /etc/prosody/conf.d/own.cfg.lua
chmod 700 /etc/roompin
assert_refused 'Prosody cannot read' setup
chmod 755 /etc/roompin

step 'setup restarts nothing, and a second run changes nothing'
setup --public-host shard-1.test --load-balancer 10.1.0.0/24 |
  grep 'systemctl restart prosody jicofo jitsi-videobridge2'
prepared=$(files)
roompin-shard setup | grep 'systemctl reload nginx'
[[ $(files) == "$prepared" && $(prosody_pid) == "$pid" && -L $prosody_link ]]
[[ $(stat --format '%a %U:%G' $prosody_site $jigasi /etc/roompin/shard.key | xargs) == \
  '640 root:prosody 600 nobody:root 640 root:prosody' ]]

step 'with --restart, the changes take effect'
setup --restart
[[ $(feed) == 200:1 && $(prosody_pid) != "$pid" ]]
pid=$(prosody_pid)
output=$(setup --restart)
[[ $output != *systemctl* && $(prosody_pid) == "$pid" && $(files) == "$prepared" ]]
prosody_sees 127.0.0.2 '192.0.2.9, 192.0.2.1, 10.1.0.5' 192.0.2.1
prosody_sees 127.0.0.3 192.0.2.2 127.0.0.3
[[ $(get /colibri-ws/server-id) == server-id=shard-1 ]]
get /colibri-ws/shard-1/a/b --output /dev/null --write-out '%{http_code}' --no-fail | grep --invert-match 404
curl --silent --fail 'http://127.0.0.1:5279/http-bind?room=a' | grep 'Prosody BOSH'
prosodyctl shell '>local get = require"core.configmanager".get
  return get("*", "external_services")[1].host .. ";" .. tostring(get("meet.test", "shard_name"))' |
  grep 'shard-1.test;nil'

step 'another proxy needs only a reload of nginx, and another key nothing'
roompin-shard setup --proxy 127.0.0.2 --proxy 127.0.0.3 --restart | grep 'Ran: systemctl reload nginx'
eventually is_trusted 127.0.0.3
output=$(openssl rand -hex 32 | roompin-shard setup --key-file -)
[[ $output == *shard.key* && $output != *systemctl* && $(prosody_pid) == "$pid" ]]

step 'undo restores every file'
roompin-shard undo --dry-run | grep -- '-set_real_ip_from 127.0.0.3;'
roompin-shard undo --restart
diff <(files) - <<<"$original"
roompin-shard undo | grep 'No file needs a change'

step 'undo keeps later changes, and restores an earlier key'
edit() { sed -i 's/"anonymous"/"token"/; 1s/^/own = true\n/' "$1"; }
cp -a $prosody_site /tmp/original.lua
cp $prosody_site /tmp/expected.lua
openssl rand -hex 32 | tee /tmp/earlier.key | install -g prosody -m 640 /dev/stdin /etc/roompin/shard.key
setup --public-host shard-1.test
openssl rand -hex 32 | roompin-shard setup --key-file -
edit $prosody_site
edit /tmp/expected.lua
roompin-shard undo
cmp $prosody_site /tmp/expected.lua
cmp /etc/roompin/shard.key /tmp/earlier.key
cp -a /tmp/original.lua $prosody_site

step 'a shard that was prepared by hand is accepted, and its link is restored'
printf '%s\n' 'set_real_ip_from 10.0.0.0/29;' 'real_ip_header X-Forwarded-For;' >/etc/nginx/conf.d/roompin.conf
# shellcheck disable=SC2016 # The variable is nginx's.
sed -i -e '/location = \/xmpp-websocket/a proxy_set_header X-Forwarded-For $remote_addr;' -e s/default-id/shard-1/ $site
echo 'videobridge.websockets.server-id = "shard-1"' >>/etc/jitsi/videobridge/jvb.conf
sed -i 's/host = "meet.test"/host = "shard-1.test"/' $prosody_link
cp $prosody_link /tmp/copy.lua
edit $prosody_site
assert_refused 'ADMITS EVERYBODY.*--use-conf-avail' setup
cp -a /tmp/original.lua $prosody_site
output=$(roompin-shard setup --name shard-1 --proxy 127.0.0.2)
[[ $output != *$site* && -L $prosody_link ]]
cmp /var/backups/meet.test.cfg.lua.* /tmp/copy.lua

step 'an upgrade converts the layout of 0.3.0, or else leaves the installed version in place'
copy=/etc/roompin/nginx-certificates/jitsi.pem pid=$(prosody_pid)
install -D /dev/null $copy
echo 'a = = 1' >/etc/prosody/conf.d/own.cfg.lua
if output=$(dpkg --install "$package" 2>&1); then false; fi
[[ $output == *'Roompin was not upgraded'* && -e $copy && -z $(dpkg --audit) ]]
rm /etc/prosody/conf.d/own.cfg.lua
dpkg --install "$package"
[[ ! -e $copy && $(prosody_pid) == "$pid" ]]

step 'removal undoes the setup, but not the repair'
dpkg --remove roompin-shard
cmp $prosody_site /tmp/copy.lua
[[ -L $prosody_link && ! -e /var/lib/roompin-shard && ! -e /usr/share/roompin-shard ]]
if grep --recursive roompin-shard /etc/{jitsi,nginx,prosody}; then false; fi
systemctl restart nginx prosody
[[ $(feed) == 200: ]]
echo '== all done'
