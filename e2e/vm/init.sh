#!/bin/busybox sh
# The guest's first process: it mounts what programs expect, runs the script and tells by the second serial line that it began and how it ended.
[ -e /bin/sh ] || /bin/busybox --install -s
# On a disk, busybox only stands in for missing programs.
/bin/busybox mkdir /busybox && /bin/busybox --install -s /busybox
export PATH=/test:/sbin:/usr/sbin:/bin:/usr/bin:/busybox HOME=/ TMPDIR=/tmp
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
if [ "$disk" ]; then # from the kernel's command line
	modprobe -a virtio_pci virtio_blk
	mkdir /disk && mount -t ext4 "$disk" /disk || exit
	mkdir /disk/test /disk/lib/modules
	cp -a /init /etc /disk
	cp -a /sbin/modprobe /disk/sbin/
	for dir in /test /lib/modules; do mount -o bind $dir /disk$dir; done
	# Unlike switch_root, this keeps the files of the first file system.
	cd /disk && mount -o move . / && disk='' exec chroot . /init
fi
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
mount -t securityfs security /sys/kernel/security
mkdir -p /dev/pts /dev/shm
mount -t devpts pts /dev/pts
mount -t tmpfs tmp /tmp
mount -t tmpfs run /run
mount -t cgroup2 cgroup /sys/fs/cgroup
ip link set lo up
hostname guest
ulimit -n 524288 # as under systemd; each published port is an open file
cd /test
echo up >"$status_port" # from the kernel's command line
"$(command -v /bin/bash || echo sh)" /test/script </dev/null
echo "exit $?" >"$status_port"
reboot -f
