package model

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestImageNamesHaveDockersDefaults(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0f", 32)
	for given, want := range map[string]string{
		"nginx":                     "docker.io/library/nginx:latest",
		"nginx:1.2-Alpine" + digest: "docker.io/library/nginx:1.2-Alpine" + digest,
		"ann/shop" + digest:         "docker.io/ann/shop" + digest,
		"index.docker.io/nginx":     "docker.io/library/nginx:latest",
		"localhost/a":               "localhost/a:latest",
		"MyHost/app":                "MyHost/app:latest",
		"a__b---c.d":                "docker.io/library/a__b---c.d:latest",
		"host:5000":                 "docker.io/library/host:5000",
		"[2001:db8::1]:5000/a/b:c":  "[2001:db8::1]:5000/a/b:c",
	} {
		if got, err := ParseImage(given); got.Full() != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", given, got.Full(), err, want)
		}
	}
	for _, given := range []string{"", "Nginx", "a:", "a b", "a//b", "a/../b", "../a",
		"http://a/b", "a@sha256:0f", "a\n", "shop-:1", "a..b", "a_b.example/c", "My_Host/c",
		"a@sha512:" + strings.Repeat("0f", 64), strings.Repeat("0f", 32)} {
		if got, err := ParseImage(given); err == nil {
			t.Errorf("%q is accepted as %s", given, got.Full())
		}
	}
}

func FuzzImageNameReadsBack(f *testing.F) {
	for _, s := range []string{"a", "library/a/b", "docker.io/a.b/c", "docker.io/localhost/c", "a:1/b:2", "A/b"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ref, err := ParseImage(s)
		if stored, _ := ParseStoredImage(s); err == nil && len(ref.Registry) <= 255 && stored != ref {
			t.Errorf("%q is %#v, but %#v in the state", s, ref, stored)
		}
		for _, text := range []string{ref.String(), ref.Full()} {
			if again, _ := ParseImage(text); err == nil && again != ref {
				t.Errorf("%q is %#v, but %q is %#v", s, ref, text, again)
			}
		}
	})
}

func TestSettingsOfContainersAreChecked(t *testing.T) {
	volume := func(m Mount) TaskSpec {
		m.Type, m.Target = MountVolume, "/a"
		return TaskSpec{Container: &Container{Image: "a"}, Mounts: []Mount{m}}
	}
	with := func(c Container) TaskSpec {
		c.Image = "a"
		return TaskSpec{Container: &c}
	}
	slave := []Mount{{Type: MountBind, Source: "/", Target: "/host", Propagation: "rslave"}}
	null := Device{"/dev/null", "/dev/a", "rw"}
	for _, c := range []struct {
		want string
		spec TaskSpec
	}{
		{"<nil>", volume(Mount{NoCopy: true})},
		{"<nil>", volume(Mount{Source: "v", Subpath: "a/b", Volume: &VolumeOptions{Type: "nfs", Device: ":/a"}})},
		{"<nil>", with(Container{Groups: []string{"audio", "7"}, Devices: []Device{null}})},
		{"<nil>", TaskSpec{Container: &Container{Image: "a"}, Mounts: slave}},
		{"needs an image", TaskSpec{Command: []string{"a"}, Mounts: slave}},
		{"subpath", volume(Mount{Source: "v", Subpath: "../w"})},
		{"subpath", volume(Mount{Source: "v", Subpath: "a/../../w"})},
		{"subpath", volume(Mount{Source: "v", Subpath: "/a"})},
		{"needs a name", volume(Mount{Subpath: "a"})},
		{"no options of a bind", volume(Mount{Propagation: "rslave"})},
		{"both type and device", volume(Mount{Volume: &VolumeOptions{Options: "password=sesame"}})},
		{"one line", volume(Mount{Volume: &VolumeOptions{Type: "cifs", Device: "//a", Options: "password=sesame\n"}})},
		{"one name or number", with(Container{Groups: []string{"a:b"}})},
		{"two devices", with(Container{Devices: []Device{null, null}})},
		{"r, w and m", with(Container{Devices: []Device{{"/dev/a", "/dev/a", "x"}}})},
		{"too many", with(Container{Log: LogLimits{MaxFiles: 1001}})},
		{"negative", with(Container{Check: ImageCheck{StartInterval: -1}})},
	} {
		if got := fmt.Sprint(c.spec.Validate()); !strings.Contains(got, c.want) || strings.Contains(got, "sesame") {
			t.Errorf("%+v: %s; want %s", c.spec, got, c.want)
		}
	}
}

func TestOnlyAVolumeOfTheNodePinsItsSlot(t *testing.T) {
	of := func(kind string) *VolumeOptions { return &VolumeOptions{Type: kind, Device: "a"} }
	for _, c := range []struct {
		mount        Mount
		data, pinned bool
	}{
		{Mount{Source: "v"}, true, true},
		{Mount{Source: "v", ReadOnly: true}, true, true},
		{Mount{Source: "v", Volume: of("none")}, true, true},
		{Mount{Source: "v", Volume: of("nfs")}, true, false},
		{Mount{Source: "v", Volume: of("cifs"), ReadOnly: true}, false, false},
		{Mount{Source: "v", Volume: of("tmpfs")}, false, false},
		{Mount{}, false, false},
	} {
		c.mount.Type = MountVolume
		s := TaskSpec{Mounts: []Mount{c.mount}}
		if s.HasData() != c.data || s.Pinned() != c.pinned || !c.data && len(s.WritableVolumes()) > 0 {
			t.Errorf("%+v: data %t, pinned %t, writes %q", c.mount, s.HasData(), s.Pinned(), s.WritableVolumes())
		}
	}
}

// labelsOf parses labels like "a=b c=d".
func labelsOf(text string) map[string]string {
	labels := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		labels[key] = value
	}
	return labels
}

func TestWhatABindOfDockersSocketGets(t *testing.T) {
	const label = LabelDockerSocket + "="
	spec := func(labels, ofTasks, source, api string) ServiceSpec {
		m := Mount{Type: MountBind, Source: source, Target: "/s", DockerAPI: api}
		return ServiceSpec{Labels: labelsOf(labels), Task: TaskSpec{Labels: labelsOf(ofTasks), Mounts: []Mount{m}}}
	}
	bind := func(labels, api string) ServiceSpec { return spec(labels, "", "/var/run/docker.sock", api) }
	var none ServiceSpec
	for name, c := range map[string]struct {
		spec, old     ServiceSpec
		want, refusal string
	}{
		"new":                    {bind("", ""), none, "full", ""},
		"of an older version":    {bind("", ""), bind("", ""), "", ""},
		"that with a label":      {bind(label+"full", ""), bind("", ""), "full", ""},
		"written back by Docker": {bind("", ""), bind("", "full"), "full", ""},
		"read-only from now on":  {bind(label+"read-only", "full"), bind("", "full"), "read-only", ""},
		"label of the tasks":     {spec("", label+"read-only", "/run/docker.sock", ""), none, "read-only", ""},
		"the host's":             {bind(label+"host", "full"), bind("", "full"), "", ""},
		"the host's no longer":   {bind("", ""), bind(label+"host", ""), "full", ""},
		"another source":         {spec("", "", "/srv/docker.sock", "full"), none, "", ""},
		"misspelt":               {bind(label+"ro", ""), none, "", "is not possible"},
		"empty":                  {bind(label, ""), none, "", "is not possible"},
		"two labels":             {spec(label+"full", label+"read-only", "/s", ""), none, "", "differs"},
		"read-only with no bind": {spec(label+"read-only", "", "/run", ""), none, "", "has no effect"},
	} {
		got, err := c.spec.WithDockerSocket(c.old)
		rightlyAccepted := err == nil && c.refusal == ""
		rightlyRefused := err != nil && c.refusal != "" && strings.Contains(err.Error(), c.refusal)
		if !rightlyAccepted && !rightlyRefused {
			t.Errorf("%s: %v, want the refusal %q", name, err, c.refusal)
		}
		if api := got.Task.Mounts[0].DockerAPI; err == nil && api != c.want {
			t.Errorf("%s: got %q, want %q", name, api, c.want)
		}
	}
}

func TestDefaultDrainDelay(t *testing.T) {
	const rule = "traefik.http.routers.a.rule=x "
	for labels, want := range map[string]time.Duration{
		"a=b traefik=yes":                    0,
		rule:                                 TraefikDrainDelay,
		"caddy=a.example":                    caddyDrainDelay,
		"caddy_12.reverse_proxy=x":           caddyDrainDelay,
		"caddy_controlled_server=":           0,
		"Traefik.Enable=1":                   TraefikDrainDelay,
		rule + "traefik.enable=False":        0,
		rule + "traefik.swarm.LBSwarm=true":  0,
		rule + "traefik.docker.lbswarm=true": 0,
		rule + "traefik.swarm.lbswarm=false": TraefikDrainDelay,
	} {
		if got := (ServiceSpec{Labels: labelsOf(labels)}).DefaultDrainDelay(); got != want {
			t.Errorf("%s: got %s, want %s", labels, got, want)
		}
	}
	onHostPort := ServiceSpec{Labels: labelsOf(rule), Ports: []PortSpec{{Target: 80, Mode: PublishHost}}}
	if got := onHostPort.DefaultDrainDelay(); got != 0 {
		t.Errorf("a port in host mode is closed for %s", got)
	}
}
