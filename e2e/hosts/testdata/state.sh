# shellcheck shell=sh
# Prints a line for each object of this machine, without the numbers that a reboot changes. The arguments are the file
# systems to list.
set +e
lsns -n -o TYPE | sed 's/^/namespace /'
ip -br link | sed 's/[@ ].*//; s/^/link /'
ip -o address show scope global | awk '{ print "address", $2, $4 }'
ip route show table all | grep -v fe80: | sed 's/^/route /'
{ ip rule; ip -6 rule; } | sed 's/^/rule /'
nft -s list ruleset | sed 's/^/nftables /'
awk '{ print "mount", $2, $3 }' /proc/mounts | grep -v ' /run/credentials/'
for p in /proc/[0-9]*; do
  [ -e "$p/exe" ] && read -r name <"$p/comm" && echo "process $name" # threads of the kernel have no program
done 2>/dev/null
# The settings of netfilter and IPVS appear with their modules.
grep -rs . /proc/sys/net/ipv4 /proc/sys/net/ipv6 --exclude-dir=vs --exclude='*_key' | sed 's/^/setting /'
# systemd, sudo and the package managers keep logs and caches of their own.
find "$@" -xdev 2>/dev/null | awk '/swarmnet/ ||
  !/^\/(var\/(log|cache|lib\/(apt|dpkg|rpm|sudo|systemd))|run\/(log|systemd|sudo|credentials|mount)|sys)(\/|$)/ {
    print "file", $0
  }'
