package dockerapi

import (
	"cmp"
	"maps"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/storage"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// boxView has the objects that the descriptions of containers refer to.
type boxView struct {
	node      string
	hostname  string // of the node
	images    ops.SandboxImages
	imagesErr error
	networks  map[model.NetworkID]model.Network
	volumes   map[string]string // their directories
}

// viewOf reads what some containers refer to. They are also shown while containerd or the managers are away.
func (c *call) viewOf(api nodeAPI, all ...box) (boxView, error) {
	return c.readView(api, &pb.ListImagesRequest{Containers: true}, all...)
}

// viewOfOne reads no other container and no other image. It knows no tags, so it cannot give a summary.
func (c *call) viewOfOne(api nodeAPI, b box) (boxView, error) {
	itsImage := &pb.ListImagesRequest{Containers: true, Container: string(b.ID), Name: b.Spec.Task.Image()}
	return c.readView(api, itsImage, b)
}

func (c *call) readView(api nodeAPI, which *pb.ListImagesRequest, all ...box) (boxView, error) {
	v := boxView{networks: map[model.NetworkID]model.Network{}, volumes: map[string]string{}}
	var node, images bool
	var volumes []string
	for _, b := range all {
		t := b.Spec.Task
		node = node || b.Service != "" || b.Spec.Mode == model.ModeHost
		images = images || t.Container != nil
		for _, m := range t.Mounts {
			if m.Type == model.MountVolume {
				volumes = append(volumes, m.Source)
			}
		}
		for _, e := range b.Endpoints {
			if _, known := v.networks[e.Network]; !known {
				v.networks[e.Network], _ = c.ops.NetworkByID(c.ctx, e.Network)
			}
		}
	}
	if images {
		v.setImages(c.imageList(api, which))
	}
	if len(volumes) > 0 {
		list, _ := api.ListVolumes(c.ctx, &pb.ListVolumesRequest{PathsOf: volumes})
		for _, m := range list.GetVolumes() {
			v.volumes[m.GetName()] = m.GetPath()
		}
	}
	if !node {
		return v, nil
	}
	info, err := api.Info(c.ctx, &pb.InfoRequest{Brief: true})
	v.node = info.GetNodeId()
	v.hostname = info.GetHostname()
	return v, err
}

func (v *boxView) readImages(c *call, api nodeAPI) {
	v.setImages(c.imageList(api, &pb.ListImagesRequest{Containers: true}))
}

func (v *boxView) setImages(list *pb.ImageList, err error) {
	v.images, v.imagesErr = ops.SandboxImagesOf(list), err
}

func (v boxView) image(b box) ops.NodeImage { return v.images.Of(b.Sandbox) }

// listedImage returns the name of a container's image, or its id if the name has come to mean another.
func (v boxView) listedImage(b box, name string) string {
	named, _, _ := v.images.Find(b.Spec.Task.Image())
	if runs := v.image(b).GetDigest(); runs != named.GetDigest() {
		return runs
	}
	return name
}

func (v boxView) networkName(id model.NetworkID) string {
	return cmp.Or(v.networks[id].Spec.Name, string(id))
}

func (v boxView) settings(b box) (*container.Config, *container.HostConfig) {
	if len(b.Spec.Networks) > 0 { // NetworkMode is the name of the first, unless a client has sent one
		first := v.networkName(b.Spec.Networks[0].Network)
		b.Spec.Networks = []model.NetworkAttachment{{Network: model.NetworkID(first)}}
	}
	c, h := dockerspec.SandboxToDocker(b.Spec, imageConfig(v.image(b)))
	switch b.Spec.Mode {
	case model.ModeHost:
		c.Hostname = cmp.Or(c.Hostname, v.hostname)
	case model.ModeNetworks, model.ModeNone:
		c.Hostname = cmp.Or(c.Hostname, model.ShortID(b.ID))
	}
	if b.Service != "" {
		h.RestartPolicy = container.RestartPolicy{Name: container.RestartPolicyDisabled} // the managers replace it
		maps.Copy(c.Labels, ops.SwarmLabels(b.Sandbox, v.node))
	}
	return c, h
}

func (v boxView) mounts(b box, host *container.HostConfig) []container.MountPoint {
	out := []container.MountPoint{}
	for _, m := range b.Spec.Task.Mounts {
		if _, listed := host.Tmpfs[m.Target]; listed {
			continue
		}
		p := container.MountPoint{Type: mount.Type(m.Type.String()), Destination: m.Target, RW: !m.ReadOnly}
		p.Mode = mountMode(m, host)
		switch m.Type {
		case model.MountVolume:
			p.Name, p.Source, p.Driver = m.Source, v.volumes[m.Source], "local"
		case model.MountBind:
			p.Source, p.Propagation = m.Source, cmp.Or(mount.Propagation(m.Propagation), mount.PropagationRPrivate)
		}
		out = append(out, p)
	}
	return out
}

// mountMode returns the options of a mount as they were written. Docker has z for a requested volume without any.
func mountMode(m model.Mount, host *container.HostConfig) string {
	requested := slices.ContainsFunc(host.Mounts, func(o mount.Mount) bool { return path.Clean(o.Target) == m.Target })
	for _, bind := range host.Binds {
		_, rest, _ := strings.Cut(bind, ":")
		target, options, _ := strings.Cut(rest, ":")
		if path.Clean(target) != m.Target {
			continue
		}
		if options != "" {
			return options
		}
		requested = true
	}
	if requested && m.Type == model.MountVolume {
		return "z"
	}
	return ""
}

// ports has the published ports of a running container, and its other exposed ones without a binding.
func (b box) ports(c *container.Config) network.PortMap {
	out := dockerspec.PortsToDocker(ops.BoundPorts(b.Sandbox.Sandbox))
	for p := range c.ExposedPorts {
		if out[p] == nil && b.State == model.SandboxRunning && b.Spec.Mode == model.ModeNetworks {
			out[p] = nil
		}
	}
	return out
}

func (b box) state(c *container.Config) *container.State {
	s := &container.State{
		Status: container.ContainerState(b.State.String()), Running: b.Active(),
		Restarting: b.State == model.SandboxRestarting, ExitCode: b.Status.ExitCode,
		OOMKilled: b.Status.Why().Code == model.CauseOutOfMemory,
		StartedAt: b.Started.UTC().Format(time.RFC3339Nano), FinishedAt: b.Finished.UTC().Format(time.RFC3339Nano),
	}
	if b.State == model.SandboxRunning {
		s.Pid = b.Status.PID
	}
	if b.Paused {
		s.Status, s.Paused = container.StatePaused, true
	}
	if b.Status.State == model.TaskRejected {
		s.Error = b.Status.Err
	}
	s.Health = b.health(c.Healthcheck)
	return s
}

// health returns nil without a check. As in Docker, a container that has ended is unhealthy.
func (b box) health(check *container.HealthConfig) *container.Health {
	hasCheck := check != nil && len(check.Test) > 1
	hasEnded := b.State == model.SandboxExited && !b.Started.IsZero()
	checked := b.Status.Health != model.HealthNone || len(b.healthLog) > 0 || hasCheck && hasEnded
	if !checked {
		return nil
	}
	state := cmp.Or(b.Status.Health, model.Unhealthy)
	h := &container.Health{Status: container.HealthStatus(state.String()), Log: []*container.HealthcheckResult{}}
	for _, r := range b.healthLog {
		h.FailingStreak = int(r.GetFailures())
		h.Log = append(h.Log, &container.HealthcheckResult{
			Start: r.GetStarted().AsTime(), End: r.GetFinished().AsTime(), ExitCode: int(r.GetExitCode()),
			Output: string(r.GetOutput()),
		})
	}
	return h
}

// containerDetail is the answer to an inspection.
type containerDetail struct {
	container.InspectResponse
	Config          configWithMAC
	NetworkSettings networkSettings
}

// networkSettings has the endpoint on the network bridge at the top, too. Docker's present types lack these fields.
type networkSettings struct {
	container.NetworkSettings
	IPAddress, Gateway, GlobalIPv6Address, IPv6Gateway netip.Addr
	IPPrefixLen, GlobalIPv6PrefixLen                   int
	EndpointID                                         string
	MacAddress                                         network.HardwareAddr
}

type configWithMAC struct {
	*container.Config
	MacAddress network.HardwareAddr `json:",omitempty"`
}

func (c *call) showContainer(api nodeAPI, b box) (containerDetail, error) {
	v, err := c.viewOfOne(api, b)
	if err != nil {
		return containerDetail{}, err
	}
	config, host := v.settings(b)
	var n networkSettings
	n.SandboxID, n.Ports, n.Networks = string(b.ID), b.ports(config), v.endpoints(b)
	if e := n.Networks[model.DriverBridge]; e != nil {
		n = networkSettings{
			n.NetworkSettings, e.IPAddress, e.Gateway, e.GlobalIPv6Address, e.IPv6Gateway, e.IPPrefixLen,
			e.GlobalIPv6PrefixLen, e.EndpointID, e.MacAddress,
		}
	}
	d := container.InspectResponse{
		ID: string(b.ID), Name: "/" + b.Spec.Name, Created: b.Meta.CreatedAt.UTC().Format(time.RFC3339Nano),
		Args: []string{}, State: b.state(config), Image: v.image(b).GetDigest(), RestartCount: int(b.Restarts),
		Platform: "linux", HostConfig: host, Mounts: v.mounts(b, host), GraphDriver: noStorage(),
	}
	if command := slices.Concat(config.Entrypoint, config.Cmd); len(command) > 0 {
		d.Path, d.Args = command[0], command[1:]
	}
	return containerDetail{d, configWithMAC{config, v.mainMAC(b, host.NetworkMode)}, n}, nil
}

func (c *call) inspectContainer(api nodeAPI, b box) error {
	d, err := c.showContainer(api, b)
	if err != nil {
		return err
	}
	// A task and its container have one id, and `docker inspect` stops at the container. So it has the fields of both.
	var task *swarm.Task
	if b.Service != "" {
		c.ctx = wire.AcceptOld(c.ctx)
		task, _ = c.describeTask(string(b.ID)) // only a manager knows them
	}
	return c.reply(http.StatusOK, struct {
		containerDetail
		*swarm.Task
		Name string // Task has one at the same depth, and JSON would drop both
	}{d, task, d.Name})
}

func noStorage() *storage.DriverData { return &storage.DriverData{Data: map[string]string{}} }
