package doctor

import (
	"fmt"
	"strings"
)

// wrongOnceUsed returns the verdict for a problem that does no harm on a fresh host yet.
func (f Facts) wrongOnceUsed() Verdict {
	if f.Fresh {
		return Note
	}
	return Wrong
}

// OtherGossipPort returns the advice to change the gossip port. Each node may have its own.
func OtherGossipPort(free uint16) string {
	return fmt.Sprintf("restart the daemon with `--gossip-port %[1]d`, or `gossip-port: %[1]d` in daemon.yaml", free)
}

func gossipPort(f Facts) []Finding {
	if f.Gossip.Holder == "" {
		return nil
	}
	found := fmt.Sprintf("port %d is taken by %s: gossip cannot use it", f.Gossip.Number, f.Gossip.Holder)
	return one("gossip", f.wrongOnceUsed(), found, OtherGossipPort(f.Gossip.Free))
}

func gossipCutOff(f Facts) []Finding {
	if len(f.CutOff) == 0 {
		return nil
	}
	return one("gossip", Wrong, "gossip with "+some(f.CutOff)+" is blocked: their tasks still get traffic, "+
		"but this node learns of changes there only from the managers",
		fmt.Sprintf("open the gossip port (here %d) for TCP and UDP between all nodes", f.Gossip.Number))
}

// some returns the first few names of a list.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
