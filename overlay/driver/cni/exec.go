package cni

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	osexec "os/exec"
	"syscall"
	"time"

	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"
)

const (
	// outputWait bounds the wait for the output of a plugin that has ended. Its children may keep the pipes open.
	outputWait = 2 * time.Second
	// mostOutput is the number of octets that an error quotes from the end of a plugin's output.
	mostOutput = 500
	// busyPause is the time between two attempts to run a plugin whose file is being written.
	busyPause = 100 * time.Millisecond
)

// exec returns the way to run plugins. libcni's own kills only the plugin at a timeout, and waits for its children.
func exec() invoke.Exec { return &groupExec{} }

// groupExec runs each plugin in a process group of its own, and kills the group when the context ends.
type groupExec struct{ version.PluginDecoder }

func (*groupExec) FindInPath(plugin string, dirs []string) (string, error) {
	return invoke.FindInPath(plugin, dirs)
}

func (*groupExec) ExecPlugin(ctx context.Context, path string, stdin []byte, env []string) ([]byte, error) {
	for {
		var stdout, stderr bytes.Buffer
		cmd := osexec.CommandContext(ctx, path)
		cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = env, bytes.NewReader(stdin), &stdout, &stderr
		cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, outputWait
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		switch err := cmd.Run(); {
		case err == nil, errors.Is(err, osexec.ErrWaitDelay): // a plugin may leave a helper behind
			return stdout.Bytes(), nil
		case !errors.Is(err, syscall.ETXTBSY):
			return nil, pluginError(err, stdout.Bytes(), stderr.Bytes())
		}
		time.Sleep(busyPause)
	}
}

// pluginError returns the error that a failed plugin has printed (SPEC.md, "Error"), or else err with its output.
func pluginError(err error, stdout, stderr []byte) error {
	var printed types.Error
	if json.Unmarshal(stdout, &printed) == nil && printed.Msg != "" {
		return &printed
	}
	if output := bytes.TrimSpace(append(stdout, stderr...)); len(output) > 0 {
		return fmt.Errorf("%w: %q", err, output[max(0, len(output)-mostOutput):])
	}
	return err
}
