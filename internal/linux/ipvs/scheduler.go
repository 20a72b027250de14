package ipvs

import (
	"fmt"
	"slices"
	"strings"
)

// Scheduler is the algorithm that selects the destination of a new connection.
type Scheduler string

// Schedulers, by their names in ipvsadm(8): in turn, in turn by weight, fewest connections, and two hashes of the
// client's address. With the second one (Maglev), few clients move when destinations are added or removed.
const (
	RoundRobin         Scheduler = "rr"
	WeightedRoundRobin Scheduler = "wrr"
	LeastConnection    Scheduler = "lc"
	SourceHash         Scheduler = "sh"
	Maglev             Scheduler = "mh"
)

// Schedulers lists the supported schedulers.
var Schedulers = []Scheduler{RoundRobin, WeightedRoundRobin, LeastConnection, SourceHash, Maglev}

// ParseScheduler parses the name of a scheduler.
func ParseScheduler(name string) (Scheduler, error) {
	if s := Scheduler(name); slices.Contains(Schedulers, s) {
		return s, nil
	}
	names := make([]string, len(Schedulers))
	for i, s := range Schedulers {
		names[i] = string(s)
	}
	return "", fmt.Errorf("there is no scheduler %q: expected one of %s", name, strings.Join(names, ", "))
}

// Flags of services (linux/ip_vs.h).
const (
	flagHashed   = 0x02 // set by the kernel
	flagFallback = 0x08 // IP_VS_SVC_F_SCHED_SH_FALLBACK and IP_VS_SVC_F_SCHED_MH_FALLBACK
)

// flags returns the flags for services with this scheduler. If the client's destination has weight 0, a hashing
// scheduler must use another one. Otherwise it would refuse the client.
func (s Scheduler) flags() uint32 {
	if s == SourceHash || s == Maglev {
		return flagFallback
	}
	return 0
}
