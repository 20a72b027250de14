package kernel

import (
	"fmt"

	"github.com/swarmnet/swarmnet/ingress/flowcache"
)

// FastPath says whether the fabric has a flow cache for busy TCP connections. The zero value is off.
// ingress/DESIGN.md explains why the host never has one.
type FastPath struct {
	busyAfter uint16 // see flowcache.BusyAfter; 0: off
	why       string // the reason why it is off
}

// On reports whether there is a flow cache.
func (f FastPath) On() bool { return f.busyAfter > 0 }

func (f FastPath) String() string {
	if f.On() {
		return "on (busy TCP connections over IPv4, to published ports and outbound)"
	}
	return "off (" + f.why + ")"
}

// FastPath returns the result of WithFastPath.
func (c Choice) FastPath() FastPath { return c.fastPath }

// WithFastPath returns the choice with the fast path for the flag --fast-path: "off", or "auto" or "all", which both
// turn it on if the kernel allows it.
func (c Choice) WithFastPath(mode string) (Choice, error) {
	switch mode {
	case "auto", "all":
		c.fastPath = probedFastPath(flowcache.BusyAfter)
	case "off":
		c.fastPath = FastPath{why: "see the daemon's --fast-path"}
	default:
		return c, fmt.Errorf("--fast-path %q: expected one of auto, all, off", mode)
	}
	return c, nil
}

func probedFastPath(busyAfter uint16) FastPath {
	if missing := flowcache.Probe(); missing != nil {
		return FastPath{why: missing.Error()}
	}
	return FastPath{busyAfter: busyAfter}
}
