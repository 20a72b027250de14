package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// disk stores objects by folder and id. Each call is atomic, even after a power failure.
type disk interface {
	// load returns all objects of a folder. For each it returns the last version and, in case that one is damaged,
	// the previous one.
	load(folder string) (map[string][][]byte, error)
	// replace replaces an object. Without sync, a power failure may restore the last version that was written with
	// sync.
	replace(folder, id string, b []byte, sync bool) error
	// remove removes an object. Without sync, a power failure may restore it. A missing object is not an error.
	remove(folder, id string, sync bool) error
	// setAside renames a damaged object, so that load ignores it and a user can inspect it.
	setAside(folder, id string) (path string, err error)
}

// files implements disk with a directory for each folder and a file for each object.
type files struct{ dir string }

const (
	suffix = ".json"
	// kept is the suffix of the last synced version while the new one is not synced, because many file systems lose
	// the content of an unsynced file in a power failure.
	kept = ".kept"
)

func (f files) path(folder, id string) string { return filepath.Join(f.dir, folder, id+suffix) }

func (f files) load(folder string) (map[string][][]byte, error) {
	dir := filepath.Join(f.dir, folder)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	out := map[string][][]byte{}
	for _, e := range entries { // in order: an object comes before its previous version
		path := filepath.Join(dir, e.Name())
		id, object := strings.CutSuffix(e.Name(), suffix)
		older := false
		if !object {
			id, older = strings.CutSuffix(e.Name(), suffix+kept)
		}
		switch {
		case object, older && out[id] != nil:
			b, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			out[id] = append(out[id], b)
		case older, strings.HasSuffix(e.Name(), suffix+atomicfile.Suffix): // left over from an interrupted change
			if err := os.Remove(path); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

func (f files) setAside(folder, id string) (string, error) {
	path := f.path(folder, id)
	return path, os.Rename(path, path+".damaged")
}

func (f files) replace(folder, id string, b []byte, sync bool) error {
	path := f.path(folder, id)
	if sync {
		if err := atomicfile.Write(path, b, 0o600, atomicfile.SyncAndDir); err != nil {
			return err
		}
		return absent(os.Remove(path + kept))
	}
	if err := absent(os.Link(path, path+kept)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.Write(path, b, 0o600, atomicfile.NoSync)
}

func (f files) remove(folder, id string, sync bool) error {
	path := f.path(folder, id)
	if err := errors.Join(absent(os.Remove(path+kept)), absent(os.Remove(path))); err != nil || !sync {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

func absent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
