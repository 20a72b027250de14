package kernel

import (
	"fmt"
	"io/fs"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// Choice is the choice of a Balancer for a node. The zero value is nftables.
type Choice struct {
	scheduler      ipvs.Scheduler
	portsOnly      bool // IPVS leaves virtual addresses to nftables
	countsRefusals bool
	fastPath       FastPath
	why            string
}

// String returns the name of the Balancer.
func (c Choice) String() string { return c.New(nil).Name() }

// Why returns the reason of the choice: a flag, or a feature that the kernel has or lacks.
func (c Choice) Why() string { return c.why }

// ForVIPs returns the name of the balancer of virtual addresses.
func (c Choice) ForVIPs() string {
	if c.portsOnly {
		return Choice{}.String()
	}
	return c.String()
}

// UsesIPVS reports whether IPVS balances published ports.
func (c Choice) UsesIPVS() bool { return c.scheduler != "" }

// LeastConnections reports whether the balancer can use least connections for published ports and for virtual
// addresses.
func (c Choice) LeastConnections() (ports, vips bool) {
	ports = c.scheduler != "" && hasLeastConnections()
	return ports, ports && !c.portsOnly
}

// New returns the Balancer. See NewNFTables for the clocks.
func (c Choice) New(clocks *nft.Clocks) Balancer {
	b := NewIPVS(c.scheduler, clocks)
	b.nft.countsRefusals = c.countsRefusals
	switch {
	case c.scheduler == "":
		return b.nft
	case c.portsOnly:
		return portsOnlyIPVS{b}
	}
	return b
}

// Choose returns the balancer for the flags --balancer and --ipvs-scheduler. balancer is "ipvs", "nft", or "auto",
// which selects IPVS for published ports if the kernel has everything that it needs. "ipvs" or a scheduler selects IPVS
// for virtual addresses, too. The default scheduler is rr. If the kernel lacks a requested feature, the error names the
// kernel's option.
func Choose(balancer, scheduler string) (Choice, error) {
	hasScheduler := scheduler != ""
	if !hasScheduler {
		scheduler = string(ipvs.RoundRobin)
	}
	s, err := ipvs.ParseScheduler(scheduler)
	if err != nil {
		return Choice{}, fmt.Errorf("--ipvs-scheduler: %w", err)
	}
	switch balancer {
	case "nft":
		if hasScheduler {
			return Choice{}, fmt.Errorf("--ipvs-scheduler %s: nftables picks at random and has no schedulers; use --balancer ipvs", s)
		}
		return Choice{why: "--balancer nft asks for it"}, nil
	case "ipvs", "auto":
		missing := ipvs.Probe(s)
		if missing == nil && !nft.WritesHeaders() {
			missing = fmt.Errorf("nftables must change packets' headers beside IPVS, and this kernel refuses it here: %w",
				fs.ErrPermission)
		}
		switch {
		case missing == nil && balancer == "ipvs":
			return Choice{scheduler: s, why: "--balancer ipvs asks for it"}, nil
		case missing == nil && hasScheduler:
			return Choice{scheduler: s, why: fmt.Sprintf("--ipvs-scheduler %s asks for it", s)}, nil
		case missing == nil:
			return Choice{scheduler: s, portsOnly: true, why: "this kernel has IPVS"}, nil
		case balancer == "ipvs":
			return Choice{}, fmt.Errorf("--balancer ipvs: %w; use --balancer nft, or auto", missing)
		case hasScheduler:
			return Choice{}, fmt.Errorf("--ipvs-scheduler %s: %w", s, missing)
		}
		return Choice{why: missing.Error()}, nil
	}
	return Choice{}, fmt.Errorf("--balancer %q: expected one of auto, ipvs, nft", balancer)
}
