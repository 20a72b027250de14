package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Compose marks its containers with these labels.
const (
	ProjectLabel        = dnsnames.LabelProject
	ProjectServiceLabel = "com.docker.compose.service"
	filesLabel          = "com.docker.compose.project.config_files"
)

// Project is the containers of one Compose project on a node.
type Project struct {
	Name, Node  string
	ConfigFiles string // paths on the machine that ran Compose
	// States has the number of containers in each state. An unhealthy container does not count as running.
	States map[string]int
}

func standalone(ctx context.Context, api nodeAPI) ([]Sandbox, error) {
	list, err := api.ListSandboxes(ctx, &pb.ListSandboxesRequest{All: true})
	if err != nil {
		return nil, err
	}
	all, err := ordered.Convert(list.GetSandboxes(), SandboxFrom)
	return slices.DeleteFunc(all, func(s Sandbox) bool { return s.Service != "" }), err
}

// StandaloneByNode lists the standalone containers of each node with containerd.
func (c Client) StandaloneByNode(ctx context.Context) ([]Answer[[]Sandbox], error) {
	return c.StandaloneOn(ctx, runsContainerd)
}

// StandaloneOn lists the standalone containers of the chosen nodes.
func (c Client) StandaloneOn(ctx context.Context, choose func(Node) bool) ([]Answer[[]Sandbox], error) {
	return askNodes(ctx, c, choose, listTimeout, standalone)
}

// NodesOfProject returns the nodes that have containers of a project. It is only for a note, so it leaves out the nodes
// that do not answer soon, and returns nil on a worker.
func (c Client) NodesOfProject(ctx context.Context, project string) (nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, notePatience)
	defer cancel()
	answers, _ := askNodes(ctx, c, runsContainerd, notePatience, standalone)
	for _, a := range answers {
		if slices.ContainsFunc(ProjectsOf(a.Node, a.Value), func(p Project) bool { return p.Name == project }) {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

// notePatience is the time for which a command waits for the facts of a note.
const notePatience = 2 * time.Second

// ProjectsOf returns the projects among the containers of a node, without those of another engine.
func ProjectsOf(node string, containers []Sandbox) (out []Project) {
	index := map[string]int{}
	for _, s := range containers {
		name := s.Spec.Task.Labels[ProjectLabel]
		if name == "" || s.Adoption != nil {
			continue
		}
		if _, known := index[name]; !known {
			index[name] = len(out)
			out = append(out, Project{name, node, s.Spec.Task.Labels[filesLabel], map[string]int{}})
		}
		state := s.State.String()
		if s.State == model.SandboxRunning && s.Status.Health == model.Unhealthy {
			state = s.Status.Health.String()
		}
		out[index[name]].States[state]++
	}
	return out
}

// standaloneNotes names the containers that a drain leaves running. A sick node must not hold its drain up, so there is
// no note unless the node answers soon.
func (c Client) standaloneNotes(ctx context.Context, node model.NodeID) (notes []string) {
	const mostNames = 20
	answers, _ := askNodes(ctx, c, func(n Node) bool { return n.ID == node }, notePatience, standalone)
	for _, a := range answers {
		var names []string
		for _, s := range a.Value {
			if s.State == model.SandboxRunning || s.State == model.SandboxRestarting {
				names = append(names, s.Spec.Name)
			}
		}
		slices.Sort(names)
		if len(names) > mostNames {
			names = append(names[:mostNames], fmt.Sprint(len(names)-mostNames, " more"))
		}
		if names != nil {
			notes = append(notes, "standalone containers keep running on "+a.Node+": "+strings.Join(names, ", "))
		}
	}
	return notes
}
