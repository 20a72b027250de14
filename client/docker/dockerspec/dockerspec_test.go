package dockerspec

import (
	"encoding/json"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// docker returns a spec with an image, and with what the JSON says.
func docker(t *testing.T, text string) (d swarm.ServiceSpec) {
	t.Helper()
	d.Name, d.TaskTemplate.ContainerSpec = "web", &swarm.ContainerSpec{Image: "nginx"}
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		t.Fatal(err)
	}
	return d
}

func task(text string) string   { return `{"TaskTemplate":{` + text + `}}` }
func inside(text string) string { return task(`"ContainerSpec":{` + text + `}`) }

func TestMeaning(t *testing.T) {
	type spec = model.ServiceSpec
	for text, change := range map[string]func(*spec){
		`{}`: func(*spec) {},
		inside(`"Privileges":{"NoNewPrivileges":false},"Env":["UNSET"],"Labels":{}`): func(s *spec) {
			s.Task.Container.UnsetEnv = []string{"UNSET"}
		},
		inside(`"StopGracePeriod":0`): func(s *spec) { s.Task.StopGracePeriod = time.Nanosecond },
		inside(`"Command":["a"],"Args":["b"]`): func(s *spec) {
			s.Task.Container.Entrypoint, s.Task.Container.Args = []string{"a"}, []string{"b"}
		},
		inside(`"Healthcheck":{"Test":["CMD-SHELL","a | b"]}`): func(s *spec) {
			s.Task.Health = &model.HealthCheck{
				Command: []string{"/bin/sh", "-c", "a | b"}, Interval: checkTime, Timeout: checkTime, Retries: 3,
				Defaults: model.CheckDefaults{Interval: checkTime, Timeout: checkTime, Retries: 3},
			}
		},
		inside(`"Healthcheck":{"Test":["NONE"]}`): func(s *spec) { s.Task.Container.Check.Off = true },
		inside(`"Healthcheck":{"Retries":7}`):     func(s *spec) { s.Task.Container.Check.Retries = 7 },
		inside(`"Hosts":["192.0.2.1 a b"]`): func(s *spec) {
			addr := netip.MustParseAddr("192.0.2.1")
			s.Task.Hosts = []model.HostEntry{{Name: "a", Addr: addr}, {Name: "b", Addr: addr}}
		},
		inside(`"CapabilityAdd":["net_raw"],"CapabilityDrop":["ALL","CAP_NET_RAW"]`): func(s *spec) {
			s.Task.Privileges = model.Privileges{CapAdd: []string{"CAP_NET_RAW"}, CapDrop: []string{"ALL"}}
		},
		inside(`"Secrets":[{"SecretName":"s","File":{"Name":"key","UID":"7","Mode":256}}],
			"Configs":[{"ConfigName":"c"}]`): func(s *spec) {
			s.Task.Secrets = []model.SecretRef{
				{Name: "s", Target: "/run/secrets/key", UID: 7, Mode: 0o400},
				{Kind: model.KindConfig, Name: "c", Target: "/c", Mode: 0o444},
			}
		},
		inside(`"Mounts":[{"Type":"volume","Source":"v","Target":"/d/","VolumeOptions":{"DriverConfig":
			{"Options":{"type":"nfs","device":":/e","o":"addr=192.0.2.1"}}}}]`): func(s *spec) {
			s.Task.Mounts = []model.Mount{{Type: model.MountVolume, Source: "v", Target: "/d",
				Volume: &model.VolumeOptions{Type: "nfs", Device: ":/e", Options: "addr=192.0.2.1"}}}
		},
		inside(`"Hostname":"{{index .Service.Labels \"a\"}}"`): func(s *spec) {
			s.Task.Hostname, s.Task.Templates = `{{index .Service.Labels "a"}}`, true
		},
		task(`"LogDriver":{"Name":"none"}`): func(s *spec) { s.Task.Container.NoLog = true },
		task(`"LogDriver":{"Options":{"max-size":"1m","max-file":"3"}}`): func(s *spec) {
			s.Task.Container.Log = model.LogLimits{MaxSizeBytes: 1 << 20, MaxFiles: 3}
		},
		task(`"Placement":{"Constraints":["engine.labels.X == a"],
			"Preferences":[{"Spread":{"SpreadDescriptor":"node.id"}},
			{"Spread":{"SpreadDescriptor":"node.Labels.z"}}],"Platforms":[{"OS":"linux","Architecture":"arm"},
			{"OS":"unknown","Architecture":"unknown"},{"OS":"linux","Architecture":"arm"}]}`): func(s *spec) {
			s.Task.Placement = model.Placement{
				Constraints: []string{"node.labels.X==a"}, Spread: []string{"node.labels.z"},
				Platforms: []string{"linux/arm"},
			}
		},
		`{"Mode":{"Global":{}},"TaskTemplate":{"Placement":{"Preferences":[{"Spread":
			{"SpreadDescriptor":"node.labels.z"}}]}}}`: func(s *spec) { s.Mode, s.Replicas = model.Global, 0 },
		`{"Mode":{"ReplicatedJob":{"TotalCompletions":5}}}`: func(s *spec) {
			s.Mode, s.Replicas, s.MaxConcurrent = model.ReplicatedJob, 5, 1
		},
		`{"UpdateConfig":{"MaxFailureRatio":0.1}}`: func(s *spec) {
			s.Update.Parallelism, s.Update.MaxFailureRatio = 0, 0.1
		},
	} {
		want := model.DefaultServiceSpec()
		want.Name, want.Task.Container = "web", &model.Container{Image: "nginx:latest"}
		change(&want)
		got, notes, err := FromDocker(docker(t, text), spec{})
		if err != nil || notes != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s gives %v, %v,\n%+v, want\n%+v", text, err, notes, got, want)
		}
	}
}

func TestRefusalNamesTheField(t *testing.T) {
	for text, field := range map[string]string{
		inside(`"Mounts":[{"Type":"tmpfs"},{"Type":"volume","VolumeOptions":
			{"DriverConfig":{"Name":"rexray"}}}]`): inContainer + "Mounts[1].VolumeOptions.DriverConfig",

		inside(`"Image":""`):                                inContainer + "Image",
		inside(`"Hosts":["nowhere a"]`):                     inContainer + "Hosts[0]",
		inside(`"Secrets":[{"File":{"UID":"me"}}]`):         inContainer + "Secrets[0].File.UID",
		`{"EndpointSpec":{"Ports":[{"TargetPort":65616}]}}`: "EndpointSpec.Ports[0].TargetPort",
		`{"Mode":{"Replicated":{"Replicas":4294967297}}}`:   "Mode.Replicated.Replicas",
	} {
		_, _, err := FromDocker(docker(t, text), model.ServiceSpec{})
		if n, ok := errors.AsType[*Note](err); !ok || n.Field != field {
			t.Errorf("%s gives %#v, want a refusal of %s", text, err, field)
		}
	}
}

// access returns a part of a value.
type access func(reflect.Value) reflect.Value

// leaves calls visit for each setting below v. It gets a function that makes room for the setting, and returns it.
func leaves(t reflect.Type, path string, reach access,
	visit func(path string, reach access)) {
	switch {
	case t.Kind() == reflect.Pointer:
		leaves(t.Elem(), path, func(root reflect.Value) reflect.Value {
			v := reach(root)
			if v.IsNil() {
				v.Set(reflect.New(t.Elem()))
			}
			return v.Elem()
		}, visit)
	case t.Kind() == reflect.Slice:
		leaves(t.Elem(), path, func(root reflect.Value) reflect.Value {
			v := reach(root)
			if v.Len() == 0 {
				v.Set(reflect.MakeSlice(t, 1, 1))
			}
			return v.Index(0)
		}, visit)
	case t.Kind() == reflect.Struct && t.NumField() > 0 && t != reflect.TypeFor[netip.Addr]():
		for f := range t.Fields() {
			leaves(f.Type, path+"."+f.Name, func(root reflect.Value) reflect.Value {
				return reach(root).FieldByIndex(f.Index)
			}, visit)
		}
	default:
		visit(path, reach)
	}
}

func set(v reflect.Value) {
	switch {
	case v.Kind() == reflect.String:
		v.SetString("a=b")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"a": "b"}))
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("192.0.2.1")))
	case v.Kind() == reflect.Array:
		set(v.Index(0))
	case v.Kind() != reflect.Struct:
		v.Set(reflect.ValueOf(7).Convert(v.Type()))
	}
}

// Each field of Docker's spec has an effect, a note or a refusal.
func TestNoFieldOfDockerIsLostSilently(t *testing.T) {
	harmless := []string{"Consistency", "ClusterOptions", "SELinuxContext.Disable"}
	root := func(v reflect.Value) reflect.Value { return v }
	leaves(reflect.TypeFor[swarm.ServiceSpec](), "", root, func(path string, reach access) {
		d := docker(t, `{}`)
		for options, kind := range map[string]mount.Type{"VolumeOptions": "volume", "TmpfsOptions": "tmpfs"} {
			if strings.Contains(path, options) {
				d.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: kind}}
			}
		}
		before, _, _ := FromDocker(d, model.ServiceSpec{})
		v := reach(reflect.ValueOf(&d).Elem())
		if v.Kind() != reflect.Struct {
			before, _, _ = FromDocker(d, model.ServiceSpec{})
		}
		set(v)
		after, notes, err := FromDocker(d, model.ServiceSpec{})
		listed := slices.ContainsFunc(harmless, func(name string) bool { return strings.HasSuffix(path, name) })
		if silent := err == nil && notes == nil && reflect.DeepEqual(before, after); silent && !listed {
			t.Errorf("%s has no effect, and nothing says so", path)
		}
	})
}

// rich has settings that Docker cannot say, and others that it says in another way.
func rich() model.ServiceSpec {
	s := model.DefaultServiceSpec()
	s.Name, s.AllowFrom, s.KeepAddresses, s.Update.Monitor = "web", []string{"proxy"}, true, 0
	s.AllowTo = []string{"192.0.2.7:443", "2001:db8::/32"}
	s.Networks = []model.NetworkAttachment{{Network: "n"}}
	s.Ports = []model.PortSpec{{Target: 80, Mode: model.PublishHost, HostIP: netip.MustParseAddr("127.0.0.1")}}
	s.Task.Container = &model.Container{Image: "a:1", Pull: model.PullNever, ShmSizeBytes: 1 << 20}
	s.Task.Health, s.Task.NodeLoss.Action = &model.HealthCheck{TCPPort: 80}, model.NodeLossWait
	s.Task.Mounts = []model.Mount{{Target: "/t", Tmpfs: model.TmpfsOptions{UID: 7}}}
	s.Task.Secrets = []model.SecretRef{{Name: "s", Env: "S"}}
	s.Task.Placement.Constraints, s.Task.Privileges.NoNewPrivileges = []string{"node.role == worker"}, new(false)
	return s
}

func TestAChangeKeepsWhatDockerCannotSay(t *testing.T) {
	d, want := ToDocker(rich()), rich()
	c := d.TaskTemplate.ContainerSpec
	c.Image, want.Task.Container.Image = "a:2", "a:2"
	c.Mounts = append([]mount.Mount{{Type: mount.TypeTmpfs, Target: "/u"}}, c.Mounts...)
	want.Task.Mounts = append([]model.Mount{{Target: "/u"}}, want.Task.Mounts...)
	c.Configs = []*swarm.ConfigReference{{ConfigName: "c"}}
	want.Task.Secrets = slices.Insert(want.Task.Secrets, 0,
		model.SecretRef{Kind: model.KindConfig, Name: "c", Target: "/c", Mode: 0o444})
	d.EndpointSpec.Ports = append(d.EndpointSpec.Ports, swarm.PortConfig{TargetPort: 81})
	want.Ports = append(want.Ports, model.PortSpec{Target: 81})
	if got, _, err := FromDocker(d, rich()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v,\n%+v, want\n%+v", err, got, want)
	}
}

// A client that writes back what it has read, through JSON, changes nothing.
func TestWritingBackChangesNothing(t *testing.T) {
	var setters []access
	root := func(v reflect.Value) reflect.Value { return v }
	leaves(reflect.TypeFor[model.ServiceSpec](), "", root, func(path string, reach access) {
		if !strings.Contains(path, "EndpointSettings") && !strings.HasSuffix(path, "StopSignal") {
			setters = append(setters, reach)
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		s := rich()
		if rapid.Bool().Draw(t, "program of the host") {
			s.Task.Container, s.Task.Command = nil, []string{"a", "b"}
		}
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(setters)-1), 0, 30).Draw(t, "fields") {
			next, _ := wire.ServiceSpecFromProto(wire.ServiceSpecToProto(s))
			if v := setters[i](reflect.ValueOf(&next).Elem()); v.Kind() == reflect.Uint8 {
				v.SetUint(uint64(rapid.IntRange(0, 4).Draw(t, "value")))
			} else {
				set(v)
			}
			if next.Validate() == nil && next.Task.ValidateImage() == nil {
				s = next
			}
		}
		var d swarm.ServiceSpec
		text, err := json.Marshal(ToDocker(s))
		if err := errors.Join(err, json.Unmarshal(text, &d)); err != nil {
			t.Fatal(err)
		}
		if got, _, err := FromDocker(d, s); err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %v,\n%+v, want\n%+v", err, got, s)
		}
	})
}

// What is accepted once stays the same when it is sent again.
func FuzzFromDocker(f *testing.F) {
	seed, _ := json.Marshal(ToDocker(rich()))
	f.Add(seed)
	f.Fuzz(func(t *testing.T, text []byte) {
		var d swarm.ServiceSpec
		if json.Unmarshal(text, &d) != nil {
			return
		}
		first, _, err := FromDocker(d, model.ServiceSpec{})
		if err != nil || first.Validate() != nil {
			return
		}
		if second, _, err := FromDocker(d, first); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("got %v,\n%+v, after\n%+v", err, second, first)
		}
	})
}
