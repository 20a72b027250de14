# `make e2e-vm-datapath` runs this on the guest's kernel: all tests of the data path. The programs lie beside it.
set -e
export SWARMNET_REQUIRE_KERNEL=all SWARMNET_TEST_WAIT=3m
for package in ingress overlay internal-floating; do
	# The guest has no nft(8), which the tests of saved tables need.
	"$package-kernel.test" -test.v -test.parallel 1 -test.timeout 25m -test.run '^TestKernel' -test.skip '^TestKernelSaved'
done
