package dockerapi

import (
	"fmt"
	"maps"
	"strings"

	"github.com/moby/moby/api/types/events"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeEvents translates one stream of the node's events.
type nodeEvents struct {
	c          *call
	api        nodeAPI
	containers map[string]*followed
}

// followed is what a stream remembers of a container.
type followed struct {
	attributes map[string]string // they need its image, which takes time to read
	stopping   bool              // the node has an event for the request, and Docker one for its result
}

func (n nodeEvents) translate(e *pb.Event) []events.Message {
	m := message(e, "local")
	if m.Action == events.ActionRemove {
		m.Action = events.ActionDestroy
	}
	switch {
	case m.Type == events.NetworkEventType:
		m.Actor.Attributes["type"] = e.GetDetail()
	case m.Type == events.VolumeEventType:
		m.Actor.Attributes = map[string]string{"driver": "local"}
	case e.GetSandbox() == nil:
		return nil
	case m.Action == events.ActionConnect || m.Action == events.ActionDisconnect:
		id := strings.TrimPrefix(e.GetDetail(), "network ")
		network, _ := n.c.ops.NetworkByID(n.c.ctx, model.NetworkID(id)) // it may have been removed
		m.Type, m.Actor = events.NetworkEventType, events.Actor{ID: id, Attributes: map[string]string{
			"container": e.GetId(), "name": network.Spec.Name, "type": network.Spec.Driver,
		}}
	default:
		return n.ofContainer(e, m)
	}
	return []events.Message{m}
}

func (n nodeEvents) ofContainer(e *pb.Event, m events.Message) (out []events.Message) {
	b, _ := boxFrom(e.GetSandbox()) // the same program has encoded it
	f := n.follow(b)
	add := func(action events.Action) map[string]string {
		m.Type, m.Action, m.Actor.Attributes = events.ContainerEventType, action, maps.Clone(f.attributes)
		m.Actor.Attributes["name"] = e.GetName()
		out = append(out, m)
		return m.Actor.Attributes
	}
	switch m.Action {
	case events.ActionStop:
		f.stopping = b.underWay() // not after the end of one that is removed automatically
	case events.ActionDie:
		add(events.ActionDie)["exitCode"] = fmt.Sprint(e.GetExitCode())
		if f.stopping {
			add(events.ActionStop)
		}
		f.stopping = false
	case events.ActionDestroy:
		if b.State == model.SandboxRunning {
			add(events.ActionDie)["exitCode"] = fmt.Sprint(killed)
		}
		add(events.ActionDestroy)
		delete(n.containers, e.GetId())
	case events.ActionHealthStatus:
		add(m.Action + ": " + events.Action(b.Status.Health.String()))
	case events.ActionRename:
		add(m.Action)["oldName"] = "/" + strings.TrimPrefix(e.GetDetail(), "from ")
	default:
		add(m.Action)
	}
	return out
}

func (n nodeEvents) follow(b box) *followed {
	if n.containers[string(b.ID)] == nil {
		b.Endpoints, b.Spec.Task.Mounts = nil, nil // reading about them may wait for the managers
		view, _ := n.c.viewOfOne(n.api, b)         // an event without the node's id is better than none
		config, _ := view.settings(b)
		attributes := annotations("", config.Labels).Labels
		attributes["image"] = config.Image
		n.containers[string(b.ID)] = &followed{attributes: attributes}
	}
	return n.containers[string(b.ID)]
}
