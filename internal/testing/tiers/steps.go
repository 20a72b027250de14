package main

import (
	"path"
	"slices"
	"strings"
)

// step is a slow target of `make test-full`. `make test-changed` runs it after a change to one of its areas, or to a
// file with a test of its tier.
type step struct {
	target string
	areas  []area
	tier   tier
}

// area is a part of the repository. Its patterns are those of path.Match, and a folder stands for all below it.
type area struct{ name, patterns string }

var (
	anyCode = area{"code", "*"}

	kernelCode = area{"kernel code", `ingress overlay */kernel internal/*/*/kernel agent/sandbox agent/kernelwatch
		agent/balancer.go agent/*kernel*.go internal/linux/nl internal/linux/nft internal/linux/netns
		internal/linux/cgroup internal/network/redirect internal/testing/kerneltest`}
	machine = area{"the virtual machine's tests", `e2e/vm e2e/debian.sh e2e/apparmor_test.go e2e/fastpath_test.go
		e2e/hostkinds_test.go e2e/ipvs_test.go e2e/limits_test.go`}
	packaging = area{"packaging", `deploy tools/release tools/kind e2e/hosts go.mod internal/gen/docgen
		internal/linux/keeper */reset.go */shutdown.go daemon/notify.go`}
	executors = area{"executors", `agent/executor internal/storage/cptar internal/storage/imagearchive
		tools/containerd tools/watchtower`}
	images  = area{"images", "container.go */*image*.go internal/storage/imagetags internal/ops/*image*.go"}
	volumes = area{"volumes", `volume.go */*volume*.go manager/*/*volume*.go internal/ops/*volume*.go
		manager/state/*slot*.go manager/internal/homes internal/storage/inventory internal/storage/volumetar
		agent/lease.go agent/internal/resume agent/runner agent/task internal/storage/untar internal/storage/writers
		internal/storage/binds internal/storage/hostpath
		manager/state/apply_decision.go manager/state/apply_move.go manager/movebinds.go`}
	planners = area{"planners", "manager/orchestrator manager/scheduler manager/allocator manager/planner"}
	engines  = area{"Docker's side", `internal/docker engine internal/network/netavark internal/network/adoption
		examples`}
	reader = area{"the Compose reader", `internal/docker/compose internal/testing/composetest
		internal/util/textfile`}
	transports = area{"transports", "manager/raftnode gossip/member internal/rpc/relay"}
	publishing = area{"publishing", ".github deploy/publish.sh deploy/version.sh deploy/release.mk"}
	tooling    = area{"the build", "Makefile .ci internal/testing/needs lab/demo"}
)

var steps = []step{
	{target: "e2e-slow", areas: []area{anyCode}},
	{target: "test-seeds", areas: []area{anyCode}},
	{target: "e2e-windows", areas: []area{anyCode}}, // no other step compiles the client's imports for Windows
	{target: "planted", areas: []area{anyCode}},     // it takes only the bugs of changed packages
	{target: "e2e-databases", areas: []area{volumes, planners, executors, images, engines}, tier: slowContainers},
	{target: "e2e-containerd2", areas: []area{executors}, tier: containerd2},
	{target: "e2e-crun", areas: []area{executors}, tier: containerd2},
	{target: "test-oracles", areas: []area{reader}},
	{target: "test-race-full", areas: []area{kernelCode, transports}},
	{target: "e2e-vm-long", areas: []area{kernelCode, machine}},
	{target: "e2e-vm-datapath", areas: []area{kernelCode, machine}},
	{target: "e2e-vm-builds", areas: []area{machine, executors, engines}},
	{target: "e2e-vm-crun", areas: []area{machine, executors}},
	{target: "e2e-kernels", areas: []area{kernelCode, machine, executors}},
	{target: "e2e-arm64", areas: []area{kernelCode, machine, executors}},
	{target: "test-workflows", areas: []area{publishing}},
	{target: "test-deploy", areas: []area{packaging}},
	{target: "e2e-hosts", areas: []area{packaging}},
	{target: "e2e-hosts-vm", areas: []area{packaging}},
	{target: "e2e-year", areas: []area{packaging, planners, executors}},
	{target: "e2e-kind", areas: []area{packaging}},
	{target: "test-fresh", areas: []area{tooling}},
}

// selected reports whether a change to the files can break the step, and why.
func (s step) selected(files []string, tests []test) (runs bool, why string) {
	var names []string
	for _, a := range s.areas {
		if i := slices.IndexFunc(files, a.has); i >= 0 {
			return true, files[i] + " has changed"
		}
		names = append(names, a.name)
	}
	for _, t := range tests {
		if t.in(s.tier) && t.changed(files) {
			return true, "e2e/" + t.file + " has changed"
		}
	}
	return false, "no change to " + strings.Join(names, ", ")
}

func (a area) has(file string) bool {
	for ; file != "." && file != "/" && file != ""; file = path.Dir(file) {
		for pattern := range strings.FieldsSeq(a.patterns) {
			if matches, _ := path.Match(pattern, file); matches { // a test checks the patterns
				return true
			}
		}
	}
	return false
}
