package agent

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// boot is what a node has on its disk. By default, that is a running slot that waits for its node, with a bind mount.
type boot struct {
	model.Task
	node      model.Node
	mode      model.ServiceMode
	announced bool                // the managers have stopped the task for a shutdown
	heir      *model.PeerEndpoint // has got its address then
}

func saveBoot(t *testing.T, change func(*boot)) (dir string, set model.AssignmentSet) {
	cfg := Config{DataDir: t.TempDir()}
	set = assignments(1, want("t1", model.DesireRunning, model.TaskRunning))
	b := boot{Task: set.Tasks["t1"], node: set.Nodes["n1"]}
	b.Service, b.Spec.NodeLoss.Action = "s", model.NodeLossWait
	b.Spec.Mounts = []model.Mount{{Type: model.MountBind, Source: "/dev/shm", Target: "/data"}}
	change(&b)
	set.Tasks["t1"], set.Nodes["n1"] = b.Task, b.node
	set.Services["s"] = model.Service{ID: "s", Spec: model.ServiceSpec{Name: "web", Mode: b.mode}}
	last := set
	if b.announced {
		last, b.node.Status.Stopping = assignments(2), model.StopsHost
		last.Nodes["n1"] = b.node
		if e := b.heir; e != nil {
			e.ID, e.Service, e.Network, e.Addrs = "heir", "s", "app", set.Endpoints["t1e"].Addrs
			last.Endpoints[e.ID] = *e
		} else {
			clear(last.Networks)
		}
	}
	if err := errors.Join(session.Save(cfg.shutdownFile(), cfg.DataKey, set),
		session.Save(cfg.assignmentsFile(), cfg.DataKey, last)); err != nil {
		t.Fatal(err)
	}
	return cfg.DataDir, set
}

func TestBootWithoutManagers(t *testing.T) {
	fence := model.NodeLossPolicy{Action: model.NodeLossFence, FenceAfter: time.Minute}
	clone := func(b *boot) { b.node.Description.VTEP = netip.MustParseAddr("192.0.2.9") }
	for name, c := range map[string]struct {
		starts bool
		says   string
		change func(*boot)
	}{
		"wait":            {true, "", func(*boot) {}},
		"global":          {true, "", func(b *boot) { b.Slot, b.Spec = 0, model.TaskSpec{} }},
		"replace":         {false, "", func(b *boot) { b.Spec.NodeLoss.Action = model.NodeLossReplace }},
		"fence":           {false, "", func(b *boot) { b.Spec.NodeLoss = fence }},
		"global fence":    {false, "", func(b *boot) { b.Slot, b.Spec.NodeLoss = 0, fence }},
		"no restart":      {false, "", func(b *boot) { b.Spec.Restart.Condition = model.RestartNone }},
		"job":             {false, "", func(b *boot) { b.mode = model.ReplicatedJob }},
		"draining":        {false, "", func(b *boot) { b.Desired = model.DesireDraining }},
		"not local":       {false, "local disk", func(b *boot) { b.Spec.Mounts[0].Source = "/proc" }},
		"clone":           {false, "clone", clone},
		"clone, starting": {false, "clone", func(b *boot) { clone(b); b.Status.State = model.TaskStarting }},
		"shutdown":        {true, "", func(b *boot) { b.announced = true }},
		"moved":           {false, "", func(b *boot) { b.announced, b.Spec.Mounts = true, nil }},
		"address kept":    {true, "", func(b *boot) { b.announced, b.heir = true, &model.PeerEndpoint{Slot: 1} }},
		"address taken":   {false, "", func(b *boot) { b.announced, b.heir = true, &model.PeerEndpoint{Slot: 2} }},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			dir, _ := saveBoot(t, c.change)
			a, stop := startAgent(t, h, dir)
			time.Sleep(2 * resumeAfter)
			stop()
			ready := h.rows["t1e"] == gossip.EndpointReady
			if strings.Contains(h.did(), "start t1") != c.starts || ready != c.starts {
				t.Errorf("%s: the node did %q", name, h.did())
			}
			if c.says != "" && !strings.Contains(a.Tasks()[0].Status.Message, c.says) {
				t.Errorf("%s: the status is %+v", name, a.Tasks()[0].Status)
			}
		})
	}
}

func TestManagersAnswerAfterABoot(t *testing.T) {
	for _, c := range []struct {
		after         time.Duration
		removed       bool
		starts, stops int
	}{{resumeAfter / 2, true, 0, 0}, {2 * resumeAfter, true, 1, 1}, {2 * resumeAfter, false, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			b := newBossFor(t, h)
			dir, set := saveBoot(t, func(b *boot) { b.Spec.Mounts = nil })
			startAgent(t, h, dir, b.addr)
			time.Sleep(c.after)
			if c.removed {
				set = assignments(2)
			}
			b.sets <- set
			time.Sleep(time.Minute)
			if did := h.did(); strings.Count(did, "start t1") != c.starts || strings.Count(did, "stop t1") != c.stops {
				t.Errorf("%+v: the node did %q", c, did)
			}
		})
	}
}
