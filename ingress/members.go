package ingress

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// ingressMembers returns Mesh.IngressMembers.
func ingressMembers(set model.AssignmentSet) (macs []model.MAC) {
	for _, ep := range set.Endpoints {
		if ep.Node == set.Self && !ep.State.Terminal() && set.Networks[ep.Network].Spec.Ingress {
			macs = append(macs, ep.MAC)
		}
	}
	slices.SortFunc(macs, compareMACs)
	return macs
}

// standaloneAddrs returns Mesh.Standalone.
func standaloneAddrs(set model.AssignmentSet) (addrs []netip.Addr) {
	for _, ep := range set.Endpoints {
		n := set.Networks[ep.Network]
		onLocalBridge := ep.Node == set.Self && n.VNI.Local() && n.Spec.Driver == model.DriverBridge
		// A container that has joined a service has that service's policy, which must recognise the host.
		inService := ep.Service != "" || set.Tasks[ep.Task].In() != ""
		if !onLocalBridge || inService || ep.State.Terminal() {
			continue
		}
		for _, p := range ep.Addrs {
			addrs = append(addrs, p.Addr())
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func compareMACs(a, b model.MAC) int { return bytes.Compare(a[:], b[:]) }
