package ipvs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestModuleIsLoadedOnce(t *testing.T) {
	for script, want := range map[string]error{`echo "$@" >>"$0.calls"`: nil, "exit 1": ErrAbsent} {
		modprobe := filepath.Join(t.TempDir(), "modprobe")
		t.Setenv("PATH", filepath.Dir(modprobe))
		if err := os.WriteFile(modprobe, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		lookup := func() (uint16, error) {
			if calls, _ := os.ReadFile(modprobe + ".calls"); string(calls) != "-b ip_vs\n" {
				return 0, ErrAbsent
			}
			return 1, nil
		}
		for range 2 {
			if err := ensureLoaded(lookup); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", script, err, want)
			}
		}
	}
}
