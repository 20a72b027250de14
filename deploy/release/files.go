package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// files are contents by their paths. A path that ends with a slash is a directory. Modes, owners and times of the
// sources are not kept, because they differ between checkouts.
type files map[string][]byte

// The names of the executable files.
const (
	program       = "swarmnet"
	hetznerHook   = "hooks/hetzner.sh"
	backupScript  = "swarmnet-restic"
	restoreScript = "swarmnet-restic-restore"
)

// readFiles returns the files of the archive.
func readFiles(stage, arch string) (files, error) {
	f, docs := files{}, os.DirFS(filepath.Join(stage, "docs"))
	err := fs.WalkDir(docs, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			f[name], err = fs.ReadFile(docs, name)
		}
		return err
	})
	return f, errors.Join(err, f.add(filepath.Join(stage, arch), program), f.add(".", "LICENSE"),
		f.add("deploy", "swarmnet.service", "swarmnet-shutdown.service", "swarmnet-mounts.conf"),
		f.add("deploy", "swarmnet-backup.service", "swarmnet-backup.timer", hetznerHook),
		f.add("examples/backup", backupScript, restoreScript, "swarmnet-restic.service", "swarmnet-restic.timer"),
		f.add("deploy", "prometheus/alerts.yml", "prometheus/prometheus.yml", "grafana/swarmnet.json"))
}

func (f files) add(dir string, names ...string) (err error) {
	for _, name := range names {
		if f[name], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (f files) names() []string { return slices.Sorted(maps.Keys(f)) }

func mode(name string) int64 {
	switch {
	case name == "tmp/":
		return 0o1777
	case strings.HasSuffix(name, "/"), path.Base(name) == program,
		name == hetznerHook, name == backupScript, name == restoreScript:
		return 0o755
	}
	return 0o644
}

func (f files) write(dir string) error {
	for name, content := range f {
		to, perm := filepath.Join(dir, name), fs.FileMode(mode(name))
		err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, content, perm), os.Chmod(to, perm))
		if err != nil {
			return err
		}
	}
	return nil
}

// tarGzip writes the files as a compressed archive, with prefix before each path.
func (f files) tarGzip(w io.Writer, prefix string, at time.Time) error {
	packed := gzip.NewWriter(w)
	archive := tar.NewWriter(packed)
	for _, name := range f.names() {
		h := &tar.Header{Name: prefix + name, Mode: mode(name), Size: int64(len(f[name])), ModTime: at}
		if err := archive.WriteHeader(h); err != nil {
			return err
		}
		if _, err := archive.Write(f[name]); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), packed.Close())
}

func (b build) archive(w io.Writer) error { return b.files.tarGzip(w, b.name()+"/", b.time) }

// client writes the archive of a client, whose arch is OS_ARCH.
func (b build) client(stage string, w io.Writer) error {
	err := errors.Join(b.files.add(filepath.Join(stage, b.arch), program), b.files.add(".", "LICENSE"))
	if strings.HasPrefix(b.arch, "windows") {
		b.files[program+".exe"] = b.files[program]
		delete(b.files, program)
	}
	return errors.Join(err, b.archive(w))
}
