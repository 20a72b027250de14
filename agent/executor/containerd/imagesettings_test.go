package containerd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/types"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/model"
)

func TestCheckOfAnImageHasDockersDefaults(t *testing.T) {
	const shell = `{"Healthcheck": {"Test": ["CMD-SHELL", "a b"], "Interval": 1000000000, "Retries": -1}`
	for _, c := range []struct {
		config  string
		changes model.ImageCheck
		want    string
	}{
		{`{"Healthcheck": {"Test": ["CMD", "a", "b"]}}`, model.ImageCheck{}, `["a" "b"] 30s 30s 3`},
		{shell + "}", model.ImageCheck{Timeout: time.Minute}, `["/bin/sh" "-c" "a b"] 1s 1m0s 3`},
		{shell + `, "Shell": ["bash", "-c"]}`, model.ImageCheck{Retries: 1}, `["bash" "-c" "a b"] 1s 30s 1`},
		{shell + "}", model.ImageCheck{Off: true}, ""},
		{`{"Healthcheck": {"Test": ["NONE"]}}`, model.ImageCheck{Retries: 1}, ""},
		{`{"Healthcheck": null}`, model.ImageCheck{}, ""},
	} {
		var config dockerSettings
		got, err := "", json.Unmarshal([]byte(c.config), &config)
		if h := config.check(c.changes); h != nil {
			got = fmt.Sprintf("%q %v %v %v", h.Command, h.Interval, h.Timeout, h.Retries)
		}
		if got != c.want || err != nil {
			t.Errorf("%s: %s, %v; want %s", c.config, got, err, c.want)
		}
	}
}

func FuzzSettingsOfAnImageAreValid(f *testing.F) {
	f.Add(`{"Healthcheck": {"Test": ["CMD", "a"], "Timeout": -1}, "Volumes": {"/": {}, "a/..//b": {}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var config struct {
			dockerSettings
			oci.ImageConfig
		}
		if json.Unmarshal([]byte(text), &config) != nil {
			return
		}
		spec := model.TaskSpec{
			Container: &model.Container{Image: "a"}, Health: config.check(model.ImageCheck{}),
			Mounts: imagearchive.WithVolumes(nil, config.ImageConfig),
		}
		if err := spec.Validate(); err != nil || len(exposedPorts(config.ImageConfig)) > maxExposed {
			t.Errorf("%s: %v", text, err)
		}
	})
}

func TestVolumeOfAnImageHidesNoMount(t *testing.T) {
	image := oci.ImageConfig{Volumes: map[string]struct{}{"/db/data": {}, "/db2/": {}, "/sys/fs/cgroup": {}}}
	got := imagearchive.WithVolumes([]model.Mount{{Target: "/db"}}, image)
	if len(got) != 2 || got[1] != (model.Mount{Type: model.MountVolume, Target: "/db2"}) {
		t.Errorf("%+v", got)
	}
}

func TestTagLeadsToOneImage(t *testing.T) {
	record := func(digit string, byTag bool, came int64, labels map[string]string) *images.Image {
		digest, at := "sha256:"+strings.Repeat(digit, 64), timestamppb.New(time.Unix(came, 0))
		m := &images.Image{Name: "a:1", Target: &types.Descriptor{Digest: digest}, CreatedAt: at, UpdatedAt: at}
		m.Labels = labels
		if !byTag {
			m.Name += "@" + digest
		}
		return m
	}
	for want, records := range map[string][]*images.Image{
		"2": {record("1", false, 1, nil), record("2", false, 3, nil), record("3", false, 2, nil)},
		"4": {record("4", true, 1, nil), record("4", false, 1, nil), record("5", false, 2, nil)},
		"6": {record("6", true, 1, map[string]string{loadedLabel: "true"}), record("7", false, 2, nil)},
	} {
		got := ""
		for _, s := range group(records) {
			if s.current {
				got += s.ref.Digest[7:8]
			}
		}
		if got != want {
			t.Errorf("the tag leads to %q instead of %s", got, want)
		}
	}
}

func TestAppArmorProfileIsLoadedOnce(t *testing.T) {
	root := t.TempDir() + "/"
	loaded := root + "sys/kernel/security/apparmor/profiles"
	write := func(path, text string) {
		_ = os.MkdirAll(filepath.Dir(path), 0o700)
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	has := func(want string) {
		t.Helper()
		if got, err := AppArmor(root); got != want || err != nil {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
	write(root+"sbin/apparmor_parser", "#!/bin/sh\nread _ name _; echo \"$name (enforce)\" >>"+loaded)
	has("")
	write(loaded, "/usr/sbin/mysqld (enforce)\n")
	has(appArmorName)
	write(root+"sbin/apparmor_parser", "#!/bin/sh\nexit 1")
	has(appArmorName)
}

func TestAppArmorProfileOfAnotherVersionIsReplaced(t *testing.T) {
	root := t.TempDir() + "/"
	write := func(path, text string) {
		_ = os.MkdirAll(filepath.Dir(root+path), 0o700)
		if err := os.WriteFile(root+path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	loads := func(want string) {
		t.Helper()
		write("parsed", "")
		err := ReloadAppArmor(t.Context(), root)
		if got, _ := os.ReadFile(root + "parsed"); string(got) != want || err != nil {
			t.Errorf("loaded %q, %v; want %q", got, err, want)
		}
	}
	write(appArmorParser, "#!/bin/sh\ncat >"+root+"parsed")
	write("sys/kernel/security/apparmor/profiles", "/usr/sbin/mysqld (enforce)\n")
	loads("")
	write("sys/kernel/security/apparmor/profiles", appArmorName+" (enforce)\n")
	loads(appArmorProfile)
	write("etc/apparmor.d/abi/3.0", "")
	loads("abi <abi/3.0>,\n" + appArmorProfile)
	write("etc/apparmor.d/"+appArmorName, "the administrator's own")
	loads("")
}
