#!/usr/bin/env bash
# Runs a command with a dockerd of its own, which has the nodes' image: dockerd.sh DIR COMMAND…
# DIR has the files of image.sh. The network has no way out, and all of it ends with the command.
# Privileged containers get none of this machine's disks and consoles, and cannot set its clock or load modules.
set -euo pipefail

# hierarchies prints the mount point, type and options of each hierarchy of cgroups.
hierarchies() { findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS; }

# outside makes a directory and cgroups, runs this script again in new namespaces, and removes them.
outside() {
  local target type options own
  work=$(mktemp -d "$1/run.XXXXXX") cgroups=()
  trap clean EXIT
  while read -r target type options; do
    if [[ $target == /sys/fs/cgroup ]]; then
      own= # with version 2 alone, a cgroup that has processes cannot pass controllers on
    else
      own=$(awk -F : -v options=",$options," -v type="$type" \
        'type == "cgroup2" ? $1 == 0 : $2 != "" && index(options, "," $2 ",") { print $3 }' /proc/self/cgroup)
    fi
    cgroups+=("$target$own/e2e-kind-${work##*.}")
    mkdir "${cgroups[-1]}"
    [[ $options != *cpuset* ]] || cp "$target$own"/cpuset.{cpus,mems} "${cgroups[-1]}"
    # On a busy machine, three nodes get the time of three processes.
    [[ ! -f ${cgroups[-1]}/cpu.shares ]] || echo 3072 >"${cgroups[-1]}/cpu.shares"
  done < <(hierarchies)
  unshare --pid --kill-child --mount-proc --net --uts --ipc "$0" --inside "$work" "${cgroups[*]}" "$@"
}

clean() {
  rm -rf --one-file-system "$work"
  for cgroup in "${cgroups[@]}"; do find "$cgroup" -depth -type d -delete; done
}

# inside starts dockerd, and runs the command.
inside() {
  local work=$1 own=$2 dir=$3 engine
  ip link set lo up
  mount -n -t tmpfs -o mode=755 tmpfs /run
  mkdir /run/engine
  (
    for cgroup in $own; do echo 0 >"$cgroup/cgroup.procs"; done
    exec unshare --mount --cgroup setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-audit_control \
      "$0" --engine "$work" "$dir/engine"
  ) >"$work/log" 2>&1 &
  engine=$!
  unset "${!DOCKER_@}" {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY
  export DOCKER_HOST=unix:///run/engine/docker.sock DOCKER_CONFIG=$work/client KIND_EXPERIMENTAL_PROVIDER=docker
  export PATH=$dir/kubernetes/bin:$PATH KUBECACHEDIR=$work/kubectl
  until docker version &>/dev/null; do
    { kill -0 $engine 2>/dev/null && ((SECONDS < 300)); } || { cat "$work/log" >&2 && exit 1; }
    sleep 0.5
  done
  docker load --quiet --input "$dir/node.tar" >/dev/null
  "${@:4}"
}

# engine becomes dockerd, in a root of its own.
engine() {
  local work=$1 root=$1/root mounted target type options
  mounted=$(hierarchies)
  mkdir "$root" "$work"/{upper,work,data}
  mount -n -t overlay overlay -o "lowerdir=$2,upperdir=$work/upper,workdir=$work/work" "$root"
  cd "$root"
  mkdir -p dev proc run sys old var/lib/docker lib/modules
  rm -rf var/run && ln -s ../run var/run
  mount -n --bind "$work/data" var/lib/docker
  mount -n --bind /run/engine run
  mount -n -t proc proc proc
  mount -n --bind proc/sys proc/sys
  mount -n --bind proc/sys/net proc/sys/net
  mount -n -o remount,bind,ro proc/sys
  mount -n -t sysfs -o ro sysfs sys
  mount -n -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  while read -r target type options; do
    mkdir -p ".$target"
    mount -n -t "$type" -o "$options" "$type" ".$target"
  done <<<"$mounted"
  if [[ -f sys/fs/cgroup/cgroup.procs ]]; then
    mkdir sys/fs/cgroup/engine
    echo 0 >sys/fs/cgroup/engine/cgroup.procs
  fi
  mount -n -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev/
  mkdir dev/{pts,shm}
  mount -n -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  : >etc/resolv.conf
  pivot_root . old
  PATH=/usr/sbin:/usr/bin exec /usr/bin/busybox sh -ec \
    'umount -l /old; mount --make-rshared /; exec dockerd --group 0 --dns 172.17.0.1'
}

case $1 in
--inside | --engine) "${1#--}" "${@:2}" ;;
*) outside "$@" ;;
esac
