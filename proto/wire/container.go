package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func containerTo(c *model.Container) *pb.Container {
	if c == nil {
		return nil
	}
	return &pb.Container{
		Image: c.Image, Pull: enumTo[pb.PullPolicy](c.Pull), Entrypoint: words(c.Entrypoint), Args: words(c.Args),
		ReadOnly: c.ReadOnly, Init: c.Init, Groups: words(c.Groups), ShmSizeBytes: c.ShmSizeBytes,
		Devices: each(c.Devices, func(d model.Device) *pb.Device {
			return &pb.Device{Source: d.Source, Target: d.Target, Access: d.Access}
		}),
		Log:   unlessZero(c.Log, &pb.LogLimits{MaxSizeBytes: c.Log.MaxSizeBytes, MaxFiles: c.Log.MaxFiles}),
		Check: imageCheckTo(c.Check), PullChosen: c.PullChosen, UnsetEnv: words(c.UnsetEnv),
		HostAccess: hostAccessTo(c.HostAccess), CdiDevices: words(c.CDIDevices), NoLog: c.NoLog,
	}
}

func hostAccessTo(h model.HostAccess) *pb.HostAccess {
	return unlessZero(h, &pb.HostAccess{
		Privileged: h.Privileged, Pid: h.PID, Ipc: h.IPC, NoSeccomp: h.NoSeccomp, AppArmor: h.AppArmor,
	})
}

func hostAccessFrom(m *pb.HostAccess) model.HostAccess {
	return model.HostAccess{
		Privileged: m.GetPrivileged(), PID: m.GetPid(), IPC: m.GetIpc(), NoSeccomp: m.GetNoSeccomp(),
		AppArmor: m.GetAppArmor(),
	}
}

func imageCheckTo(c model.ImageCheck) *pb.ImageCheck {
	return unlessZero(c, &pb.ImageCheck{
		Off: c.Off, Interval: durationTo(c.Interval), Timeout: durationTo(c.Timeout), Retries: c.Retries,
		StartPeriod: durationTo(c.StartPeriod), StartInterval: durationTo(c.StartInterval),
	})
}

func (d *decoder) imageCheck(m *pb.ImageCheck) model.ImageCheck {
	return model.ImageCheck{
		Off: m.GetOff(), Interval: d.duration("check.interval", m.GetInterval()),
		Timeout: d.duration("check.timeout", m.GetTimeout()), Retries: m.GetRetries(),
		StartPeriod:   d.duration("check.start_period", m.GetStartPeriod()),
		StartInterval: d.duration("check.start_interval", m.GetStartInterval()),
	}
}

func checkDefaultsTo(c model.CheckDefaults) *pb.CheckDefaults {
	return unlessZero(c, &pb.CheckDefaults{
		Interval: durationTo(c.Interval), Timeout: durationTo(c.Timeout), Retries: c.Retries,
	})
}

func (d *decoder) checkDefaults(m *pb.CheckDefaults) model.CheckDefaults {
	return model.CheckDefaults{
		Interval: d.duration("health.defaults.interval", m.GetInterval()),
		Timeout:  d.duration("health.defaults.timeout", m.GetTimeout()), Retries: m.GetRetries(),
	}
}

func PullPolicyToProto(p model.PullPolicy) pb.PullPolicy { return enumTo[pb.PullPolicy](p) }

func PullPolicyFromProto(m pb.PullPolicy) (model.PullPolicy, error) {
	return decode((*decoder).pullPolicy, m)
}

func (d *decoder) pullPolicy(m pb.PullPolicy) model.PullPolicy {
	return enumFrom(d, "pull policy", m, model.PullNever)
}

func (d *decoder) container(m *pb.Container) *model.Container {
	if m == nil {
		return nil
	}
	return &model.Container{
		Image: m.GetImage(), Pull: d.pullPolicy(m.GetPull()), Entrypoint: words(m.GetEntrypoint()),
		Args: words(m.GetArgs()), ReadOnly: m.GetReadOnly(), Init: m.GetInit(),
		PullChosen: m.GetPullChosen(), UnsetEnv: words(m.GetUnsetEnv()),
		HostAccess: hostAccessFrom(m.GetHostAccess()), CDIDevices: words(m.GetCdiDevices()), NoLog: m.GetNoLog(),
		Groups: words(m.GetGroups()), ShmSizeBytes: m.GetShmSizeBytes(), Check: d.imageCheck(m.GetCheck()),
		Devices: each(m.GetDevices(), func(d *pb.Device) model.Device {
			return model.Device{Source: d.GetSource(), Target: d.GetTarget(), Access: d.GetAccess()}
		}),
		Log: model.LogLimits{MaxSizeBytes: m.GetLog().GetMaxSizeBytes(), MaxFiles: m.GetLog().GetMaxFiles()},
	}
}
