package kernel

import (
	"hash/maphash"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
)

// diffWithFavouriteLast returns the ops of ipvs.Diff for a sandbox, changed so that different sandboxes send their
// first connection to different tasks.
//
// Each sandbox has its own IPVS scheduler, which starts with the destination that was added last. So if a service
// changes while it has no connections, the sandbox's favourite destination is added last. If that destination exists
// already, it is deleted and added again.
func diffWithFavouriteLast(sandbox string, have, want ipvs.Table) []ipvs.Op {
	ops, seen := ipvs.Diff(have, want), map[ipvs.Key]bool{}
	var addLast, addAgain []ipvs.Op
	for _, o := range ops {
		if seen[o.Key] {
			continue
		}
		seen[o.Key] = true
		to, ok := favouriteDest(sandbox, want[o.Key])
		if !ok || hasConnections(have[o.Key]) {
			continue
		}
		add := ipvs.Op{Kind: ipvs.AddDest, Key: o.Key, Addr: to, Dest: want[o.Key].Dests[to]}
		if _, exists := have[o.Key].Dests[to]; exists {
			addAgain = append(addAgain, ipvs.Op{Kind: ipvs.DelDest, Key: o.Key, Addr: to}, add)
		} else {
			addLast = append(addLast, add)
		}
	}
	moved := map[ipvs.Key]netip.AddrPort{}
	for _, o := range addLast {
		moved[o.Key] = o.Addr
	}
	ops = slices.DeleteFunc(ops, func(o ipvs.Op) bool { return o.Kind == ipvs.AddDest && moved[o.Key] == o.Addr })
	at := 0 // the end of the ops that add, which Diff sorts first
	for at < len(ops) && ops[at].Kind <= ipvs.AddDest {
		at++
	}
	return slices.Concat(ops[:at], addLast, ops[at:], addAgain)
}

var favouriteSeed = maphash.MakeSeed()

// favouriteDest returns one of the destinations that take connections, by a hash of the sandbox. ok is false if there
// is no choice.
func favouriteDest(sandbox string, s ipvs.Service) (to netip.AddrPort, ok bool) {
	var candidates []netip.AddrPort
	for a, d := range s.Dests {
		if d.Weight > 0 {
			candidates = append(candidates, a)
		}
	}
	if len(candidates) < 2 {
		return to, false
	}
	slices.SortFunc(candidates, netip.AddrPort.Compare)
	return candidates[maphash.String(favouriteSeed, sandbox)%uint64(len(candidates))], true
}

func hasConnections(s ipvs.Service) bool {
	for _, d := range s.Dests {
		if d.Conns > 0 {
			return true
		}
	}
	return false
}
