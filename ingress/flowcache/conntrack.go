package flowcache

import (
	"errors"
	"io/fs"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Conntrack misses most packets of a cached connection, and from then on cannot follow its sequence numbers. So it
// cannot tell whether the last data has been acknowledged: an idle connection looks like one whose peer has vanished.

const (
	// keptFor is the time for which the fabric keeps both kinds of connection. See nl.KeepIdleTCP.
	keptFor = 5 * 24 * time.Hour
	// UnansweredFor is the time after which conntrack usually forgets a connection whose peer does not answer.
	UnansweredFor = 5 * time.Minute
)

var keepUnacknowledged = [2]string{"net/netfilter/nf_conntrack_tcp_timeout_unacknowledged", nl.KeepIdleTCP[1]}

// Sysctls are the settings of a fabric with a cache (Documentation/networking/nf_conntrack-sysctl.rst). They must stay
// after the cache is removed, because its connections do.
var Sysctls = [][2]string{
	keepUnacknowledged,
	{"net/netfilter/nf_conntrack_tcp_timeout_max_retrans", nl.KeepIdleTCP[1]},
	// After 2 GiB, the sequence number of a reset seems to lie in the past.
	{"net/netfilter/nf_conntrack_tcp_ignore_invalid_rst", "1"},
}

// Crowded reports whether the fabric at a path keeps the connections of vanished peers, and its conntrack table is half
// full.
func Crowded(fabric string) bool {
	c, err := nl.Open(fabric)
	if err != nil {
		return false
	}
	defer c.Close()
	timeout, _ := c.GetSysctl(keepUnacknowledged[0])
	entries, limit := c.CountFlows()
	return timeout == keepUnacknowledged[1] && 2*entries > limit
}

// ForgetVanished deletes the fabric's conntrack entries of TCP connections that have been silent for a time, and that
// no witness knows any more. It returns their number.
//
// The witnesses are the paths of the host's namespace and of all sandboxes. Each connection passes one of them, where
// its socket or conntrack sees every packet. They only err after a flush of their conntrack, so this is for a crowded
// table.
func ForgetVanished(fabric string, witnesses []string, silentFor time.Duration) (int, error) {
	known := connections{}
	for _, path := range witnesses {
		if err := known.addFrom(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // a sandbox may just have gone
			return 0, err
		}
	}
	c, err := nl.Open(fabric)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return c.DeleteFlows(func(f nl.Flow) bool {
		// An entry that was reset also counts as established: for some seconds, or on Linux 7.3 for keptFor.
		silent := f.Established && keptFor-f.Left >= silentFor
		return silent && !known.has(f.Src, f.Dst) && !known.has(f.ReplySrc, f.ReplyDst)
	})
}

// connections is a set of pairs of ends, in either order.
type connections map[Ends]bool

func (set connections) has(a, b netip.AddrPort) bool { return set[Ends{a, b}] || set[Ends{b, a}] }

// addFrom adds the sockets and conntrack entries of a namespace.
func (set connections) addFrom(path string) error {
	c, err := nl.Open(path)
	if err != nil {
		return err
	}
	defer c.Close()
	sockets, err := c.OpenSockets()
	for _, s := range sockets {
		set[Ends{s.Local, s.Remote}] = true
	}
	return errors.Join(err, c.EachFlow(func(f nl.Flow) {
		if f.Established {
			set[Ends{f.Src, f.Dst}], set[Ends{f.ReplySrc, f.ReplyDst}] = true, true
		}
	}))
}
