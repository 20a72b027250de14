package dockerapi

import (
	"cmp"
	"net"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/overlay/driver"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// engineVersion begins with the release of Docker that has this API, because clients compare it with others.
const engineVersion = "27.5.0-swarmnet"

func (c *call) nodeInfo() (*pb.InfoResponse, error) {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return nil, err
	}
	return local.Info(c.ctx, &pb.InfoRequest{Brief: true})
}

func manages(i *pb.InfoResponse) bool {
	return i.GetRole() == pb.Role_ROLE_MANAGER && i.GetState() == string(swarm.LocalNodeStateActive)
}

func (c *call) ping() error {
	i, err := c.nodeInfo()
	if err != nil {
		return err
	}
	state := i.GetState()
	if manages(i) {
		state += "/manager"
	} else if state == string(swarm.LocalNodeStateActive) {
		state += "/worker"
	}
	c.Header().Set("Swarm", state)
	c.Header().Set("Docker-Experimental", "false")
	c.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	c.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_ = c.reply(http.StatusOK, nil)
	_, err = c.Write([]byte("OK"))
	return err
}

func (c *call) version() error {
	i, err := c.nodeInfo()
	if err != nil {
		return err
	}
	v := system.VersionResponse{
		Platform: system.PlatformInfo{Name: "swarmnet"}, Version: engineVersion,
		APIVersion: apiVersion(newestMinor), MinAPIVersion: apiVersion(oldestMinor),
		Os: "linux", Arch: c.options.Host().Arch, GitCommit: i.GetCommit(), GoVersion: i.GetGoVersion(),
		KernelVersion: i.GetKernel(),
	}
	v.Components = []system.ComponentVersion{
		{Name: "Engine", Version: v.Version, Details: map[string]string{
			"ApiVersion": v.APIVersion, "MinAPIVersion": v.MinAPIVersion, "Os": v.Os, "Arch": v.Arch,
			"GitCommit": v.GitCommit, "GoVersion": v.GoVersion, "KernelVersion": v.KernelVersion,
			"Experimental": "false",
		}},
		{Name: "swarmnet", Version: i.GetVersion()},
	}
	return c.reply(http.StatusOK, v)
}

func (c *call) info() error {
	i, err := c.nodeInfo()
	if err != nil {
		return err
	}
	host := c.options.Host()
	ociRuntime := cmp.Or(c.options.OCIRuntime, "runc")
	out := system.Info{
		ID: cmp.Or(i.GetNodeId(), i.GetHostname()), Name: i.GetHostname(), ServerVersion: engineVersion,
		Driver: "containerd", DriverStatus: [][2]string{}, LoggingDriver: "json-file",
		Plugins:     drivers(),
		MemoryLimit: true, CPUCfsPeriod: true, CPUCfsQuota: true, PidsLimit: true, IPv4Forwarding: true,
		SystemTime: time.Now().Format(time.RFC3339Nano), KernelVersion: i.GetKernel(), CgroupDriver: "cgroupfs",
		OperatingSystem: "Linux", OSType: "linux", Architecture: dockerspec.Machine(host.Arch),
		NCPU: host.CPUs, MemTotal: int64(host.Memory),
		IndexServerAddress: "https://index.docker.io/v1/", RegistryConfig: &registry.ServiceConfig{},
		Labels: []string{}, LiveRestoreEnabled: true, SecurityOptions: []string{}, CDISpecDirs: []string{},
		DefaultRuntime: ociRuntime, Runtimes: map[string]system.RuntimeWithStatus{ociRuntime: {}},
		Swarm: c.membership(i),
	}
	out.Containers, out.ContainersRunning, err = c.countBoxes()
	if err != nil {
		return err
	}
	out.ContainersStopped = out.Containers - out.ContainersRunning
	if conn, err := c.conn(); err == nil {
		images, _ := pb.NewImagesClient(conn).ListImages(c.ctx, &pb.ListImagesRequest{}) // none without containerd
		out.Images = len(images.GetImages())
	}
	return c.reply(http.StatusOK, out)
}

func (c *call) countBoxes() (all, running int, err error) {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return 0, 0, err
	}
	req := &pb.ListSandboxesRequest{All: true, EndedTasks: true, Brief: true, PageSize: pageSize}
	err = eachPage(c.ctx, local.ListSandboxes, req, &req.PageToken, func(page *pb.ListSandboxesResponse) error {
		for _, m := range page.GetSandboxes() {
			all++
			if m.GetState() == pb.SandboxState_SANDBOX_STATE_RUNNING {
				running++
			}
		}
		return nil
	})
	return all, running, err
}

func (c *call) membership(i *pb.InfoResponse) swarm.Info {
	out := swarm.Info{
		NodeID: i.GetNodeId(), LocalNodeState: swarm.LocalNodeState(i.GetState()), ControlAvailable: manages(i),
		Error: i.GetError(), Nodes: int(i.GetNodeCount()), Managers: int(i.GetManagerCount()),
	}
	out.NodeAddr, _, _ = net.SplitHostPort(i.GetAdvertiseAddr())
	for _, addr := range i.GetManagers() {
		out.RemoteManagers = append(out.RemoteManagers, swarm.Peer{Addr: addr})
	}
	if !manages(i) {
		return out
	}
	cluster, err := c.cluster()
	if err != nil {
		_, out.Error = describe(err)
		return out
	}
	out.Cluster = new(clusterInfo(cluster))
	return out
}

// drivers returns the built-in drivers, which Docker lists as plugins.
func drivers() system.PluginsInfo {
	return system.PluginsInfo{
		Volume: []string{"local"}, Network: driver.Makeable(), Log: []string{"json-file", "local"},
	}
}

// nodeDrivers returns them for the description of a node.
func nodeDrivers() (out []swarm.PluginDescription) {
	add := func(kind string, names []string) {
		for _, name := range names {
			out = append(out, swarm.PluginDescription{Type: kind, Name: name})
		}
	}
	all := drivers()
	add("Log", all.Log)
	add("Network", all.Network)
	add("Volume", all.Volume)
	return out
}
