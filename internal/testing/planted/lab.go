package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// lab tests bugs. It does not change the source tree, because the compiler gets an overlay with the changed files.
type lab struct {
	root string // root of the module
	tmp  string

	mu    sync.Mutex
	sound map[Test]func() verdict           // results of the tests without a bug
	built map[string]func() (string, error) // results of building those tests, by package
}

type verdict struct {
	word   string
	caught bool
	output string
}

// notCaught is the word for a test that has passed.
const notCaught = "NOT CAUGHT"

func newLab(ctx context.Context) (*lab, error) {
	mod, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(mod)))
	tmp, err := os.MkdirTemp("", "planted-")
	if err != nil {
		return nil, err
	}
	return &lab{
		root: root, tmp: tmp, sound: map[Test]func() verdict{}, built: map[string]func() (string, error){},
	}, nil
}

func (l *lab) close() { os.RemoveAll(l.tmp) }

const (
	runs        = 5 // at most, because some bugs are races that do not show each time
	testTimeout = 6 * time.Minute
	allTimeout  = 10 * time.Minute // of a build or a test
)

// try plants a bug and runs its test.
func (l *lab) try(ctx context.Context, b Bug) verdict {
	overlay, err := l.overlay(b)
	if err != nil {
		return verdict{word: "STALE", output: err.Error()}
	}
	if v := l.check(ctx, b.Test); !v.caught {
		return v
	}
	program := filepath.Join(l.tmp, b.Name, "planted.test")
	defer os.Remove(program)
	out, err := l.build(ctx, b.Test.Pkg, program, "-overlay="+overlay)
	if err != nil {
		return verdict{"BROKEN", false, "it does not compile:\n" + out}
	}
	if b.Test == newSeeds {
		return l.trySeeds(ctx, program)
	}
	for run := 0; run < runs && err == nil; run++ {
		out, err = l.test(ctx, b.Test, program)
	}
	v := judge(out, err)
	if v.caught && strings.Contains(out, testwait.InVain) {
		return l.confirm(ctx, b.Test, program)
	}
	return v
}

// judge takes the result of a test with a planted bug. Only a failed check counts. A timeout or a signal may be the
// fault of a busy machine.
func judge(out string, err error) verdict {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return verdict{notCaught, false, out}
	case strings.Contains(out, "[setup failed]"):
		return verdict{"BROKEN", false, out}
	case strings.Contains(out, "panic: test timed out"):
		return verdict{"TIMED OUT", false, out}
	case errors.As(err, &exit) && !exit.Exited():
		return verdict{"KILLED", false, out}
	}
	return verdict{"caught", true, out}
}

// confirm is for a test that has given up waiting for a condition. It runs the test with and without the bug side by
// side, so under the same load. The bug is caught only if the test without it passes.
func (l *lab) confirm(ctx context.Context, t Test, planted string) verdict {
	for range runs {
		var control sync.WaitGroup
		var controlErr error
		control.Go(func() { _, controlErr = l.test(ctx, t, l.soundProgram(t)) })
		v := judge(l.test(ctx, t, planted))
		control.Wait()
		if v.caught && controlErr == nil {
			return v
		}
	}
	return verdict{"TIMED OUT", false, "a wait has ended in vain, but side by side the bug makes no difference"}
}

// soundProgram returns the path of a test's program without any bug. check builds it.
func (l *lab) soundProgram(t Test) string { return filepath.Join(l.tmp, t.Pkg+".test") }

// check runs a test without any bug, once. If it fails, it proves nothing about bugs.
func (l *lab) check(ctx context.Context, t Test) verdict {
	l.mu.Lock()
	program := l.soundProgram(t)
	if l.built[t.Pkg] == nil {
		l.built[t.Pkg] = sync.OnceValues(func() (string, error) { return l.build(ctx, t.Pkg, program) })
	}
	f, build := l.sound[t], l.built[t.Pkg]
	if f == nil {
		f = sync.OnceValue(func() verdict {
			out, err := build()
			if err == nil && t != newSeeds { // trySeeds checks only the seeds that fail with a bug
				out, err = l.test(ctx, t, program)
			}
			if err != nil {
				return verdict{"UNSOUND", false, "the test fails without the bug:\n" + out}
			}
			if strings.Contains(out, "no tests to run") {
				return verdict{"UNSOUND", false, "there is no such test"}
			}
			return verdict{caught: true}
		})
		l.sound[t] = f
	}
	l.mu.Unlock()
	return f()
}

// build writes the test program of a package.
func (l *lab) build(ctx context.Context, pkg, program string, flags ...string) (string, error) {
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s", "-toolexec", l.root + "/.ci/gotool", "-o", program}
	out, _, err := l.run(ctx, pkg, "go", append(args, flags...)...)
	return out, err
}

func (l *lab) test(ctx context.Context, t Test, program string) (string, error) {
	out, _, err := l.run(ctx, t.Pkg, program, t.flags()...)
	return out, err
}

func (t Test) flags() []string {
	return []string{"-test.failfast", "-test.timeout=" + testTimeout.String(), "-test.run=" + t.Run}
}

// run runs a program in the directory of a package, and returns its output and its CPU time.
func (l *lab) run(ctx context.Context, pkg, program string, args ...string) (string, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, allTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = filepath.Join(l.root, pkg)
	cmd.WaitDelay = time.Second // a failed test may leave children that hold its output
	// Random tests must not save failures that a bug has caused, and must find the same ones each time. The wait is
	// short, because many tests wait in vain.
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=true", "RAPID_SEED=1", "RAPID_SHRINKTIME=1s", "SWARMNET_TEST_WAIT=15s")
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	cannotRun := err != nil && !errors.As(err, &exit)
	if cannotRun || ctx.Err() != nil {
		err = errors.Join(err, ctx.Err())
		return fmt.Sprintf("[setup failed] %v\n%s", err, out), 0, err
	}
	return string(out), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// overlay writes the file with the bug, and the compiler's overlay file for it.
func (l *lab) overlay(b Bug) (string, error) {
	file := filepath.Join(l.root, b.File)
	source, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	planted, err := b.plant(string(source))
	if err != nil {
		return "", err
	}
	dir := filepath.Join(l.tmp, b.Name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	other := filepath.Join(dir, filepath.Base(b.File))
	if err := os.WriteFile(other, []byte(planted), 0o600); err != nil {
		return "", err
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": {file: other}})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, list, 0o600)
}
