package state

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// A replay must keep a service whose image the API would refuse today, and must refuse what older managers refused.
func TestImageNamesInTheLogKeepTheirRules(t *testing.T) {
	const before = model.BareRegistryLevel - 1
	for _, c := range []struct {
		image string
		level uint32
		ok    bool
	}{
		{"shop-:1", before, true}, {"a..b", before, true}, {"a..b", model.BareRegistryLevel, true},
		{"", before, false}, {"Shop", before, false}, {"Shop", model.BareRegistryLevel, false},
		{"MyHost/app", before, false}, {"MyHost/app", model.BareRegistryLevel, true},
	} {
		spec := model.ServiceSpec{Name: "shop", Task: model.TaskSpec{Container: &model.Container{Image: c.image}}}
		create := CreateService{model.Service{ID: id[model.ServiceID]("shop"), Spec: spec}}
		_, r, _ := Apply(apply(t, populated(t), RaiseLevel{c.level}), create, Meta{At: epoch})
		if (r.Err == nil) != c.ok || r.Err != nil && r.Err.Code != InvalidArgument {
			t.Errorf("%+v: %v", c, r.Err)
		}
	}
}
