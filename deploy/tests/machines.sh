#!/usr/bin/env bash
# Follows "Switch from jitsi-autoscaler" and "Create a group" in docs/machines.md.
# .ci/test-package runs this as root on a fresh Debian.
set -euo pipefail

manual=/docs/machines.md
unit=roompin-machines
trap 'journalctl --no-pager --unit $unit --output cat | tail -40' ERR

# Prints the code block that follows the marker `<!-- guide: NAME -->`.
block() { sed -n "/<!-- guide: $1 -->/,/^ *\`\`\`\$/p" "$manual" | sed '1,2d; $d' | grep .; }
follow() {
  echo "== machines: $1"
  local commands
  commands=$(block "$1")
  eval "$commands"
}
sudo() { "$@"; }
eventually() {
  for _ in {1..300}; do
    "$@" && return
    sleep 0.2
  done
  echo "timed out: $*" >&2
  return 1
}
api() { curl --silent --fail --header 'Content-Type: application/json' "localhost:3000$1" "${@:2}"; }
main_pid() { systemctl show --property MainPID --value $unit; }
# Sends a report for each of the autoscaler's two machines, and checks that the group consists of exactly those.
both_are_kept() {
  local id report
  for id in old-1 old-2; do
    report=$(jq --null-input --arg id $id '{instance: {instanceId: $id, instanceType: "JVB", group: "bridges"},
      stats: {stress_level: 0.4, participants: 5, conferences: 1}}')
    [[ $(api /sidecar/status --data "$report" | jq .shutdown) = false ]] || return 1
  done
  [[ $(api /groups/bridges/report | jq -c '[.groupReport.instances[].instanceId]') = '["old-1","old-2"]' ]]
}

cd /packages
follow install
[[ $(systemctl is-enabled $unit || true) = disabled && $(main_pid) = 0 ]]

# The autoscaler's directory. The file `groups` stands in for the response of its API.
cd "$(mktemp --directory)"
export AUTOSCALER=file://$PWD TOKEN=unused
block example | jq '{instanceGroups: .groupEntries}' >groups
cat >.env <<'END'
REDIS_HOST=127.0.0.1
GROUP_CONFIG_FILE=./old-groups.json
PROTECTED_API=false
CLOUD_PROVIDER=custom
CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_FILE_PATH=./launch
INITIAL_WAIT_FOR_POOLING_MS=3000
END
launches=/var/lib/roompin-machines/launches
install /dev/stdin /etc/roompin-machines/launch <<'END'
#!/bin/sh
echo "$*" >>"$HOME/launches"
echo "new-$$"
END

follow export
follow variables
follow start
eventually both_are_kept
follow finish
eventually both_are_kept

echo '== machines: an update restarts the service, and the confined service can run a script'
before=$(main_pid)
dpkg --install /packages/roompin-machines_*.deb
[[ $(main_pid) != "$before" ]]
eventually both_are_kept
[[ ! -e $launches ]]
api /groups/bridges/desired --request PUT --data '{"desiredCount": 3}'
eventually test -s $launches
[[ $(wc -l <$launches) = 1 ]]
systemd-analyze security --no-pager --threshold=20 $unit | tail -1

echo '== machines: purge'
rm /etc/roompin-machines/launch
dpkg --purge roompin-machines
[[ $(main_pid) = 0 && ! -e /etc/roompin-machines && ! -e /var/lib/roompin-machines ]]
[[ -z $(find /etc/systemd/system -name 'roompin-machines*') ]]

# "Create a group", with a stub for hcloud. The tests in clouds/ use the real tool.
cd /packages
follow install
follow keys
follow cloud-init
sed -i 's/CHANGE_ME/example/' /etc/roompin-machines/cloud-init-JVB.yaml
{ block scripts && echo INITIAL_WAIT_FOR_POOLING_MS=0; } >>/etc/roompin-machines/environment
block example >/etc/roompin-machines/groups.json
install /dev/stdin /usr/local/bin/hcloud <<'END'
#!/bin/sh
case $2 in
  list) echo '[]' ;;
  create) grep GROUP_NAME=bridges >>"$HOME/launches" && echo "Server $$ created" ;;
esac
END
has_launched() { [[ -e $launches && $(wc -l <$launches) = "$1" ]]; }
follow start
eventually has_launched 2
follow scale
eventually has_launched 3
follow replace
eventually has_launched 4
