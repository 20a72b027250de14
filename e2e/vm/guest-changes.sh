# `make e2e-vm SUITE=changes`: ports and encryption change under traffic.
. ./common.sh
run e2e '^TestE2ELivePorts$/^(handover|new_number)$'
modprobe wireguard
run e2e '^TestE2EEncryptionChangesUnderTraffic$'
