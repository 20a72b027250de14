package records

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

func TestOnlyAServiceWithoutUsableTasksResolvesToTheAskingTask(t *testing.T) {
	z := newZone(model.Network{Spec: model.NetworkSpec{Name: "app"}})
	r, addr := Records{zones: map[model.NetworkID]*zone{"n": z}}, netip.MustParseAddr("10.0.0.2")
	z.add(claimant{owner: changes.Owner{Service: "web"}}, "me", false, addr)
	z.add(claimant{owner: changes.Owner{Service: "web"}}, "tasks.web", true)
	z.add(claimant{owner: changes.Owner{Service: "db"}}, "tasks.db", true)
	own := func(name string) bool {
		a, ok := r.Own(Client{Networks: []model.NetworkID{"ingress", "n"}}, "me", name)
		return ok && a.Addrs[0] == addr
	}
	for name, want := range map[string]bool{"web": true, "web.app": true, "tasks.web": false, "db": false} {
		if own(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	z.add(claimant{owner: changes.Owner{Service: "web"}}, "tasks.web", true, addr.Next())
	if own("web") {
		t.Error("a new task cannot reach the running ones")
	}
}
