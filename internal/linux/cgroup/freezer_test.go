package cgroup

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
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

// execsEnv makes the test below execute its own program again and again, for as long as its parent has this process id.
const execsEnv = "SWARMNET_TEST_EXECS"

// A process with threads waits in execve until the other threads have exited, which frozen threads never do. runc does
// this for each health check.
func TestFreezeDuringExecve(t *testing.T) {
	argv := []string{os.Args[0], "-test.run=^" + t.Name() + "$"}
	if parent := os.Getenv(execsEnv); parent == strconv.Itoa(os.Getppid()) {
		t.Fatal(syscall.Exec("/proc/self/exe", argv, os.Environ()))
	} else if parent != "" {
		return
	}
	path, err := os.MkdirTemp(filepath.Join(mountPoint, "freezer"), "swarmnet-test")
	if err != nil {
		t.Skipf("needs the freezer of cgroup version 1: %v", err)
	}
	defer os.Remove(path)
	f := Freezer{Path: path}
	for range 4 {
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Env = append(os.Environ(), execsEnv+"="+strconv.Itoa(os.Getpid()))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := errors.Join(f.Thaw(), cmd.Process.Kill()); err != nil {
				t.Error(err)
			}
			_ = cmd.Wait() // it was killed
		}()
		if err := write(path, "cgroup.procs", cmd.Process.Pid); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 40 {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		err := f.Freeze(ctx)
		cancel()
		if err != nil {
			t.Fatalf("freeze %d: %v", i, err)
		}
		if state := read(path, "freezer.state"); state != "FROZEN\n" {
			t.Fatalf("after freeze %d, the state is %q", i, state)
		}
		if err := f.Thaw(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // lets the next freeze meet the processes at another point
	}
}
