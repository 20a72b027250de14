package parse

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

var gpuFlags = map[string]string{
	"all":                                "nvidia.com/gpu=all",
	"2":                                  "nvidia.com/gpu=0 nvidia.com/gpu=1",
	"0":                                  "",
	"device=0,2":                         "nvidia.com/gpu=0 nvidia.com/gpu=2",
	`"device=GPU-3a,0:1"`:                "nvidia.com/gpu=GPU-3a nvidia.com/gpu=0:1",
	`all,"capabilities=compute,utility"`: "nvidia.com/gpu=all",
	"driver=amd":                         "amd.com/gpu=0",
	"driver=cdi,device=intel.com/gpu=a":  "intel.com/gpu=a",
	"driver=cdi":                         "refused",
	"driver=voodoo":                      "refused",
	"1,device=0":                         "refused",
	"0,1":                                "refused",
	"99999999999":                        "refused",
	"device=":                            "refused",
	"some":                               "refused",
	"":                                   "refused",
}

func TestGPUs(t *testing.T) {
	for flag, want := range gpuFlags {
		names, err := GPUs(flag)
		got := strings.Join(names, " ")
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("--gpus %s: %q (%v), want %q", flag, got, err, want)
		}
	}
}

func FuzzGPUs(f *testing.F) {
	for flag := range gpuFlags {
		f.Add(flag)
	}
	f.Fuzz(func(t *testing.T, flag string) {
		names, err := GPUs(flag)
		if err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("the error has several lines: %v", err)
		}
		for _, name := range names {
			if err := model.ValidateCDIDevice(name); err != nil {
				t.Error(err)
			}
		}
	})
}

// A refused option changes nothing, and the printed form of an accepted one has the same meaning.
func FuzzSecurity(f *testing.F) {
	for _, option := range []string{"seccomp:unconfined", "seccomp=a.json", "apparmor=/usr/bin/a", "apparmor=a b"} {
		f.Add(option)
	}
	f.Fuzz(func(t *testing.T, option string) {
		var p model.Privileges
		var access, again model.HostAccess
		if Security(option, &p, &access) == nil {
			for _, printed := range access.SecurityOptions() {
				_ = Security(printed, &p, &again)
			}
		}
		if access != again || access.Validate() != nil {
			t.Errorf("%q gives %+v, and then %+v", option, access, again)
		}
	})
}
