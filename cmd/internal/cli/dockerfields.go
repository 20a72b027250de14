package cli

import (
	"context"
	"net/netip"

	"github.com/swarmnet/swarmnet/client/docker/dockerapi"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
)

// withDockerFields adds the fields that Docker's API shows for an object to its own.
func (a *app) withDockerFields(ctx context.Context, own view.Value, object any) (view.Value, error) {
	described, err := dockerapi.Describe(ctx, a.ops(), object)
	if described == nil {
		return own, err
	}
	return own.With(view.OfJSON(described)), err
}

// docker returns the fields of `docker info`.
func (i clusterInfo) docker() map[string]any {
	var managers []map[string]any
	for _, addr := range i.Managers {
		managers = append(managers, map[string]any{"Addr": addr})
	}
	advertised, _ := netip.ParseAddrPort(i.AdvertiseAddr) // empty outside a cluster
	return map[string]any{
		"Name": i.Hostname, "ServerVersion": i.Version, "KernelVersion": i.Kernel, "OSType": "linux",
		"Swarm": map[string]any{
			"LocalNodeState": i.State, "NodeID": i.Node, "NodeAddr": advertised.Addr(), "Error": i.Error,
			"ControlAvailable": i.Role == "manager" && i.State != "locked",
			"Nodes":            i.NodeCount, "Managers": i.ManagerCount,
			"RemoteManagers": managers, "Cluster": map[string]any{"ID": i.Cluster, "DataPathPort": i.DataPathPort},
		},
	}
}

// docker returns the fields of `docker version`.
func (v versions) docker() map[string]any {
	o := map[string]any{"Client": map[string]any{"Os": v.Client.OS, "GitCommit": v.Client.Commit}, "Server": nil}
	if d := v.Daemon; d != nil {
		o["Server"] = map[string]any{ // it runs on the client's host
			"Version": d.Version, "GitCommit": d.Commit, "GoVersion": d.GoVersion, "KernelVersion": d.Kernel,
			"Os": v.Client.OS, "Arch": v.Client.Arch,
		}
	}
	return o
}
