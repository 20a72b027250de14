package process

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// The secrets and configs of a workload are files in a tmpfs of its own. The daemon mounts it in the task's directory
// only until the workload has its bind mounts of the files. These keep it alive, so the memory is freed at their end.
//
// Variables are in one more of the files, because spec.json and containerd's records may be on a disk. The shim of a
// program of the host reads it. In a container, each command begins as `swarmnet shim variables`, which reads it.
const (
	secretsDir    = "secrets"
	variablesFile = "variables" // KEY=VALUE, each followed by a zero byte
	variablesPath = "/dev/variables"
	variablesArg  = "variables"
)

// withSecrets writes the contents of a workload's secrets, and returns the spec with their mounts.
func withSecrets(dir string, spec executor.Spec) (executor.Spec, error) {
	refs := spec.Settings.Secrets
	if len(refs) != len(spec.Contents) {
		return spec, errors.New("the contents of its secrets are missing")
	}
	if len(refs) == 0 {
		return spec, nil
	}
	dir, err := filepath.Abs(filepath.Join(dir, secretsDir))
	if err == nil {
		err = mountMemory(dir)
	}
	if err != nil {
		return spec, fmt.Errorf("cannot mount a tmpfs for its secrets: %w", err)
	}
	spec.Mounts = slices.Clip(spec.Mounts)
	bindFile := func(name, target string) {
		m := model.Mount{Type: model.MountBind, Source: filepath.Join(dir, name), Target: target, ReadOnly: true}
		spec.Mounts = append(spec.Mounts, m)
	}
	var variables []byte
	for i, ref := range refs {
		if ref.Env != "" {
			variables, err = appendVariable(variables, ref.Env, spec.Contents[i])
		} else if err = writeOwned(filepath.Join(dir, strconv.Itoa(i)), spec.Contents[i], ref); err == nil {
			bindFile(strconv.Itoa(i), ref.Target)
		}
		if err != nil {
			return spec, fmt.Errorf("%s %s: %w", ref.Kind, ref.Name, err)
		}
	}
	if len(variables) > 0 {
		// The user of a container is not known before its image is read.
		err = writeOwned(filepath.Join(dir, variablesFile), variables, model.SecretRef{Mode: 0o444})
		if spec.Container != nil {
			bindFile(variablesFile, variablesPath)
		}
	}
	if err == nil && spec.Container == nil {
		spec.Mounts, err = withOwnDirs(spec.Mounts, refs)
	}
	return spec, err
}

func mountMemory(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV // a config may be a script
	if unix.Mount("tmpfs", dir, "tmpfs", flags, "mode=700,noswap") == nil {
		return nil
	}
	return unix.Mount("tmpfs", dir, "tmpfs", flags, "mode=700") // before Linux 6.4, or in a user namespace
}

// appendVariable leaves out the line end that editors and echo add to a value.
func appendVariable(variables []byte, name string, value []byte) ([]byte, error) {
	if slices.Contains(value, 0) {
		return nil, errors.New("a variable cannot hold its zero byte")
	}
	if line, ok := bytes.CutSuffix(value, []byte("\n")); ok {
		value = bytes.TrimSuffix(line, []byte("\r"))
	}
	return fmt.Appendf(variables, "%s=%s\x00", name, value), nil
}

func writeOwned(path string, data []byte, ref model.SecretRef) error {
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return err
	}
	if err := unix.Chown(path, int(ref.UID), int(ref.GID)); err != nil && ref.UID|ref.GID != 0 {
		return fmt.Errorf("cannot give its file to %d:%d: %w", ref.UID, ref.GID, err)
	}
	return unix.Chmod(path, ref.Mode)
}

// withOwnDirs adds a tmpfs on each usual directory that has a target, for a program of the host. It creates their empty
// mount points on the host.
func withOwnDirs(mounts []model.Mount, refs []model.SecretRef) ([]model.Mount, error) {
	for _, dir := range []string{model.SecretsDir, model.ConfigsDir} {
		below := func(r model.SecretRef) bool { return strings.HasPrefix(r.Target, dir+"/") }
		at := func(m model.Mount) bool { return m.Target == dir }
		if !slices.ContainsFunc(refs, below) || slices.ContainsFunc(mounts, at) {
			continue
		}
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
		mounts = append(mounts, model.Mount{Target: dir, ReadOnly: true, Tmpfs: model.TmpfsOptions{Mode: 0o755}})
	}
	return mounts, nil
}

func hasVariables(t model.TaskSpec) bool {
	return slices.ContainsFunc(t.Secrets, func(r model.SecretRef) bool { return r.Env != "" })
}

// withVariables returns an environment with the variables in a file.
func withVariables(env []string, file string) ([]string, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("cannot read the variables of its secrets: %w", err)
	}
	return overlayEnv(env, strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")), nil
}

// readVariables adds the variables of secrets to the environment of a program of the host, in the shim's memory.
func (s *shimSpec) readVariables() (err error) {
	if s.Container == nil && hasVariables(s.Confinement.Settings) {
		s.Env, err = withVariables(s.Env, filepath.Join(secretsDir, variablesFile))
	}
	return err
}

// firstArgs returns the arguments with which this program starts a container's command, or nil if it does not. init
// makes it stay as process 1.
func firstArgs(t model.TaskSpec, init bool) []string {
	switch {
	case hasVariables(t) && init:
		return []string{ShimArg, variablesArg, initArg}
	case hasVariables(t):
		return []string{ShimArg, variablesArg, "exec"}
	case init:
		return []string{ShimArg, initArg}
	}
	return nil
}

// variablesMain runs `swarmnet shim variables init|exec COMMAND…` in a container.
func variablesMain(how string, command []string) int {
	env, err := withVariables(os.Environ(), variablesPath)
	if err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet:", err)
		return 125
	}
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		os.Setenv(name, value)
	}
	if how == initArg {
		return initMain(command)
	}
	path, err := exec.LookPath(command[0])
	if err == nil || errors.Is(err, exec.ErrDot) {
		err = fmt.Errorf("%s: %w", path, syscall.Exec(path, command, env))
	}
	fmt.Fprintln(os.Stderr, "swarmnet:", err)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 127
	}
	return 126
}
