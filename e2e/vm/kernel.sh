#!/usr/bin/env bash
# Unpacks the kernel of a Debian release into a directory for `vm -cache`: kernel.sh RELEASE DIR
# DEBIAN_ARCH=arm64 takes the kernel for `vm -arch arm64`.
set -euo pipefail
all=$2.all root=$2.tmp/root
"$(dirname "$0")/../debian.sh" "$1" "$all" "linux-image-cloud-${DEBIAN_ARCH:-amd64}" ${DEBIAN_ARCH:+busybox-static}
rm -rf "$2" "$2.tmp"
mkdir -p "$root"/{bin,boot,lib/modules}
modules=$(dirname "$(find "$all" -name modules.builtin)")
cp "$(find "$all" -type f \( -name vmlinuz -o -name 'vmlinuz-*' \) -print -quit)" "$root/boot/vmlinuz-${modules##*/}"
mv "$modules" "$root/lib/modules"
find "$root" -name '*.ko.xz' -exec busybox unxz {} + # which would be slow in the guest
cp "${DEBIAN_ARCH:+$all}/bin/busybox" "$root/bin"
busybox depmod -b "$root" "${modules##*/}"
rm -rf --one-file-system "$all"
mv "$2.tmp" "$2"
