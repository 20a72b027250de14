package doctor

import (
	"fmt"
	"time"

	"github.com/docker/go-units"

	speclimits "github.com/swarmnet/swarmnet/internal/spec/limits"
)

// Disk is the free space of the file system with one of the daemon's directories.
type Disk struct {
	Dir  string
	Use  string // data of the daemon in that directory
	Flag string // flag that selects another directory
	// Size, Free and Least are in octets. The daemon does not work with less than Least.
	Size, Free, Least uint64
	// Inodes is 0 if the file system has no fixed number of inodes.
	Inodes, FreeInodes uint64
	// Write is the time for writing and syncing a small file, and WriteErr its error. Zero means untested.
	Write    time.Duration
	WriteErr string
	// NoFiles is set if the write has failed for lack of file descriptors, which is not the disk's fault.
	NoFiles bool
}

const (
	leastInodes = 1000
	// SlowWrite is the time from which a write is a fault. A quarter of it gives a note.
	SlowWrite  = time.Second
	lookAtDisk = "look for disk errors with `dmesg`, for a read-only mount with `findmnt`, " +
		"and for overload with `iostat -x 1`"
)

func (d Disk) lacksSpace() bool  { return d.Free < d.Least }
func (d Disk) lacksInodes() bool { return d.Inodes > 0 && d.FreeInodes < leastInodes }

// otherShortages takes the reason of a node's disk condition, and removes the directories that disks reports as full.
func otherShortages(why string, all []Disk) string {
	reason := speclimits.DiskReason(why)
	for _, d := range all {
		if d.lacksSpace() || d.lacksInodes() {
			reason = reason.Without(d.Dir)
		}
	}
	return string(reason)
}

func disks(f Facts) []Finding {
	var out []Finding
	for _, d := range f.Disks {
		cure := fmt.Sprintf("free space on that file system, or give the daemon another directory with %s", d.Flag)
		space := fmt.Sprintf("%s has %s free of %s", d.Dir, size(d.Free), size(d.Size))
		inodes := fmt.Sprintf("%s has %d of %d inodes free", d.Dir, d.FreeInodes, d.Inodes)
		slow := fmt.Sprintf("slow disk: a write to %s takes %v", d.Dir, d.Write.Round(10*time.Millisecond))
		switch {
		case d.lacksSpace():
			out = append(out,
				Finding{"disk", Wrong, "disk full: " + space + ", so the daemon cannot store " + d.Use, cure})
		case d.lacksInodes():
			out = append(out,
				Finding{"disk", Wrong, "out of inodes: " + inodes + ", so the daemon cannot store " + d.Use, cure})
		case d.NoFiles:
			return one("daemon", Wrong, "the daemon is out of file descriptors: "+d.WriteErr,
				"raise LimitNOFILE with `systemctl edit swarmnet`, or the sysctl fs.file-max, and restart the daemon")
		case d.WriteErr != "":
			out = append(out, Finding{"disk", Wrong, "a write to " + d.Dir + " fails: " + d.WriteErr, lookAtDisk})
		case d.Write >= SlowWrite:
			out = append(out, Finding{"disk", Wrong, slow, lookAtDisk})
		case d.Write >= SlowWrite/4:
			out = append(out, Finding{"disk", Note, slow, lookAtDisk})
		case d.Free < speclimits.LeastFreeBytes(d.Size):
			out = append(out, Finding{"disk", Note, space + ": it will soon be full", cure})
		case d.FreeInodes < speclimits.LeastFreeInodes(d.Inodes):
			out = append(out, Finding{"disk", Note, inodes + ": it will soon be full", cure})
		default:
			out = append(out, Finding{"disk", OK, space, ""})
		}
	}
	return out
}

func size(n uint64) string { return units.BytesSize(float64(n)) }
