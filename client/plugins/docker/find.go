package docker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pidFile is beside the usual socket while an engine with the usual settings runs.
const pidFile = "docker.pid"

func exists(path string) bool { _, err := os.Stat(path); return err == nil }

// asleep reports whether a connection to the socket would start an engine. systemd keeps the usual socket while the
// engine is stopped.
func asleep(socket string) bool {
	if socket != Socket || !exists("/run/systemd/system") || exists(filepath.Join(filepath.Dir(socket), pidFile)) {
		return false
	}
	return procfs("/proc").onlyInitListens(socket)
}

// procfs is the mount point of proc(5).
type procfs string

func (p procfs) path(names ...string) string {
	return filepath.Join(string(p), filepath.Join(names...))
}

// onlyInitListens reports whether process 1 has the listening socket at a path, and no engine has it.
func (p procfs) onlyInitListens(socket string) bool {
	listeners := p.listeners(socket)
	holds := func(pid string) bool {
		files, err := os.ReadDir(p.path(pid, "fd"))
		if err != nil {
			return pid == "1" // if that is unknown, do not risk a start
		}
		return slices.ContainsFunc(files, func(f os.DirEntry) bool {
			target, _ := os.Readlink(p.path(pid, "fd", f.Name()))
			return slices.Contains(listeners, target)
		})
	}
	return holds("1") && !slices.ContainsFunc(p.engines(), holds)
}

// listeners returns the sockets that listen at a path, as the links in /proc/PID/fd name them.
func (p procfs) listeners(socket string) (out []string) {
	const flags, inode, path, listening = 3, 6, 7, "00010000" // see proc_pid_net(5)
	table, _ := os.ReadFile(p.path("self/net/unix"))
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > path && f[flags] == listening && sameFile(f[path], socket) {
			out = append(out, "socket:["+f[inode]+"]")
		}
	}
	return out
}

// engines returns the process ids of the engines in our network namespace. Rootless and nested ones have their own.
func (p procfs) engines() (pids []string) {
	all, _ := os.ReadDir(string(p))
	for _, e := range all {
		if name, _ := os.ReadFile(p.path(e.Name(), "comm")); string(name) == "dockerd\n" && p.shares(e.Name(), "net") {
			pids = append(pids, e.Name())
		}
	}
	return pids
}

// shares reports whether a process is in our namespace of a kind.
func (p procfs) shares(pid, kind string) bool {
	return sameFile(p.path(pid, "ns", kind), p.path("self/ns", kind))
}

func sameFile(a, b string) bool {
	one, _ := os.Stat(a)
	other, _ := os.Stat(b)
	return os.SameFile(one, other)
}
