package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) servicePsCmd() *cobra.Command {
	cmd := a.tasksCmd("ps SERVICE…", "List the tasks of services", func(_ context.Context, args []string) (taskQuery, error) {
		if len(args) == 0 {
			return taskQuery{}, usagef("`swarmnet service ps` needs SERVICE: `swarmnet service ls` lists them")
		}
		sources := ordered.Map(args, func(ref string) taskSource { return taskSource{Service: ref} })
		return taskQuery{sources: sources, services: args}, nil
	})
	cmd.ValidArgsFunction = a.complete(0, serviceNames)
	return cmd
}

// taskQuery describes the tasks that a command lists.
type taskQuery struct {
	sources  []taskSource
	services []string // references to the services whose faults are shown
	byIDs    bool     // services has ids, and the tasks of other services are left out
}

// taskInfo is a task with the name of its node. old is set if its slot has a newer task.
type taskInfo struct {
	model.Task
	service  model.Service // set only if a filter needs it
	nodeName string
	old      bool
	lost     bool       // it may still run, but its node is down
	backend  bool       // proxies should send it traffic
	degraded []degraded // ports of the task that a node does not publish
}

// degraded is a port that a node does not publish.
type degraded struct {
	model.DegradedPort
	node model.NodeID
	name string
}

func (d degraded) String() string { return d.Why + " on " + d.name }

// degradedOf returns the ports of a task that some node does not publish.
func degradedOf(t model.Task, nodes []nodeInfo) []degraded {
	var out []degraded
	if t.Desired >= model.DesireShutdown {
		return nil
	}
	for _, n := range nodes {
		for _, d := range n.Degraded {
			about := func(p model.PortSpec) bool {
				return d.Is(p) && (p.Mode == model.PublishIngress || t.Node == n.ID)
			}
			if slices.ContainsFunc(t.Ports, about) {
				out = append(out, degraded{d, n.ID, n.Name()})
			}
		}
	}
	return out
}

// taskNotes returns a line for each port that a node does not publish, and for each slot that waits for its node.
func taskNotes(tasks []taskInfo) []string {
	var out []string
	add := func(line string) {
		if !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	for _, t := range tasks {
		for _, d := range t.degraded {
			add(d.String())
		}
		if t.Status.Why().SlotWaits() && t.Wanted() {
			add(t.Status.Message)
		}
		if t.lost && t.Slot != 0 && t.OnNodeLoss() != model.NodeLossReplace {
			add(t.WhyLost(t.nodeName))
		}
	}
	return out
}

// addFaults adds the faults of the listed services to notes, unless a note has the same cause.
func (a *app) addFaults(ctx context.Context, notes, services []string) []string {
	faults, _ := parallel.Map(services, func(ref string) ([]*pb.Finding, error) { return a.ops().Faults(ctx, ref), nil })
	for _, f := range slices.Concat(faults...) {
		if !slices.ContainsFunc(notes, func(n string) bool { return strings.HasPrefix(n, f.GetFound()) }) {
			notes = append(notes, ops.FaultLine(f))
		}
	}
	return notes
}

type taskRow struct {
	ID, Name, Node, DesiredState, CurrentState, Error, Ports, Image string
	ShortImage                                                      string `json:"-"`
	StopReason                                                      string `json:",omitempty"`
	Backend                                                         bool
}

// tasksCmd returns the command `service ps` or `node ps`.
func (a *app) tasksCmd(use, short string, query func(ctx context.Context, args []string) (taskQuery, error)) *cobra.Command {
	var args []string
	var noResolve bool
	var listed taskQuery
	var cmd *cobra.Command
	nodes := sync.OnceValues(func() ([]nodeInfo, error) { return a.ops().Nodes(cmd.Context()) })
	facts := ops.TaskFacts{
		Node: func(ref string) (model.NodeID, error) { return a.nodeID(cmd.Context(), nodes, ref) },
		Service: func(ref string) (model.ServiceID, error) {
			s, err := a.ops().Service(cmd.Context(), ref)
			return s.ID, err
		},
	}
	cmd = lsCmd(a, lister[taskInfo, taskRow]{
		use: use, short: short,
		columns: []column[taskRow]{{"ID", "ID"}, {"NAME", "Name"}, {"NODE", "Node"}, {"DESIRED STATE", "DesiredState"},
			{"CURRENT STATE", "CurrentState"}, {"ERROR", "Error"}, {"PORTS", "Ports"}, {"IMAGE", "ShortImage"}},
		optional: column[taskRow]{"STOP REASON", "StopReason"},
		quiet:    func(r taskRow) string { return r.ID },
		list: func(ctx context.Context, given listFlags) (_ []taskInfo, err error) {
			if listed, err = query(ctx, args); err != nil {
				return nil, err
			}
			tasks, err := a.taskInfos(ctx, listed, nodes)
			if err == nil && ops.NeedsServices(given.filters) {
				err = a.addServices(ctx, tasks)
			}
			return tasks, err
		},
		row: func(t taskInfo, noTrunc bool) taskRow {
			if noResolve {
				t.ServiceName, t.nodeName = string(t.Service), string(t.Node)
			}
			return t.row(noTrunc)
		},
		notes: func(tasks []taskInfo) []string { return a.addFaults(cmd.Context(), taskNotes(tasks), listed.services) },
		filters: filter.Via(facts.Filters(), func(t taskInfo) ops.ListedTask {
			return ops.ListedTask{Task: t.Task, Of: t.service}
		}),
	})
	cmd.Flags().BoolVar(&noResolve, "no-resolve", false, "show the ids of services and nodes, not their names")
	inner := cmd.RunE
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, given []string) error {
		args = given
		return inner(cmd, nil)
	}
	return cmd
}

// nodeID resolves a reference. The list, which the command reads anyway, answers for self and for a unique name. For
// other references, the managers decide.
func (a *app) nodeID(ctx context.Context, list func() ([]nodeInfo, error), ref string) (model.NodeID, error) {
	all, err := list()
	if err != nil {
		return "", err
	}
	meant := slices.DeleteFunc(slices.Clone(all), func(n nodeInfo) bool {
		return ref != n.Name() && ref != string(n.ID) && !(ref == "self" && n.Self())
	})
	if len(meant) == 1 {
		return meant[0].ID, nil
	}
	n, err := a.ops().GetNode(ctx, ref)
	return model.NodeID(n.GetId()), err
}

// addServices gives each task its service.
func (a *app) addServices(ctx context.Context, tasks []taskInfo) error {
	byID := map[model.ServiceID]model.Service{}
	for _, t := range tasks {
		byID[t.In()] = model.Service{}
	}
	delete(byID, "")
	services, err := a.ops().Services(ctx, ops.Meaning(slices.Collect(maps.Keys(byID))...))
	for _, s := range services {
		byID[s.ID] = s.Service
	}
	for i, t := range tasks {
		tasks[i].service = byID[t.In()]
	}
	return err
}

func (t taskInfo) row(noTrunc bool) taskRow {
	r := taskRow{ID: shortID(t.ID, noTrunc), Name: t.ShortName(), Node: t.nodeName, DesiredState: title(t.Desired.String()),
		CurrentState: strings.TrimSpace(title(t.Status.State.String()) + " " + ago(t.Status.At, time.Now())), Error: truncate(t.Status.Err, 40, noTrunc)}
	r.Image, r.ShortImage = imageOrProgram(t.Spec), imageText(t.Spec, noTrunc)
	r.StopReason = t.StopReason
	r.Backend = t.backend
	if noTrunc {
		r.Name = t.Name()
	}
	if t.old {
		r.Name = ` \_ ` + r.Name
	}
	if t.lost {
		r.CurrentState, r.Error = "Unknown", "its node is down"
	}
	var ports []string
	for _, same := range portranges.Fold(t.Ports) {
		if p := same.First; p.Mode == model.PublishHost {
			ports = append(ports, fmt.Sprintf("%s:%s->%s/%s", hostText(p), same.Published(), same.Targets(), p.Protocol))
		}
	}
	r.Ports = strings.Join(ports, ",")
	fenced := t.Status.Why().Code == model.CauseFenced
	asDesired := t.Status.State == model.TaskRunning || t.Status.State == model.TaskComplete ||
		t.Status.State == model.TaskShutdown && t.Desired >= model.DesireDraining && !fenced
	if r.Error == "" && !asDesired {
		r.Error = truncate(t.Status.Message, 40, noTrunc)
	}
	for _, d := range t.degraded {
		if r.Error == "" && d.node == t.Node {
			r.Error = truncate(d.Why, 40, noTrunc)
		}
	}
	return r
}

// hostText returns the address of the host at which a port is published, as it stands before ":PORT". * means all.
func hostText(p model.PortSpec) string {
	switch {
	case !p.HostIP.IsValid():
		return "*"
	case p.HostIP.Is6():
		return "[" + p.HostText() + "]"
	}
	return p.HostText()
}

func (a *app) taskInfos(ctx context.Context, q taskQuery, listNodes func() ([]nodeInfo, error)) ([]taskInfo, error) {
	var nodes []nodeInfo
	var tasks []model.Task
	err := parallel.Do(
		func() (err error) { nodes, err = listNodes(); return err },
		func() (err error) { tasks, err = a.queryTasks(ctx, q); return err })
	if err != nil {
		return nil, err
	}
	names, down := map[model.NodeID]string{}, map[model.NodeID]bool{}
	var plainNodes []model.Node
	for _, n := range nodes {
		names[n.ID], down[n.ID] = n.Name(), n.Status.State == model.NodeDown
		plainNodes = append(plainNodes, n.Node)
	}
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	choice := backends.NewChoice(plainNodes)
	if err := ops.AddToBackendChoice(ctx, control, choice, tasks); err != nil {
		return nil, err
	}
	// Sort the newest task of each slot first, and the earlier ones below it.
	ordered.SortBy(tasks, func(t model.Task) string {
		return fmt.Sprintf("%s\x00%016x", ordered.NaturalKey(t.ShortName()), ^t.Meta.Created)
	})
	out := make([]taskInfo, len(tasks))
	for i, t := range tasks {
		placed := t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal()
		out[i] = taskInfo{
			Task: t, nodeName: cmp.Or(names[t.Node], model.ShortID(t.Node)), lost: down[t.Node] && (placed || t.Standalone()),
			backend: choice.Includes(t), degraded: degradedOf(t, nodes),
		}
	}
	for i := 1; i < len(out); i++ {
		out[i].old = !out[i].Standalone() && out[i].ShortName() == out[i-1].ShortName()
	}
	return out, nil
}

// queryTasks returns the tasks of a query. In the list of an external service, its sandboxes have its ports.
func (a *app) queryTasks(ctx context.Context, q taskQuery) ([]model.Task, error) {
	lists, errs := parallel.Map(q.sources, func(src taskSource) ([]model.Task, error) { return a.ops().Tasks(ctx, src) })
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	tasks := slices.Concat(lists...)
	if q.byIDs {
		ids := slices.Sorted(slices.Values(q.services))
		tasks = slices.DeleteFunc(tasks, func(t model.Task) bool {
			_, isListed := slices.BinarySearch(ids, string(t.In()))
			return !isListed
		})
	}
	joined := map[model.ServiceID][]model.PortSpec{}
	for i, t := range tasks {
		if !t.Standalone() {
			continue
		}
		if _, known := joined[t.In()]; !known && len(q.services) > 0 {
			s, err := a.ops().Service(ctx, string(t.In()))
			if err != nil {
				return nil, err
			}
			joined[t.In()] = s.Ports
		}
		tasks[i].Ports = joined[t.In()]
	}
	return tasks, nil
}
