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

// disks returns the file systems that the daemon writes to. The limit for the data directory allows for a manager's
// log, which is preallocated in steps of 16 MiB.
func disks(cfg Config, skipped *[]doctor.Finding) []doctor.Disk {
	var out []doctor.Disk
	for _, d := range []doctor.Disk{
		{Dir: cfg.DataDir, Flag: "--data-dir", Use: "its state", Least: 64 << 20},
		{Dir: cfg.RunDir, Flag: "--run-dir", Use: "tasks", Least: 4 << 20},
	} {
		usage, err := diskspace.Within(writeTimeout, d.Dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue // no daemon has run here yet
		}
		if errors.Is(err, diskspace.ErrHung) {
			out = append(out, doctor.Disk{Dir: d.Dir, WriteErr: err.Error()})
			continue
		}
		if err != nil {
			found := fmt.Sprintf("%s cannot be looked at: %v", d.Dir, err)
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

// writeTimeout is the time after which a disk counts as hung.
const writeTimeout = 4 * time.Second

var testWrites hang.Calls[error]

// testWrite writes to a disk. A slow write is repeated, because healthy disks stall now and then.
func testWrite(d *doctor.Disk) {
	deadline, dir := time.Now().Add(writeTimeout), d.Dir
	write := func() error {
		f, err := os.OpenFile(filepath.Join(dir, ".write-test"), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return errors.Unwrap(err)
		}
		_, err = f.Write(make([]byte, 4096))
		return errors.Unwrap(cmp.Or(err, os.Remove(f.Name()), f.Sync(), f.Close()))
	}
	for try := 0; try == 0 || try < 3 && d.Write >= doctor.SlowWrite/4; try++ {
		began := time.Now()
		err, ended := testWrites.Do(dir, deadline.Sub(began), write)
		if !ended {
			if try == 0 {
				d.WriteErr = fmt.Sprint("it has not ended after ", writeTimeout)
			}
			return
		}
		d.Write = min(cmp.Or(d.Write, writeTimeout), time.Since(began))
		if err != nil {
			d.WriteErr = err.Error()
			d.NoFiles = errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE)
		}
	}
}
