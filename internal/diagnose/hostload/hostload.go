// Package hostload reads the processor and memory usage of the host. proc(5) describes the files.
package hostload

import (
	"cmp"
	"os"
	"strconv"
	"strings"
)

// Reading is the state of the host at one moment.
type Reading struct {
	CPUs                uint32
	Memory, MemoryTotal uint64 // bytes
	busy, idle          uint64 // ticks since the boot
	ioWait              uint64 // the part of idle in which a process waited for a disk
}

// Read takes a reading.
func Read() (Reading, error) {
	stat, statErr := os.ReadFile("/proc/stat")
	memory, memoryErr := os.ReadFile("/proc/meminfo")
	return parse(string(stat) + string(memory)), cmp.Or(statErr, memoryErr)
}

func parse(text string) (r Reading) {
	var available uint64
	for line := range strings.Lines(text) {
		switch key, rest, _ := strings.Cut(line, " "); {
		case key == "cpu":
			r.busy = sum(rest, 0, 1, 2, 5, 6, 7) // the times of guests are part of the first two
			r.idle = sum(rest, 3, 4)
			r.ioWait = sum(rest, 4)
		case strings.HasPrefix(key, "cpu"):
			r.CPUs++
		case key == "MemTotal:":
			r.MemoryTotal = sum(rest, 0) << 10
		case key == "MemAvailable:":
			available = sum(rest, 0) << 10
		}
	}
	r.Memory = excess(r.MemoryTotal, available)
	return r
}

// sum adds some columns of a line. One that is missing or no number counts as 0.
func sum(line string, columns ...int) (total uint64) {
	fields := strings.Fields(line)
	for _, i := range columns {
		if i < len(fields) {
			n, _ := strconv.ParseUint(fields[i], 10, 64)
			total += n
		}
	}
	return total
}

func excess(a, b uint64) uint64 { return a - min(a, b) }

// MilliCPUs returns the processors that were busy since an earlier reading, in thousandths.
func (r Reading) MilliCPUs(earlier Reading) uint64 {
	busy, idle := float64(excess(r.busy, earlier.busy)), float64(excess(r.idle, earlier.idle))
	return uint64(busy / max(busy+idle, 1) * 1000 * float64(r.CPUs))
}

// WatchBusy returns a function that reports whether the processors or a disk were busy since its last call.
func WatchBusy() (busy func() bool) {
	last, _ := Read() // a host whose load is unknown counts as busy
	return func() bool {
		earlier := last
		last, _ = Read()
		return last.busySince(earlier)
	}
}

func (r Reading) busySince(earlier Reading) bool {
	idle := excess(r.idle, earlier.idle)
	ticks := idle + excess(r.busy, earlier.busy)
	computes := idle <= ticks/5
	awaitsDisk := excess(r.ioWait, earlier.ioWait) >= ticks/uint64(max(r.CPUs, 1))/5
	return computes || awaitsDisk
}
