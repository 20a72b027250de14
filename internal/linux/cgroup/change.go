package cgroup

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

var errMemoryInUse = errors.New("it uses more memory than the new limit: choose a higher one, or stop it first")

// Change replaces the limits of a group with processes. After an error, the group has the old ones.
func (g Group) Change(old, next model.Limits) error {
	if err := g.enableFor(next); err != nil {
		return err
	}
	err := g.change(old, next)
	if err != nil {
		_ = g.change(next, old) // it may fail at the same limit, which has not changed then
	}
	return err
}

// enableFor enables the missing controllers for a group of version 2 that Task has returned.
func (g Group) enableFor(l model.Limits) error {
	if len(g) != 1 || !g[0].V2 || l == (model.Limits{}) {
		return nil
	}
	parents.Lock()
	defer parents.Unlock()
	return enable(g.child("..")[0].Path, l.Controllers())
}

func (g Group) change(old, next model.Limits) (err error) {
	if next.NanoCPUs != old.NanoCPUs {
		err = g.setCPU(next.NanoCPUs / (1e9 / period))
	}
	if err == nil && next.MemoryBytes != old.MemoryBytes {
		err = g.setMemory(next.MemoryBytes)
	}
	if err == nil && next.Pids != old.Pids {
		err = g.set("pids.max", limitText(next.Pids, "max"))
	}
	return err
}

func (g Group) setCPU(quota uint64) error {
	if g.dirWith("cpu.max") != "" {
		return g.set("cpu.max", fmt.Sprint(limitText(quota, "max"), " ", period))
	}
	return g.set("cpu.cfs_quota_us", limitText(quota, "-1"))
}

func (g Group) setMemory(bytes uint64) error {
	if g.dirWith("memory.max") == "" {
		return g.setMemoryV1(bytes)
	}
	swap := "max"
	if bytes != 0 {
		swap = "0"
		if g.Number("memory.stat", "anon ")+g.Number("memory.stat", "shmem ") > bytes {
			return errMemoryInUse // version 2 would kill a process
		}
	}
	err := g.set("memory.max", limitText(bytes, "max"))
	if err != nil || g.dirWith("memory.swap.max") == "" {
		return err
	}
	return g.set("memory.swap.max", swap)
}

// setMemoryV1 orders its writes, because the limit with swap may never be below the other one.
func (g Group) setMemoryV1(bytes uint64) error {
	const memory, withSwap = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes"
	files := []string{memory, withSwap}
	raises := bytes == 0 || bytes > g.Number(memory, "")
	switch {
	case g.dirWith(withSwap) == "":
		files = []string{memory}
	case raises:
		files = []string{withSwap, memory}
	}
	for _, file := range files {
		err := g.set(file, limitText(bytes, "-1"))
		if errors.Is(err, unix.EBUSY) {
			return errMemoryInUse
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (g Group) set(file, value string) error {
	dir := g.dirWith(file)
	if dir == "" {
		return errors.New("it was started without a cgroup for that limit: stop it first")
	}
	return write(dir, file, value)
}

// dirWith returns the directory that has a file, or "".
func (g Group) dirWith(file string) string {
	for _, d := range g {
		if exists(d.Path, file) {
			return d.Path
		}
	}
	return ""
}

func limitText(limit uint64, unlimited string) string {
	if limit == 0 {
		return unlimited
	}
	return fmt.Sprint(limit)
}
