# `make e2e-vm SUITE=builds`: BuildKit on a host with cgroup version 2, where it creates cgroups inside its container.
. ./common.sh
test -e /sys/fs/cgroup/cgroup.controllers
modprobe overlay
tar -C / -xf tools.tar
SWARMNET_SLOW=10 SWARMNET_REQUIRE_CONTAINERS=1 run e2e '^TestContainersBuildOnAHostWithoutDocker$'
