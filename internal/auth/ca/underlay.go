package ca

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/spec/underlay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CheckUnderlay returns an error if traffic between this host and another node would cross the internet in plain text.
// advertised and dataPath are the addresses at which the other nodes reach this host.
func (n Needs) CheckUnderlay(advertised, dataPath netip.Addr) error {
	u := n.underlay
	if u == nil {
		u = n.inferUnderlay(advertised == dataPath)
	}
	public := u.GetPublicNode()
	if underlay.IsPublic(dataPath) {
		public = underlay.Describe("this node", dataPath)
	}
	if public == "" || u.GetEncryptsAll() {
		return nil
	}
	fix := underlay.Fix(uint16(u.GetEncryptionPort()))
	if mayEncryptAll := n.underlay == nil && n.EncryptionPort != 0; mayEncryptAll {
		return fmt.Errorf("%s, and this manager's older version does not confirm that all networks are encrypted: "+
			"if they are, upgrade it, or join as a worker and promote the node; otherwise %s", public, fix)
	}
	return fmt.Errorf("%s, so traffic between nodes would cross the internet in plain text: %s", public, fix)
}

// inferUnderlay returns what the answer of an older manager implies. It admits outbound-only workers only if all
// networks are encrypted. It names no data path addresses, so the managers' advertised ones stand for them, unless this
// host keeps the two apart.
func (n Needs) inferUnderlay(usesOneAddr bool) *pb.Underlay {
	u := &pb.Underlay{
		EncryptsAll:    n.WhyNotOutboundOnly == "",
		EncryptionPort: uint32(cmp.Or(n.EncryptionPort, model.DefaultEncryptionPort)),
	}
	if n.managers == nil || !usesOneAddr {
		return u
	}
	for _, manager := range n.managers.addrs {
		if at, err := netip.ParseAddrPort(manager); err == nil && underlay.IsPublic(at.Addr()) {
			u.PublicNode = underlay.Describe("a manager", at.Addr())
			break
		}
	}
	return u
}
