package compose

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/mount"
)

func (b *builder) mounts(list *node) (out []mount.Mount) {
	for _, n := range list.all() {
		m := mount.Mount{
			Type: mount.Type(b.oneOf(n.get("type"), "volume", "bind", "tmpfs")), Source: n.get("source").str(),
			Target: b.need(n, "target"), ReadOnly: b.truth(n.get("read_only")),
			Consistency: mount.Consistency(n.get("consistency").str()),
		}
		for _, kind := range []string{"volume", "bind", "tmpfs"} {
			if options := n.get(kind); options != nil && kind != string(m.Type) {
				b.refuse(options.Place, "a mount of type %s has no options of a %s", m.Type, kind)
			}
		}
		switch options := n.get(string(m.Type)); {
		case m.Type == mount.TypeBind:
			m.BindOptions = b.bind(n)
			if m.Source != "" && n.get("source").relative { // the client may run Windows
				m.Source = filepath.ToSlash(m.Source[len(filepath.VolumeName(m.Source)):])
			}
		case m.Type == mount.TypeVolume:
			b.volume(&m, n)
		case m.Type == mount.TypeTmpfs && options != nil:
			m.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: b.size(options.get("size"))}
			if mode := options.get("mode"); mode != nil {
				m.TmpfsOptions.Mode = os.FileMode(b.permissions(mode))
			}
		}
		out = append(out, m)
	}
	return out
}

func (b *builder) bind(n *node) *mount.BindOptions {
	known := []string{"/run", "/var/run", "/run/swarmnet", "/var/run/swarmnet"}
	switch source := path.Clean(b.need(n, "source")); {
	case path.Base(source) == "docker.sock" && !slices.Contains(known, path.Dir(source)):
		b.warn(n.Place, "%s is bound as it is: only /var/run/docker.sock becomes swarmnet's socket", source)
	case source == "/run" || source == "/var/run":
		b.warn(n.Place, "a socket of Docker in %s knows nothing of this cluster", source)
	}
	options := n.get("bind")
	if options == nil {
		return nil
	}
	b.oneOf(options.get("recursive"), "enabled")
	return &mount.BindOptions{
		Propagation:      mount.Propagation(options.get("propagation").str()),
		CreateMountpoint: b.truth(options.get("create_host_path")),
	}
}

func (b *builder) volume(m *mount.Mount, n *node) {
	options := n.get("volume")
	if m.Source == "" && options == nil {
		return
	}
	o := &mount.VolumeOptions{NoCopy: b.truth(options.get("nocopy")), Subpath: options.get("subpath").str()}
	m.VolumeOptions = o
	if m.Source == "" {
		o.Labels = options.get("labels").pairs()
		return
	}
	declared := b.declared("volumes", m.Source, n.Place)
	driver, driverOpts := declared.get("driver"), declared.get("driver_opts")
	var external bool
	if m.Source, external = b.nameOf(m.Source, declared); external {
		b.externalVolumes[m.Source] = declared.Place
		if own := cmp.Or(driver, driverOpts, declared.get("labels")); own != nil {
			b.refuse(own.Place, "an external volume has its settings already: leave this out")
		}
		return
	}
	if declared.get("name").str() != "" {
		b.namedVolumes[m.Source] = true
	}
	o.Labels = b.labels(declared.get("labels"), options.get("labels"))
	if driver.str() != "" && driver.text != "local" {
		b.refuse(driver.Place, "swarmnet has no volume plugin %s: the driver local mounts NFS and CIFS", driver.text)
	}
	if driver.str() != "" || driverOpts != nil {
		o.DriverConfig = &mount.Driver{Name: driver.str(), Options: driverOpts.pairs()}
	}
}
