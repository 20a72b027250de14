package state

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestBalancingNeedsAllNodes(t *testing.T) {
	n, web := id[model.NodeID]("n"), id[model.ServiceID]("sticky")
	by := func(balancer string) OpenSession {
		ipvs := balancer != "nft"
		return OpenSession{Node: id[model.NodeID]("n2"), Manager: n, Description: model.NodeDescription{
			FeatureLevel: model.BalancingLevel, Balancer: balancer, LeastForPorts: ipvs, LeastForVIPs: ipvs,
		}}
	}
	spec := model.ServiceSpec{Name: "sticky", Balance: model.BalanceLeastConnections}
	spec.Task.Command = []string{"true"}
	create := CreateService{model.Service{ID: web, Spec: spec}}
	manager := by("ipvs rr")
	manager.Node = n
	s := apply(t, populated(t), RaiseLevel{model.BalancingLevel}, manager)
	refused(t, s, epoch, create, FailedPrecondition, "too old")
	s = apply(t, s, by("nft"))
	refused(t, s, epoch, create, FailedPrecondition, "need IPVS")

	// A node that loses IPVS later blocks no other change.
	spec.Replicas = 2
	s = apply(t, s, by("ipvs rr"), create, by("nft"), UpdateService{ID: web, Spec: spec})
	spec.Balance, spec.Affinity = model.BalanceAuto, model.AffinityClientIP
	s = apply(t, s, UpdateService{ID: web, Spec: spec})
	refused(t, s, epoch, UpdateService{ID: web, Spec: create.Service.Spec}, FailedPrecondition, "need IPVS")
}
