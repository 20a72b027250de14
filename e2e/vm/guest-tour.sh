# `make e2e-vm SUITE=bullseye` and `forky`: the main features on the oldest and the newest kernel, with the default settings.
. ./common.sh
uname -r
export SWARMNET_REQUIRE_CONTAINERS=1
modprobe -a wireguard overlay
echo 'profile booted {}' | apparmor_parser -qrK # a host with AppArmor loads profiles when it boots
case $(uname -r) in 5.*) lacks=FastPath ;; esac
conformance='Conformance(IPv6$|LostTask|OneSourcePortToTwo)'
run ingress-kernel "^TestKernel(FastPath|FlowCache|IdleConnectionsLast|IPVSLeavesAPort|$conformance)" "$lacks"
[ "$lacks" ] || SWARMNET_PATH=fast run ingress-kernel "^TestKernel$conformance"
run ingress-firewall-kernel '^TestKernel(PublishedPortsObey|GateFails|BansEnd)' 'Test/.*ipset'
run e2e '^Test(E2E(FastPath|HostWithTwoLANsRoutesOnlyOnPurpose|NamesAndVIP|BalancerIsTold|EncryptionChangesUnderTraffic)|ContainersUnderAppArmor)$' "$lacks"
