package local

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func adoptRequest(key string) AdoptRequest {
	return AdoptRequest{Owner: "engine", Key: key, Netns: "/run/netns/" + key, Spec: model.SandboxSpec{
		Name: "web", Networks: []model.NetworkAttachment{{Network: "app"}},
		Ports: []model.PortSpec{{Target: 80, Mode: model.PublishHost}},
	}}
}

func TestAdoptRequestsAreChecked(t *testing.T) {
	for reason, spoil := range map[string]func(*AdoptRequest){
		"owner":          func(r *AdoptRequest) { r.Owner = "" },
		"absolute":       func(r *AdoptRequest) { r.Netns = "x" },
		"one network":    func(r *AdoptRequest) { r.Spec.Networks = nil },
		"interface":      func(r *AdoptRequest) { r.Interface = "../all" },
		"no process":     func(r *AdoptRequest) { r.Spec.Task.Command = []string{"true"} },
		"restart policy": func(r *AdoptRequest) { r.Spec.Task.Restart.Condition = model.RestartOnFailure },
		"container name": func(r *AdoptRequest) { r.Spec.Name = "a b" },
	} {
		r := adoptRequest("a")
		spoil(&r)
		if err := r.Validate(); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want a refusal with %q", err, reason)
		}
	}
}

func TestAdoptedSandboxesShareNamesAndKeepPorts(t *testing.T) {
	app := model.NetworkSpec{Name: "app", Driver: model.DriverOverlay, Attachable: true}
	env := Env{Cluster: []model.Network{{ID: "app", Spec: app}}}
	s := State{Sandboxes: map[model.TaskID]Sandbox{}}
	adopt := func(id model.TaskID, key string) (err error) {
		s, err = s.Adopt(id, s.Named(id, adoptRequest(key)), env)
		return err
	}
	if a, b := adopt("a", "a"), adopt("b", "b"); a != nil || b != nil {
		t.Fatal(a, b)
	}
	b := s.Sandboxes["b"]
	if b.Spec.Name == "web" || !slices.Contains(b.Spec.Networks[0].Aliases, "web") {
		t.Errorf("a taken name did not become an alias: %+v", b.Spec)
	}
	if adopt("b", "other") == nil {
		t.Error("a namespace got two endpoints on one network")
	}
	s, _ = s.Release("engine", "a", env)
	s = s.Gone("a")
	if len(s.Sandboxes) != 1 {
		t.Error("a sandbox outlives its last claim")
	}
	if err := adopt("b", "b"); err != nil || !slices.Equal(s.Sandboxes["b"].Ports, b.Ports) {
		t.Errorf("a repeated adoption changed the ports from %v to %v: %v", b.Ports, s.Sandboxes["b"].Ports, err)
	}
}
