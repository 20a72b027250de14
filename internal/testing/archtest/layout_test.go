package archtest

import (
	"slices"
	"strings"
	"testing"
)

// importable lists the packages outside an internal/, except for the root. Each is a promise, so the list is closed.
var importable = strings.Fields(`
	agent agent/desired agent/executor agent/executor/containerd agent/executor/process agent/kernelwatch
	agent/local agent/local/store agent/reconcile agent/runner agent/sandbox agent/session agent/task audit bench
	ca cli cli/backup cli/dockerview cli/parse cli/probe cli/view cli/whoami client cmd/swarmnet daemon dns
	dns/records doctor doctor/kernel driver driver/cni e2e e2e/hosts e2e/vm engine/cniplugin engine/docker
	examples/haproxy
	examples/service firewall firewall/kernel gossip gossip/member ingress ingress/kernel ingress/kernel/ipvs ipam
	lab lab/demo lab/labimage lab/labtest manager manager/allocator manager/controlapi manager/dispatcher
	manager/orchestrator manager/planner manager/raftnode manager/raftnode/seal manager/raftnode/snap
	manager/raftnode/transport manager/raftnode/vfs manager/raftnode/wal manager/scheduler manager/state overlay
	overlay/kernel overlay/kernel/wireguard pathmtu pathmtu/kernel policy policy/kernel proto/swarmnet/v1
	proto/wire rpcauth trace trace/kernel web
`)

func TestNewPackagesAreInternal(t *testing.T) {
	for _, p := range list(t) {
		parts := strings.Split(p.rel(), "/")
		if p.rel() != "" && !slices.Contains(parts, "internal") && !slices.Contains(importable, p.rel()) {
			t.Errorf("%s is a new package that others could import: put it under an internal/", p.rel())
		}
	}
}

// subjects lists the entries of internal/. ARCHITECTURE.md has a row for each.
var subjects = strings.Fields("diagnose docker gen linux network ops rpc spec storage testing timing util version")

func TestInternalIsGroupedBySubject(t *testing.T) {
	for _, p := range list(t) {
		parts := strings.Split(p.rel(), "/")
		if parts[0] == "internal" && !slices.Contains(subjects, parts[1]) {
			t.Errorf("%s has no subject: put it into one of %v, or below its only user", p.rel(), subjects)
		}
	}
}

func TestProductUsesNoHelperOfTests(t *testing.T) {
	const helpers = "internal/testing"
	for _, p := range list(t) {
		if within(p.rel(), helpers) || within(p.rel(), "bench") || within(p.rel(), "e2e") || p.rel() == "lab/labtest" {
			continue
		}
		for _, imp := range p.Imports {
			if pathWithin(imp, module+"/"+helpers) {
				t.Errorf("%s imports %s, which is for tests", p.rel(), imp)
			}
		}
	}
}
