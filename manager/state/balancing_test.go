package state

import (
	"testing"

	"github.com/swarmnet/swarmnet"
)

func TestBalancingNeedsAllNodes(t *testing.T) {
	n, web := id[swarmnet.NodeID]("n"), id[swarmnet.ServiceID]("sticky")
	by := func(balancer string) OpenSession {
		ipvs := balancer != "nft"
		return OpenSession{Node: id[swarmnet.NodeID]("n2"), Manager: n, Description: swarmnet.NodeDescription{
			FeatureLevel: swarmnet.BalancingLevel, Balancer: balancer, LeastForPorts: ipvs, LeastForVIPs: ipvs,
		}}
	}
	spec := swarmnet.ServiceSpec{Name: "sticky", Balance: swarmnet.BalanceLeastConnections}
	spec.Task.Command = []string{"true"}
	create := CreateService{swarmnet.Service{ID: web, Spec: spec}}
	manager := by("ipvs rr")
	manager.Node = n
	s := apply(t, populated(t), RaiseLevel{swarmnet.BalancingLevel}, manager)
	refused(t, s, epoch, create, FailedPrecondition, "too old")
	s = apply(t, s, by("nft"))
	refused(t, s, epoch, create, FailedPrecondition, "need IPVS")

	// A node that loses IPVS later blocks no other change.
	spec.Replicas = 2
	s = apply(t, s, by("ipvs rr"), create, by("nft"), UpdateService{ID: web, Spec: spec})
	spec.Balance, spec.Affinity = swarmnet.BalanceAuto, swarmnet.AffinityClientIP
	s = apply(t, s, UpdateService{ID: web, Spec: spec})
	refused(t, s, epoch, UpdateService{ID: web, Spec: create.Service.Spec}, FailedPrecondition, "need IPVS")
}
