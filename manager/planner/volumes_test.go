package planner

import (
	"slices"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// volumeReport returns a node's report for "import NAME on=NODE", or for "volume NAME on=NODE". That volume is empty,
// unless by=WRITER has just ended. Further arguments are writing, missing, lost, remote and pristine.
func (c *cluster) volumeReport(name string, args map[string][]string, imported bool) state.Command {
	n, _ := c.s.Node(nodeID(args["on"][0]))
	r := model.VolumeReport{Name: name, Imported: imported}
	_, r.Missing = args["missing"]
	_, r.Writing = args["writing"]
	_, r.Remote = args["remote"]
	_, r.Pristine = args["pristine"]
	if _, lost := args["lost"]; lost {
		r.Loss = uint64(c.now.UnixNano())
	}
	if by := args["by"]; by != nil {
		r.Writer = by[0]
		r.Opened = c.now.Add(-time.Second)
	}
	if imported || r.Writer != "" {
		r.HasData = true
		r.Written = c.now
	}
	return state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Reports: []model.VolumeReport{r}, Complete: true}
}

// volumeCommand runs the commands that print answers of package volumeplacement.
func (c *cluster) volumeCommand(verb, name string, args map[string][]string) (lines []string, known bool) {
	f := volumeplacement.In(c.s)
	service, _ := c.s.FindService(name)
	var node model.Node
	if named := slices.Concat(args["on"], args["to"]); named != nil {
		node, _ = c.s.Node(nodeID(named[0]))
	}
	var err error
	switch verb {
	case "copies": // as in `volume ls`
		for id, condition := range volumeplacement.Conditions(c.s, name) {
			lines = append(lines, f.Name(id)+" "+string(condition))
		}
		slices.Sort(lines)
	case "warnings": // of a deploy
		lines = slices.Concat(f.Warnings(&service, scheduler.AdviserIn(c.s)), volumeplacement.WriterWarnings(c.s, &service))
	case "may-scale": // as the API checks it
		replicas, _ := strconv.Atoi(args["replicas"][0])
		service.Spec.Replicas = uint32(replicas)
		err = volumeplacement.CheckReplicas(c.s, service.Spec)
	case "may-run": // a standalone container
		if holder := f.ServiceHolder(name, node.ID); holder != "" {
			lines = []string{"refused: the data is on " + f.Name(holder)}
		}
	case "rollback-warnings":
		lines = f.RollbackWarnings(&service)
	case "mount": // by a container of a project
		if holder := f.OtherHolder(name, node.ID); holder != "" {
			lines = []string{"refused: the data is on " + f.Name(holder)}
		} else if warning := f.Elsewhere(name, node.ID); warning != "" {
			lines = []string{warning}
		}
	case "move":
		err = c.moveVolume(name, node)
	case "activate":
		_, stop := args["stop"]
		lines, err = c.activateVolume(name, node, stop)
	default:
		return nil, false
	}
	if err != nil {
		return []string{"refused: " + err.Error()}, true
	}
	return c.recent.WithNames(lines), true
}

func (c *cluster) moveVolume(name string, to model.Node) error {
	begin, err := volumeplacement.In(c.s).Move(name, to, false, c.now)
	if err != nil {
		return err
	}
	if _, err := c.propose(begin); err != nil {
		return err
	}
	c.settle()
	arrived := state.ReportVolumes{Node: to.ID, Epoch: to.Epoch}
	for _, name := range begin.Volumes {
		arrived.Reports = append(arrived.Reports, model.VolumeReport{Name: name, HasData: true, Written: c.now})
	}
	_, err = c.propose(arrived, state.EndMove{From: begin.From, Generation: begin.Generation, Arrived: true})
	return err
}

// activateVolume is `volume import --activate`.
func (c *cluster) activateVolume(name string, on model.Node, stop bool) (notes []string, _ error) {
	if _, err := c.propose(c.volumeReport(name, map[string][]string{"on": {on.Name()}}, true)); err != nil {
		return nil, err
	}
	plan, err := volumeplacement.In(c.s).Activate(name, on, c.recent)
	for _, awaited := range plan.Awaited {
		c.recent.AddActivation(name, on.ID, c.now)
		notes = append(notes, "awaits "+awaited)
	}
	if err != nil || notes != nil {
		return notes, err
	}
	c.recent.EndActivations(plan.Volumes, on.ID)
	notes = plan.Notes
	if plan.Decision != nil {
		_, err = c.propose(*plan.Decision)
	}
	for i, release := range plan.Releases {
		if slot, _ := c.s.Slot(release.Service, release.Slot); i > 0 && slot.Node == on.ID {
			continue
		}
		release.Stop = stop
		cmd, says, err := volumeplacement.In(c.s).Release(release)
		if cmd != nil {
			_, err = c.propose(cmd)
		}
		if err != nil {
			return nil, err
		}
		notes = append(notes, says...)
	}
	return notes, err
}
