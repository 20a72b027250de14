package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

const labelStack = "com.docker.stack.namespace"

// disks has what the nodes have at the sources of bind mounts, by model.BindSourceID. Unless a script says otherwise,
// paths below /app are missing, those below /local have other files on each node, and all others are on a share.
type disks struct {
	sources map[string]model.BindReport
	atExit  map[string]string // the files that a task leaves when it ends
}

func (d *disks) at(path string, node model.NodeID) model.BindReport {
	if r, ok := d.sources[model.BindSourceID(path, node)]; ok {
		return r
	}
	switch {
	case binds.Within(path, "/app"):
		return withFiles(model.BindReport{Path: path}, "missing")
	case binds.Within(path, "/local"):
		return withFiles(model.BindReport{Path: path}, "large")
	}
	return withFiles(model.BindReport{Path: path}, "share")
}

func (d *disks) change(path string, node model.NodeID, change func(*model.BindReport)) {
	r := d.at(path, node)
	change(&r)
	if d.sources == nil {
		d.sources = map[string]model.BindReport{}
	}
	d.sources[model.BindSourceID(path, node)] = r
}

func (d *disks) put(path string, node model.NodeID, files string) {
	d.change(path, node, func(r *model.BindReport) { *r = withFiles(*r, files) })
}

// withFiles returns a report with other contents. Any word that it does not know is a digest.
func withFiles(was model.BindReport, files string) model.BindReport {
	r := model.BindReport{Path: was.Path, Chosen: was.Chosen, LeftFor: was.LeftFor, State: model.BindFilled}
	switch files {
	case "missing":
		r.State = model.BindMissing
	case "empty":
		r.State = model.BindEmpty
	case "socket":
		r.State = model.BindSpecial
	case "unmounted":
		r.State = model.BindUnmounted
		r.Remote = true
	case "share":
		r.Remote = true
	case "large":
	default:
		r.Digest = files
	}
	if r.State == model.BindFilled || r.State == model.BindEmpty {
		r.Owner.Mode = 0o40755
	}
	return r
}

// useBinds does to the folders what a node does when a task reaches a state. It returns the status to report.
func (c *cluster) useBinds(t model.Task, status model.TaskStatus) model.TaskStatus {
	starts := status.State == model.TaskRunning && t.Status.State < model.TaskRunning
	for _, f := range t.NewFolders {
		if starts && c.disks.at(f.Path, t.Node).State == model.BindMissing {
			c.disks.put(f.Path, t.Node, "empty")
		}
	}
	for _, m := range binds.Watched(t.Spec) {
		there, id := c.disks.at(m.Source, t.Node), model.BindSourceID(m.Source, t.Node)
		status.LocalBinds = status.LocalBinds || (status.State == model.TaskRunning && !m.ReadOnly && !there.Remote)
		switch {
		case starts && there.State == model.BindMissing:
			return model.TaskStatus{State: model.TaskRejected, At: c.now, Err: "no " + m.Source}
		case starts && !m.ReadOnly:
			c.disks.change(m.Source, t.Node, func(r *model.BindReport) { r.Chosen, r.LeftFor = t.Meta.CreatedAt, "" })
		case status.State.Terminal() && c.disks.atExit[id] != "":
			c.disks.put(m.Source, t.Node, c.disks.atExit[id])
			delete(c.disks.atExit, id)
		}
	}
	return status
}

// bindReports returns the commands that bring the records of some paths up to date.
func (c *cluster) bindReports(paths map[string]bool) (cmds []state.Command) {
	for n := range c.s.Nodes() {
		report := state.ReportBinds{Node: n.ID, Epoch: n.Epoch}
		for _, path := range slices.Sorted(maps.Keys(paths)) {
			if record, isCurrent := c.s.BindSource(path, n.ID); !isCurrent || record.BindReport != c.disks.at(path, n.ID) {
				report.Reports = append(report.Reports, c.disks.at(path, n.ID))
			}
		}
		for b := range c.s.Shared().BindsByNode(n.ID) {
			if _, isAsked := paths[b.Path]; !isAsked && !c.s.IsBindPath(b.Path) {
				report.Unused = append(report.Unused, b.Path)
			}
		}
		canReport := n.Status.State == model.NodeReady && min(c.s.Level(), n.Description.FeatureLevel) >= model.DataLevel
		if len(report.Reports)+len(report.Unused) > 0 && canReport && n.Original == nil {
			cmds = append(cmds, report)
		}
	}
	return cmds
}

// bindCommand runs these commands:
//   - "files PATH NODE=FILES…" changes the disks; with at-exit, only when a task ends there. With chosen, a
//     writer has just started there.
//   - "holds" lists the mounts that keep slots on their nodes.
//   - "deploy" plans and stores the services of its input, one in each line. Paths below /app may be created, and are
//     relative with the argument "relative".
func (c *cluster) bindCommand(d *datadriven.TestData, name string, args map[string][]string) (lines []string, known bool) {
	switch d.Cmd {
	case "files":
		_, later := args["at-exit"]
		for node, files := range args {
			if files != nil && later {
				c.disks.atExit = map[string]string{model.BindSourceID(name, nodeID(node)): files[0]}
			} else if files != nil {
				c.disks.put(name, nodeID(node), files[0])
			}
			if _, chosen := args["chosen"]; files != nil && chosen {
				c.disks.change(name, nodeID(node), func(r *model.BindReport) { r.Chosen = c.now })
			}
		}
	case "holds":
		f := volumeplacement.In(c.s)
		for v := range c.s.Services() {
			for slot := range v.Spec.Replicas {
				t := v.NextTask(slot + 1)
				for _, h := range f.Holds(&t) {
					lines = append(lines, fmt.Sprintf("%s %s %s", t.SlotName(), f.Name(h.Node), h.Target))
				}
			}
		}
		slices.Sort(lines)
	case "deploy":
		_, relative := args["relative"]
		lines = c.deploy(d.Input, relative)
	default:
		return nil, false
	}
	return lines, true
}

func (c *cluster) deploy(input string, relative bool) (lines []string) {
	var services []scheduler.DeployedService
	paths := map[string]bool{}
	for line := range strings.Lines(input) {
		name, parsed, err := datadriven.ParseLine(strings.TrimSpace(line))
		args := map[string][]string{"replicas": {"1"}}
		for _, a := range parsed {
			args[a.Key] = a.Vals
		}
		spec, specErr := c.serviceSpec(model.ServiceSpec{Name: name, Labels: map[string]string{labelStack: "app"}}, args)
		if err = cmp.Or(err, specErr); err != nil {
			c.t.Fatal(err)
		}
		s := scheduler.DeployedService{Spec: spec}
		for _, m := range binds.Watched(spec.Task) {
			paths[m.Source] = true
			mayCreate := binds.Within(m.Source, "/app") && !binds.NamesFile(m)
			s.Binds = append(s.Binds, volumeplacement.PlannedBind{Path: m.Source, Relative: relative, MayCreate: mayCreate})
			if relative {
				spec.Labels[ownlabels.RelativeBinds] = "true"
			}
		}
		services = append(services, s)
	}
	draft := state.NewDraft(c.s, c.now)
	for _, report := range c.bindReports(paths) {
		draft.Do(report)
	}
	plan := scheduler.PlanBinds(draft, services, nodeID("n1"))
	for _, n := range plan.Notes {
		lines = append(lines, []string{"decided", "warning", "refused"}[n.Kind]+": "+n.Service+": "+n.Text)
	}
	if slices.ContainsFunc(plan.Notes, func(n volumeplacement.BindNote) bool { return n.Kind == volumeplacement.Refusal }) {
		return lines
	}
	for _, f := range plan.Folders {
		for n := range c.s.Nodes() {
			if (f.Node == "" || f.Node == n.ID) && c.disks.at(f.Path, n.ID).State == model.BindMissing {
				c.disks.put(f.Path, n.ID, "empty")
			}
		}
	}
	cmds := c.bindReports(c.s.BindPaths())
	for _, s := range services {
		if v, exists := c.s.ServiceByName(s.Spec.Name); exists {
			cmds = append(cmds, state.UpdateService{ID: v.ID, Spec: s.Spec})
		} else {
			id := model.ServiceID(model.DeriveID("service", s.Spec.Name, strconv.Itoa(c.n)))
			cmds = append(cmds, state.CreateService{Service: model.Service{ID: id, Spec: s.Spec}})
		}
	}
	if _, err := c.propose(cmds...); err != nil {
		c.t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(plan.Moves)) {
		v, _ := c.s.ServiceByName(name)
		cmds, err := c.release(state.ReleaseSlot{Service: v.ID, Slot: 1, Node: plan.Moves[name], Stop: true})
		if _, proposeErr := c.propose(cmds...); err != nil || proposeErr != nil {
			c.t.Fatal(err, proposeErr)
		}
	}
	c.advance(0)
	for _, s := range services {
		lines = append(lines, c.show("tasks", s.Spec.Name)...)
	}
	return lines
}

// release returns the commands of a release, and lets the nodes record it as the API does.
func (c *cluster) release(asked state.ReleaseSlot) ([]state.Command, error) {
	plan, err := scheduler.PlanReleases(c.s, asked, c.now)
	for _, t := range plan.Tasks {
		slot, _ := c.s.Slot(t.Service, t.Slot)
		for _, m := range binds.Watched(t.Spec) {
			if n, _ := c.s.Node(slot.Node); !m.ReadOnly && n.Status.State == model.NodeReady {
				c.disks.change(m.Source, slot.Node, func(r *model.BindReport) {
					*r = model.BindReport{Path: r.Path, State: r.State, Remote: r.Remote, Digest: r.Digest, Owner: r.Owner}
					r.LeftFor = "another node"
				})
			}
			if m.ReadOnly || plan.Node == "" {
				continue
			}
			if c.disks.at(m.Source, plan.Node).State == model.BindMissing {
				c.disks.put(m.Source, plan.Node, "empty")
			}
			c.disks.change(m.Source, plan.Node, func(r *model.BindReport) { r.Chosen, r.LeftFor = c.now, "" })
		}
	}
	return plan.Commands, err
}
