package filling

import (
	"errors"
	"hash/maphash"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

var errHasData = errors.New("the volume has data")

// Verdict says whether a volume was pristine. It has what is needed to notice a change without the record: a few bytes
// for each directory.
type Verdict struct {
	// Pristine means that the volume is empty, or has exactly the recorded files. Dumps of Redis do not count.
	Pristine bool
	// Cost is the work of listing a pristine volume once, in units of one file.
	Cost int

	volume              Volume
	recordTime, dirTime int64
	seed                maphash.Seed
	dirs                []listing
	next                int // the index of the directory that Changed lists next
	debt                int // the work that Changed has done beyond its budgets
}

// listing is a digest of the entries of a directory.
type listing struct {
	path string
	sum  uint64
}

// dirCost is the work of opening and reading a directory, in units of one file.
const dirCost = 8

func changeTime(path string) int64 {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_CTIME, &st) != nil {
		return 0
	}
	return st.Ctime.Sec*1e9 + int64(st.Ctime.Nsec)
}

// Examine compares a volume with its record, up to the first difference. A volume that cannot be read is not pristine.
// It may run beside Plan.Apply.
func (v Volume) Examine() *Verdict {
	for {
		d := &Verdict{volume: v, recordTime: changeTime(v.Record), dirTime: changeTime(v.Dir), seed: maphash.MakeSeed()}
		d.Pristine = d.compare() == nil
		if !d.Pristine {
			d.dirs, d.Cost = nil, 0
		}
		if !d.RecordChanged() {
			return d
		}
	}
}

// RecordChanged reports whether the verdict is based on a former record.
func (d *Verdict) RecordChanged() bool { return changeTime(d.volume.Record) != d.recordTime }

// TopChanged reports whether a file was added to the volume's own directory, or removed from it.
func (d *Verdict) TopChanged() bool { return changeTime(d.volume.Dir) != d.dirTime }

func (d *Verdict) compare() error {
	root, err := os.OpenRoot(d.volume.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close()
	r, err := d.volume.load()
	if err != nil {
		return err
	}
	found := map[string]bool{}
	d.dirs = []listing{{path: top}}
	for i := 0; i < len(d.dirs); i++ {
		sum, cost, err := d.list(root, d.dirs[i].path, func(e *entry) error {
			f := fileOf(&e.st)
			switch {
			case f.isDir():
				d.dirs = append(d.dirs, listing{path: e.path})
			case !f.hasContent(), r.isMountPoint(e.path, f):
			case d.isFromImage(r, e):
				found[e.path] = true
			default:
				return errHasData
			}
			return nil
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // Apply may have removed the directory
			return err
		}
		d.dirs[i].sum = sum
		d.Cost += cost
	}
	if len(found) > 0 && r.expectsMoreThan(found) {
		return errHasData // a task has deleted some files
	}
	return nil
}

// expectsMoreThan reports whether a file is missing that all versions have.
func (r record) expectsMoreThan(found map[string]bool) bool {
	for p, f := range r.Versions[0] {
		differs := func(o File) bool { return o.kind() != f.kind() }
		if f.hasContent() && !found[p] && !isDump(p) && !r.anyVersion(p, differs) {
			return true
		}
	}
	return false
}

// isFromImage reads a file only if its times leave a doubt.
func (d *Verdict) isFromImage(r record, e *entry) bool {
	f := fileOf(&e.st)
	resembles := func(o File) bool { return o.kind() == f.kind() && o.Size == f.Size }
	if !r.anyVersion(e.path, resembles) {
		return false
	}
	sameTime := func(o File) bool { return resembles(o) && o.Modified == f.Modified }
	if e.st.Ctim.Nano() <= d.recordTime && r.anyVersion(e.path, sameTime) {
		return true
	}
	var err error
	f.Sum, err = e.sum()
	return err == nil && r.anyVersion(e.path, f.sameContent)
}

// list visits the entries of a directory that may be data, and returns their digest. That does not depend on their
// order.
func (d *Verdict) list(root *os.Root, dir string, visit func(*entry) error) (sum uint64, cost int, err error) {
	type state struct {
		path    string
		file    File
		changed int64
	}
	cost = dirCost
	err = list(root, dir, func(e *entry) error {
		cost++
		s := state{path: e.path, file: fileOf(&e.st)}
		if e.path == staging || isDump(e.path) && !s.file.isDir() {
			return nil
		}
		if s.file.hasContent() {
			s.changed = e.st.Ctim.Nano()
		}
		sum += maphash.Comparable(d.seed, s)
		return visit(e)
	})
	return sum, cost, err
}

// Changed lists a pristine volume, and reports whether it must be examined again. It stops after about budget units of
// Cost, and the next call continues from there.
func (d *Verdict) Changed(budget int) bool {
	d.debt -= budget
	if d.debt >= 0 {
		return false
	}
	defer func() { d.debt = max(d.debt, 0) }()
	root, err := os.OpenRoot(d.volume.Dir)
	if err != nil {
		return d.dirs != nil
	}
	defer root.Close()
	for range d.dirs {
		was := d.dirs[d.next]
		sum, cost, err := d.list(root, was.path, func(*entry) error { return nil })
		if err != nil || sum != was.sum {
			return true
		}
		d.next = (d.next + 1) % len(d.dirs)
		d.debt += cost
		if d.debt >= 0 {
			break
		}
	}
	return d.dirs == nil // the directory is new
}
