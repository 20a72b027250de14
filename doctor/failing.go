package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// failing reports the parts of the desired state that nodes fail to apply, with the reasons.
func failing(f Facts) []Finding {
	var out []Finding
	for _, p := range f.Failing {
		if p.Part == model.PartFirewall || p.Part == model.PartManager || p.Part == model.PartGossip {
			continue // other checks report them
		}
		if p.Part == model.PartDisk {
			p.Why = otherShortages(p.Why, f.Disks)
			if p.Why == "" {
				continue
			}
		}
		if p.OfHost() {
			found := p.Why + ": the node is the last choice for new tasks"
			cure := ConditionCure(p.Part)
			if p.Part == model.PartRuntime && f.PIDs.Short() {
				cure = "free process ids: see the finding of the check pids"
			}
			out = append(out, Finding{p.Part, Wrong, found, cure})
			continue
		}
		if p.OfPaths() {
			out = append(out, Finding{"data-path", Wrong, p.Why + ": load balancing avoids the tasks there",
				"open that UDP port in both directions, in the hosts' firewalls and in the network between them"})
			continue
		}
		cure := "`swarmnet diff` shows what is missing; the daemon keeps retrying, and logs each error"
		found := p.Part + " is not applied: " + p.Why
		if p.Part == model.PartPorts || p.Part == model.PartNetworks {
			found = p.Part + " are not fully applied: " + p.Why
		}
		out = append(out, Finding{"desired-state", Wrong, found, cure})
	}
	for _, name := range slices.Sorted(maps.Keys(f.Others)) {
		for _, p := range f.Others[name] {
			if p.Part == model.PartSomePaths {
				continue // every node would report the same broken one
			}
			out = append(out, Finding{"desired-state", Wrong, fmt.Sprintf("node %s reports: %s", name, p), "run `swarmnet doctor` there"})
		}
	}
	return out
}

// ConditionCure returns the fix for the part of a failure for which OfHost holds.
func ConditionCure(part string) string {
	switch part {
	case model.PartDisk:
		return "free some space; `swarmnet system df` shows how much images and volumes use"
	case model.PartRuntime:
		return "fix the node's other findings first; then look for disk errors in `dmesg`, " +
			"try `runc --version` or `crun --version`, and run `systemctl restart containerd`"
	}
	return "repair or unmount the hung file system"
}
