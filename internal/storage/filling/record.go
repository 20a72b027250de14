package filling

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// Volume has the paths of a volume's directory and of its record. The record is outside, where no task can change it.
// The methods that change either must not run at the same time.
type Volume struct{ Dir, Record string }

// record has the files that images have given to a volume.
type record struct {
	// Image is the ID of the last image that the volume was prepared for. It is empty while files are replaced.
	Image string
	// Versions has the files of one image. While they are replaced, or after a crash in that, it has those of several.
	// Each file of the volume may then be from any of them.
	Versions []Files
	// MountPoints are the paths at which the runtime creates an empty file, to mount another one on it.
	MountPoints []string `json:",omitempty"`
}

func (r record) interrupted() bool { return len(r.Versions) > 1 }

func (r record) anyVersion(path string, matches func(File) bool) bool {
	return slices.ContainsFunc(r.Versions, func(files Files) bool { return matches(files[path]) })
}

func (r record) isMountPoint(path string, f File) bool {
	return f.Size == 0 && slices.Contains(r.MountPoints, path) && !r.anyVersion(path, File.exists)
}

// storedFile has the path as bytes, because JSON would damage a name that is not UTF-8.
type storedFile struct {
	Path []byte
	File
}

// MarshalJSON writes a list.
func (files Files) MarshalJSON() ([]byte, error) {
	stored := make([]storedFile, 0, len(files))
	for path, f := range files {
		stored = append(stored, storedFile{[]byte(path), f})
	}
	return json.Marshal(stored)
}

// UnmarshalJSON reads the list of MarshalJSON.
func (files *Files) UnmarshalJSON(text []byte) error {
	var stored []storedFile
	err := json.Unmarshal(text, &stored)
	*files = make(Files, len(stored))
	for _, f := range stored {
		(*files)[string(f.Path)] = f.File
	}
	return err
}

// load returns the record. It has no Versions if it is missing or damaged, so that all files count as a task's.
func (v Volume) load() (r record, err error) {
	text, err := os.ReadFile(v.Record)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	if json.Unmarshal(text, &r) != nil {
		return record{}, nil
	}
	return r, nil
}

func (v Volume) save(r record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(v.Record, text, 0o600, atomicfile.SyncAndDir)
}

// HasRecord reports whether the files that an image has given to the volume are known.
func (v Volume) HasRecord() bool { return changeTime(v.Record) != 0 }

// Adopt records that a volume was filled from an image, and changes no file. Those that differ count as a task's.
func (v Volume) Adopt(image Image, mountPoints []string) error {
	return v.save(record{Image: image.ID, Versions: []Files{image.files}, MountPoints: mountPoints})
}
