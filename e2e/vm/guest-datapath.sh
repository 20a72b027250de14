# `make e2e-vm SUITE=datapath`: the kernel tests of the data path, with the default settings and then with the fast path.
. ./common.sh
# The guest has no nft(8) for saved tables and firewalls. The others only test our own computations, at length.
skipped='^TestKernel(Saved|PublishedPortsFollow|Bulk|StepsOver)|Wishes/nftables'
for package in ingress overlay ingress-floating; do
	run "$package-kernel" '^TestKernel' "$skipped"
done
export SWARMNET_PATH=fast
run ingress-kernel '^TestKernel' "$skipped|FastPath|FlowCache|IdleConnectionsLast" # these have had it
