package stack

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// surveyOf returns the nodes n1 to n3. The argument with a node's name lists its paths, with a slash after an empty
// folder, and its volumes. It may also be down, old, drained or gone. The arguments nfs, chosen, socket and ran name
// the nodes that share all paths, were chosen for them in this order, have sockets there, and have run s_a. The nodes
// of the argument remote have all paths on a server that does not let root write.
func surveyOf(d *datadriven.TestData, dir string, s compose.Stack) survey {
	v := newSurvey()
	for _, name := range []string{"n1", "n2", "n3"} {
		n := &ops.Node{}
		n.ID, n.Spec.Name, n.Status.State = model.NodeID(name), name, model.NodeReady
		n.Description.FeatureLevel = version.FeatureLevel
		position := func(key string) int {
			arg, _ := d.Arg(key)
			return slices.Index(arg.Vals, name)
		}
		details := &pb.PathDetails{Storage: name, Special: position("socket") >= 0}
		if position("nfs") >= 0 {
			details.Storage = "nfs"
		}
		if position("remote") >= 0 {
			details.Storage, details.Remote = "", true
		}
		if i := position("chosen"); i >= 0 {
			details.Chosen = &timestamppb.Timestamp{Seconds: int64(i)}
		}
		v.ran[onNode{n.ID, "s_a"}] = position("ran") >= 0
		arg, _ := d.Arg(name)
		condition := strings.Join(arg.Vals, "")
		for _, service := range s.Services {
			for _, m := range service.Binds {
				if condition != "down" && condition != "old" {
					v.paths[onNode{n.ID, m.Source}] = missing
					v.details[onNode{n.ID, m.Source}] = details
				}
			}
		}
		for _, p := range arg.Vals {
			at := onNode{n.ID, filepath.Join(dir, p)}
			if filepath.IsAbs(p) {
				at.name = filepath.Clean(p)
			}
			v.paths[at], v.volumes[onNode{n.ID, p}] = present, true
			if strings.HasSuffix(p, "/") {
				v.paths[at] = empty
			}
		}
		switch condition {
		case "gone":
			continue
		case "down":
			n.Status.State = model.NodeDown
		case "drained":
			n.Spec.Availability = model.AvailabilityDrain
		}
		v.nodes = append(v.nodes, n)
	}
	return v
}

// TestBinds runs a script. "new" deploys services to an empty cluster, and "again" over the last accepted ones.
func TestBinds(t *testing.T) { runBinds(t, "testdata/binds.txt", false) }

func TestBindsWithData(t *testing.T) { runBinds(t, "testdata/binddata.txt", true) }

func runBinds(t *testing.T, script string, followData bool) {
	dir, text := t.TempDir(), ""
	for name, mode := range map[string]os.FileMode{"app.conf": 0o644, "key.pem": 0o600} {
		path := filepath.Join(dir, name)
		if os.WriteFile(path, []byte("a"), mode) != nil || os.Chmod(path, mode) != nil {
			t.Fatal("cannot write", path)
		}
	}
	var deployed objects
	deploy := func(t *testing.T, d *datadriven.TestData) (p *Plan, changed bool) {
		files := composetest.New(dir, text)
		files.Options.Compose = followData && !d.HasArg("plain")
		_, s, err := files.Read()
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.Services {
			if !followData {
				s.Services[i].Spec.Task.NodeLoss.Action = model.NodeLossReplace
			}
		}
		p = &Plan{stack: s, cluster: deployed}
		binder{p, surveyOf(d, dir, s)}.plan()
		if len(p.refusals) == 0 {
			deployed = objects{}
			for _, s := range p.stack.Services {
				deployed.services = append(deployed.services, ops.Service{Service: model.Service{Spec: s.Spec}})
			}
		}
		return p, !reflect.DeepEqual(deployed, p.cluster)
	}
	datadriven.RunTest(t, script, func(t *testing.T, d *datadriven.TestData) (out string) {
		if d.Cmd == "new" {
			deployed = objects{}
		}
		if d.Input != "" {
			text = "volumes: {v: }\nservices:\n  " + strings.ReplaceAll(d.Input, "\n", "\n  ")
		}
		p, changed := deploy(t, d)
		if _, again := deploy(t, d); again {
			t.Errorf("%s: a second deploy changes the services", d.Pos)
		}
		for _, w := range p.Warnings {
			out += fmt.Sprintln(map[bool]string{false: "warning:", true: "decided:"}[w.Decided], w.Text)
		}
		for _, r := range p.refusals {
			out += fmt.Sprintln("refused:", r.Text)
		}
		if !changed {
			return strings.ReplaceAll(out, dir, ".") + "unchanged"
		}
		for _, s := range p.stack.Services {
			task := s.Spec.Task
			out += fmt.Sprintf("%s %v mounts=%d creates=%d files=%d\n", s.Spec.Name, task.Placement.Constraints,
				len(task.Mounts), len(only(task.Mounts, func(m model.Mount) bool { return m.CreateSource })),
				len(task.Secrets))
			if binds.Shared(s.Spec) {
				out += "  shared\n"
			}
			if task.NodeLoss.Action == model.NodeLossWait && binds.Node(s.Spec) == "" {
				out += "  waits\n"
			}
		}
		return strings.ReplaceAll(out, dir, ".")
	})
}

func TestOnlyAbsolutePathsAreSurveyed(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	if _, err := takeSurvey(t.Context(), c.client, []string{"/srv"}); err != nil {
		t.Error(err)
	}
	if _, err := takeSurvey(t.Context(), c.client, []string{"srv"}); err == nil {
		t.Error("a relative path is accepted")
	}
}
