package findings

import (
	"fmt"

	"github.com/swarmnet/swarmnet/internal/spec/buildx"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// mostVolumes limits the findings about diverging copies.
const mostVolumes = 20

// volumes reports suspected clones, and volumes whose data is missing or on several nodes.
func (in Input) volumes() (out []Finding) {
	f, last := volumeplacement.In(in.View), ""
	for c := range in.View.Shared().Volumes() {
		if buildx.IsCache(c.Name) || f.Dispensable(c) {
			continue
		}
		if gone := c.Lost() || (in.View.Gone(c) && !c.Missing); gone && len(out) < mostVolumes {
			found := fmt.Sprintf("the data of %s on node %s is missing", f.DescribeVolume(c.Name), f.Name(c.Node))
			out = append(out, in.cluster().note("volumes", found, f.LossAdvice(c.Name, c.Node)))
		}
		if found, fix := f.LeftBehind(c); found != "" && len(out) < mostVolumes {
			out = append(out, in.cluster().note("volumes", found, fix))
		}
		if c.Name == last || len(out) == mostVolumes {
			continue
		}
		last = c.Name
		if found := f.Divergence(c.Name); found != "" {
			out = append(out, in.cluster().note("volumes", found,
				command("swarmnet", "volume", "ls", "--cluster", "--filter", "name="+c.Name)+
					" shows which copy services use; "+command("swarmnet", "volume", "rm", c.Name)+
					" on a node deletes its copy"))
		}
	}
	for n := range in.View.Shared().Nodes() {
		if n.Original != nil {
			found := fmt.Sprintf("%s has the identity of %s: it may be a clone, so it gets no tasks that have data",
				n.Description.Machine(), n.Original)
			out = append(out, NodeObject(*n).note("clone", found, "start the original; or, if this machine "+
				"replaces it, "+command("swarmnet", "node", "confirm", f.Name(n.ID))))
		}
	}
	return out
}

// split reports replicas that see different files, and tasks that have left files behind.
func (in Input) split(s model.Service) (out []Finding) {
	f := volumeplacement.In(in.View)
	if found, fix := f.Split(&s, scheduler.AdviserIn(in.View)); found != "" {
		out = append(out, ServiceObject(s).note("volumes", found, fix))
	}
	if found, fix := f.Stranded(&s); found != "" {
		out = append(out, ServiceObject(s).note("volumes", found, fix))
	}
	return out
}

// misplaced reports tasks that run on an empty or outdated volume, while another node has the current one.
func (in Input) misplaced(s model.Service, tasks []*model.Task) []Finding {
	var causes byCause
	for _, t := range tasks {
		if t.Wanted() && t.Status.State == model.TaskRunning && t.Spec.HasData() {
			found, cure := volumeplacement.In(in.View).Misplaced(t, scheduler.AdviserIn(in.View))
			if found != "" {
				causes.add(in.label(t), ServiceObject(s).wrong("volumes", found, cure))
			}
		}
	}
	return causes.all()
}
