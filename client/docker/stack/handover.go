package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// A service that is renamed in the files is a new service with the volumes of a left-over one. The two must not write
// to them at the same time.

// leftover is a service of the stack that the files no longer have, or that is being removed.
type leftover struct {
	id      model.ServiceID
	name    string
	removed bool         // before this deploy
	tasks   []model.Task // those that may still run
	writes  writes
}

// planHandovers makes sure that no service starts to write to a volume while a leftover does.
func (p *Plan) planHandovers(ctx context.Context) error {
	writers := only(p.services, func(s *service) bool { return len(s.Spec.Task.Mounts) > 0 })
	if len(writers) == 0 {
		return nil
	}
	nodes, err := p.client.Nodes(ctx)
	if err != nil {
		return err
	}
	leftovers, err := p.leftovers(ctx, nodes)
	if err != nil || len(leftovers) == 0 {
		return err
	}
	for _, s := range writers {
		id, before := model.ServiceID(model.NewID()), writes{}
		if s.old != nil {
			id, before = s.old.ID, writesOf(s.old.ID, s.old.Spec, nodes)
		}
		after := writesOf(id, s.Spec, nodes)
		for _, l := range leftovers {
			p.planHandover(s, l, before, after.shared(l.writes), nodes)
		}
	}
	return nil
}

// planHandover decides about the writes that s shares with l. Sharing that exists already only gets a warning, and so
// do bind mounts, which are often sockets or other files that many services use.
func (p *Plan) planHandover(s *service, l *leftover, before, shared writes, nodes []ops.Node) {
	added := maps.Clone(shared)
	maps.DeleteFunc(added, func(dir string, _ model.Mount) bool { return len(before.around(dir)) > 0 })
	name, volume := added.name()
	stays, away := !l.removed && !p.options.Prune, awayNode(l.tasks, nodes, model.NodeDisconnected)
	switch at := s.At("volumes"); {
	case stays && volume:
		p.refuse(at, "service %s, which the files no longer have, still writes to %s: "+
			"deploy with --prune, or run `swarmnet service rm %[1]s` first", l.name, name)
	case stays && len(shared) > 0:
		name, _ = shared.name()
		p.warn(at, "service %s, which the files no longer have, may also write to %s", l.name, name)
	case volume && !l.removed && away != "": // a removal would give its tasks up, and forget them
		p.refuse(at, "service %s may still write to %s on node %s, which is not reachable: "+
			"wait for the node, or switch it off and run `swarmnet service rm %[1]s`", l.name, name, away)
	case len(added) > 0:
		s.handovers = append(s.handovers, handover{l, added})
	}
}

func (p *Plan) leftovers(ctx context.Context, nodes []ops.Node) (out []*leftover, _ error) {
	tasks, err := p.client.Tasks(ctx, ops.TaskSource{Label: Label(p.stack.Name)})
	if err != nil {
		return nil, err
	}
	removed := map[model.ServiceID][]model.Task{}
	for _, t := range only(tasks, func(t model.Task) bool { return t.Service != "" }) {
		removed[t.Service] = append(removed[t.Service], t)
	}
	for _, s := range p.cluster.services {
		delete(removed, s.ID)
	}
	for id, tasks := range removed {
		out = append(out, &leftover{id, tasks[0].ServiceName, true, tasks, writes{}})
	}
	for _, s := range p.unnamed().services {
		l := &leftover{id: s.ID, name: s.Spec.Name, writes: writes{}}
		if l.tasks, err = p.client.Tasks(ctx, ops.TaskSource{Service: string(s.ID)}); unlessGone(err) != nil {
			return nil, err
		}
		runsOnce := s.Spec.Mode.IsJob() || s.Spec.Task.Restart.Condition != model.RestartAny
		if !runsOnce || len(l.tasks) == 0 || slices.ContainsFunc(l.tasks, unfinished) {
			l.writes = writesOf(s.ID, s.Spec, nodes)
		}
		out = append(out, l)
	}
	for _, l := range out {
		l.tasks = only(l.tasks, func(t model.Task) bool {
			orphaned := t.Status.State == model.TaskOrphaned
			return unfinished(t) || orphaned && awayNode([]model.Task{t}, nodes, model.NodeDown) != ""
		})
		for _, t := range l.tasks { // it may have an earlier spec, or a slot beyond the number of replicas
			l.writes.addTask(t, only(nodes, func(n ops.Node) bool { return n.ID == t.Node }))
		}
	}
	return out, nil
}

func unfinished(t model.Task) bool { return !t.Status.State.Terminal() }

// awayNode returns the name of a node of the tasks that has a state or a worse one, or "". It skips fenced tasks,
// because the managers keep those until they have stopped by themselves.
func awayNode(tasks []model.Task, nodes []ops.Node, state model.NodeState) string {
	for _, n := range nodes {
		if n.Status.State >= state && slices.ContainsFunc(tasks, func(t model.Task) bool {
			return t.Node == n.ID && t.Spec.OnNodeLoss() != model.NodeLossFence
		}) {
			return n.Name()
		}
	}
	return ""
}

// handover has the writes that a service takes over from a leftover.
type handover struct {
	from   *leftover
	writes writes
}

// awaitHandover waits until the tasks of a removed service have stopped, or their nodes are down.
func (d *deployment) awaitHandover(ctx context.Context, s *service, h handover) error {
	name, volume := h.writes.name()
	seen := map[model.TaskID]model.Task{}
	began := time.Now()
	for tasks := h.from.tasks; ; time.Sleep(pollPeriod) {
		for _, t := range tasks {
			seen[t.ID] = t
		}
		all, err := d.client.Tasks(ctx, ops.TaskSource{Service: string(h.from.id)})
		if err := unlessGone(err); err != nil {
			return err
		}
		tasks = only(all, unfinished)
		if len(tasks) == 0 {
			break
		}
		if areOverdue(d.client, tasks, began) {
			return fmt.Errorf("%s: task %s has not stopped writing to %s: see `swarmnet doctor`, and deploy again",
				d.client.NoProgress(), tasks[0].ShortName(), name)
		}
		d.Show(s.Spec.Name, fmt.Sprintf("waiting for %s to stop writing to %s", h.from.name, name))
	}
	nodes, err := d.client.Nodes(ctx)
	if down := awayNode(slices.Collect(maps.Values(seen)), nodes, model.NodeDown); down != "" && volume {
		return fmt.Errorf("%s may still write to %s on node %s, which is down: "+
			"deploy again when that node is switched off, or is back and has stopped the task", h.from.name, name, down)
	}
	return err
}
