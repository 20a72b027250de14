package cgroup

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const mountPoint = "/sys/fs/cgroup"

// ForRuntime returns the path by which runc knows a group. It is empty unless the daemon owns a cgroup of version 2.
func (g Group) ForRuntime() string {
	if len(g) != 1 || !g[0].V2 || !owned() {
		return ""
	}
	if path, ok := strings.CutPrefix(g[0].Path, mountPoint+"/"); ok && exists(mountPoint, "cgroup.controllers") {
		return "/" + path
	}
	return ""
}

// Vacate prepares a task's group for runc, which enables all controllers in the groups above it.
func (g Group) Vacate() error {
	parents.Lock()
	defer parents.Unlock()
	for _, d := range g.child("../..") {
		if !isRoot(d.Path) {
			return vacate(d.Path)
		}
	}
	return nil
}

// Containers returns the path, in each hierarchy, below which runc makes the groups of a daemon's containers if
// ForRuntime has none.
func Containers(dataDir string) string {
	return Group{{Path: "/"}}.Daemon(dataDir)[0].Path + ".containers"
}

// Everywhere returns the group with a path in each hierarchy that has it.
func Everywhere(path string) (g Group) {
	hierarchies := []string{mountPoint}
	if !exists(mountPoint, "cgroup.controllers") {
		hierarchies = children(mountPoint)
	}
	for _, h := range hierarchies {
		if exists(h, path) {
			g = append(g, Dir{Path: filepath.Join(h, path)})
		}
	}
	return g
}

// CountsSwap reports whether the kernel can limit the swap of a group.
func CountsSwap() bool { return countsSwap(mountPoint) }

func countsSwap(root string) bool {
	has := func(dir string) bool { return exists(dir, "memory.swap.max") }
	// The true root of version 2 has no such file. Its children have it, as soon as any group uses the controller.
	return exists(root, "memory/memory.memsw.limit_in_bytes") || has(root) || slices.ContainsFunc(children(root), has)
}

// RemoveEmpty removes the group unless it has processes or other groups.
func (g Group) RemoveEmpty() {
	for _, d := range g {
		_ = unix.Rmdir(d.Path)
	}
}

// Usage is the consumption of a task. A field is 0 if no cgroup counts it.
type Usage struct {
	CPU    time.Duration
	Memory uint64 // without cached files that the kernel would drop first
	Pids   uint64 // processes and threads
}

// UsageOf returns the consumption of a process's task.
func UsageOf(pid int, task string) Usage {
	g := OfTask(pid, task) // of the two versions' files, one exists
	memory := g.Number("memory.usage_in_bytes", "") + g.Number("memory.current", "")
	return Usage{
		CPU:    time.Duration(cmp.Or(g.Number("cpuacct.usage", ""), 1000*g.Number("cpu.stat", "usage_usec "))),
		Memory: memory - min(memory, g.Number("memory.stat", "inactive_file ")),
		Pids:   g.Number("pids.current", ""),
	}
}

// OfTask returns the groups that are named after a task and contain a process. A container with its own runtime moves
// its processes into groups further down.
func OfTask(pid int, task string) (g Group) {
	for line := range strings.Lines(read(fmt.Sprint("/proc/", pid), "cgroup")) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if parent, _, ok := strings.Cut(f[len(f)-1]+"/", "/"+task+"/"); ok && len(f) == 3 {
			g = append(g, Dir{Path: filepath.Join(mountPoint, f[1], parent, task)})
		}
	}
	return g
}

// Number returns the whole number behind the beginning of a line of a file, or 0.
func (g Group) Number(file, key string) (n uint64) {
	for _, d := range g {
		_, rest, _ := strings.Cut("\n"+read(d.Path, file), "\n"+key)
		if _, err := fmt.Sscanf(rest, "%d", &n); err == nil {
			break
		}
	}
	return n
}

// WakeWatchers sends an inotify event to the watchers of a group of version 2.
func (g Group) WakeWatchers() {
	onlyModified := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Nsec: unix.UTIME_NOW}} // both would be IN_ATTRIB
	for _, d := range g {
		_ = unix.UtimesNano(filepath.Join(d.Path, "cgroup.events"), onlyModified) // version 1 has no such file
	}
}
