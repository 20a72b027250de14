package controlapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ofStack returns a service of a stack that declares a volume.
func ofStack(stack, key, volume string) model.ServiceSpec {
	s := mounting(stack+"_"+key, "", volume+":/data")
	s.Labels = map[string]string{dnsnames.LabelStack: stack}
	s.Task.Mounts[0].Volume = &model.VolumeOptions{Labels: s.Labels}
	return s
}

func TestTwoStacksDoNotShareAVolumeByAccident(t *testing.T) {
	shop, shopA := ofStack("shop", "pg", "shop_a_db"), ofStack("shop_a", "pg", "shop_a_db")
	c := newDataCluster(t)
	c.store(shop, "")
	c.store(shopA, "volume shop_a_db belongs to stack shop, whose service shop_pg mounts it: ")
	c.store(ofStack("shop", "backup", "shop_a_db"), "")

	t.Log("an update, the other order, and a volume on a server")
	c = newDataCluster(t)
	onServer := ofStack("shop_a", "pg", "shop_a_db")
	onServer.Task.Mounts[0].Volume.Type, onServer.Task.Mounts[0].Volume.Device = "nfs", "192.0.2.1:/db"
	c.store(onServer, "")
	c.store(ofStack("shop", "pg", "shop_db"), "")
	c.store(shop, "belongs to stack shop_a")
	c.wants("")(c.api.RemoveService(t.Context(), &pb.ObjectRef{Ref: "shop_a_pg"}))
	c.store(shop, "")
}

func TestStacksShareAVolumeOnPurpose(t *testing.T) {
	c := newDataCluster(t)
	external := ofStack("shop_a", "external", "shop_a_db")
	external.Task.Mounts[0].Volume = nil
	for _, s := range []model.ServiceSpec{
		external, ofStack("shop", "pg", "shop_a_db"), ofStack("backup", "named", "shop_a_db"),
		ofStack("shop", "web", "media"), ofStack("shop_a", "web", "media"),
		ofStack("shop", "own", "shop_a_{{.Service.Name}}"), ofStack("shop_a", "own", "shop_a_{{.Service.Name}}"),
	} {
		c.store(s, "")
	}
}

func TestStacksThatShareAVolumeAlreadyGetAWarning(t *testing.T) {
	c := newDataCluster(t)
	shop, shopA := ofStack("shop", "pg", "shop_a_db"), ofStack("shop_a", "pg", "shop_a_db")
	for _, s := range []model.ServiceSpec{shop, shopA} {
		c.apply(state.CreateService{Service: model.Service{ID: model.ServiceID(model.DeriveID(s.Name)), Spec: s}})
	}
	c.store(ofStack("shop_a", "backup", "shop_a_db"), "")
	for _, s := range []model.ServiceSpec{shop, shopA} {
		s.Task.Env = []string{"A=1"}
		m, err := c.api.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: s.Name, Spec: wire.ServiceSpecToProto(s)})
		warns := func(text string) bool { return strings.Contains(text, "share volume shop_a_db") }
		if err != nil || !slices.ContainsFunc(m.GetStatus().GetWarnings(), warns) {
			t.Errorf("%s: %v, with the warnings %q", s.Name, err, m.GetStatus().GetWarnings())
		}
	}
}
