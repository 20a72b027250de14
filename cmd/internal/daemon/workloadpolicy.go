package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// taskLogsName is the entry of the data directory with the output of workloads.
const taskLogsName = "task-logs"

// workloadPolicy returns the settings for all workloads of this node.
func (c Config) workloadPolicy(containers *containerd.Engine) process.Policy {
	socket := absPath(c.SocketPath)
	var docker *process.DockerSockets
	if paths := c.keeperConfig().Paths; c.DockerAPI != dockerOff {
		docker = &process.DockerSockets{
			Full: paths[dockerSocketName], ReadOnly: paths[dockerROSocketName], Observer: paths[dockerObserverSocketName],
		}
	}
	return process.Policy{
		Cgroup: cgroup.Own().Daemon(c.DataDir), Privileges: c.Privileges, Ulimits: c.Ulimits,
		Containers: containers, DockerSockets: docker,
		Logs: process.LogStore{
			Dir: filepath.Join(absPath(c.DataDir), taskLogsName), Budget: c.TaskLogBudget,
			Journal: c.TaskLogJournald == "on",
		},
		// Workloads must not see the daemon's files and sockets.
		Hidden: slices.Concat(
			privatePaths(absPath(c.DataDir), append([]string{volumesName}, dataDirEntries...)...),
			privatePaths(absPath(c.RunDir), "tasks", "ended", "ended-tasks", "netns", dataDirLink, filepath.Base(socket),
				keeperName, dockerSocketName, dockerROSocketName, dockerObserverSocketName),
			[]string{socket},
		),
	}
}

// privatePaths returns dir if it is the daemon's alone, which a directory called swarmnet always is. If other programs
// have files in it, as in /srv or /run, it returns only the daemon's entries, because workloads may need the others.
func privatePaths(dir string, names ...string) []string {
	entries, _ := os.ReadDir(dir)
	isForeign := func(e os.DirEntry) bool {
		ours := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(e.Name(), name) })
		return !ours && e.Name() != "lost+found"
	}
	if filepath.Base(dir) == "swarmnet" || !slices.ContainsFunc(entries, isForeign) {
		return []string{dir}
	}
	var out []string
	for _, name := range names {
		// Skip symbolic links, because one may lead to a shared directory.
		if _, err := os.Readlink(filepath.Join(dir, name)); err != nil {
			out = append(out, filepath.Join(dir, name))
		}
	}
	return out
}

func absPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
