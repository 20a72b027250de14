package taskview

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/model"
)

const (
	host rootdir.Root = "/"
	// fileBytes is the most that is read of a file.
	fileBytes = 64 << 10
)

// mount is a mount of a spec, with the file that the task sees at its target.
type mount struct {
	model.Mount
	root rootdir.Root
	seen unix.Statx_t
}

// eachMount reports the mounts, secrets and configs that are not in place, and the results of check for the others.
func eachMount(root rootdir.Root, spec model.TaskSpec, check func(mount) pressure.Symptom) (out []pressure.Symptom) {
	mounts := slices.Clone(spec.Mounts)
	for _, ref := range spec.Secrets {
		if ref.Target != "" {
			mounts = append(mounts, model.Mount{Type: model.MountTmpfs, Target: ref.Target, ReadOnly: true})
		}
	}
	// Of two targets that lead to one place, the later one is on top.
	slices.SortFunc(mounts, func(a, b model.Mount) int { return strings.Compare(b.Target, a.Target) })
	onTop := map[uint64]model.Mount{}
	for _, m := range mounts {
		seen, err := root.Stat(m.Target)
		other, stacked := onTop[seen.Mnt_id]
		var s pressure.Symptom
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
		case err != nil, !isMountPoint(seen), stacked && other.Source != m.Source:
			s.Kind = pressure.Covered
		default:
			onTop[seen.Mnt_id] = m
			s = check(mount{m, root, seen})
		}
		if s.Kind != "" && len(out) < mostStrains {
			s.Subject = m.Target
			out = append(out, s)
		}
	}
	return out
}

func isMountPoint(st unix.Statx_t) bool { return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 }

var fileExtensions = strings.Fields(`.cfg .cnf .conf .crt .env .htpasswd .html .ini .js .json .key .pem .php .properties
	.py .sh .sock .sql .sqlite .sqlite3 .toml .txt .xml .yaml .yml`)

// content returns the fault of a bind mount's content, or "". hides is set if the image has files at its target.
func (m mount) content(hides bool) pressure.Kind {
	substituted := m.DockerAPI != "" || m.Source == model.DockerVolumes
	// Upgrades of the host replace its time zone, and the kernel's files depend on the reader.
	volatile := below(m.Source, "/etc/localtime", "/proc", "/sys")
	if m.Type != model.MountBind || substituted || volatile {
		return ""
	}
	source, err := host.Stat(m.Source)
	namedAsFile := slices.Contains(fileExtensions, path.Ext(m.Target)) || path.Base(m.Target) == "Caddyfile"
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return pressure.Deleted
	case err == nil && m.outdated(source):
		return pressure.Replaced
	case hides && m.root.Empty(m.Target):
		return pressure.Hiding
	case namedAsFile && m.root.Empty(m.Target):
		return pressure.NotAFile
	}
	return ""
}

// outdated reports whether the source of a bind mount is now another file, with another content.
func (m mount) outdated(source unix.Statx_t) bool {
	sameDevice := source.Dev_major == m.seen.Dev_major && source.Dev_minor == m.seen.Dev_minor
	if !sameDevice { // the host has mounted a disk since, or containerd has other mounts than the daemon
		entries, _ := host.List(m.Source, 1)
		return len(entries) > 0 && m.root.Empty(m.Target)
	}
	if source.Ino == m.seen.Ino {
		return false
	}
	ours, ourErr := host.Read(m.Source, fileBytes)
	theirs, theirErr := m.root.Read(m.Target, fileBytes)
	return ourErr != nil || theirErr != nil || source.Size != m.seen.Size || !bytes.Equal(ours, theirs)
}

// Hiding returns the targets of the bind mounts at which an image has files that a program may need.
func Hiding(image rootdir.Root, mounts []model.Mount) (targets []string) {
	for _, m := range mounts {
		scratch := below(m.Target, "/run", "/tmp", "/var/cache", "/var/log", "/var/run", "/var/tmp")
		if m.Type == model.MountBind && !scratch && hasFiles(image, m.Target, 1) {
			targets = append(targets, m.Target)
		}
	}
	return targets
}

// hasFiles looks at the first entries of a directory, and depth levels below. Files such as .gitkeep do not count.
func hasFiles(root rootdir.Root, dir string, depth int) bool {
	entries, _ := root.List(dir, 32)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		if strings.HasPrefix(e.Name(), ".") {
			return false
		}
		return e.Type().IsRegular() || e.IsDir() && depth > 0 && hasFiles(root, path.Join(dir, e.Name()), depth-1)
	})
}

func below(file string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(file+"/", dir+"/") })
}
