# `make e2e-vm SUITE=clusters`: clusters with the default settings, then what differs if IPVS also balances virtual IPs.
. ./common.sh
run e2e '^TestE2E(FastPath|FloatingKeepsConnections|ConnectionsToDeadTasksAreReset|PortsOnFloatingAddresses|PrivatePorts)$'
run e2e '^TestE2E(PublishedPortsObeyTheFirewall|PublishedPortsOpenNothingElse|PrivatePortsAdmitOnlyPrivateClients)$'
run e2e '^TestE2EConnectionsToTasks$/stopping'
run e2e '^TestE2EConnectionsOutlast$'
run e2e '^TestE2E(Homes|EgressOnEveryWay|EgressThroughTheGateway)$'
modprobe -a wireguard tun # slow lines need TAP devices
run e2e '^TestE2ELines$/^(slow_homes|pppoe|cloud,_homes)$'
run e2e '^TestE2E(PublishedPort|UDPClientMoves|BalancerIsTold|NodeDies|IngressGrows|Limits|LimitsInDelegatedCgroup)$'
tar -C / -xf examples.tar
modprobe -a overlay tun wireguard
cp /bin/false /usr/bin/wireguard-go # the server and the client must use the kernel
SWARMNET_REQUIRE_CONTAINERS=1 run e2e '^TestContainers(VPNAtHome|LeaveNoFilesInContainerdsShim)$'
export SWARMNET_BALANCER=ipvs
run e2e '^TestE2E(NamesAndVIP|PolicyOnEveryWay|FlowsOnEveryWay|Outcomes|ExternalService|IPVSRepaired|IPVSBesideOtherBalancers)$'
run e2e '^TestE2E(NetworkGrows|StartFirstAnswersThroughout|PortThatAnotherHolds|RemovedServiceIsGone)$'
run e2e '^TestE2ECutOffWorkerFollows(AnUpdate|ItsCluster)$'
run agent '^TestKernelHealing$'
