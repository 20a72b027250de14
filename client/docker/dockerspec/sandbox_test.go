package dockerspec

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/model"
)

func request(t *testing.T, text string) (d ContainerRequest) {
	t.Helper()
	if err := json.Unmarshal([]byte(strings.TrimSuffix(`{"Image":"app",`+text, ",")+"}"), &d); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return d
}

func onHost(text string) string { return `"HostConfig":{` + text + `}` }

func appImage() container.Config {
	return container.Config{Cmd: []string{"cmd"}, ExposedPorts: network.PortSet{network.MustParsePort("81/udp"): {}}}
}

func TestMeaningOfContainers(t *testing.T) {
	type spec = model.SandboxSpec
	addr := netip.MustParseAddr
	for text, change := range map[string]func(*spec){
		``:                       func(*spec) {},
		onHost(`"PidsLimit":-1`): func(s *spec) { s.Task.Resources.Limits.Pids = model.UnlimitedPids },
		onHost(`"NetworkMode":"default","MemorySwappiness":-1,"PidsLimit":0,"BlkioWeightDevice":[]`): func(*spec) {},
		`"StopTimeout":0`: func(s *spec) { s.Task.StopGracePeriod = time.Nanosecond },
		`"Entrypoint":[]`: func(s *spec) {
			s.Task.Container.Entrypoint, s.Task.Container.Args = []string{""}, []string{"cmd"}
		},
		`"Healthcheck":{"Test":["CMD","a"]}`: func(s *spec) {
			s.Task.Health = &model.HealthCheck{
				Command: []string{"a"}, Interval: checkTime, Timeout: checkTime, Retries: 3, ReportOnly: true,
				Defaults: model.CheckDefaults{Interval: checkTime, Timeout: checkTime, Retries: 3},
			}
		},
		onHost(`"RestartPolicy":{"Name":"always"}`): func(s *spec) {
			s.Task.Restart.Condition, s.StartWithDaemon = model.RestartAny, true
		},
		onHost(`"CpuQuota":50000`): func(s *spec) { s.Task.Resources.Limits.NanoCPUs = 5e8 },
		onHost(`"NetworkMode":"container:db"`): func(s *spec) {
			s.Mode, s.SharedWith, s.Networks = model.ModeShared, "db", nil
		},
		`"MacAddress":"02:00:00:00:00:01","NetworkingConfig":{"EndpointsConfig":{"a":null,"b":
			{"IPAMConfig":{"IPv4Address":"10.0.0.2"}}}},` + onHost(`"NetworkMode":"b"`): func(s *spec) {
			s.Networks = []model.NetworkAttachment{{Network: "b"}, {Network: "a"}}
			s.Networks[0].MAC, s.Networks[0].Addrs = model.MAC{2, 0, 0, 0, 0, 1}, []netip.Addr{addr("10.0.0.2")}
		},
		onHost(`"PublishAllPorts":true,"PortBindings":{"80/tcp":[{"HostIp":"0.0.0.0","HostPort":"8000-8009"},
			{"HostIp":"::1"}]}`): func(s *spec) {
			s.Ports = []model.PortSpec{
				{Target: 80, Published: 8000, PublishedTo: 8009, Mode: model.PublishHost, HostIP: addr("0.0.0.0"), OneFamily: true},
				{Target: 80, HostIP: addr("::1"), Mode: model.PublishHost},
				{Target: 81, Protocol: model.UDP, Mode: model.PublishHost},
			}
		},
		`"Volumes":{"/b":{},"/v":{}},` + onHost(`"Binds":["/a:/b:ro","/run/docker.sock:/s"]`): func(s *spec) {
			s.Task.Mounts = []model.Mount{
				{Type: model.MountBind, Source: "/a", Target: "/b", ReadOnly: true, CreateSource: true},
				{Type: model.MountBind, Source: "/run/docker.sock", Target: "/s"},
				{Type: model.MountVolume, Target: "/v"},
			}
		},
	} {
		want := spec{Networks: []model.NetworkAttachment{{Network: "bridge"}}}
		want.Task.Container = &model.Container{Image: "app:latest"}
		want.Task.Restart.Condition = model.RestartNone
		change(&want)
		got, notes, err := SandboxFromDocker(request(t, text), appImage())
		if err != nil || notes != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v\n got %+v\nwant %+v", text, notes, err, got, want)
		}
	}
}

func TestRefusalNamesTheFieldOfTheContainer(t *testing.T) {
	for text, field := range map[string]string{
		`"StopSignal":"no"`:                                        "StopSignal",
		onHost(`"CapAdd":["no"]`):                                  "HostConfig.CapAdd[0]",
		onHost(`"PidMode":"container:a"`):                          "HostConfig.PidMode",
		onHost(`"Binds":["./a:/b"]`):                               "HostConfig.Binds",
		onHost(`"CpusetCpus":"0"`):                                 "HostConfig.CpusetCpus",
		onHost(`"BlkioDeviceWriteBps":[{"Path":"/a","Rate":1}]`):   "HostConfig.BlkioDeviceWriteBps",
		onHost(`"Isolation":"hyperv"`):                             "HostConfig.Isolation",
		onHost(`"MaskedPaths":[]`):                                 "HostConfig.MaskedPaths",
		onHost(`"SecurityOpt":["seccomp={}"]`):                     "HostConfig.SecurityOpt",
		onHost(`"PortBindings":{"80":[{"HostPort":"1.2.3.4:5"}]}`): "HostConfig.PortBindings",
	} {
		_, _, err := SandboxFromDocker(request(t, text), appImage())
		if n, ok := err.(*Note); !ok || n.Field != field {
			t.Errorf("%s: got %#v, want a refusal of %s", text, err, field)
		}
	}
}

// Earlier releases stored such settings, and clients write back what they have read.
func TestAnUpdateIsOnlyRefusedForALimitThatItAdds(t *testing.T) {
	d := request(t, onHost(`"Ulimits":[{"Name":"nofile","Soft":9,"Hard":9}]`))
	s, _, err := SandboxFromDocker(d, appImage())
	if err != nil {
		t.Fatal(err)
	}
	d.HostConfig.CpusetCpus = "0"
	s.DockerForm = SandboxForm(d, s, appImage())
	for text, isRefused := range map[string]bool{
		`"CpusetCpus":"0","Ulimits":[{"Name":"nofile","Soft":9,"Hard":9}]`: false,
		`"CpusetCpus":"1"`: true,
		`"Ulimits":[{"Name":"nofile","Soft":5,"Hard":5}]`: true,
	} {
		update := container.UpdateConfig{Resources: request(t, onHost(text)).HostConfig.Resources}
		if _, _, err := UpdateFromDocker(update, s); (err != nil) != isRefused {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestNoLimitOfProcessesIsShownAsMinusOne(t *testing.T) {
	var task model.TaskSpec
	task.Container, task.Resources.Limits.Pids = &model.Container{Image: "a"}, model.UnlimitedPids
	_, host := SandboxToDocker(model.SandboxSpec{Task: task}, appImage())
	service := ToDocker(model.ServiceSpec{Task: task}).TaskTemplate.Resources.Limits
	if *host.PidsLimit != -1 || service.Pids != -1 {
		t.Errorf("a container has %d, and a service %d", *host.PidsLimit, service.Pids)
	}
}

// A client that creates a container from the description of another gets the same one.
func TestContainerSurvivesARoundTrip(t *testing.T) {
	want, _, err := SandboxFromDocker(request(t, `"Cmd":["a"],"Entrypoint":["b"],"Env":["A=b"],"User":"u","Tty":true,
		"Labels":{"a":"b"},"Domainname":"d","StopTimeout":3,"Healthcheck":{"Test":["CMD-SHELL","a"]},`+
		onHost(`"Binds":["/a:/b:ro","v:/v"],"Tmpfs":{"/t":"size=1m"},"Memory":9999999,"NanoCpus":5,"PidsLimit":7,
		"RestartPolicy":{"Name":"on-failure","MaximumRetryCount":2},"ShmSize":9,"SecurityOpt":["no-new-privileges"],
		"ExtraHosts":["a:::1"],"Devices":[{"PathOnHost":"/dev/fuse"}],"CapAdd":["NET_ADMIN"],"NetworkMode":"n",
		"PortBindings":{"80":[{"HostPort":"1-2"}]},"LogConfig":{"Config":{"max-file":"3"}}`)), appImage())
	if err != nil {
		t.Fatal(err)
	}
	var d ContainerRequest
	d.Config, d.HostConfig = SandboxToDocker(want, appImage())
	got, notes, err := SandboxFromDocker(d, appImage())
	if err != nil || notes != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v\n got %+v\nwant %+v", notes, err, got, want)
	}
}

func TestCopyOfAnEndpointKeepsOnlyAFixedMAC(t *testing.T) {
	addr := netip.MustParsePrefix("10.0.0.2/24")
	fixed := model.MAC{2, 0, 0, 0, 0, 1}
	for has, want := range map[model.MAC]model.MAC{fixed: fixed, model.MACFor(addr.Addr()): {}} {
		e := model.Endpoint{Addrs: []netip.Prefix{addr}, MAC: has}
		shown := EndpointToDocker(e, model.NetworkAttachment{}, model.Network{})
		if got, err := AttachmentFromDocker("n", shown); err != nil || got.MAC != want {
			t.Errorf("%s: got %s, %v", has, got.MAC, err)
		}
	}
}

// setAny is set for the further types of a container's fields.
func setAny(v reflect.Value) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[network.Port]():
		v.Set(reflect.ValueOf(network.MustParsePort("80/tcp")))
	case t.Kind() == reflect.Map:
		key, e := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		setAny(key)
		setAny(e)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, e)
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
	case t.Kind() == reflect.Array:
		set(v.Index(0))
	case t.Kind() != reflect.Pointer:
		set(v)
	}
}

func TestNoFieldOfAContainerIsLostSilently(t *testing.T) {
	harmless := slices.Concat(
		// These are for the client. It sets the size of the terminal again after the start.
		strings.Fields("AttachStdin AttachStdout AttachStderr StdinOnce ContainerIDFile ConsoleSize"),
		// Every request for GPUs has these. The CDI file decides what a container gets.
		[]string{"Capabilities"},
		// Members of a network reach all ports of each other, as in Docker.
		[]string{"ExposedPorts"},
		// The caller resolves this.
		[]string{"VolumesFrom"},
		// These are for builds, Windows and Docker Desktop.
		strings.Fields("OnBuild Shell ArgsEscaped Consistency"),
		// These only describe an endpoint.
		strings.Fields(`NetworkID EndpointID Gateway IPAddress IPPrefixLen IPv6Gateway GlobalIPv6Address
			GlobalIPv6PrefixLen DNSNames`))
	type all struct {
		Request  ContainerRequest
		Endpoint network.EndpointSettings
	}
	leaves(reflect.TypeFor[all](), "", func(v reflect.Value) reflect.Value { return v }, func(path string, at access) {
		d := all{Request: request(t, onHost(``))}
		d.Request.NetworkingConfig = &network.NetworkingConfig{
			EndpointsConfig: map[string]*network.EndpointSettings{"n": &d.Endpoint},
		}
		for options, kind := range map[string]mount.Type{"VolumeOptions": "volume", "TmpfsOptions": "tmpfs"} {
			if strings.Contains(path, options) {
				d.Request.HostConfig.Mounts = []mount.Mount{{Type: kind}}
			}
		}
		before, _, err := SandboxFromDocker(d.Request, appImage())
		if err != nil {
			t.Fatal(err)
		}
		v := at(reflect.ValueOf(&d).Elem())
		if v.Kind() != reflect.Struct {
			before, _, _ = SandboxFromDocker(d.Request, appImage())
		}
		setAny(v)
		after, notes, err := SandboxFromDocker(d.Request, appImage())
		if strings.HasSuffix(path, "ClusterOptions") { // it has no fields
			return
		}
		silent := err == nil && notes == nil && reflect.DeepEqual(before, after)
		if listed := slices.Contains(harmless, path[strings.LastIndex(path, ".")+1:]); silent != listed {
			t.Errorf("%s: it has no effect and no note: %t; it is listed as harmless: %t", path, silent, listed)
		}
	})
}
