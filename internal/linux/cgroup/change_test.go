package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestChangeWritesTheFilesOfVersion2(t *testing.T) {
	some := model.Limits{NanoCPUs: 5e8, MemoryBytes: 9000, Pids: 7}
	for _, c := range []struct {
		old, next model.Limits
		want      string
		err       error
	}{
		{next: some, want: "50000 100000,9000,0,7,"},
		{old: some, want: "max 100000,max,max,max,"},
		{next: model.Limits{MemoryBytes: 5000}, want: ",max,max,,", err: errMemoryInUse},
	} {
		dir := t.TempDir()
		files := []string{"cpu.max", "memory.max", "memory.swap.max", "pids.max"}
		err := os.WriteFile(filepath.Join(dir, "memory.stat"), []byte("anon 3000\nfile 99999\nshmem 3000\n"), 0o600)
		for _, name := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		err = Group{{Path: dir}}.Change(c.old, c.next)
		got := ""
		for _, name := range files {
			got += read(dir, name) + ","
		}
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
