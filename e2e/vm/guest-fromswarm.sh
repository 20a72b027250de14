# `make e2e-vm SUITE=from-swarm`: the guide for moving from a Swarm that has IPVS.
. ./common.sh
modprobe -a overlay br_netfilter vxlan xt_ipvs
sysctl -qw net.ipv4.ip_forward=1 # Swarm's load balancers inherit it from the first namespace, not from their node
tar -xf guide.tar
mv docs / && mv bin/traefik /usr/bin
install -D /usr/sbin/dockerd /.cache/later-engines/usr/sbin/dockerd # this system's is the latest
SWARMNET_SLOW=10 SWARMNET_REQUIRE_CONTAINERS=1 run e2e '^TestContainersMovingFromSwarm$'
