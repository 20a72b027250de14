package doctor

import (
	"cmp"
	"fmt"
	"strings"
)

// This is the oldest supported version of Linux.
const leastMajor, leastMinor = 5, 10

// kernelVersion reports an old kernel. It is only a note, because distributions add features to old versions, and
// the features themselves are tested.
func kernelVersion(f Facts) []Finding {
	var major, minor int
	if _, err := fmt.Sscanf(f.Kernel, "%d.%d", &major, &minor); err != nil {
		return nil
	}
	least := fmt.Sprintf("%d.%d", leastMajor, leastMinor)
	if cmp.Or(cmp.Compare(major, leastMajor), cmp.Compare(minor, leastMinor)) < 0 {
		return one("kernel", Note, "Linux "+f.Kernel+" is older than "+least+", the oldest supported version",
			"install a newer kernel")
	}
	return one("kernel", OK, "Linux "+f.Kernel+"; "+least+" or later is needed", "")
}

// Neighbours describes the limits of the kernel's neighbour tables.
type Neighbours struct {
	// Limit is the capacity of the table for IPv4. It is 0 in a container, which cannot see it.
	Limit int
	// Low are the settings that are too low, as KEY=VALUE with the recommended value.
	Low []string
}

func neighbours(f Facts) []Finding {
	n := f.Neighbours
	found := fmt.Sprintf("the host and all containers share %d ARP entries", n.Limit)
	switch {
	case n.Limit == 0:
		return nil
	case len(n.Low) == 0:
		return one("neighbours", OK, found, "")
	case f.Fresh:
		return one("neighbours", OK, found+"; the daemon raises the limit when it creates its first network", "")
	}
	return one("neighbours", Note,
		found+", and a gc_thresh limit is low: packets are dropped if the neighbour table overflows",
		"`sysctl -w "+strings.Join(n.Low, " ")+"`, and remove any setting in /etc/sysctl.d that lowers it")
}

// Conntrack has the number of tracked connections in the host's namespace and in the fabric. Limit applies to each of
// them. It is 0 if it is unknown.
type Conntrack struct {
	Host, Fabric, Limit int
	// Wanted is the limit to which the daemon raises a lower one, if it may.
	Wanted int
	// Dropped are the packets that found no room in either table, since the namespaces were created.
	Dropped uint64
}

// closedFor is the number of seconds for which the kernel tracks a closed TCP connection by default.
const closedFor = 120

func conntrack(f Facts) []Finding {
	c := f.Conntrack
	if c.Limit == 0 {
		return nil
	}
	found := fmt.Sprintf("the host uses %d conntrack entries and the fabric %d, of %d each", c.Host, c.Fabric, c.Limit)
	rate := fmt.Sprintf("%s, enough for %d new connections a second", found, c.Limit/closedFor)
	cure := fmt.Sprintf("`sysctl -w net.netfilter.nf_conntrack_max=%d`"+persistOnHost,
		max(4*c.Limit, c.Wanted))
	low := c.Limit < c.Wanted
	switch percent := 100 * int64(max(c.Host, c.Fabric)) / int64(c.Limit); {
	case percent >= 99:
		return one("conntrack", Wrong, "conntrack table full: "+found+"; new connections are dropped", cure)
	case c.Dropped > 0:
		dropped := fmt.Sprintf("%s; since the host started, a full table has dropped %d packets", rate, c.Dropped)
		return one("conntrack", Note, dropped, cure)
	case percent >= nearlyFull:
		return one("conntrack", Note, found+": new connections are dropped once a table is full", cure)
	case low && !f.HasFabric:
		return one("conntrack", OK, rate+"; the daemon raises the limit when it creates its first network", "")
	case low:
		const why = ": the daemon cannot raise the limit, or another program has lowered it"
		return one("conntrack", Note, rate+why, cure)
	}
	return one("conntrack", OK, found, "")
}
