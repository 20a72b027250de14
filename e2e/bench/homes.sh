# shellcheck shell=sh
# `make e2e-vm SUITE=bench-homes` runs this in a virtual machine whose clock counts instructions.
set -e
modprobe -a ip_vs_rr wireguard
SWARMNET_BIN=/test/swarmnet SWARMNET_OLD=/test/release SWARMNET_MIB=32 bench homes
