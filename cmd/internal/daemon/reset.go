package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/client/plugins/docker"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// ResetOptions are the choices of Reset.
type ResetOptions struct {
	Force    bool // reset even a manager that its cluster needs
	KeepData bool // keep the data directory, so that the node comes back with the next daemon
	Check    bool // change nothing; the daemon may be running
}

// ResetResult describes the changes of Reset.
type ResetResult struct {
	agent.Undone
	Node    string // the node's id in the cluster that still lists it; empty if there is none
	Manager bool   // that cluster counts it as a manager
}

// dataDirLink is a symbolic link in the run directory to the data directory of the same daemon.
const dataDirLink = "data-dir"

// dataDirEntries are the entries of a data directory, in the order of their deletion. The membership goes first and the
// lock last, so that a daemon can start after an interrupted reset, and another reset can finish it.
var dataDirEntries = []string{
	"node.json", "removed.json", "identity", "agent", "manager", "local", auditPositionFile, taskLogsName,
	volumesName + inventory.SpareSuffix, "lock",
}

// linkDataDir notes the data directory in the run directory, for Reset.
func linkDataDir(cfg Config) error {
	target, err := filepath.Abs(cfg.DataDir)
	if err != nil {
		return err
	}
	link := filepath.Join(cfg.RunDir, dataDirLink)
	_ = os.Remove(link) // if it stays, Symlink fails
	return os.Symlink(target, link)
}

// Reset removes everything of a stopped daemon from the host. If cfg has no DataDir, it uses that of the last daemon
// in cfg.RunDir. It deletes only files with names that a daemon uses. After an error, it may be called again.
func Reset(ctx context.Context, cfg Config, o ResetOptions) (ResetResult, error) {
	var r ResetResult
	cfg, err := resetConfig(cfg, o.Force)
	if err != nil {
		return r, err
	}
	hasData, err := isDataDir(cfg.DataDir)
	if err != nil {
		return r, err
	}
	if hasData {
		if r, err = checkMembership(ctx, cfg.DataDir, o); err != nil && !o.Force {
			return r, err
		}
	}
	if o.Check {
		return r, nil
	}
	errRunning := errors.New("the daemon is running: stop it first, as with `systemctl stop swarmnet`")
	if c, err := net.DialTimeout("unix", cfg.SocketPath, time.Second); err == nil {
		c.Close()
		return r, errRunning
	}
	if hasData {
		unlock, err := lockDir(cfg.DataDir)
		if errors.Is(err, errDataDirInUse) {
			return r, errRunning
		} else if err != nil {
			return r, err
		}
		defer unlock()
	}
	// The keeper is the process that holds the daemon's sockets open between two daemons: see socket.go.
	if err := cfg.removeKeeper(); err != nil {
		return r, err
	}
	cfg.unlinkDockerSocket()
	dockerErr := resetDocker(ctx, cfg)
	containers := cfg.newContainerd()
	defer containers.Close()
	containerdErr := checkContainerd(ctx, containers)
	r.Undone, err = agent.Reset(ctx, agent.Config{
		RunDir: cfg.RunDir, CNIDir: cfg.cniDir(), Logger: cfg.Logger, Workloads: process.Policy{Containers: containers},
	})
	if dockerErr != nil {
		r.Kept = append(r.Kept, "any networks of the driver swarmnet in Docker: "+dockerErr.Error())
	}
	if containerdErr != nil && containers.WasUsed() {
		r.Kept = append(r.Kept, "any images and stopped containers: "+containerdErr.Error())
	}
	if err == nil && hasData && !o.KeepData {
		err = removeImages(ctx, containers)
	}
	if err != nil {
		return r, fmt.Errorf("cannot take everything off this host: %w", err)
	}
	if err := removeRunFiles(cfg); err != nil {
		return r, err
	}
	if hasData && o.KeepData {
		r.Kept = append(r.Kept, cfg.DataDir+": the node's data")
	} else if hasData {
		if err := r.clearDir(cfg.DataDir, dataDirEntries); err != nil {
			return r, err
		}
	}
	err = r.clearDir(cfg.RunDir, []string{dataDirLink})
	return r, err
}

// resetDocker removes the daemon's networks from Docker's engine.
func resetDocker(ctx context.Context, cfg Config) error {
	if cfg.DockerSocket == dockerOff {
		return nil
	}
	return docker.Reset(ctx, docker.Config{Socket: cfg.DockerSocket, PluginDir: docker.PluginDir})
}

// removeRunFiles removes the daemon's sockets, and the empty directories on which tasks mount secrets and configs.
func removeRunFiles(cfg Config) error {
	for _, path := range cfg.keeperConfig().Paths {
		if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	// All daemons of a host share those directories. Only the one with the default run directory removes them.
	if cfg.RunDir == "/run/swarmnet" {
		_, _ = syscall.Rmdir(model.SecretsDir), syscall.Rmdir(model.ConfigsDir) // others may have files there
	}
	return nil
}

// resetConfig completes cfg. It returns an error if the directories are not those of this host's daemon.
func resetConfig(given Config, force bool) (Config, error) {
	cfg, err := given.withDefaults()
	if err != nil {
		return cfg, err
	}
	linked, err := os.Readlink(filepath.Join(cfg.RunDir, dataDirLink))
	if errors.Is(err, fs.ErrPermission) {
		return cfg, err
	}
	if linked != "" {
		if given.DataDir == "" {
			cfg.DataDir = linked
		}
		linkedDir, err := os.Stat(linked)
		linkedDirExists := err == nil
		givenDir, _ := os.Stat(cfg.DataDir)
		if linkedDirExists && !os.SameFile(linkedDir, givenDir) {
			return cfg, fmt.Errorf("the daemon of %s has its data in %s, not in %s: give that as --data-dir",
				cfg.RunDir, linked, cfg.DataDir)
		}
		return cfg, nil
	}
	// No link names the data directory. Accept the run directory if it has the fabric's namespace.
	hostIsSetUp, hasFabric, err := agent.OnHost(cfg.RunDir)
	if err != nil || hasFabric || force {
		return cfg, err
	}
	// Nothing shows that the directory is a daemon's, so accept it only if the reset has nothing to remove. An agent
	// that has set up the host must use another directory, and files under "tasks" may be another program's.
	filesToDelete, _ := os.ReadDir(filepath.Join(cfg.RunDir, "tasks"))
	if hostIsSetUp || len(filesToDelete) > 0 {
		return cfg, fmt.Errorf("%s is not the run directory of this host's daemon: "+
			"give the daemon's --config or --run-dir, or --force if its directory is lost", cfg.RunDir)
	}
	return cfg, nil
}

// isDataDir reports whether a daemon has used dir for its data.
func isDataDir(dir string) (bool, error) {
	info, err := os.Lstat(filepath.Join(dir, "lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && info.Mode().IsRegular(), err
}

// clearDir deletes the named entries of dir, in that order, and then dir if it is empty. It lists all other entries in
// r.Kept.
func (r *ResetResult) clearDir(dir string, names []string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var toDelete []string
	for _, name := range names {
		isNamed := func(e fs.DirEntry) bool { return isFileOrItsCopy(e.Name(), name) }
		for _, e := range entries {
			if isNamed(e) {
				toDelete = append(toDelete, e.Name())
			}
		}
		entries = slices.DeleteFunc(entries, isNamed)
	}
	for _, e := range entries {
		why := ": not a file of the daemon"
		if e.Name() == volumesName {
			why = ": the data of containers"
		}
		r.Kept = append(r.Kept, filepath.Join(dir, e.Name())+why)
	}
	if err != nil { // the list of entries is incomplete
		return err
	}
	for _, name := range toDelete {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if len(entries) == 0 {
		_ = os.Remove(dir) // it may be a mount point
	}
	return nil
}

// isFileOrItsCopy reports whether entry is name itself, or a temporary or old copy of it.
func isFileOrItsCopy(entry, name string) bool {
	suffix, hasName := strings.CutPrefix(entry, name)
	return hasName && (suffix == "" || suffix == atomicfile.Suffix || strings.HasPrefix(suffix, ".old-"))
}
