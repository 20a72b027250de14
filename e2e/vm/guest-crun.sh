# `make e2e-vm SUITE=crun`: containers with crun, on cgroup version 2 and under AppArmor.
. ./common.sh
export SWARMNET_REQUIRE_CONTAINERS=1 SWARMNET_OCI_RUNTIME=crun
modprobe overlay
echo 'profile booted {}' | apparmor_parser -qrK # a host with AppArmor loads profiles when it boots
run e2e '^TestContainers(OnOneNode|ShareAShimOfContainerd)$'
run e2e '^TestContainers(SurviveAChangeOfTheOCIRuntime|ArePausedAloneInContainerdsShim|UnderAppArmor)$'
