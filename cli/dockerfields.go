package cli

import (
	"context"
	"net/netip"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/dockerview"
	"github.com/swarmnet/swarmnet/internal/ops"
)

// dockerFields returns the fields that Docker shows for an object of inspect. They are added to its own.
func dockerFields(obj any, networks func([]swarmnet.NetworkID) dockerview.Networks) dockerview.Object {
	networksOf := func(endpoints []swarmnet.Endpoint) dockerview.Networks {
		var ids []swarmnet.NetworkID
		for _, e := range endpoints {
			ids = append(ids, e.Network)
		}
		return networks(ids)
	}
	switch o := obj.(type) {
	case sandboxInfo:
		return dockerview.Container(o.Sandbox, ops.BoundPorts(o.Sandbox), networksOf(o.Endpoints))
	case ops.TaskDetail:
		return dockerview.Task(o.Task, o.Endpoints, networksOf(o.Endpoints))
	case serviceInfo:
		var ids []swarmnet.NetworkID
		for _, v := range o.VIPs {
			ids = append(ids, v.Network)
		}
		return dockerview.Service(o.Service, o.Status, networks(ids))
	case ops.NetworkDetail:
		return dockerview.Network(o.Network)
	case ops.NetworkSummary:
		return dockerview.Network(o.Network)
	case nodeInfo:
		return dockerview.Node(o.Node, o.ManagerStatus != nil && o.ManagerStatus.Reachable)
	}
	return nil
}

// networkLookup returns a function that reads networks by id, each once. It asks the node first, which needs no quorum.
// A network that cannot be read is left out, so that the object is still shown.
func (a *app) networkLookup(ctx context.Context) func([]swarmnet.NetworkID) dockerview.Networks {
	known := dockerview.Networks{}
	return func(ids []swarmnet.NetworkID) dockerview.Networks {
		for _, id := range ids {
			if _, ok := known[id]; ok {
				continue
			}
			if n, err := a.ops().NetworkByID(ctx, id); err == nil {
				known[id] = n
			}
		}
		return known
	}
}

// docker returns the fields of `docker info`.
func (i clusterInfo) docker() dockerview.Object {
	var managers []dockerview.Object
	for _, addr := range i.Managers {
		managers = append(managers, dockerview.Object{"Addr": addr})
	}
	advertised, _ := netip.ParseAddrPort(i.AdvertiseAddr) // empty outside a cluster
	return dockerview.Object{
		"Name": i.Hostname, "ServerVersion": i.Version, "KernelVersion": i.Kernel, "OSType": "linux",
		"Swarm": dockerview.Object{
			"LocalNodeState": i.State, "NodeID": i.Node, "NodeAddr": advertised.Addr(), "Error": i.Error,
			"ControlAvailable": i.Role == "manager" && i.State != "locked",
			"Nodes":            i.NodeCount, "Managers": i.ManagerCount,
			"RemoteManagers": managers, "Cluster": dockerview.Object{"ID": i.Cluster, "DataPathPort": i.DataPathPort},
		},
	}
}

// docker returns the fields of `docker version`.
func (v versions) docker() dockerview.Object {
	o := dockerview.Object{"Client": dockerview.Object{"Os": v.Client.OS, "GitCommit": v.Client.Commit}, "Server": nil}
	if d := v.Daemon; d != nil {
		o["Server"] = dockerview.Object{ // it runs on the client's host
			"Version": d.Version, "GitCommit": d.Commit, "GoVersion": d.GoVersion, "KernelVersion": d.Kernel,
			"Os": v.Client.OS, "Arch": v.Client.Arch,
		}
	}
	return o
}
