package dockerspec

import (
	"cmp"
	"path"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// profiles reads the host access that Docker's services can have.
func (r *reader) profiles(given swarm.Privileges) (access model.HostAccess) {
	const field = inContainer + "Privileges."
	seccomp := cmp.Or(value(given.Seccomp).Mode, swarm.SeccompModeDefault)
	access.NoSeccomp = seccomp == swarm.SeccompModeUnconfined
	known := access.NoSeccomp || seccomp == swarm.SeccompModeDefault
	r.lacks(!known || len(value(given.Seccomp).Profile) > 0, field+"Seccomp", "seccomp profile but the default")
	switch value(given.AppArmor).Mode {
	case "", swarm.AppArmorModeDefault:
	case swarm.AppArmorModeDisabled:
		access.AppArmor = model.Unconfined
	default:
		r.refuse(field+"AppArmor", "the mode of AppArmor is default or disabled")
	}
	return access
}

func privilegesTo(t model.TaskSpec) *swarm.Privileges {
	p := swarm.Privileges{NoNewPrivileges: value(t.Privileges.NoNewPrivileges)}
	if t.HostAccess().NoSeccomp {
		p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
	}
	if t.HostAccess().AppArmor == model.Unconfined {
		p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
	}
	return unlessZero(p)
}

// hostAccess reads that of a standalone container.
func (r *reader) hostAccess(t *model.TaskSpec, h container.HostConfig) {
	access := &t.Container.HostAccess
	access.Privileged = h.Privileged
	var err error
	access.PID, err = parse.Namespace(string(h.PidMode))
	r.check("HostConfig.PidMode", err)
	access.IPC, err = parse.Namespace(string(h.IpcMode))
	r.check("HostConfig.IpcMode", err)
	for _, option := range h.SecurityOpt {
		r.check("HostConfig.SecurityOpt", parse.Security(option, &t.Privileges, access))
	}
}

func (r *reader) devices(t *model.TaskSpec, h container.HostConfig) {
	var names []string
	for _, d := range h.Devices {
		if model.IsCDIDevice(d.PathOnHost) { // older clients take it for a path
			names = append(names, d.PathOnHost)
			continue
		}
		t.Container.Devices = append(t.Container.Devices, model.Device{
			Source: path.Clean(d.PathOnHost), Target: path.Clean(cmp.Or(d.PathInContainer, d.PathOnHost)),
			Access: cmp.Or(d.CgroupPermissions, "rwm"),
		})
	}
	for _, d := range h.DeviceRequests {
		requested, err := parse.GPURequest{Driver: d.Driver, Count: d.Count, IDs: d.DeviceIDs}.Devices()
		r.check("HostConfig.DeviceRequests", err)
		r.passes(len(d.Options) > 0, "HostConfig.DeviceRequests.Options", "an option of a device")
		names = append(names, requested...)
	}
	implied, err := parse.GPUsOfRuntime(h.Runtime, t.Env)
	r.check("HostConfig.Runtime", err)
	if len(names) == 0 {
		names = implied
	}
	t.Container.CDIDevices = parse.DeviceUnion(names)
}

func hostAccessTo(h *container.HostConfig, c model.Container) {
	h.Privileged = c.HostAccess.Privileged
	h.SecurityOpt = append(h.SecurityOpt, c.HostAccess.SecurityOptions()...)
	if c.HostAccess.PID {
		h.PidMode = "host"
	}
	if c.HostAccess.IPC {
		h.IpcMode = container.IPCModeHost
	}
	if len(c.CDIDevices) > 0 {
		h.DeviceRequests = []container.DeviceRequest{{Driver: "cdi", DeviceIDs: c.CDIDevices}}
	}
}
