# shellcheck shell=bash disable=SC2034 # The variables are used by the scripts that source this file.
# Settings and functions for all commands of the test cluster. See ../README.md.
set -euo pipefail

HERE=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
CLUSTER_DIR=$(realpath -m "${CLUSTER_DIR:-${TMPDIR:-/tmp}/roompin-cluster}")
export CLUSTER_DIR
export KUBECONFIG=$CLUSTER_DIR/admin.kubeconfig KUBECACHEDIR=$CLUSTER_DIR/kube-cache
export PATH=$CLUSTER_DIR/bin:$PATH:/usr/sbin:/sbin

# A running cluster keeps the number of nodes with which it was started.
[[ ! -s $CLUSTER_DIR/nodes ]] || CLUSTER_NODES=$(<"$CLUSTER_DIR/nodes")
mapfile -t NODES < <(seq --format node-%g "${CLUSTER_NODES:-2}")
NETWORK=198.51.100
export API_SERVER=https://$NETWORK.20:6443
INGRESS_ADDRESS=203.0.113.1
CGROUP=roompin-$(cksum <<<"$CLUSTER_DIR" | cut -d' ' -f1)
CGROUP_CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)

die() { echo "$*" >&2; exit 1; }
node_address() { echo "$NETWORK.$((19 + ${1#node-}))"; }
pod_network() { echo "10.42.${1#node-}.0/24"; }

# Prints the host's ID of the cluster's first process; fails if the cluster is not running. The `unshare` above it holds a lock
# on the file, so a stale ID is never used.
cluster_pid() {
  [[ -s $CLUSTER_DIR/pid ]] && ! flock --nonblock --shared "$CLUSTER_DIR/pid" true && pgrep --parent "$(<"$CLUSTER_DIR/pid")"
}

# wait_for SECONDS DESCRIPTION COMMAND...
wait_for() {
  local deadline=$((SECONDS + $1)) description=$2 output
  shift 2
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || die "timed out waiting for $description: $output (logs: $CLUSTER_DIR/*/log)"
    sleep 0.5
  done
}

# Runs a program in the background and restarts it when it exits.
daemon() {
  local log=log/${1##*/}.log
  while :; do
    "$@" >>"$log" 2>&1 || echo "exited with status $?" >>"$log"
    sleep 1
  done &
}

# Replaces a file's content in this mount namespace only. Arguments: FILE LINE...
override() {
  local replacement
  replacement=$(mktemp --tmpdir=/run)
  printf '%s\n' "${@:2}" >"$replacement"
  chmod 644 "$replacement"
  mount --bind "$replacement" "$1"
}

# Sets up a machine's new namespaces and changes to its directory.
init_machine() {
  cd "$CLUSTER_DIR/$1"
  hostname "$1"
  ip link set lo up
  mount -t tmpfs tmpfs /run
  # Often a link into the host's /run, and then there is no name server anyway.
  [[ ! -e /etc/resolv.conf ]] || override /etc/resolv.conf 'nameserver 127.0.0.1'
  override /etc/hosts "127.0.0.1 localhost $1" "$INGRESS_ADDRESS meet.example.org"
}

# Moves the calling process into a node's own cgroups, which become the root of its cgroup namespace.
join_cgroups() {
  local controller cgroup file self=$BASHPID
  for controller in "${CGROUP_CONTROLLERS[@]}"; do
    cgroup=/sys/fs/cgroup/$controller/$CGROUP-$1
    mkdir -p "$cgroup"
    case $controller in
      cpuset) for file in cpuset.cpus cpuset.mems; do cat "$cgroup/../$file" >"$cgroup/$file"; done ;;
      # With the default weight of one thread, a compiler on the host starves the API server and leases expire.
      cpu) echo 4096 >"$cgroup/cpu.shares" ;;
    esac
    echo "$self" >"$cgroup/cgroup.procs"
  done
}

# Gives a node its own /var/lib, /var/log and cgroups, in which a container engine can run.
isolate_engine() {
  local controller directory
  mkdir lib
  mount --bind lib /var/lib
  mount --bind log /var/log

  mount -t sysfs sysfs /sys
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  for controller in "${CGROUP_CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "${controller/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$controller"
  done

  # These settings have no namespace.
  for directory in /proc/sys/{kernel,vm,fs}; do mount --bind -o ro "$directory" "$directory"; done
}
