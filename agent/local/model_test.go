package local

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

// expected is a simple description of the expected state after a sequence of operations.
type expected struct {
	networks map[string]bool            // created by the test
	boxes    map[string]map[string]bool // sandbox → its networks
	wanted   map[string]bool
	over     map[string]bool // its process has ended
	freed    map[string][]netip.Addr
}

// TestModel applies random operations. After each one, it compares the state with the model and checks invariants.
func TestModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := expected{
			networks: map[string]bool{"bridge": true}, boxes: map[string]map[string]bool{}, wanted: map[string]bool{}, over: map[string]bool{},
			freed: map[string][]netip.Addr{},
		}
		s, e, ids := New(env()), env(), 0
		name := func(what string, n int) string {
			return fmt.Sprintf("%s%d", what, rapid.IntRange(0, n).Draw(t, what))
		}
		kind := func(err error) (k Kind) {
			var r *Refusal
			if !errors.As(err, &r) {
				t.Fatalf("%v is no refusal", err)
			}
			return r.Kind
		}
		t.Repeat(map[string]func(*rapid.T){
			"network create": func(t *rapid.T) {
				n := name("net", 2)
				next, _, err := s.CreateNetwork(model.NetworkID("id-"+n), model.NetworkSpec{Name: n}, e)
				if m.networks[n] != (err != nil) || err != nil && kind(err) != Exists {
					t.Fatalf("create %s: %v", n, err)
				}
				m.networks[n] = true
				s = next
			},
			"network rm": func(t *rapid.T) {
				n := name("net", 2)
				used := false
				for _, nets := range m.boxes {
					used = used || nets[n]
				}
				next, err := s.RemoveNetwork(n)
				if (m.networks[n] && !used) != (err == nil) {
					t.Fatalf("remove %s, used %t: %v", n, used, err)
				}
				s = next
				if err == nil {
					delete(m.networks, n)
					delete(m.freed, n)
				}
			},
			"run": func(t *rapid.T) {
				box, n := name("box", 4), name("net", 2)
				ids++
				spec := model.SandboxSpec{Name: box, Networks: []model.NetworkAttachment{{Network: model.NetworkID(n)}}}
				spec.Task.Command = []string{"x"}
				spec.Task.Restart.Condition = model.RestartCondition(rapid.IntRange(0, 2).Draw(t, "policy"))
				next, sb, err := s.CreateSandbox(model.TaskID(fmt.Sprint("id", ids)), spec, e)
				if ok := m.boxes[box] == nil && m.networks[n]; ok != (err == nil) {
					t.Fatalf("run %s on %s: %v", box, n, err)
				}
				if err != nil {
					return
				}
				if s, _, err = next.Start(string(sb.ID), e); err != nil {
					t.Fatal(err)
				}
				m.boxes[box], m.wanted[box], m.over[box] = map[string]bool{n: true}, true, false
			},
			"ends": func(t *rapid.T) {
				sb, err := s.Sandbox(name("box", 4))
				if err != nil {
					return
				}
				box, code := sb.Spec.Name, rapid.IntRange(0, 1).Draw(t, "code")
				st := model.TaskStatus{State: model.TaskComplete}
				if code > 0 {
					st = model.TaskStatus{State: model.TaskFailed, ExitCode: code}
				}
				s = s.Report(sb.ID, sb.Run, st, e.Now)
				c := sb.Spec.Task.Restart.Condition
				again := m.wanted[box] && !m.over[box] && (c == model.RestartAny || c == model.RestartOnFailure && code > 0)
				m.over[box] = !again
			},
			"stop": func(t *rapid.T) {
				box := name("box", 4)
				next, _, err := s.Stop(box, "", -1)
				if (m.boxes[box] != nil) != (err == nil) {
					t.Fatalf("stop %s: %v", box, err)
				}
				s = next
				if !m.over[box] {
					m.wanted[box] = false
				}
			},
			"start": func(t *rapid.T) {
				box := name("box", 4)
				next, _, err := s.Start(box, e)
				if ok := m.boxes[box] != nil && (m.over[box] || m.wanted[box]); ok != (err == nil) {
					t.Fatalf("start %s: %v", box, err)
				}
				s = next
				if err == nil && m.over[box] {
					m.wanted[box], m.over[box] = true, false
				}
			},
			"connect": func(t *rapid.T) {
				box, n := name("box", 4), name("net", 2)
				next, _, err := s.Connect(box, model.NetworkAttachment{Network: model.NetworkID(n)}, e)
				if ok := m.boxes[box] != nil && m.networks[n] && !m.boxes[box][n]; ok != (err == nil) {
					t.Fatalf("connect %s to %s: %v", box, n, err)
				}
				s = next
				if err == nil {
					m.boxes[box][n] = true
				}
			},
			"disconnect": func(t *rapid.T) {
				box, n := name("box", 4), name("net", 2)
				held := addrOn(s, box, n)
				next, _, err := s.Disconnect(box, n, e)
				if ok := m.boxes[box][n]; ok != (err == nil) {
					t.Fatalf("disconnect %s from %s: %v", box, n, err)
				}
				s = next
				if err == nil {
					delete(m.boxes[box], n)
					m.freed[n] = append(m.freed[n], held)
				}
			},
			"rm": func(t *rapid.T) {
				box := name("box", 4)
				held := map[string]netip.Addr{}
				for n := range m.boxes[box] {
					held[n] = addrOn(s, box, n)
				}
				next, sb, err := s.RemoveSandbox(box, true)
				if (m.boxes[box] != nil) != (err == nil) {
					t.Fatalf("rm %s: %v", box, err)
				}
				if err != nil {
					return
				}
				s = next.Gone(sb.ID)
				for n, a := range held {
					m.freed[n] = append(m.freed[n], a)
				}
				delete(m.boxes, box)
				delete(m.wanted, box)
				delete(m.over, box)
			},
			"time": func(t *rapid.T) { e.Now = e.Now.Add(time.Minute) },
			"":     func(t *rapid.T) { m.check(t, s, e) },
		})
	})
}

func addrOn(s State, box, network string) netip.Addr {
	sb, _ := s.Sandbox(box)
	n, _ := s.Network(network)
	for _, ep := range sb.Endpoints {
		if ep.Network == n.ID {
			return ep.Addrs[0].Addr()
		}
	}
	return netip.Addr{}
}

func (m expected) check(t *rapid.T, s State, e Env) {
	boxes, held := map[string]map[string]bool{}, map[netip.Addr]string{}
	for _, sb := range s.Sandboxes {
		nets, names := map[string]bool{}, map[string]bool{}
		for _, ep := range sb.Endpoints {
			n := s.Networks[ep.Network]
			nets[n.Spec.Name] = true
			for _, p := range ep.Addrs {
				if who, twice := held[p.Addr()]; twice || !n.Subnets[0].Prefix.Contains(p.Addr()) || p.Addr() == n.Subnets[0].Gateway {
					t.Fatalf("%s of %s is wrong, or %s has it", p, sb.Spec.Name, who)
				}
				held[p.Addr()] = sb.Spec.Name
			}
		}
		for n, ifc := range sb.Interfaces {
			if names[ifc] || !nets[s.Networks[n].Spec.Name] {
				t.Fatalf("interfaces %v of %s", sb.Interfaces, sb.Spec.Name)
			}
			names[ifc] = true
		}
		routes := slices.IndexFunc(sb.Endpoints, func(ep model.Endpoint) bool { return ep.DefaultRoute })
		if (routes >= 0) != (len(nets) > 0) {
			t.Fatalf("the default route of %s", sb.Spec.Name)
		}
		boxes[sb.Spec.Name] = nets
		if sb.Active() == m.over[sb.Spec.Name] {
			t.Fatalf("%s is active: %t", sb.Spec.Name, sb.Active())
		}
	}
	for box, nets := range m.boxes {
		if !maps.Equal(nets, boxes[box]) {
			t.Fatalf("%s is on %v, and should be on %v", box, boxes[box], nets)
		}
	}
	if len(boxes) != len(m.boxes) || len(s.Networks) != len(m.networks)+2 {
		t.Fatalf("%d sandboxes and %d networks, want %d and %d", len(boxes), len(s.Networks), len(m.boxes), len(m.networks)+2)
	}
	for name, want := range m.freed {
		n, err := s.Network(name)
		if err != nil {
			continue
		}
		var rest []netip.Addr
		for i, a := range want { // ignore addresses that were allocated again or freed again later
			if held[a] == "" && !slices.Contains(want[i+1:], a) {
				rest = append(rest, a)
			}
		}
		got := slices.DeleteFunc(slices.Clone(n.Freed), func(a netip.Addr) bool { return held[a] != "" })
		if !slices.Equal(got, rest) {
			t.Fatalf("network %s: free again %v, want %v", name, got, rest)
		}
	}
	f := s.Fragment(e.Now)
	set := Merge(NoCluster("h"), f)
	for id, ep := range set.Endpoints {
		task, there := set.Tasks[ep.Task]
		if _, net := set.Networks[ep.Network]; !there || !net || ep.Node != set.Self || ep.ID != id || task.Node != set.Self {
			t.Fatalf("endpoint %s of the merged set hangs in the air", id)
		}
	}
	for id, task := range set.Tasks {
		if sb := s.Sandboxes[id]; (task.Desired <= model.DesireRunning) != (sb.Wanted && sb.Active()) {
			t.Fatalf("%s: desired %s, wanted %t", sb.Spec.Name, task.Desired, sb.Wanted)
		}
	}
}
