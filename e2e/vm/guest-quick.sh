# `make e2e-vm`: the quick tests that need IPVS or VLANs.
. ./common.sh
slow='Conformance(Affinity|Forwarded|NoFailedRequest|Bodies|IPv6Mesh|ClientInTheSubnet|MeshKeeps|SourcePort|HostThat|ReturnPath)|IPVSSchedulers'
run ingress-kernel '^TestKernel(IPVS|SwitchBalancer|Conformance|FastPathCarries)' "$slow|Test/nftables|Test/by_/nftables"
run overlay-kernel 'VLAN|OfTheMachine'
run agent-sandbox VLAN
