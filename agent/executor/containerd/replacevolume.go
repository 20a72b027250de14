package containerd

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// incomingName is the entry of Config.Volumes for a complete directory that is about to replace the volume of its name.
const incomingName = ".incoming"

// renameFunc renames a file with the flags of renameat2(2).
type renameFunc func(from, to string, flags uint) error

func renameWithFlags(from, to string, flags uint) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags)
}

// replaceVolume makes staged the volume name, and keeps the present files as the volume former. After a crash the
// volume has all old files or all new ones, so no task starts empty. The caller has locked the volumes.
func (cfg Config) replaceVolume(name, staged, former string, rename renameFunc) error {
	dir := cfg.VolumePath(name)
	kept := cfg.VolumePath(former)
	if err := rename(staged, kept, 0); err != nil {
		return err
	}
	err := rename(kept, dir, unix.RENAME_EXCHANGE)
	if err == nil {
		return nil
	}
	if undo := rename(kept, staged, 0); undo != nil {
		return errors.Join(err, undo)
	}
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // such as ZFS before 2.2, and NFS
		return cfg.replaceInSteps(name, staged, kept, rename)
	}
	return err
}

// replaceInSteps needs no exchange. The volume is missing between the last two steps, and finishReplacing repairs
// that after a crash.
func (cfg Config) replaceInSteps(name, staged, kept string, rename renameFunc) error {
	dir := cfg.VolumePath(name)
	incoming := cfg.VolumePath(incomingName)
	next := filepath.Join(incoming, name)
	if err := os.MkdirAll(incoming, 0o700); err != nil {
		return err
	}
	err := rename(staged, next, 0)
	if err == nil {
		err = syncFS(incoming) // the new files must be found after a power failure, before the old ones leave
	}
	if err == nil {
		err = rename(dir, kept, 0)
	}
	if err == nil {
		err = rename(next, dir, 0)
		if err != nil {
			err = errors.Join(err, rename(kept, dir, 0))
		}
	}
	return errors.Join(err, cfg.finishReplacing())
}

// finishReplacing ends an interrupted replaceInSteps. If the old files have not left the volume yet, they stay.
// The caller has locked the volumes.
func (cfg Config) finishReplacing() error {
	incoming := cfg.VolumePath(incomingName)
	entries, err := os.ReadDir(incoming)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		next := filepath.Join(incoming, e.Name())
		err := unix.Rename(next, cfg.VolumePath(e.Name()))
		if errors.Is(err, os.ErrExist) { // under that name, a half-deleted directory cannot become a volume
			err = os.Rename(next, cfg.VolumePath(scratchName))
			err = errors.Join(err, os.RemoveAll(cfg.VolumePath(scratchName)))
		}
		if err != nil {
			return err
		}
	}
	return os.Remove(incoming)
}

// RepairVolumes ends the replacement of a volume that a crash has interrupted. Call it before reading the volumes.
func (cfg Config) RepairVolumes() error {
	if !exists(cfg.VolumePath(incomingName)) {
		return nil
	}
	return cfg.withScratch(func(string) error { return nil })
}
