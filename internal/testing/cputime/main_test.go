package main

import (
	"os/exec"
	"testing"
	"time"
)

func TestOrphansCount(t *testing.T) {
	counter, err := openCounter()
	if err != nil {
		t.Skip(err)
	}
	counter.Close()
	// Nobody waits for the inner shell, and its limit ends it after a second of CPU time. Until then, it holds the pipe.
	cmd := exec.Command("sh", "-c", `( (ulimit -t 1; while :; do :; done) & ) | cat; exit 3`)
	used, err := measure(cmd)
	if used < time.Second/2 || cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("got %v and %v, want about a second and exit status 3", used, err)
	}
}
