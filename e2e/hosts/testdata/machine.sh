#!/bin/sh
# Runs the machine NODE with the address ADDR until it is off. Its files are BASE, with its own changes in DIR.
# The test starts this in new pid, mount, network and cgroup namespaces. Descriptor 3 is the namespace of the switch.
set -eu
[ $$ = 1 ] || { echo "only the tests of e2e/hosts start this" >&2 && exit 1; }
umask 022
mount -n --make-rprivate /
mount -n -t tmpfs tmpfs /run
mount -t proc proc /proc
mount -t cgroup2 cgroup2 /sys/fs/cgroup
switch() { nsenter --net=/proc/self/fd/3 "$@"; }

root=$DIR/root
mkdir -p "$root" "$DIR/upper" "$DIR/work"
ln -s "$BASE" /run/base # options of mount cannot have every path
ln -s "$DIR" /run/own
mount -t overlay overlay -o lowerdir=/run/base,upperdir=/run/own/upper,workdir=/run/own/work,index=off "$root"
if [ ! -d "$root/packages" ]; then
  cp -r "$PACKAGES" "$root/packages"
  cp testdata/test-* "$root/etc/systemd/system/"
  echo "$NODE" >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n%s %s\n' "$ADDR" "$NODE" >"$root/etc/hosts"
  echo "ADDR=$ADDR" >"$root/etc/default/test-network"
  tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
  rm -f "$root/etc/resolv.conf" && : >"$root/etc/resolv.conf"
  systemctl --quiet --root="$root" enable test-network.service test-shell.socket
  systemctl --quiet --root="$root" disable containerd.service
  systemctl --quiet --root="$root" mask systemd-binfmt systemd-pstore modprobe@ dev-hugepages.mount timers.target getty.target
  # These two units, and most of those above, would act on this machine's kernel.
  [ -n "$KERNEL" ] || systemctl --quiet --root="$root" mask systemd-sysctl systemd-modules-load
fi

mac=02:00:00:00:00:0${NODE#n}
if [ -n "$KERNEL" ]; then
  # Debian's kernel has NVMe and ext4 built in, so it needs no initramfs.
  if [ ! -e "$DIR/disk" ]; then
    cp -r "$KERNEL/lib/modules" "$root/usr/lib/"
    chroot "$root" /sbin/depmod "$(ls "$KERNEL/lib/modules")"
    mkfs.ext4 -q -d "$root" "$DIR/disk" 4G
    switch ip tuntap add "$NODE" mode tap
    switch ip link set "$NODE" master br0 up
  fi
  exec nsenter --net=/proc/self/fd/3 qemu-system-x86_64 -machine q35 -accel tcg -cpu max -m 1024 -no-reboot \
    -display none -monitor none -serial stdio -kernel "$KERNEL"/boot/vmlinuz-* \
    -drive file=/run/own/disk,format=raw,if=none,id=disk,cache=unsafe -device nvme,drive=disk,serial=1 \
    -netdev "tap,id=lan,ifname=$NODE,script=no,downscript=no" -device "virtio-net-pci,netdev=lan,mac=$mac,romfile=" \
    -append "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 mitigations=off no_timer_check
      systemd.default_timeout_start_sec=600"
fi

switch ip link delete "$NODE" 2>/dev/null || true # of the last boot
ip link add eth0 address "$mac" type veth peer name "$NODE" netns /proc/self/fd/3
switch ip link set "$NODE" master br0 up
echo 0 >/proc/sys/net/ipv4/ip_forward # a new namespace has this machine's value
# The layers of images cannot lie on an overlay. runc needs bpf(2) and a keyring for each container.
mkdir -p "$DIR/data" "$root/var/lib/containerd"
if [ -e "$DIR/data.img" ]; then # a disk that the test may fill
  mount -n -o loop "$DIR/data.img" "$DIR/data"
  mkdir -p "$DIR/data/swarmnet" "$root/var/lib/swarmnet"
  mount --bind "$DIR/data/swarmnet" "$root/var/lib/swarmnet"
  mkdir -p "$DIR/volumes" "$root/var/lib/swarmnet/volumes" # they have a disk of their own
  mount --bind "$DIR/volumes" "$root/var/lib/swarmnet/volumes"
fi
mkdir -p "$DIR/data/containerd"
mount --bind "$DIR/data/containerd" "$root/var/lib/containerd"
# Of /proc/sys, the machine can write only the settings of its own network namespace.
SYSTEMD_NSPAWN_API_VFS_WRITABLE=network exec systemd-nspawn --quiet --register=no --keep-unit --settings=no \
  --machine="$NODE" --directory="$root" --capability=CAP_NET_ADMIN,CAP_NET_BROADCAST --resolv-conf=off --timezone=off \
  --system-call-filter='bpf @keyring' \
  --drop-capability=CAP_AUDIT_CONTROL --link-journal=no --console=read-only --boot -- --show-status=error 3<&-
