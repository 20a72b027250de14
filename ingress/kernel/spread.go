package kernel

import (
	"hash/maphash"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/kernel/ipvs"
)

// spreadFirst returns the ops of ipvs.Diff for a sandbox, changed so that sandboxes begin with different tasks. Each
// has its own scheduler, and that begins with the destination that was added last. So a service that changes while it
// has no connections gets the sandbox's favourite last, or once more.
func spreadFirst(sandbox string, have, want ipvs.Table) []ipvs.Op {
	ops, seen := ipvs.Diff(have, want), map[ipvs.Key]bool{}
	var last, again []ipvs.Op
	for _, o := range ops {
		if seen[o.Key] {
			continue
		}
		seen[o.Key] = true
		to, ok := favourite(sandbox, want[o.Key])
		if !ok || inUse(have[o.Key]) {
			continue
		}
		add := ipvs.Op{Kind: ipvs.AddDest, Key: o.Key, Addr: to, Dest: want[o.Key].Dests[to]}
		if _, there := have[o.Key].Dests[to]; there {
			again = append(again, ipvs.Op{Kind: ipvs.DelDest, Key: o.Key, Addr: to}, add)
		} else {
			last = append(last, add)
		}
	}
	moved := map[ipvs.Key]netip.AddrPort{}
	for _, o := range last {
		moved[o.Key] = o.Addr
	}
	ops = slices.DeleteFunc(ops, func(o ipvs.Op) bool { return o.Kind == ipvs.AddDest && moved[o.Key] == o.Addr })
	at := 0
	for at < len(ops) && ops[at].Kind <= ipvs.AddDest {
		at++
	}
	return slices.Concat(ops[:at], last, ops[at:], again)
}

var favouriteSeed = maphash.MakeSeed()

// favourite returns one of the destinations that take connections, by a hash of the sandbox. ok is false if there is no
// choice.
func favourite(sandbox string, s ipvs.Service) (to netip.AddrPort, ok bool) {
	var open []netip.AddrPort
	for a, d := range s.Dests {
		if d.Weight > 0 {
			open = append(open, a)
		}
	}
	if len(open) < 2 {
		return to, false
	}
	slices.SortFunc(open, netip.AddrPort.Compare)
	return open[maphash.String(favouriteSeed, sandbox)%uint64(len(open))], true
}

func inUse(s ipvs.Service) bool {
	for _, d := range s.Dests {
		if d.Conns > 0 {
			return true
		}
	}
	return false
}
