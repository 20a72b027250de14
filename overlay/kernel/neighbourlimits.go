package kernel

import (
	"strconv"
)

// neighbourLimit is the least number of entries that the kernel's neighbour tables should hold. All namespaces share
// these tables, and each sandbox has an entry for each address that it talks to. So 32 sandboxes with 32 peers each
// reach the default of 1,024, and the kernel then drops packets. Unused capacity costs no memory.
const neighbourLimit = 65536

// LowNeighbourLimits returns the settings that must be raised, with their new values. get reads a setting. They exist
// only in the machine's first network namespace, so a daemon in a lab or a container finds none.
func LowNeighbourLimits(get func(key string) (string, error)) (out [][2]string) {
	check := func(key string, least int) {
		text, _ := get(key) // a missing setting is no number
		if n, err := strconv.Atoi(text); err == nil && n < least {
			out = append(out, [2]string{key, strconv.Itoa(least)})
		}
	}
	for _, family := range []string{"ipv4", "ipv6"} {
		check("net/"+family+"/neigh/default/gc_thresh3", neighbourLimit)
		check("net/"+family+"/neigh/default/gc_thresh2", neighbourLimit/2)
	}
	return out
}

// raiseNeighbourLimits raises the limits once. A failure does not stop networks from working, and doctor reports it.
func (f *Fabric) raiseNeighbourLimits(c *conns) {
	if f.limitsRaised || c.plan.IsDry() {
		return
	}
	f.limitsRaised = true
	if err := c.host.Sysctls(LowNeighbourLimits(c.host.GetSysctl)); err != nil {
		f.cfg.Logger.Warn("cannot raise the limits of the neighbour tables", "err", err)
	}
}
