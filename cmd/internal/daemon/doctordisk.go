package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

// measureDisks returns the usage of the file systems that the daemon writes to. It adds a finding to skipped for each
// that it cannot read. The least free space for the data directory allows for a manager's log, which is preallocated in
// steps of 16 MiB.
func measureDisks(cfg Config, skipped *[]doctor.Finding) []doctor.Disk {
	var out []doctor.Disk
	for _, d := range []doctor.Disk{
		{Dir: cfg.DataDir, Flag: "--data-dir", Use: "its state", Least: 64 << 20},
		{Dir: cfg.RunDir, Flag: "--run-dir", Use: "the runtime files of tasks", Least: 4 << 20},
	} {
		usage, err := diskspace.Within(diskTimeout, d.Dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue // no daemon has run here yet
		}
		if errors.Is(err, diskspace.ErrHung) {
			out = append(out, doctor.Disk{Dir: d.Dir, WriteErr: err.Error()})
			continue
		}
		if err != nil {
			found := fmt.Sprintf("%s cannot be checked: %v", d.Dir, err)
			*skipped = append(*skipped, doctor.Finding{Check: "disk", Found: found})
			continue
		}
		d.Size, d.Free = uint64(usage.Size), uint64(usage.Free)
		d.Inodes, d.FreeInodes = usage.Inodes, usage.FreeInodes
		if d.Size > 0 { // otherwise the file system has no limit
			out = append(out, d)
		}
	}
	return out
}

// diskTimeout is the time after which a disk counts as hung.
const diskTimeout = 4 * time.Second

// testWrites has the test writes that are still pending, by directory.
var testWrites hang.Calls[error]

// testWrite measures a write to a disk, and stores the result in d. A slow write is repeated, because healthy disks
// stall now and then.
func testWrite(d *doctor.Disk) {
	deadline, dir := time.Now().Add(diskTimeout), d.Dir
	write := func() error {
		f, err := os.OpenFile(filepath.Join(dir, ".write-test"), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return errors.Unwrap(err) // without the path
		}
		_, err = f.Write(make([]byte, 4096))
		return errors.Unwrap(cmp.Or(err, os.Remove(f.Name()), f.Sync(), f.Close()))
	}
	const maxTries = 3
	wasSlow := func() bool { return d.Write >= doctor.SlowWrite/4 } // doctor gives a note from that time on
	for try := 0; try == 0 || (try < maxTries && wasSlow()); try++ {
		began := time.Now()
		err, ended := testWrites.Do(dir, deadline.Sub(began), write)
		if !ended {
			if try == 0 {
				d.WriteErr = fmt.Sprint("timed out after ", diskTimeout)
			}
			return
		}
		d.Write = min(cmp.Or(d.Write, diskTimeout), time.Since(began)) // the fastest try counts
		if err != nil {
			d.WriteErr = err.Error()
			d.NoFiles = errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE)
		}
	}
}
