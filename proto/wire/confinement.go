package wire

import (
	"math"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// unlessZero returns m, or nil if v is zero. An empty message would need the feature level of its field.
func unlessZero[T comparable, M any](v T, m *M) *M {
	var zero T
	if v == zero {
		return nil
	}
	return m
}

func resourcesTo(r model.Resources) *pb.Resources {
	return unlessZero(r, &pb.Resources{NanoCpus: r.NanoCPUs, MemoryBytes: r.MemoryBytes})
}

func resourcesFrom(m *pb.Resources) model.Resources {
	return model.Resources{NanoCPUs: m.GetNanoCpus(), MemoryBytes: m.GetMemoryBytes()}
}

// confinementTo sets the resources, privileges, sysctls and mounts of m.
func confinementTo(m *pb.TaskSpec, s model.TaskSpec) {
	if l := s.Resources.Limits; s.Resources != (model.TaskResources{}) {
		m.Resources = &pb.TaskResources{
			Limits:       unlessZero(l, &pb.Limits{NanoCpus: l.NanoCPUs, MemoryBytes: l.MemoryBytes, Pids: l.Pids}),
			Reservations: resourcesTo(s.Resources.Reservations),
		}
	}
	if p := s.Privileges; !p.IsZero() {
		m.Privileges = &pb.Privileges{CapAdd: words(p.CapAdd), CapDrop: words(p.CapDrop)}
		if p.NoNewPrivileges != nil {
			m.Privileges.NewPrivileges = &pb.Privileges_NoNewPrivileges{NoNewPrivileges: *p.NoNewPrivileges}
		}
	}
	m.Ulimits = each(s.Ulimits, func(u model.Ulimit) *pb.Ulimit {
		return &pb.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard}
	})
	m.Sysctls, m.Mounts = labels(s.Sysctls), each(s.Mounts, mountTo)
	m.OomScoreAdj = int32(min(max(s.OOMScoreAdj, math.MinInt32), math.MaxInt32))
}

// confinement is the inverse of confinementTo.
func (d *decoder) confinement(s *model.TaskSpec, m *pb.TaskSpec) {
	l := m.GetResources().GetLimits()
	s.Resources = model.TaskResources{
		Limits:       model.Limits{NanoCPUs: l.GetNanoCpus(), MemoryBytes: l.GetMemoryBytes(), Pids: l.GetPids()},
		Reservations: resourcesFrom(m.GetResources().GetReservations()),
	}
	if p := m.GetPrivileges(); p != nil {
		s.Privileges = model.Privileges{CapAdd: words(p.GetCapAdd()), CapDrop: words(p.GetCapDrop())}
		if p.GetNewPrivileges() != nil {
			s.Privileges.NoNewPrivileges = new(p.GetNoNewPrivileges())
		}
	}
	s.Ulimits = each(m.GetUlimits(), func(u *pb.Ulimit) model.Ulimit {
		return model.Ulimit{Name: u.GetName(), Soft: u.GetSoft(), Hard: u.GetHard()}
	})
	s.Sysctls, s.Mounts = labels(m.GetSysctls()), decodeEach(d, m.GetMounts(), (*decoder).mount)
	s.OOMScoreAdj = int(m.GetOomScoreAdj())
}

func mountTo(m model.Mount) *pb.Mount {
	o := m.Tmpfs
	options := &pb.TmpfsOptions{SizeBytes: o.SizeBytes, Mode: o.Mode, Uid: o.UID, Gid: o.GID, Exec: o.Exec}
	return &pb.Mount{
		Type: enumTo[pb.MountType](m.Type), Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly,
		Tmpfs: unlessZero(o, options), Propagation: m.Propagation, CreateSource: m.CreateSource, NoCopy: m.NoCopy,
		Subpath: m.Subpath, Volume: VolumeOptionsToProto(m.Volume), DockerApi: m.DockerAPI,
	}
}

func VolumeOptionsToProto(o *model.VolumeOptions) *pb.VolumeOptions {
	if o == nil {
		return nil
	}
	return &pb.VolumeOptions{Labels: labels(o.Labels), Type: o.Type, Device: o.Device, Options: o.Options}
}

func VolumeOptionsFromProto(m *pb.VolumeOptions) *model.VolumeOptions {
	if m == nil {
		return nil
	}
	return &model.VolumeOptions{
		Labels: labels(m.GetLabels()), Type: m.GetType(), Device: m.GetDevice(), Options: m.GetOptions(),
	}
}

func (d *decoder) mount(m *pb.Mount) model.Mount {
	o := m.GetTmpfs()
	return model.Mount{
		Type:   enumFrom(d, "mount type", m.GetType(), model.MountVolume),
		Source: m.GetSource(), Target: m.GetTarget(), ReadOnly: m.GetReadOnly(),
		Tmpfs: model.TmpfsOptions{
			SizeBytes: o.GetSizeBytes(), Mode: o.GetMode(), UID: o.GetUid(), GID: o.GetGid(), Exec: o.GetExec(),
		},
		Propagation: m.GetPropagation(), CreateSource: m.GetCreateSource(), NoCopy: m.GetNoCopy(),
		Subpath: m.GetSubpath(), Volume: VolumeOptionsFromProto(m.GetVolume()), DockerAPI: m.GetDockerApi(),
	}
}

// healthTo leaves the field unspecified without a health check, as lower feature levels store it.
func healthTo(h model.HealthState) pb.HealthState { return pb.HealthState(h) }

func (d *decoder) health(m pb.HealthState) model.HealthState {
	return enumFrom(d, "health", m+1, model.Unhealthy)
}
