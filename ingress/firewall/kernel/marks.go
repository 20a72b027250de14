package kernel

import (
	"math"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// withMarksRestored returns the table with chains that give a packet its own mark back after the copies. Those set
// marks if other rules test them, as Proxmox's security groups do. But a mark from the hook input does not route a
// packet, and the real rules must not find it set.
//
// No field of the packet is free. So a map has the mark of the few packets that arrive with one:
//
//	save:    meta mark 0 accept
//	         add @marks { ct id timeout 1s : meta mark }
//	restore: meta mark set 0
//	         meta mark set ct id map @marks
func withMarksRestored(t nft.RawTable, stages []stage) nft.RawTable {
	marks := nft.MarksByConnection("marks")
	save := withOwnNames(nft.RawChain{Name: "save", Rules: []nft.RawRule{
		rawRule(t.Family, nft.MarkIs(0, math.MaxUint32), nft.Accept()), rawRule(t.Family, nft.SaveMark(marks.Name)),
	}})
	restore := withOwnNames(nft.RawChain{Name: "restore", Rules: []nft.RawRule{
		rawRule(t.Family, nft.ClearMark()), rawRule(t.Family, nft.RestoreMark(marks.Name)),
	}})
	t.Lists, t.Chains = append(t.Lists, marks), append(t.Chains, save, restore)
	for _, s := range stages {
		ofRefused := rawRule(t.Family, nft.PriorityIs(firewall.Refused), nft.GotoChain(restore.Name))
		t.Chains = append(t.Chains, s.hookChain("save", savePriority, s.entry(t.Family, save.Name)),
			s.hookChain("restore", restorePriority, append(s.entry(t.Family, restore.Name), ofRefused)))
	}
	return t
}
