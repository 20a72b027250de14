package main

import (
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/rpm"
)

const packageDir = "deploy/package"

func (b build) deb(w io.Writer) error { return b.pack(w, "deb", deb.Default) }
func (b build) rpm(w io.Writer) error { return b.pack(w, "rpm", rpm.DefaultRPM) }

// pack writes the package that nfpm.yaml describes.
func (b build) pack(w io.Writer, format string, packager nfpm.Packager) error {
	config, err := nfpm.ParseFile(filepath.Join(packageDir, "nfpm.yaml"))
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	info.Arch, info.Version, info.Prerelease, info.MTime = b.arch, b.version, "", b.time
	dir, err := os.MkdirTemp("", "swarmnet-package-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	f := maps.Clone(b.files)
	packaged := strings.NewReplacer("/usr/local/bin/", "/usr/bin/", "/usr/local/sbin/", "/usr/bin/")
	for name, content := range f {
		if filepath.Ext(name) == ".service" {
			f[name] = []byte(packaged.Replace(string(content)))
		}
	}
	if err := f.add(packageDir, "common.sh"); err != nil {
		return err
	}
	for _, script := range []*string{&info.Scripts.PostInstall, &info.Scripts.PreRemove, &info.Scripts.PostRemove} {
		if err := f.add(packageDir, *script); err != nil {
			return err
		}
		f[*script] = slices.Concat(f["common.sh"], []byte("\n"), f[*script])
		*script = filepath.Join(dir, *script)
	}
	for _, c := range info.Contents {
		if c.Source != "" && c.Type != "symlink" { // the source of a link is a path on the host
			c.Source = filepath.Join(dir, c.Source)
		}
	}
	if err := f.write(dir); err != nil {
		return err
	}
	return packager.Package(info, w)
}
