# `make e2e-vm SUITE=changes`: ports, encryption and tasks change under traffic.
. ./common.sh
run e2e '^TestE2ELivePorts$/^(handover|new_number)$'
modprobe wireguard
run e2e '^TestE2EEncryptionChangesUnderTraffic$'
export SWARMNET_RATE=24 SWARMNET_CLIENTS=4 SWARMNET_REQUESTS=100
run e2e '^TestE2ENoFailedRequestWhileAllTasksAreReplaced$'
