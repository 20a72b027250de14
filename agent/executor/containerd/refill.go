package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/continuity/fs"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/filling"
	"github.com/swarmnet/swarmnet/model"
)

// The daemon prepares a service's anonymous volumes before the shim starts the task, because only the daemon knows which
// other tasks use them. See DESIGN.md.

// VolumeFilling returns a volume with the record of the files that an image has given to it.
func (cfg Config) VolumeFilling(name string) filling.Volume {
	return filling.Volume{Dir: cfg.VolumePath(name), Record: cfg.VolumePath(fillingPrefix + hashed(name))}
}

// filledMounts returns the anonymous volumes of a task that follow its image.
func (cfg Config) filledMounts(t model.Task) (mounts []model.Mount) {
	for _, m := range t.Spec.Mounts {
		if !m.Anonymous() || m.NoCopy {
			continue
		}
		device, err := cfg.deviceOf(m)
		ofShim := exists(volume{source: cfg.VolumePath(m.Source)}.filling()) // the shim completes its interrupted copy
		if err == nil && !needsMount(m, device) && !ofShim {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

func fillRequest(t model.Task, m model.Mount) filling.Request {
	req := filling.Request{Scratch: m.Scratch()}
	switch t.Spec.Labels[ownlabels.VolumeFiles] {
	case ownlabels.FilesOfImage:
		req.Policy = filling.PreferImage
	case ownlabels.FilesOfVolume:
		req.Policy = filling.PreferVolume
	}
	add := func(target string) {
		if within, ok := strings.CutPrefix(path.Clean(target), path.Clean(m.Target)+"/"); ok {
			req.MountPoints = append(req.MountPoints, within)
		}
	}
	for _, o := range t.Spec.Mounts {
		add(o.Target)
	}
	for _, s := range t.Spec.Secrets {
		add(s.Target)
	}
	return req
}

// lockFilling waits until no other task's preparation reads or changes a volume.
func (e *Engine) lockFilling(name string) (unlock func()) {
	stored, _ := e.fillings.LoadOrStore(name, new(sync.Mutex))
	mu := stored.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

// eachFilling calls use with the image's files for each anonymous volume that needs them. The container must exist, or
// its image must have been fetched.
func (e *Engine) eachFilling(ctx context.Context, t model.Task, needs func(m model.Mount, imageID string) bool,
	use func(model.Mount, filling.Image) error) error {
	mounts := e.filledMounts(t)
	if mounts == nil {
		return nil
	}
	copyDir := func(to, from string) error { return fs.CopyDir(to, from, fs.WithAllowXAttrErrors()) }
	return e.insist(ctx, func(c *client) error {
		b, _, err := c.baseFor(ctx, string(t.ID), t.Spec.Container.Image)
		if err != nil {
			return err
		}
		due := slices.DeleteFunc(slices.Clone(mounts), func(m model.Mount) bool { return !needs(m, b.Snapshot) })
		if len(due) == 0 {
			return nil
		}
		return c.withImageFiles(ctx, b, e.VolumePath(imagePoint), func(root string) error {
			for _, m := range due {
				var image filling.Image
				dir, err := fs.RootPath(root, m.Target)
				if err == nil {
					image, err = filling.ReadImage(b.Snapshot, dir, copyDir)
				}
				if err == nil {
					err = use(m, image)
				}
				if err != nil {
					return explainFilling(t, m, err)
				}
			}
			return nil
		})
	})
}

func explainFilling(t model.Task, m model.Mount, err error) error {
	conflict, ok := errors.AsType[*filling.ConflictError](err)
	if !ok {
		return aboutVolume(m, fmt.Errorf("it cannot get the image's files: %w", err))
	}
	files := fmt.Sprintf("%.200q", path.Join(m.Target, conflict.Paths[0]))
	if more := len(conflict.Paths) - 1; more > 0 {
		files += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Errorf("%w %s: to get the image's files, run `swarmnet service update --container-label-add %s=%s %s`, "+
		"or add that under labels in the stack file; the value %s keeps the task's", ErrBothChanged, files,
		ownlabels.VolumeFiles, ownlabels.FilesOfImage, t.ServiceName, ownlabels.FilesOfVolume)
}

// ErrBothChanged means that an anonymous volume cannot get the files of a new image without losing a task's changes.
var ErrBothChanged = errors.New("a task and the image have both changed")

// CheckVolumes returns ErrBothChanged if FillVolumes would do so now. It changes nothing, and returns no other error.
func (e *Engine) CheckVolumes(ctx context.Context, t model.Task) error {
	needs := func(m model.Mount, imageID string) bool {
		v, req := e.VolumeFilling(m.Source), fillRequest(t, m)
		return req.Policy == filling.Merge && !req.Scratch && v.HasRecord() && v.NeedsImage(imageID, req)
	}
	err := e.eachFilling(ctx, t, needs, func(m model.Mount, image filling.Image) error {
		defer e.lockFilling(m.Source)()
		_, err := e.VolumeFilling(m.Source).Plan(image, fillRequest(t, m))
		return err
	})
	if !errors.Is(err, ErrBothChanged) { // a running task may have disturbed the reading
		return nil
	}
	return err
}

// FillVolumes gives the anonymous volumes of a task the files of its image. Before it changes a file, it calls
// awaitUnused, which reports true once no other workload has mounted that volume. After false, the volume stays as it is.
func (e *Engine) FillVolumes(ctx context.Context, t model.Task, awaitUnused func(model.Mount) bool) error {
	needs := func(m model.Mount, imageID string) bool {
		defer e.lockFilling(m.Source)()
		return e.VolumeFilling(m.Source).NeedsImage(imageID, fillRequest(t, m))
	}
	for _, m := range e.filledMounts(t) {
		if _, err := e.ensureVolume(t.ID, m); err != nil {
			return aboutVolume(m, err)
		}
	}
	return e.eachFilling(ctx, t, needs, func(m model.Mount, image filling.Image) error {
		done, err := e.fillVolume(ctx, m, image, fillRequest(t, m), false)
		if done || err != nil {
			return err
		}
		if !awaitUnused(m) {
			return ctx.Err()
		}
		_, err = e.fillVolume(ctx, m, image, fillRequest(t, m), true)
		return err
	})
}

// fillVolume prepares one volume. It reports false if that would change files, and the volume is not known to be unused.
func (e *Engine) fillVolume(ctx context.Context, m model.Mount, image filling.Image, req filling.Request, unused bool,
) (done bool, err error) {
	defer e.lockFilling(m.Source)()
	plan, err := e.VolumeFilling(m.Source).Plan(image, req)
	switch {
	case err != nil:
		return false, err
	case ctx.Err() != nil: // a successor of the task may have begun
		return false, ctx.Err()
	case plan.ChangesFiles() && !unused:
		return false, nil
	}
	return true, plan.Apply()
}

// AdoptVolumes records the image of a running task for those of its anonymous volumes that have no record.
func (e *Engine) AdoptVolumes(ctx context.Context, t model.Task) error {
	lacksRecord := func(m model.Mount, _ string) bool { return !e.VolumeFilling(m.Source).HasRecord() }
	return e.eachFilling(ctx, t, lacksRecord, func(m model.Mount, image filling.Image) error {
		defer e.lockFilling(m.Source)()
		if !lacksRecord(m, image.ID) || ctx.Err() != nil {
			return nil
		}
		return e.VolumeFilling(m.Source).Adopt(image, fillRequest(t, m).MountPoints)
	})
}

// forgetFilling deletes the record of a volume whose files are deleted or replaced.
func (cfg Config) forgetFilling(name string) error {
	return os.RemoveAll(cfg.VolumeFilling(name).Record)
}
