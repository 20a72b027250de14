package local

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Event is a change by an operation.
type Event struct {
	Kind, Action, ID, Name string // Kind is network, sandbox, task or volume
	Actor                  string // local: a user requested it on the node; node: it happened by itself
	Detail                 string
	ExitCode               int // for the action die
	// Sandbox is the sandbox or task at that time.
	Sandbox *model.Sandbox
}

// ActionDrift is a repaired change of our objects in the kernel. It does not come from an operation, but from
// store.Store.Tell.
const ActionDrift = "drift"

// ActionHealth means that a sandbox or task has become healthy or unhealthy. Detail says which.
const ActionHealth = "health_status"

// Events returns the events between a state and a later one.
func Events(was, is State) []Event {
	nets, boxes := is.Touched()
	var out []Event
	nets = slices.Clone(nets)
	slices.Sort(nets)
	for _, id := range slices.Compact(nets) {
		a, had := was.Networks[id]
		b, there := is.Networks[id]
		e := Event{Kind: "network", ID: string(id), Name: b.Spec.Name, Actor: "local", Detail: b.Spec.Driver}
		switch {
		case !had && there:
			e.Action = "create"
		case had && !there:
			e.Action, e.Name, e.Detail = "remove", a.Spec.Name, a.Spec.Driver
		default:
			continue // only its freed addresses have changed
		}
		out = append(out, e)
	}
	boxes = slices.Clone(boxes)
	slices.Sort(boxes)
	for _, id := range slices.Compact(boxes) {
		a, had := was.Sandboxes[id]
		b, there := is.Sandboxes[id]
		out = append(out, sandboxEvents(a, b, had, there)...)
	}
	return out
}

func sandboxEvents(a, b Sandbox, had, there bool) (out []Event) {
	sb := b
	if !there {
		sb = a
	}
	add := func(action, actor, detail string) {
		out = append(out, Event{
			Kind: "sandbox", Action: action, ID: string(sb.ID), Name: sb.Spec.Name, Actor: actor, Detail: detail,
			Sandbox: &sb.Sandbox,
		})
	}
	switch {
	case !had && !there:
		return nil
	case !had:
		add("create", "local", "")
		return out
	case !there:
		add("remove", "local", "")
		return out
	}
	if had && a.Spec.Name != b.Spec.Name {
		add("rename", "local", "from "+a.Spec.Name)
	}
	for _, n := range b.Spec.Networks {
		if !isOn(a, n.Network) {
			add("connect", "local", "network "+string(n.Network))
		}
	}
	for _, n := range a.Spec.Networks {
		if !isOn(b, n.Network) {
			add("disconnect", "local", "network "+string(n.Network))
		}
	}
	if a.Wanted && !b.Wanted && a.Active() {
		add("stop", "local", "")
	}
	if a.State != model.SandboxRunning && b.State == model.SandboxRunning {
		add("start", "node", "")
	}
	if h := b.Status.Health; h != a.Status.Health && h > model.HealthStarting {
		add(ActionHealth, "node", h.String())
	}
	if over := b.State == model.SandboxExited || b.State == model.SandboxRestarting; over && (a.State != b.State || a.Run != b.Run) {
		if !b.Started.Equal(a.Started) {
			add("start", "node", "") // it ended before it was observed as running
		}
		detail := fmt.Sprintf("exit status %d", b.Status.ExitCode)
		if b.State == model.SandboxRestarting {
			detail += ", to be started again"
		}
		add("die", "node", detail)
		out[len(out)-1].ExitCode = b.Status.ExitCode
	}
	return out
}

func isOn(sb Sandbox, id model.NetworkID) bool {
	return slices.ContainsFunc(sb.Spec.Networks, func(a model.NetworkAttachment) bool { return a.Network == id })
}
