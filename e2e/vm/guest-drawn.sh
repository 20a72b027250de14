# `make e2e-vm SUITE=clusters`, second boot: the tests with published ports that the seed has drawn.
. ./common.sh
tar -C / -xf examples.tar
tar -xf testdata.tar
modprobe -a overlay tun wireguard
run e2e "$(cat drawn)"
