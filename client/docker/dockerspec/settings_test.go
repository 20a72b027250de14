package dockerspec

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// update returns the spec that Docker's API stores for an update, and its warnings.
func update(t *testing.T, old model.ServiceSpec, d swarm.ServiceSpec) (model.ServiceSpec, string) {
	t.Helper()
	s, notes, err := FromDocker(d, old)
	if err != nil {
		t.Fatal(err)
	}
	warnings := ResolveSources(&s, old)
	s.DockerForm = Form(ServiceSpec{ServiceSpec: d}, s, old)
	return s, strings.Join(append(warnings, each(notes, func(n Note) string { return n.Text })...), "\n")
}

// fromFile returns the spec of a client that knows nothing of swarmnet.
func fromFile(s model.ServiceSpec) swarm.ServiceSpec {
	d := plain(s)
	maps.DeleteFunc(d.Labels, func(label, _ string) bool { return strings.HasPrefix(label, "swarmnet.") })
	d.Labels = labels(d.Labels)
	return d
}

func labelled(t *testing.T, pairs ...string) swarm.ServiceSpec {
	d := docker(t, `{"Labels":{}}`)
	for pair := range slices.Chunk(pairs, 2) {
		d.Labels[pair[0]] = pair[1]
	}
	return d
}

// changeMuch changes the parts of a spec in which swarmnet has additional fields.
func changeMuch(d swarm.ServiceSpec) swarm.ServiceSpec {
	changed := map[string]string{"version": "2"}
	maps.Copy(changed, d.Labels)
	d.Labels = changed
	c := d.TaskTemplate.ContainerSpec
	c.Image = "a:2"
	c.CapabilityAdd = []string{"NET_RAW"}
	c.Mounts[0].ReadOnly = true
	c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeTmpfs, Target: "/u"})
	d.EndpointSpec.Ports[0].Name = "http"
	d.EndpointSpec.Ports = append(d.EndpointSpec.Ports, swarm.PortConfig{TargetPort: 81})
	d.TaskTemplate.Placement.MaxReplicas = 9
	d.UpdateConfig.Parallelism = 9
	return d
}

// A setting is swarmnet-only if Docker's spec is the same with and without it, apart from swarmnet's labels.
func TestUpdatesKeepEverySwarmnetOnlySetting(t *testing.T) {
	var walked []string
	root := func(v reflect.Value) reflect.Value { return v }
	leaves(reflect.TypeFor[model.ServiceSpec](), "", root, func(path string, reach access) {
		s := rich()
		want := reach(reflect.ValueOf(&s).Elem())
		if want.Kind() == reflect.Uint8 {
			want.SetUint(1)
		} else {
			set(want)
		}
		without := rich()
		reach(reflect.ValueOf(&without).Elem()).SetZero()
		inDocker := !reflect.DeepEqual(fromFile(s), fromFile(without))
		if inDocker || path == ".DockerForm" {
			return
		}
		walked = append(walked, path)
		t.Run(path, func(t *testing.T) {
			edited, _ := update(t, s, changeMuch(ToDocker(s)))
			deployed, _ := update(t, s, changeMuch(fromFile(s)))
			both, _ := update(t, edited, fromFile(s))
			for how, after := range map[string]*model.ServiceSpec{
				"an edit": &edited, "a deploy": &deployed, "an edit and a deploy": &both,
			} {
				if got := reach(reflect.ValueOf(after).Elem()); !reflect.DeepEqual(got.Interface(), want.Interface()) {
					t.Errorf("after %s it is %v, want %v", how, got, want)
				}
			}
		})
	})
	for _, path := range []string{".AllowTo", ".AllowFrom", ".Affinity", ".Ports.HostIP", ".Task.NodeLoss.Action"} {
		if !slices.Contains(walked, path) {
			t.Errorf("%s is not among %v", path, walked)
		}
	}
}

func TestAnAbsentLabelRemovesOnlyWhatDockerHasSet(t *testing.T) {
	values := map[string]string{
		model.LabelAllowFrom: "any,10.0.0.0/8", model.LabelAllowTo: "none", model.LabelDrainDelay: "0s",
		model.LabelAffinity: "client-ip", model.LabelPrefer: "local", model.LabelBalance: "least-connections",
	}
	for _, s := range settingsOf(new(model.ServiceSpec)) {
		if !slices.Contains(ownlabels.Settings(), s.label) {
			t.Errorf("package ownlabels does not know %s", s.label)
		}
		byDocker := stored(t, labelled(t, s.label, values[s.label]))
		byDocker, _ = update(t, byDocker, ToDocker(byDocker))
		removed, said := update(t, byDocker, labelled(t))
		if hasSettings(removed) != s.isPolicy || strings.Contains(said, "keeps its setting") != s.isPolicy {
			t.Errorf("without %s in a file: %v, %q", s.label, ServiceLabels(removed), said)
		}
		edited := ToDocker(byDocker)
		delete(edited.Labels, s.label)
		if removed, said := update(t, byDocker, edited); hasSettings(removed) || said != "" {
			t.Errorf("after --label-rm %s: %v, %q", s.label, ServiceLabels(removed), said)
		}

		byFlag := byDocker
		byFlag.DockerForm = ""
		kept, said := update(t, byFlag, labelled(t))
		if s.unlisted {
			if !kept.HasPolicy() || ToDocker(kept).Labels != nil {
				t.Errorf("without %s, after its flag: %v, shown as %v", s.label, kept.AllowFrom, ToDocker(kept).Labels)
			}
		} else if ToDocker(kept).Labels[s.label] != values[s.label] || !strings.Contains(said, s.label+"="+s.unset) {
			t.Errorf("without %s, after its flag: %v, %q", s.label, ToDocker(kept).Labels, said)
		}
		if removed, _ := update(t, kept, labelled(t, s.label, s.unset)); hasSettings(removed) {
			t.Errorf("%s=%s leaves %v", s.label, s.unset, ServiceLabels(removed))
		}
	}

	tightened := stored(t, labelled(t, model.LabelAllowTo, "10.0.0.0/8"))
	tightened.AllowTo = []string{"none"}
	if s, _ := update(t, tightened, labelled(t)); !s.HasEgressPolicy() {
		t.Error("a policy that a flag has changed is lost")
	}
}

func TestAStoredLabelTakesEffectOnlyWhenItChanges(t *testing.T) {
	for _, text := range []string{"web", "not a source"} {
		old := stored(t, labelled(t))
		old.Labels = map[string]string{model.LabelAllowFrom: text}
		s, _ := update(t, old, labelled(t, model.LabelAllowFrom, text, "a", "b"))
		if s.HasPolicy() || s.Labels[model.LabelAllowFrom] != text {
			t.Errorf("%q written back: %v, %v", text, s.AllowFrom, s.Labels)
		}
		s, said := update(t, s, labelled(t, model.LabelAllowFrom, "api"))
		if !s.HasPolicy() || s.Labels != nil || !strings.Contains(said, "now takes effect as api") {
			t.Errorf("%q changed: %v, %v, %q", text, s.AllowFrom, s.Labels, said)
		}
	}
}

func TestACopyOfAServiceKeepsTheSourceNamedAny(t *testing.T) {
	s := stored(t, labelled(t, model.LabelAllowFrom, "web"))
	s.AllowFrom = []string{"any"}
	if !stored(t, ToDocker(s)).HasPolicy() {
		t.Error("the copy has no policy")
	}
}

func TestDockersDeployKeepsResolvedKeys(t *testing.T) {
	old := stored(t, labelled(t, model.LabelAllowFrom, "s_web"))
	d := labelled(t, "com.docker.stack.namespace", "s", model.LabelAllowFrom, "web, api, s_db, 10.0.0.1")
	s, said := update(t, old, d)
	warnsOnce := strings.Contains(said, "write s_api") && !strings.Contains(said, "\n")
	if fmt.Sprint(s.AllowFrom) != "[s_web api s_db 10.0.0.1]" || !warnsOnce {
		t.Errorf("got %v, %q", s.AllowFrom, said)
	}
}

func hasSettings(s model.ServiceSpec) bool {
	return slices.ContainsFunc(settingsOf(&s), setting.isSet)
}

func TestAWrittenLabelFollowsTheFlag(t *testing.T) {
	s := stored(t, labelled(t, model.LabelAllowFrom, "any"))
	s.AllowFrom = []string{"web"}
	if got := ToDocker(s).Labels[model.LabelAllowFrom]; got != "web" {
		t.Errorf("the label is %q", got)
	}
}
