package filling

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// staging is the directory in a volume that receives the image's files first, so that each arrives whole.
const staging = ".swarmnet-staging"

// ConflictError has the paths, within the volume, that both a task and the new image have changed.
type ConflictError struct{ Paths []string }

func (e *ConflictError) Error() string {
	return fmt.Sprintf("a task and the new image have both changed %q", e.Paths)
}

// Request has the settings of a task for its volume.
type Request struct {
	Policy Policy
	// Scratch means that the files of tasks are dispensable, so the image wins a conflict.
	Scratch bool
	// MountPoints are the paths within the volume on which the task mounts something else.
	MountPoints []string
}

// isEmpty reports whether the volume is missing or empty.
func (v Volume) isEmpty() bool {
	root, err := os.OpenRoot(v.Dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer root.Close()
	return list(root, top, func(e *entry) error {
		if e.path == staging {
			return nil
		}
		return errHasData
	}) == nil
}

// NeedsImage reports whether Plan may find something to do. It spares most starts the reading of their image.
func (v Volume) NeedsImage(id string, req Request) bool {
	r, err := v.load()
	switch {
	case err != nil, r.Image == "", req.Policy == PreferImage:
		return true
	case v.isEmpty() && slices.ContainsFunc(r.Versions, Files.haveContent):
		return true
	}
	return r.Image != id || !slices.Equal(r.MountPoints, req.MountPoints)
}

// Plan has the steps that prepare a volume for an image. It is valid while nothing else changes the volume.
type Plan struct {
	merge
	volume Volume
	image  Image
	result record
	fresh  bool // the volume is empty, and takes the owner and mode of the image's directory
}

// Plan compares the volume with an image. The error may be a *ConflictError.
func (v Volume) Plan(image Image, req Request) (*Plan, error) {
	r, err := v.load()
	if err != nil {
		return nil, err
	}
	p := &Plan{volume: v, image: image, fresh: v.isEmpty()}
	p.result = record{Image: image.ID, Versions: []Files{image.files}, MountPoints: req.MountPoints}
	p.merge = merge{record: r, next: image.files, policy: req.Policy}
	unknown := len(r.Versions) == 0
	switch {
	case p.fresh, unknown && req.Policy == PreferImage:
		p.Versions = []Files{nil}
	case unknown: // it is unknown which files are a task's, so all stay
		return p, nil
	case req.Policy == PreferVolume && !r.interrupted():
		p.result.Versions = r.Versions
		return p, nil
	case req.Policy == Merge && !r.interrupted() && sameFiles(r.Versions[0], image.files):
		p.result.Versions = r.Versions
		return p, nil
	}
	if err := p.readPresent(); err != nil {
		return nil, err
	}
	p.compare()
	if req.Policy != PreferImage && !p.fresh && p.takenOver() {
		p.remove, p.write, p.result.Versions = nil, nil, r.Versions
		return p, nil
	}
	if p.conflicts != nil && req.Scratch {
		req.Policy = PreferImage
		return v.Plan(image, req)
	}
	if p.conflicts != nil {
		return nil, &ConflictError{p.conflicts}
	}
	p.keepTimes()
	return p, nil
}

func sameFiles(a, b Files) bool {
	return maps.EqualFunc(a, b, func(f, o File) bool { return f.sameContent(o) && f.sameAccess(o) })
}

// readPresent reads the volume, as far as an image has the same paths. A file of another size needs no sum.
func (p *Plan) readPresent() (err error) {
	p.present, err = read(p.volume.Dir, func(path string, f File) bool {
		resembles := func(o File) bool { return o.kind() == f.kind() && o.Size == f.Size }
		return resembles(p.next[path]) || p.anyVersion(path, resembles)
	})
	if _, missing := os.Lstat(p.volume.Dir); errors.Is(missing, fs.ErrNotExist) {
		p.present, err = Files{top: {Mode: unix.S_IFDIR}}, nil
	}
	return err
}

// keepTimes records the modification times of the files that stay, so that Examine need not read them.
func (p *Plan) keepTimes() {
	files := maps.Clone(p.next)
	for path, f := range files {
		if _, rewritten := slices.BinarySearch(p.write, path); !rewritten && p.present[path].sameContent(f) {
			f.Modified = p.present[path].Modified
			files[path] = f
		}
	}
	p.result.Versions = []Files{files}
}

// ChangesFiles reports whether Apply would disturb a task that has mounted the volume.
func (p *Plan) ChangesFiles() bool { return len(p.remove)+len(p.write) > 0 }

// Apply carries the plan out. The volume must exist, and the image must still be mounted. After a crash, the next plan
// completes or reverses the work, whichever image it is for.
func (p *Plan) Apply() (err error) {
	if p.ChangesFiles() {
		err = p.replaceFiles()
	}
	if err := errors.Join(err, os.RemoveAll(filepath.Join(p.volume.Dir, staging))); err != nil {
		return err
	}
	return p.volume.save(p.result)
}

func (p *Plan) replaceFiles() error {
	if err := p.begin(); err != nil {
		return err
	}
	root, err := os.OpenRoot(p.volume.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, step := range p.steps(root) {
		if err := step(); err != nil {
			return err
		}
	}
	return syncFS(p.volume.Dir)
}

// begin records that the volume may have files of the new image, and copies that to the staging directory.
func (p *Plan) begin() error {
	both := record{Versions: append(slices.Clip(p.Versions), p.next), MountPoints: p.result.MountPoints}
	if err := p.volume.save(both); err != nil {
		return err
	}
	temp := filepath.Join(p.volume.Dir, staging)
	if err := os.RemoveAll(temp); err != nil || p.write == nil {
		return err
	}
	if err := p.image.copyDir(temp, p.image.dir); err != nil {
		return err
	}
	return syncFS(temp)
}

// steps returns the changes to the volume, in their order.
func (p *Plan) steps(root *os.Root) (steps []func() error) {
	for path, f := range p.next {
		staysDir, isFreshTop := f.isDir() && p.present[path].isDir(), p.fresh && path == top
		if staysDir && (p.followsAccess(path) || isFreshTop) {
			steps = append(steps, func() error { return setAccess(root, path, f) })
		}
	}
	for _, path := range slices.Backward(p.remove) {
		steps = append(steps, func() error { return root.RemoveAll(path) })
	}
	for _, path := range p.write {
		steps = append(steps, func() error { return root.Rename(filepath.Join(staging, path), path) })
	}
	return steps
}

func setAccess(root *os.Root, dir string, like File) error {
	f, err := root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Chown(int(like.UID), int(like.GID)); err != nil {
		return err
	}
	return unix.Fchmod(int(f.Fd()), like.Mode&^unix.S_IFMT)
}

func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// DropDumps deletes the dumps of Redis, if the volume is pristine. Those that the image has shipped stay.
func (v Volume) DropDumps() error {
	r, err := v.load()
	if err != nil || !v.Examine().Pristine {
		return err
	}
	entries, err := os.ReadDir(v.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if isDump(e.Name()) && !e.IsDir() && !r.anyVersion(e.Name(), File.exists) {
			err = errors.Join(err, os.Remove(filepath.Join(v.Dir, e.Name())))
		}
	}
	return err
}
