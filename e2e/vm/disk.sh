#!/usr/bin/env bash
# Makes a disk for `vm -disk`, with Docker, containerd, AppArmor and VPN tools: disk.sh FILE [RELEASE PACKAGE…]
# The default release is Debian 12.
set -euo pipefail
root=$1.root
"$(dirname "$0")/../debian.sh" "${2:-bookworm}" "$root" apparmor base-files bash busybox-static coreutils crun dash \
  docker.io grep iproute2 iptables mount netbase nftables procps sed tar util-linux curl dnsmasq-base libc-bin wireguard-tools "${@:3}"
for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "$root/usr/sbin/$name"; done
rm -rf "$root/var/run" && ln -s /run "$root/var/run"
echo 'nameserver 192.0.2.100' >"$root/etc/resolv.conf"
mkfs.ext4 -qF -O ^has_journal -d "$root" "$1.tmp" 4G
rm -rf --one-file-system "$root"
mv "$1.tmp" "$1"
