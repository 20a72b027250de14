package kernel

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// failureGrace is the time for which ports keep an outdated copy of the rules. A failure during a reload closes nothing.
const failureGrace = 10 * time.Second

// admission decides which ports are open to the packets that no copy has refused.
type admission struct {
	ports []ingress.PortKey // the published ones
	// checked has the ports that were published when the copies were last up to date.
	checked []ingress.PortKey
	// graceEnds is zero until the copies have been up to date once, because then no port is known to have been checked.
	graceEnds time.Time
	isFailing bool
}

// after returns the admission after a pass.
func (a admission) after(passErr error, now time.Time) admission {
	wasHealthy := !a.isFailing && !a.graceEnds.IsZero()
	a.isFailing = passErr != nil
	if !a.isFailing || wasHealthy {
		a.graceEnds = now.Add(failureGrace)
	}
	if !a.isFailing {
		a.checked = a.ports
	}
	return a
}

func (a admission) closesAll(now time.Time) bool { return a.isFailing && !now.Before(a.graceEnds) }

// explain adds the effect of a pass's error to it.
func (a admission) explain(passErr error, now time.Time) error {
	if passErr == nil {
		return nil
	}
	which := "new"
	if a.closesAll(now) {
		which = "all"
	}
	return fmt.Errorf("%s published ports are closed to other machines, because the host's firewall cannot be applied to them: %w",
		which, passErr)
}

// table returns the table that admits packets. Without its chain, they all stay firewall.Unchecked.
func (a admission) table(now time.Time) nft.RawTable {
	t := nft.RawTable{TableID: nft.TableID{Family: nft.INet, Name: firewall.GateTables}}
	if a.closesAll(now) {
		return t
	}
	var rules []nft.RawRule
	if a.isFailing {
		unchecked := a.uncheckedPorts()
		t.Sets = []nft.RawSet{unchecked}
		rules = append(rules, rawRule(t.Family, nft.In(unchecked.Name, nft.FieldProto, nft.FieldPort), nft.Accept()))
	}
	rules = append(rules, rawRule(t.Family, nft.PriorityIs(firewall.Unchecked), nft.SetPriority(0)))
	t.Chains = []nft.RawChain{openingStage().hookChain("admit", admitPriority, rules)}
	return t
}

func (a admission) uncheckedPorts() nft.RawSet {
	isChecked := map[ingress.PortKey]bool{}
	for _, p := range a.checked {
		isChecked[p] = true
	}
	protocols := map[model.Protocol]byte{model.TCP: unix.IPPROTO_TCP, model.UDP: unix.IPPROTO_UDP, model.SCTP: unix.IPPROTO_SCTP}
	var elems []element
	for _, p := range a.ports {
		if !isChecked[p] {
			key := make([]byte, 8) // each field has a register
			key[0] = protocols[p.Protocol]
			binary.BigEndian.PutUint16(key[4:], p.Published)
			elems = append(elems, element{key: string(key)})
		}
	}
	slices.SortFunc(elems, compareElements)
	set := nft.RawSet{Elems: setFlags(0).encode(slices.Compact(elems))}
	key := nft.Concat(nft.TypeProto, nft.TypePort)
	set.Attrs = attrs{}.withNumber(unix.NFTA_SET_KEY_TYPE, key.Magic).withNumber(unix.NFTA_SET_KEY_LEN, key.Len)
	set.Name = versioned("unchecked", set.Elems)
	return set
}
