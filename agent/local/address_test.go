package local

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestStoppedSandboxYieldsItsAddress(t *testing.T) {
	w := newWorld(t)
	w.network("a", "10.7.0.0/24")
	was := w.run("old", on("a")).Endpoints[0]
	same := on("a")
	same.Networks[0].Addrs = []netip.Addr{was.Addrs[0].Addr()}
	w.run("side", model.SandboxSpec{Mode: model.ModeShared, SharedWith: "old"})
	w.report("old", model.TaskStatus{State: model.TaskComplete})
	w.refused(w.tryRun("new", same), Refused, "container old") // its stack is still up

	w.remove("side")
	w.run("new", same)
	_, old, err := w.Start("old", w.env)
	if now := old.Endpoints[0]; err != nil || now.Addrs[0] == was.Addrs[0] || now.MAC == was.MAC {
		t.Errorf("it starts with %v: %v", now, err)
	}
}
