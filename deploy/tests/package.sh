# Runs as root on a fresh Debian: .ci/test-package starts it.
set -euo pipefail

step() { echo "== $*"; }
shard_of() { curl --silent --fail --output /dev/null --write-out '%header{x-jitsi-shard}' "localhost:8080/http-bind?room=$1"; }
main_pid() { systemctl show --property MainPID --value roompin-proxy; }
rooms() { for room in room-{1..20}; do shard_of "$room" && echo " $room" || return 1; done; }
# systemd starts it again.
serve_again() {
  for _ in {1..50}; do rooms > /tmp/after 2>/dev/null && break; sleep 0.2; done
  diff /tmp/before /tmp/after
}
fails() { if "$@"; then echo "this should have failed: $*"; exit 1; fi; }
failed() {
  systemctl status --no-pager --lines 0 roompin-proxy || true
  journalctl --no-pager --unit roompin-proxy --output cat | grep -v roompin_access | tail -40
}
trap failed ERR

for n in 1 2; do
  systemd-run --quiet --unit "shard-$n" /programs/roompin-loadtest stub --name "shard-$n" --listen "127.0.0.1:800$n"
done
new=$(echo /packages/roompin_*.deb)

if grep -qE '^VERSION_CODENAME=(bookworm|jammy)' /etc/os-release; then
  step 'the C library of Ubuntu 22.04 is sufficient'
  dpkg --compare-versions "$(dpkg-deb --field "$new" Depends | grep -oP 'libc6 \(>= \K[^)]+')" le 2.35
fi

step 'install, and write the shards into the configuration'
if [[ -e /packages/old.deb ]]; then dpkg --install /packages/old.deb; else dpkg --install "$new"; fi
systemctl is-enabled roompin-proxy
fails systemctl --quiet is-active roompin-proxy
config=/etc/roompin/roompin.yaml
fails roompin-proxy check --config $config
cat > $config <<'END'
listen: 0.0.0.0:8080
shards: { static: [{ name: shard-1, address: "127.0.0.1:8001" }, { name: shard-2, address: "127.0.0.1:8002" }] }
jitsi: { domain: meet.example.org }
END
roompin-proxy check --config $config
systemctl start roompin-proxy
rooms | tee /tmp/before

step 'an update and a reload cut nobody'
/programs/roompin-loadtest conferences --target 127.0.0.1:8080 --rooms 5 --participants 4 --by websocket --stay 12s --json > /tmp/people & people=$!
sleep 3
before=$(main_pid)
dpkg --install "$new"
updated=$(main_pid)
[[ $updated != "$before" ]]
cmp "/proc/$updated/exe" /usr/bin/roompin-proxy
rooms | diff /tmp/before -

step 'a new process that crashes is replaced by the old one, which still has people'
kill -KILL "$updated"
serve_again
systemctl reload roompin-proxy
rooms | diff /tmp/before -
wait $people
jq -e '.disconnects == 0 and .errors == 0 and .splits == 0' /tmp/people

step 'a new process that crashes is also replaced if the old one exits first'
/programs/roompin-loadtest conferences --target 127.0.0.1:8080 --rooms 1 --participants 2 --by websocket --stay 300s > /dev/null & people=$!
until curl --silent localhost:9090/metrics | grep '^roompin_tunnels_open{.*} [1-9]' > /dev/null; do sleep 0.1; done
dpkg --install "$new"
kill -KILL "$(main_pid)"
sleep 0.2
kill -KILL $people
serve_again

step 'a mistake is told, and the old process serves on'
cp $config /tmp/good.yaml
echo 'threads: many' >> $config
fails systemctl reload roompin-proxy
journalctl --priority err --unit roompin-proxy --output cat | grep -E 'roompin.yaml:[0-9]+:10: threads'
journalctl --priority err --unit roompin-proxy --output cat | grep 'the old process keeps serving'
rooms | diff /tmp/before -

step 'an upgrade that fails on a mistake advises a reload, which completes it'
before=$(main_pid)
dpkg --install "$new" 2>&1 | grep "Correct it, and run 'systemctl reload roompin-proxy.service'"
[[ $(main_pid) == "$before" ]]
cp /tmp/good.yaml $config
systemctl reload roompin-proxy
[[ $(main_pid) != "$before" ]]
rooms | diff /tmp/before -

step 'a reload replaces the process only if a setting requires it'
before=$(main_pid)
{ cat /tmp/good.yaml; echo 'tunnels: { idle: 2h }'; } > $config
systemctl reload roompin-proxy
[[ $(main_pid) == "$before" ]]
echo 'threads: 1' >> $config
systemctl reload roompin-proxy
[[ $(main_pid) != "$before" ]]
cp /tmp/good.yaml $config

step 'a restart and a crash move no room'
systemctl restart roompin-proxy
rooms | diff /tmp/before -
kill -KILL "$(main_pid)"
serve_again

step 'a second instance has its own directories, and an update reloads it'
instance=roompin-proxy@second
instance_pid() { systemctl show --property MainPID --value $instance; }
cat > /etc/roompin/second.yaml <<'END'
listen: 127.0.0.1:8081
admin: { address: "127.0.0.1:9091" }
shards: { static: [{ name: other, address: "127.0.0.1:8002" }] }
shutdown: { drain_delay: 0s }
END
systemctl enable --now $instance
before=$(instance_pid)
dpkg --install "$new"
[[ $(instance_pid) != "$before" ]]
cmp "/proc/$(instance_pid)/exe" /usr/bin/roompin-proxy
curl --silent --fail --output /dev/null 'localhost:8081/http-bind?room=room-1'
systemctl restart $instance
[[ -S /run/roompin@second/upgrade.sock && -S /run/roompin/upgrade.sock && -s /var/lib/roompin@second/pins ]]
rooms | diff /tmp/before -
systemd-analyze security --no-pager --threshold=20 $instance | tail -1

step 'it is confined'
# In tenths.
systemd-analyze security --no-pager --threshold=20 roompin-proxy | tail -1

step 'the alarm stays off if it cannot send its first mail'
fails roompin-alarm on admin@example.org 2>&1 | grep 'cannot send mail'
# The mail system's stand-in refuses mail while /tmp/mail is missing.
printf '#!/bin/sh\ncat > "$(mktemp -p /tmp/mail)"\n' | install /dev/stdin /usr/sbin/sendmail
fails roompin-alarm on admin@example.org 2>&1 | grep 'sendmail has refused'
mkdir /tmp/mail
fails roompin-alarm on $'admin@example.org\nBcc: other@example.org' 2>&1 | grep 'is not a mail address'
fails systemctl --quiet is-enabled roompin-alarm.timer

step 'the alarm mails each lasting change once'
check() { systemctl start roompin-alarm.service; }
no_mail() { [[ -z $(ls /tmp/mail) ]]; }
one_mail() {
  local mails=(/tmp/mail/*)
  [[ ${#mails[@]} == 1 ]]
  for line in 'To: on-call+jitsi@example.org' "$@"; do grep "$line" "${mails[0]}"; done
  rm "${mails[0]}"
}
until_verdict() { timeout 90 sh -c "until roompin-proxy ctl status --brief | grep -x $1; do sleep 1; done"; }

# The stubs are no Jitsi, so they would fail the meeting check.
grep -v '^jitsi:' /tmp/good.yaml > $config
systemctl restart roompin-proxy
until_verdict healthy
install -D /dev/null /etc/cron.d/roompin-mail
shared=$(ls /etc/roompin)
roompin-alarm on on-call+jitsi@example.org | grep 'Delete /etc/cron.d/roompin-mail'
# A second machine would copy a file from there.
[[ $(ls /etc/roompin) == "$shared" ]]
one_mail '^Subject: .*: healthy' '2 of 2 shards ready'
dpkg --install "$new"
systemctl is-active roompin-alarm.timer
# Only the test starts checks for now.
systemctl stop roompin-alarm.timer

for _ in 1 2; do
  systemctl stop roompin-proxy
  check
  systemctl start roompin-proxy
  until_verdict healthy
  check
done
no_mail

systemctl stop shard-1
until_verdict warning
check
rmdir /tmp/mail
fails check
journalctl --sync
journalctl --unit roompin-alarm --output cat | grep 'sendmail has refused'
mkdir /tmp/mail
check
one_mail '^Subject: .*: warning' '^WARNING *shard-1'
check
check
no_mail

step 'the timer repeats the check, and a stopped proxy is reported'
systemctl stop roompin-proxy
printf '[Timer]\nOnActiveSec=1s\nOnUnitActiveSec=1s\n' |
  install -D -m 644 /dev/stdin /run/systemd/system/roompin-alarm.timer.d/fast.conf
systemctl daemon-reload
systemctl start roompin-alarm.timer
timeout 60 sh -c 'until grep -rq "service is stopped" /tmp/mail; do sleep 1; done'
one_mail '^Subject: .*: no status' 'The service is stopped'
systemctl start roompin-proxy

step 'removed, it leaves its configuration; purged, nothing'
dpkg --remove roompin 2>&1 | grep 'roompin-mail needs this package'
fails systemctl --quiet is-active roompin-alarm.timer
[[ -z $(find /etc /var/lib -name 'roompin-alarm*') ]]
rm -r /usr/sbin/sendmail /tmp/mail /etc/cron.d/roompin-mail
fails systemctl --quiet is-active roompin-proxy
fails systemctl --quiet is-active $instance
[[ -e $config ]]
rm /etc/roompin/second.yaml
dpkg --purge roompin
[[ ! -e /etc/roompin && ! -e /var/lib/roompin && ! -e /var/lib/roompin@second ]]
[[ -z $(find /etc/systemd/system -name 'roompin*') ]]
echo '== all done'
