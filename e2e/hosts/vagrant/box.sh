#!/usr/bin/env bash
# Makes a box for libvirt from Debian's packages: box.sh KERNEL BOX
# KERNEL is the directory with the kernel and busybox that e2e/vm has unpacked.
set -euo pipefail
umask 022
here=$(dirname "$0") kernel=$1 out=$2
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root box=$work/box initrd=$work/initrd
version=$(ls "$kernel/lib/modules")
mkdir -p "$box" "$initrd"/{bin,dev,root}

unshare --mount mmdebstrap --quiet --variant=apt \
  --include=systemd-sysv,udev,dbus,ifupdown,isc-dhcp-client,iproute2,kmod,nftables,sudo,openssh-server,procps \
  bookworm "$root" </dev/null
cp -r "$kernel/lib/modules" "$root/usr/lib/"
chroot "$root" depmod "$version"
chroot "$root" useradd --create-home --shell /bin/bash --password '*' vagrant
ssh-keygen -q -t ed25519 -N '' -C vagrant -f "$box/key"
install -D -m 644 "$box/key.pub" "$root/home/vagrant/.ssh/authorized_keys"
echo 'vagrant ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/vagrant"
printf 'auto lo eth0\niface lo inet loopback\niface eth0 inet dhcp\n' >"$root/etc/network/interfaces"
echo box >"$root/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 box\n' >"$root/etc/hosts"
rm -f "$root"/etc/{resolv.conf,machine-id} "$root/var/lib/dbus/machine-id"
touch "$root"/etc/{resolv.conf,machine-id}
systemctl --quiet --root="$root" mask timers.target getty.target e2scrub_reap.service
mkfs.ext4 -q -d "$root" "$work/disk" 2G
qemu-img convert -O qcow2 "$work/disk" "$box/box.img"

# libvirt starts the kernel itself, so the disk has no boot loader. The initramfs loads the disk's driver.
cp "$kernel/boot/vmlinuz-$version" "$box/vmlinuz"
cp "$kernel/bin/busybox" "$initrd/bin/"
{
  echo '#!/bin/busybox sh'
  chroot "$root" modprobe --set-version "$version" --show-depends --all virtio_pci virtio_blk |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
    cp "$root$module" "$initrd/"
    echo "busybox insmod /${module##*/}"
  done
  echo 'busybox mount -t devtmpfs dev /dev && busybox mount -t ext4 /dev/vda /root'
  echo 'exec busybox switch_root /root /sbin/init'
} >"$initrd/init"
chmod +x "$initrd/init"
(cd "$initrd" && find . | bin/busybox cpio -o -H newc 2>/dev/null) >"$box/initrd"

cp "$here/box.rb" "$box/Vagrantfile"
echo '{"provider": "libvirt", "format": "qcow2", "virtual_size": 2}' >"$box/metadata.json"
tar -C "$box" -cf "$work/box.tar" .
mv "$work/box.tar" "$out"
