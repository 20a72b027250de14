package local

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// tasksOf returns a set with a task for each name, modified by f.
func tasksOf(f func(t *model.Task), names ...string) model.AssignmentSet {
	set := NoCluster("h")
	set.Networks["open"] = model.Network{ID: "open"}
	set.Networks["closed"] = model.Network{ID: "closed", Spec: model.NetworkSpec{Internal: true}}
	for i, name := range names {
		t := model.Task{ID: model.TaskID(name), Service: "svc", ServiceName: "svc", Slot: uint32(i + 1), Node: set.Self, Status: model.TaskStatus{State: model.TaskRunning}}
		f(&t)
		set.Tasks[t.ID] = t
	}
	return set
}

func TestWhichTasksNeedTheBridge(t *testing.T) {
	port := func(mode model.PublishMode) []model.PortSpec {
		return []model.PortSpec{{Target: 80, Published: 5000, Mode: mode}}
	}
	for name, c := range map[string]struct {
		change func(t *model.Task)
		want   bool
	}{
		"no network":                        {func(*model.Task) {}, true},
		"no network, host port":             {func(t *model.Task) { t.Ports = port(model.PublishHost) }, true},
		"no network, port on the mesh":      {func(t *model.Task) { t.Ports = port(model.PublishIngress) }, false},
		"a network with a gateway":          {func(t *model.Task) { t.Networks = on("closed", "open").Networks }, false},
		"an internal network":               {func(t *model.Task) { t.Networks = on("closed").Networks }, false},
		"an internal network and host port": {func(t *model.Task) { t.Networks, t.Ports = on("closed").Networks, port(model.PublishHost) }, true},
		"one that has ended":                {func(t *model.Task) { t.Status.State = model.TaskFailed }, false},
		"a sandbox that a person runs":      {func(t *model.Task) { t.Service, t.Slot = "", 0 }, false},
	} {
		set := tasksOf(c.change, "t")
		if got := NeedsBridge(set, set.Tasks["t"]); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// A task keeps its address when other tasks are added or removed, and after a restart. Only current assignments can
// release an address.
func TestAddressesOfTasksOnTheBridge(t *testing.T) {
	w := newWorld(t)
	w.run("box", on("bridge"))
	bridge := model.PredefinedNetworkID(model.DriverBridge)
	step := func(all bool, names ...string) map[model.TaskID]string {
		t.Helper()
		set := tasksOf(func(t *model.Task) {}, names...)
		next, without := w.BridgeTasks(set, all)
		if again, _ := next.BridgeTasks(set, all); without != 0 || !reflect.DeepEqual(again, next) {
			t.Fatalf("%d have no address, or a second look changes something", without)
		}
		w.State = next
		b, err := json.Marshal(w.Networks[bridge])
		var stored Network
		if err != nil || json.Unmarshal(b, &stored) != nil || !reflect.DeepEqual(stored.Tasks, w.Networks[bridge].Tasks) {
			t.Fatalf("%s is not what was stored", b)
		}
		out := map[model.TaskID]string{}
		f := w.Fragment(t0)
		for _, task := range desired.Compute(Merge(set, f), gossip.View{}, desired.Local{UnderlayMTU: 1500, Stacks: f.Stacks}).Tasks {
			if len(task.Endpoints) != 1 || !task.Endpoints[0].DefaultRoute || task.Sandbox.Interfaces[0].Name != "eth0" || !task.Ready {
				t.Fatalf("%+v", task)
			}
			out[task.ID] = task.Endpoints[0].Addrs[0].Addr().String()
		}
		delete(out, "id-box")
		return out
	}
	for _, c := range []struct {
		all   bool
		names []string
		want  map[model.TaskID]string
	}{
		{true, []string{"a", "b"}, map[model.TaskID]string{"a": "172.29.0.3", "b": "172.29.0.4"}},
		{false, []string{"b"}, map[model.TaskID]string{"b": "172.29.0.4"}},
		{false, []string{"a", "c"}, map[model.TaskID]string{"a": "172.29.0.3", "c": "172.29.0.5"}},
		{true, []string{"c"}, map[model.TaskID]string{"c": "172.29.0.5"}},
		{true, []string{"c", "d"}, map[model.TaskID]string{"c": "172.29.0.5", "d": "172.29.0.6"}},
	} {
		if got := step(c.all, c.names...); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%v have %v, want %v", c.names, got, c.want)
		}
	}
	if held := w.held(bridge); len(held) != 3 {
		t.Errorf("held are %v", held)
	}
	step(true)
	if held := w.held(bridge); len(held) != 1 {
		t.Errorf("without tasks, held are %v", held)
	}
}
