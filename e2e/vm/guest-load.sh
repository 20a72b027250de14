# `make e2e-vm SUITE=load`: a cluster that balances by IPVS replaces all tasks of a service under load.
. ./common.sh
export SWARMNET_BALANCER=ipvs SWARMNET_RATE=24 SWARMNET_CLIENTS=4 SWARMNET_REQUESTS=100
run e2e '^TestE2ENoFailedRequestWhileAllTasksAreReplaced$'
