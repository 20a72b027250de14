package dockerspec

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// unusual has spellings that the translation loses.
const unusual = `{"Name":"web","TaskTemplate":{"Runtime":"container","LogDriver":{"Name":"syslog"},
	"Placement":{"Constraints":["engine.labels.X == a"]},
	"ContainerSpec":{"Image":"nginx","Env":["A=1","UNSET"],"Healthcheck":{"Test":["CMD","/bin/sh","-c","true"]},
	"CapabilityAdd":["net_raw"],"Hosts":["192.0.2.1 a b"],"Secrets":[{"SecretName":"s","File":{"Name":"key"}}],
	"Mounts":[{"Type":"bind","Source":"/a/","Target":"/b","Consistency":"cached"}]}},
	"Mode":{"Replicated":{"Replicas":1}},"EndpointSpec":{"Mode":"vip"}}`

func stored(t *testing.T, d swarm.ServiceSpec) model.ServiceSpec {
	t.Helper()
	s, _, err := FromDocker(d, model.ServiceSpec{})
	if err != nil {
		t.Fatal(err)
	}
	s.DockerForm = Form(ServiceSpec{ServiceSpec: d}, s, model.ServiceSpec{})
	return s
}

func TestClientsReadWhatTheyWrote(t *testing.T) {
	d := docker(t, unusual)
	s := stored(t, d)
	if strings.Contains(s.DockerForm, "A=1") {
		t.Errorf("the form has the value of a variable: %s", s.DockerForm)
	}
	s.Task.Secrets[0].Version, d.TaskTemplate.ContainerSpec.Secrets[0].SecretID = "v2", "v2" // the managers' choice
	if got := ToDocker(s); !reflect.DeepEqual(got, d) {
		t.Errorf("got\n%s, want\n%s", encoded(reflect.ValueOf(got)), encoded(reflect.ValueOf(d)))
	}
	for _, read := range []swarm.ServiceSpec{ToDocker(s), WithDefaults(s)} {
		if back, _, err := FromDocker(read, s); err != nil || !reflect.DeepEqual(back, s) {
			t.Errorf("written back, it is %v,\n%+v, want\n%+v", err, back, s)
		}
	}
	if full := WithDefaults(s); full.UpdateConfig == nil || full.TaskTemplate.LogDriver.Name != "syslog" {
		t.Errorf("with defaults, it is %s", encoded(reflect.ValueOf(full)))
	}
}

func TestALaterChangeWinsOverTheForm(t *testing.T) {
	s := stored(t, docker(t, unusual))
	s.Task.Container.Image, s.Task.Env, s.Update.Delay = "nginx:2", []string{"B=2"}, time.Second
	d := ToDocker(s)
	env := []string{"B=2", "UNSET"}
	if c := d.TaskTemplate.ContainerSpec; c.Image != "nginx:2" || !reflect.DeepEqual(c.Env, env) ||
		value(d.UpdateConfig).Delay != time.Second || d.RollbackConfig != nil {
		t.Errorf("got %s", encoded(reflect.ValueOf(d)))
	}
}

func TestTheFormStaysSmall(t *testing.T) {
	if form := Form(ServiceSpec{ServiceSpec: ToDocker(rich())}, rich(), rich()); form != "" {
		t.Errorf("our own spelling has the form %s", form)
	}
	d := docker(t, unusual)
	d.TaskTemplate.ContainerSpec.Env[1] = strings.Repeat("A", maxForm)
	if s := stored(t, d); len(s.DockerForm) > maxForm || ToDocker(s).TaskTemplate.LogDriver == nil {
		t.Errorf("the form has %d bytes: %.300s", len(s.DockerForm), s.DockerForm)
	}
}

// Any program can set the form by gRPC. It changes nothing that a client then writes back.
func FuzzForm(f *testing.F) {
	var d swarm.ServiceSpec
	_ = json.Unmarshal([]byte(`{"TaskTemplate":{"ContainerSpec":{"Image":"a"},"LogDriver":{"Name":"syslog"}}}`), &d)
	f.Add(Form(ServiceSpec{ServiceSpec: d}, rich(), rich()))
	f.Add(`[{"p":"TaskTemplate.ContainerSpec.DNSConfig.Nameservers.addr"},{"p":""},{"p":"Name.x"}]`)
	f.Fuzz(func(t *testing.T, form string) {
		s := rich()
		s.DockerForm = form
		if back, _, err := FromDocker(ToDocker(s), s); err == nil && !reflect.DeepEqual(back, s) {
			t.Errorf("got\n%+v, want\n%+v", back, s)
		}
	})
}

// Earlier releases stored it, and clients write back what they have read.
func TestAStoredSettingThatIsNowRefusedStopsNoUpdate(t *testing.T) {
	d := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
	d.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "a"}
	old, _, err := FromDocker(d, model.ServiceSpec{})
	if err != nil {
		t.Fatal(err)
	}
	d.TaskTemplate.ContainerSpec.Isolation = "hyperv"
	if _, _, err := FromDocker(d, old); err == nil {
		t.Error("an update may add an isolation")
	}
	old.DockerForm = Form(ServiceSpec{ServiceSpec: d}, old, model.ServiceSpec{})
	if _, notes, err := FromDocker(ToDocker(old), old); err != nil || len(notes) != 1 {
		t.Errorf("got %v and %v, want only a note", notes, err)
	}
}
