package flows

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// A destination keeps failing if it has leastFailures in a row, and the last is at most failingFor old.
	leastFailures = 3
	failingFor    = time.Minute
	// staleAfter is the time for which clients may still use the address of a task that has gone.
	staleAfter = 10 * time.Second
	// mostFailing limits the addresses of one sandbox that are reported, and its names.
	mostFailing = 4
)

// Failing returns the addresses to which the connections of a sandbox keep failing.
func (h *History) Failing(sandbox model.TaskID, n *Names, now time.Time) (out []*pb.FailingTarget) {
	type destination struct {
		party Party
		port  uint16
	}
	recent := now.Add(-failingFor).UnixNano()
	byIPv4 := map[destination]bool{}
	destinationOf := func(to netip.AddrPort, t *target) destination {
		if to.Addr().IsLoopback() {
			return destination{port: to.Port()}
		}
		return destination{n.server(to, t).Party.group(), to.Port()}
	}
	for to, t := range h.Targets[sandbox] {
		if to.Addr().Is4() && t.lastUse() >= recent {
			byIPv4[destinationOf(to, t)] = true
		}
	}
	for to, t := range h.Targets[sandbox] {
		keepsFailing := t.Resets+t.Silences >= leastFailures && t.LastFailure >= recent
		fallsBack := to.Addr().Is6() && byIPv4[destinationOf(to, t)]
		if !keepsFailing || fallsBack {
			continue
		}
		server := n.server(to, t)
		f := &pb.FailingTarget{Addr: to.String(), Resets: t.Resets, Unanswered: t.Silences}
		f.Service = server.Party.Service
		if server.Party.Kind == Task {
			f.Task = server.ID
		}
		f.Gone = !server.Until.IsZero()
		if !f.Gone || t.LastFailure > server.Until.Add(staleAfter).UnixNano() {
			out = append(out, f)
		}
	}
	return worst(out)
}

// probe is a running connection of a trace. It has no address, because a virtual IP is counted as the chosen task.
type probe struct {
	sandbox model.TaskID
	port    uint16
}

// Probing drops the failures of a sandbox's connections to a port, until done is called.
func (h *History) Probing(sandbox model.TaskID, port uint16) (done func()) {
	p := probe{sandbox, port}
	h.probes = append(h.probes, p)
	return func() {
		i := slices.Index(h.probes, p)
		h.probes = slices.Delete(h.probes, i, i+1)
	}
}

// worst returns the targets with the most failures.
func worst(list []*pb.FailingTarget) []*pb.FailingTarget {
	failures := func(f *pb.FailingTarget) uint64 { return f.GetResets() + f.GetUnanswered() + f.GetLookups() }
	slices.SortFunc(list, func(a, b *pb.FailingTarget) int {
		return cmp.Or(cmp.Compare(failures(b), failures(a)),
			cmp.Compare(a.GetAddr(), b.GetAddr()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return list[:min(len(list), mostFailing)]
}
