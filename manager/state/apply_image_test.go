package state

import (
	"testing"

	"github.com/swarmnet/swarmnet"
)

// A replay must keep a service whose image the API would refuse today, and must refuse what older managers refused.
func TestImageNamesInTheLogKeepTheirRules(t *testing.T) {
	const before = swarmnet.BareRegistryLevel - 1
	for _, c := range []struct {
		image string
		level uint32
		ok    bool
	}{
		{"shop-:1", before, true}, {"a..b", before, true}, {"a..b", swarmnet.BareRegistryLevel, true},
		{"", before, false}, {"Shop", before, false}, {"Shop", swarmnet.BareRegistryLevel, false},
		{"MyHost/app", before, false}, {"MyHost/app", swarmnet.BareRegistryLevel, true},
	} {
		spec := swarmnet.ServiceSpec{Name: "shop", Task: swarmnet.TaskSpec{Container: &swarmnet.Container{Image: c.image}}}
		create := CreateService{swarmnet.Service{ID: id[swarmnet.ServiceID]("shop"), Spec: spec}}
		_, r, _ := Apply(apply(t, populated(t), RaiseLevel{c.level}), create, Meta{At: epoch})
		if (r.Err == nil) != c.ok || r.Err != nil && r.Err.Code != InvalidArgument {
			t.Errorf("%+v: %v", c, r.Err)
		}
	}
}
