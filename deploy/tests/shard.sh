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
echo '== all done'
