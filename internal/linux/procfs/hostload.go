package procfs

import (
	"cmp"
	"math"

	"github.com/prometheus/procfs"
)

// Load is the state of the host at one moment.
type Load struct {
	CPUs                uint32
	Memory, MemoryTotal uint64 // bytes
	busy, idle          uint64 // milliseconds since the boot
	ioWait              uint64 // the part of idle in which a process waited for a disk
}

// ReadLoad takes a reading.
func ReadLoad() (Load, error) { return readFrom(procfs.DefaultMountPoint) }

func readFrom(dir string) (Load, error) {
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return Load{}, err
	}
	stat, statErr := proc.Stat()
	memory, memoryErr := proc.Meminfo()
	cpu := stat.CPUTotal
	total, available := *cmp.Or(memory.MemTotalBytes, new(uint64)), *cmp.Or(memory.MemAvailableBytes, new(uint64))
	return Load{
		CPUs: uint32(len(stat.CPU)), Memory: excess(total, available), MemoryTotal: total,
		busy: millis(cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal), // the first two include guests
		idle: millis(cpu.Idle + cpu.Iowait), ioWait: millis(cpu.Iowait),
	}, cmp.Or(statErr, memoryErr)
}

func millis(seconds float64) uint64 { return uint64(math.Round(seconds * 1000)) }

func excess(a, b uint64) uint64 { return a - min(a, b) }

// MilliCPUs returns the processors that were busy since an earlier reading, in thousandths.
func (r Load) MilliCPUs(earlier Load) uint64 {
	busy, idle := float64(excess(r.busy, earlier.busy)), float64(excess(r.idle, earlier.idle))
	return uint64(busy / max(busy+idle, 1) * 1000 * float64(r.CPUs))
}

// WatchBusy returns a function that reports whether the processors or a disk were busy since its last call.
func WatchBusy() (busy func() bool) {
	last, _ := ReadLoad() // a host whose load is unknown counts as busy
	return func() bool {
		earlier := last
		last, _ = ReadLoad()
		return last.busySince(earlier)
	}
}

func (r Load) busySince(earlier Load) bool {
	idle := excess(r.idle, earlier.idle)
	elapsed := idle + excess(r.busy, earlier.busy)
	computes := idle <= elapsed/5
	awaitsDisk := excess(r.ioWait, earlier.ioWait) >= elapsed/uint64(max(r.CPUs, 1))/5
	return computes || awaitsDisk
}
