package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestFreezeWaitsUntilItIsNoLongerPostponed(t *testing.T) {
	for name, ends := range map[string]bool{"the holder ends": true, "the holder is stuck": false} {
		f := Freezer{Path: t.TempDir(), V2: true}
		err := errors.Join(os.WriteFile(filepath.Join(f.Path, "cgroup.freeze"), []byte("0\n"), 0o644),
			os.WriteFile(filepath.Join(f.Path, "cgroup.events"), []byte("frozen 1\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
		requested := func() bool { return read(f.Path, "cgroup.freeze")[0] == '1' }
		synctest.Test(t, func(t *testing.T) {
			done := f.Postpone(t.Context())
			result := make(chan error, 1)
			go func() { result <- f.Freeze(t.Context()) }()
			synctest.Wait()
			if requested() {
				t.Errorf("%s: frozen at once", name)
			}
			if ends {
				done()
			} else {
				defer done()
			}
			if err := <-result; err != nil || !requested() {
				t.Errorf("%s: not frozen: %v", name, err)
			}
		})
	}
}
