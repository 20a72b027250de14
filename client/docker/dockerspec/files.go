package dockerspec

import (
	"cmp"
	"path"
	"strconv"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

func (r *reader) mount(field string, d mount.Mount) model.Mount {
	m := model.Mount{Source: d.Source, Target: path.Clean(d.Target), ReadOnly: d.ReadOnly}
	kind := cmp.Or(d.Type, mount.TypeBind)
	switch kind {
	case mount.TypeBind:
		o := value(d.BindOptions)
		r.lacks(o.NonRecursive || o.ReadOnlyNonRecursive || o.ReadOnlyForceRecursive, field+".BindOptions",
			"option for the recursion of a bind mount")
		m.Type, m.Source, m.CreateSource = model.MountBind, path.Clean(d.Source), o.CreateMountpoint
		if o.Propagation != mount.PropagationRPrivate {
			m.Propagation = string(o.Propagation)
		}
	case mount.TypeVolume:
		o := value(d.VolumeOptions)
		m.Type, m.NoCopy, m.Subpath = model.MountVolume, o.NoCopy, o.Subpath
		m.Volume = r.volume(field+".VolumeOptions.DriverConfig", o)
	case mount.TypeTmpfs:
		m.Tmpfs = r.tmpfs(field+".TmpfsOptions", value(d.TmpfsOptions))
	default:
		r.lacks(true, field+".Type", "mounts of type "+strconv.Quote(string(kind)))
	}
	if kind != mount.TypeBind && value(d.BindOptions) != (mount.BindOptions{}) ||
		kind != mount.TypeVolume && unlessZero(value(d.VolumeOptions)) != nil ||
		kind != mount.TypeTmpfs && unlessZero(value(d.TmpfsOptions)) != nil ||
		value(d.ImageOptions).Subpath != "" {
		r.refuse(field, "the %s mount on %s has options of another type", kind, d.Target)
	}
	return m
}

func (r *reader) volume(field string, o mount.VolumeOptions) *model.VolumeOptions {
	driver := value(o.DriverConfig)
	r.lacks(driver.Name != "" && driver.Name != "local", field, "volume plugins, such as "+strconv.Quote(driver.Name)+
		": the driver local mounts NFS and CIFS")
	for _, key := range sortedKeys(driver.Options) {
		r.lacks(key != "type" && key != "device" && key != "o", field,
			"option "+strconv.Quote(key)+" for volumes: it has type, device and o")
	}
	return unlessZero(model.VolumeOptions{
		Labels: labels(o.Labels),
		Type:   driver.Options["type"], Device: driver.Options["device"], Options: driver.Options["o"],
	})
}

func (r *reader) tmpfs(field string, d mount.TmpfsOptions) model.TmpfsOptions {
	o := model.TmpfsOptions{SizeBytes: number[uint64](r, field+".SizeBytes", d.SizeBytes), Mode: uint32(d.Mode)}
	for _, option := range d.Options {
		known := len(option) == 1 && (option[0] == "exec" || option[0] == "noexec")
		r.lacks(!known, field+".Options", "option for a tmpfs here but exec and noexec")
		o.Exec = known && option[0] == "exec"
	}
	return o
}

func (r *reader) secret(field string, p *swarm.SecretReference) model.SecretRef {
	d := value(p)
	ref := model.SecretRef{Kind: model.KindSecret, Name: d.SecretName, Version: model.SecretID(d.SecretID)}
	return r.file(field, ref, "/run/secrets", d.File)
}

func (r *reader) config(field string, p *swarm.ConfigReference) model.SecretRef {
	d := value(p)
	r.lacks(d.Runtime != nil, field+".Runtime", "credential specs")
	ref := model.SecretRef{Kind: model.KindConfig, Name: d.ConfigName, Version: model.SecretID(d.ConfigID)}
	return r.file(field, ref, "/", (*swarm.SecretReferenceFileTarget)(d.File))
}

// file completes a reference. A relative name starts in dir.
func (r *reader) file(field string, ref model.SecretRef, dir string, p *swarm.SecretReferenceFileTarget,
) model.SecretRef {
	f := or(p, swarm.SecretReferenceFileTarget{Mode: 0o444})
	ref.Target = path.Clean(cmp.Or(f.Name, ref.Name))
	if !path.IsAbs(ref.Target) {
		ref.Target = path.Join(dir, ref.Target)
	}
	id := func(name, text string) uint32 {
		n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 32)
		if err != nil {
			r.refuse(field+".File."+name, "the %s of %s %s must be a number, not %q", name, ref.Kind, ref.Name, text)
		}
		return uint32(n)
	}
	ref.UID, ref.GID, ref.Mode = id("UID", f.UID), id("GID", f.GID), uint32(f.Mode)
	return ref
}
