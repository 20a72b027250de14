package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
)

// disks returns the file systems that the daemon writes to. The limit for the data directory allows for a manager's
// log, which is preallocated in steps of 16 MiB.
func disks(cfg Config, skipped *[]doctor.Finding) []doctor.Disk {
	var out []doctor.Disk
	for _, d := range []doctor.Disk{
		{Dir: cfg.DataDir, Flag: "--data-dir", Use: "its state", Least: 64 << 20},
		{Dir: cfg.RunDir, Flag: "--run-dir", Use: "tasks", Least: 4 << 20},
	} {
		var st unix.Statfs_t
		err := unix.Statfs(d.Dir, &st)
		if errors.Is(err, fs.ErrNotExist) {
			continue // no daemon has run here yet
		}
		if err != nil {
			found := fmt.Sprintf("%s cannot be looked at: %v", d.Dir, err)
			*skipped = append(*skipped, doctor.Finding{Check: "disk", Found: found})
			continue
		}
		d.Size, d.Free = st.Blocks*uint64(st.Bsize), st.Bavail*uint64(st.Bsize)
		d.Inodes, d.FreeInodes = st.Files, st.Ffree
		if d.Size > 0 { // otherwise the file system has no limit
			out = append(out, d)
		}
	}
	return out
}

// writeTimeout is the time after which a disk counts as hung.
const writeTimeout = 4 * time.Second

// testWrites lets a hung disk block only one thread.
var testWrites singleflight.Group

// testWrite writes to a disk. A slow write is repeated, because healthy disks stall now and then.
func testWrite(d *doctor.Disk) {
	timeout, dir := time.After(writeTimeout), d.Dir
	write := func() (any, error) {
		f, err := os.OpenFile(filepath.Join(dir, ".write-test"), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return nil, errors.Unwrap(err)
		}
		_, err = f.Write(make([]byte, 4096))
		return nil, errors.Unwrap(cmp.Or(err, os.Remove(f.Name()), f.Sync(), f.Close()))
	}
	for try := 0; try == 0 || try < 3 && d.Write >= doctor.SlowWrite/4; try++ {
		began := time.Now()
		select {
		case r := <-testWrites.DoChan(dir, write):
			d.Write = min(cmp.Or(d.Write, writeTimeout), time.Since(began))
			if r.Err != nil {
				d.WriteErr = r.Err.Error()
				d.NoFiles = errors.Is(r.Err, unix.EMFILE) || errors.Is(r.Err, unix.ENFILE)
			}
		case <-timeout:
			if try == 0 {
				d.WriteErr = fmt.Sprint("it has not ended after ", writeTimeout)
			}
			return
		}
	}
}
