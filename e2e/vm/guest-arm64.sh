# `make e2e-vm SUITE=arm64`: the demo, the data path and containers on arm64. The second boot is like a Raspberry Pi's.
. ./common.sh
uname -mr
[ "$(uname -m)" = aarch64 ]
export SWARMNET_REQUIRE_CONTAINERS=1
modprobe -a wireguard overlay
if grep -qw cgroup_disable=memory /proc/cmdline; then
	[ -n "$RUN" ] || swarmnet lab demo
	run e2e '^TestContainersWithoutTheMemoryCgroup$'
else
	echo 'profile booted {}' | apparmor_parser -qrK # a host with AppArmor loads profiles when it boots
	run e2e '^Test(E2E(FastPath|NamesAndVIP)|ContainersUnderAppArmor)$'
fi
