package main

import (
	"regexp"
	"slices"
	"strings"
)

// allowedSkip is a skip that is right on a machine where .ci/run has installed what the tests need.
type allowedSkip struct {
	test    string // regular expression for the name
	message string // part of the test's output
	reason  string
}

var allowedSkips = []allowedSkip{
	{".", "long: ", "another step of .ci/run or of make test-full runs it"},
	{"^TestKernel|^TestE2EIPVS", "needs IPVS", "the suites of make e2e-vm run it with IPVS"},
	{"^Test(Kernel|E2E)FastPath", "needs the fast path", "the virtual machines run it"},
	{"^TestContainersUnderAppArmor$", "needs AppArmor", "make test-platforms runs it"},
	{"^TestContainersWithoutTheMemoryCgroup$", "cgroup_disable=memory", "make e2e-vm SUITE=arm64 runs it"},
	{"^TestContainersFromWindows$", "SWARMNET_WINDOWS", "make e2e SUITE=windows runs it"},
	{"^TestKernel.*VLAN", "needs ", "make e2e-vm runs it on a kernel with VLANs"},
	{"^TestKernelConntrackLimitOfTheMachine$", "needs a virtual one", "make e2e-vm runs it"},
	{"^TestE2ELimitsInDelegatedCgroup$", "the root of cgroup version 2", "make e2e-vm SUITE=clusters runs it"},
	{"^TestFreezeDuringExecve$", "cgroup version 1", "version 2 has no such fault"},
	{"^TestKernelHealing/", "", "each damage is tried on each link, and some links have no address or route to delete"},
	{"^Test(UnitAndDeb|RPM|NoAdviceRemovesDocker|ShutdownWithContainers|RehearsedWeek)$", "make e2e-hosts runs it",
		"it needs the machines with systemd"},
	{"^TestContainersDeployOverSSH$", "if there is micromamba", "only conda-forge has these clients"},
	{"^TestContainers(BuildOn|Backup)", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^TestContainersBehindTraefik$", "if there is micromamba", "only conda-forge has Traefik"},
	{"^TestContainers.*Of(AProject|TheComposeGuide)", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^TestContainersOfTheGuides/docker", "if there is micromamba", "only conda-forge has Compose 5"},
	{"^TestContainersOfNerdctl", "SWARMNET_NERDCTL", "make e2e SUITE=nerdctl runs it, after a build of minutes"},
}

func listed(name, output string) bool {
	return slices.ContainsFunc(allowedSkips, func(s allowedSkip) bool {
		return regexp.MustCompile(s.test).MatchString(name) && strings.Contains(output, s.message)
	})
}
