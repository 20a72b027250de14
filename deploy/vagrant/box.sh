#!/usr/bin/env bash
# Makes a box for libvirt from Debian's packages: box.sh KERNEL BOX
# KERNEL is the directory with the kernel and busybox that e2e/vm has unpacked.
set -euo pipefail
umask 022
PATH=$PATH:/usr/sbin
here=$(dirname "$0") kernel=$1 out=$2
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root box=$work/box boot=$work/boot initrd=$work/initrd disk=$work/disk
version=$(ls "$kernel/lib/modules")
mkdir -p "$box" "$boot" "$initrd"/{bin,dev,root}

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

# The initramfs only loads the disk's driver.
cp "$kernel/boot/vmlinuz-$version" "$boot/vmlinuz"
cp "$kernel/bin/busybox" "$initrd/bin/"
{
  echo '#!/bin/busybox sh'
  chroot "$root" modprobe --set-version "$version" --show-depends --all virtio_pci virtio_blk |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
    cp "$root$module" "$initrd/"
    echo "busybox insmod /${module##*/}"
  done
  echo 'busybox mount -t devtmpfs dev /dev && busybox mount -t ext4 /dev/vda2 /root'
  echo 'exec busybox switch_root /root /sbin/init'
} >"$initrd/init"
chmod +x "$initrd/init"
(cd "$initrd" && find . | bin/busybox cpio -o -H newc 2>/dev/null) >"$boot/initrd"

# Without KVM, processors that wait for each other waste the time of the real ones.
options='console=ttyS0 quiet net.ifnames=0'
if [[ ! -e /dev/kvm ]] || ! grep -qwE 'vmx|svm' /proc/cpuinfo; then
  options+=' nr_cpus=1 mitigations=off no_timer_check systemd.default_timeout_start_sec=600'
fi
echo "DEFAULT vmlinuz initrd=initrd $options" >"$boot/syslinux.cfg"

# The disk boots by itself, because libvirt's QEMU may not read a kernel in the user's home.
truncate -s 2G "$disk"
printf '%s\n' 'start=1MiB size=63MiB type=e bootable' 'start=64MiB' | sfdisk --quiet "$disk"
dd if=/usr/lib/syslinux/mbr/mbr.bin of="$disk" conv=notrunc status=none
mformat -i "$disk@@1M" -T $((63 * 2048)) -h 64 -s 32 -H 2048
mcopy -i "$disk@@1M" "$boot"/* ::
syslinux --offset $((1 << 20)) --install "$disk"
mkfs.ext4 -q -E offset=$((64 << 20)) -d "$root" "$disk" $((2048 - 64))M
qemu-img convert -O qcow2 "$disk" "$box/box.img"

cp "$here/box.rb" "$box/Vagrantfile"
echo '{"provider": "libvirt", "format": "qcow2", "virtual_size": 2}' >"$box/metadata.json"
tar -C "$box" -cf "$work/box.tar" .
mv "$work/box.tar" "$out"
