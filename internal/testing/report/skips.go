package main

import (
	"regexp"
	"strings"
)

// allowedSkip is a skip that is right on a machine where .ci/run has installed what the tests need.
type allowedSkip struct {
	test    string // regular expression for the name
	message string // part of the test's output
	reason  string // printed with the number of such skips; it names the target that runs the tests
}

var allowedSkips = []allowedSkip{
	{".", "long: ", "they take long; .ci/run or make test-full runs them"},
	{"^TestKernel|^TestE2EIPVS", "needs IPVS", "this kernel has no IPVS; make e2e-vm runs them in a guest"},
	{"^Test(Kernel|E2E)FastPath", "needs the fast path", "the fast path is unavailable here; make e2e-vm SUITE=datapath or clusters runs them"},
	{"^TestContainersUnderAppArmor$", "needs AppArmor", "they need AppArmor; make test-platforms runs them"},
	{"^TestContainersWithoutTheMemoryCgroup$", "cgroup_disable=memory", "they need a kernel without the memory cgroup; make e2e-vm SUITE=arm64 runs them"},
	{"^TestContainersFromWindows$", "SWARMNET_WINDOWS", "they need Wine; make e2e SUITE=windows runs them"},
	{"^TestKernel.*VLAN", "needs ", "this kernel has no VLANs; make e2e-vm runs them in a guest"},
	{"^TestKernelConntrackLimitOfTheMachine$", "needs a virtual one", "they change the whole machine; make e2e-vm runs them in a guest"},
	{"^TestE2ELimitsInDelegatedCgroup$", "the root of cgroup version 2", "they need the root of cgroup version 2; make e2e-vm SUITE=clusters runs them"},
	{"^TestFreezeDuringExecve$", "cgroup version 1", "only cgroup version 1 has their fault"},
	{"^TestKernelHealing/", "", "each damage is tried on each link, and some links have no address or route to delete"},
	{"^Test(UnitAndDeb|RPM|NoAdviceRemovesDocker|ShutdownWithContainers)$", "make e2e-hosts runs it",
		"they need machines with systemd; make e2e-hosts runs them"},
	{"^TestContainersDeployOverSSH$", "if there is micromamba", "only conda-forge has these clients"},
	{"^TestContainers(BuildOn|Backup)", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^Test(ContainersBehindTraefik|E2EProxiesGetLiveBackends)$", "if there is micromamba", "only conda-forge has Traefik"},
	{"^TestContainers.*Of(AProject|TheComposeGuide)", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^TestContainersOfTheGuides/docker", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^TestE2ETour$", "needs the program grpcurl", "only conda-forge has grpcurl"},
	{"^TestContainersOfNerdctl", "SWARMNET_NERDCTL", "nerdctl takes minutes to build; make e2e SUITE=nerdctl runs them"},
}

func listedReason(name, output string) (reason string, listed bool) {
	for _, s := range allowedSkips {
		if regexp.MustCompile(s.test).MatchString(name) && strings.Contains(output, s.message) {
			return s.reason, true
		}
	}
	return "", false
}
