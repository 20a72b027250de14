package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// volumeCopy is a volume on one node. Node and State are empty if that node was asked, and not the managers.
type volumeCopy struct {
	Node, State string
	UsedBy      []string
	Writing     bool
	Writer      string
	Written     time.Time
	Size        *uint64
}

func newVolumeCopy(r *pb.VolumeReport, users []string, size *pb.VolumeSize) volumeCopy {
	c := volumeCopy{UsedBy: users, Writing: r.GetWriting(), Writer: r.GetWriter()}
	if size != nil {
		c.Size = &size.Bytes
	}
	if r.GetWritten() != nil {
		c.Written = r.GetWritten().AsTime()
	}
	return c
}

// listedVolume is a row of volume ls. local is nil in the list of the cluster.
type listedVolume struct {
	volumeCopy
	name     string
	local    *pb.Volume
	nodeID   string
	imported bool
	pristine bool
}

func (a *app) nodeVolumes(ctx context.Context, name string, sizes bool) (out []listedVolume, err error) {
	all, err := a.ops().Volumes(ctx, name, sizes)
	for _, v := range all {
		c := newVolumeCopy(v.GetReport(), v.GetUsers(), v.Size)
		out = append(out, listedVolume{volumeCopy: c, name: v.GetName(), local: v, pristine: v.GetReport().GetPristine()})
	}
	return out, err
}

func (a *app) clusterVolumes(cmd *cobra.Command, name string, sizes bool) (out []listedVolume, err error) {
	control, err := a.control(cmd.Context())
	if err != nil {
		return nil, err
	}
	all, err := ops.ListClusterVolumes(cmd.Context(), control, name, sizes)
	for _, v := range all {
		r := v.GetCopy().GetReport()
		c := newVolumeCopy(r, v.GetServices(), v.Size)
		c.Node, c.State = v.GetNodeName(), v.GetState()
		out = append(out, listedVolume{
			volumeCopy: c, name: r.GetName(), nodeID: v.GetCopy().GetNode(), imported: r.GetImported(),
			pristine: r.GetPristine(),
		})
	}
	return out, err
}

type volumeRow struct {
	Name, Mountpoint, UsedBy, Node, State, LastWrite, Size string
	NodeID                                                 string `json:",omitempty"`
	// Imported is set for a copy from an archive that is not activated, and that no service has used.
	Imported bool `json:",omitempty"`
	// Pristine is set for an anonymous volume of a service that has no data.
	Pristine bool `json:",omitempty"`
}

func (v listedVolume) row(now time.Time, noTrunc bool) volumeRow {
	r := volumeRow{
		Name: v.name, Mountpoint: v.local.GetPath(), UsedBy: truncate(strings.Join(v.UsedBy, ", "), 40, noTrunc),
		Node: v.Node, NodeID: v.nodeID, State: v.State, LastWrite: ago(v.Written, now), Size: "N/A",
		Imported: v.imported, Pristine: v.pristine,
	}
	if v.Writing {
		r.LastWrite = "in use"
	}
	if v.Writer != "" {
		r.LastWrite = strings.TrimSpace(r.LastWrite + " by " + v.Writer)
	}
	if v.Size != nil {
		r.Size = decimalSize(int64(*v.Size))
	}
	return r
}

func (a *app) volumeLsCmd() *cobra.Command {
	var (
		cmd            *cobra.Command
		cluster, sizes bool
	)
	filters := filter.Via(ops.VolumeFilters(), func(v listedVolume) ops.ListedVolume {
		isUsed := len(v.UsedBy) > 0 || cluster && v.Writing
		return ops.ListedVolume{Name: v.name, Labels: v.local.GetOptions().GetLabels(), Used: isUsed}
	})
	filters["node"] = filter.Equal(func(v listedVolume) string { return v.Node })
	cmd = lsCmd(a, lister[listedVolume, volumeRow]{
		short: "List the volumes on this node, or of all nodes",
		long: `List the volumes on this node, with their directories and the containers or services that use them.
With --cluster, a manager lists those of all nodes, also of nodes that are down. That is the default
from another machine, unless you name a --node. STATE is one of:
  current   services use this copy, and go to its node
  outdated  another copy is the current one
  imported  restored from an archive, but not yet the current copy
  diverged  no service has used the volume yet, and several nodes have data
  missing   its data has vanished, as with a disk that is not mounted
  per-node  a global or multi-replica service has written separate files on each node
  remote    its files are on a server, as with NFS
  empty     has no files on the node`,
		example: "  swarmnet volume ls\n  swarmnet volume ls --cluster --size",
		columnsByFlags: func() []column[volumeRow] {
			all := []column[volumeRow]{{"VOLUME NAME", "Name"}, {"MOUNTPOINT", "Mountpoint"}, {"USED BY", "UsedBy"}}
			if cluster {
				all = []column[volumeRow]{
					all[0], {"NODE", "Node"}, {"STATE", "State"}, all[2], {"LAST WRITE", "LastWrite"},
				}
			}
			if sizes {
				all = append(all, column[volumeRow]{"SIZE", "Size"})
			}
			return all
		},
		quiet: func(r volumeRow) string { return r.Name }, quietText: "names only",
		list: func(ctx context.Context, given listFlags) ([]listedVolume, error) {
			switch {
			case cluster && given.filters.Has("label"):
				return nil, usagef("the label filter cannot be combined with --cluster: only a volume's node " +
					"knows its labels")
			case cluster:
				return a.clusterVolumes(cmd, "", sizes)
			case given.filters.Has("node"):
				return nil, usagef("the node filter needs --cluster")
			}
			return a.nodeVolumes(ctx, "", sizes)
		},
		filters: filters, nodeKey: "node",
		row: func(v listedVolume, noTrunc bool) volumeRow { return v.row(a.now(), noTrunc) },
	})
	cmd.PreRun = func(*cobra.Command, []string) { cluster = cluster || !a.hasNode() }
	cmd.Flags().BoolVar(&cluster, "cluster", false, "list the volumes of all nodes")
	cmd.Flags().BoolVarP(&sizes, "size", "s", false, "measure the disk usage")
	return cmd
}

// volumeInfo has the users of a volume, and the nodes that have it.
type volumeInfo struct {
	Name   string
	UsedBy []string
	Copies []volumeCopy
}

func (a *app) volumeInspectCmd() *cobra.Command {
	var (
		cmd            *cobra.Command
		cluster, sizes bool
	)
	get := func(ctx context.Context, name string) (any, error) {
		info, local := volumeInfo{Name: name}, &pb.Volume{Name: name}
		if err := model.ValidateVolumeName(name); err != nil {
			return nil, err
		}
		copies, err := a.clusterVolumes(cmd, name, sizes) // a worker cannot ask
		if !cluster {
			var here []listedVolume
			here, err = a.nodeVolumes(ctx, name, sizes && copies == nil)
			if here == nil {
				return nil, cmp.Or(err, notOnNode(name, copies))
			}
			local = here[0].local
			info.UsedBy = local.GetUsers()
			if copies == nil {
				copies = here
			}
		}
		if copies == nil {
			return nil, cmp.Or(err, fmt.Errorf("volume %q: no node has it: see `swarmnet volume ls --cluster`", name))
		}
		for _, c := range copies {
			info.Copies = append(info.Copies, c.volumeCopy)
		}
		return a.withDockerFields(ctx, view.Of(info), local)
	}
	cmd = inspectCmd(a, "VOLUME", "Show details of volumes",
		completeListed(a.listVolumes, (*pb.Volume).GetName), get)
	cmd.Long = `Show details of volumes on this node, as a JSON array. If a volume has a device, its Mountpoint
stays empty: only the containers have the mount. Copies says who wrote to the volume last, and when.
On a manager it covers all nodes.`
	cmd.Example = "  swarmnet volume inspect cache"
	cmd.Flags().BoolVar(&cluster, "cluster", false, "ask only the managers, so that this node need not have the volume")
	cmd.Flags().BoolVarP(&sizes, "size", "s", false, "measure the disk usage")
	return cmd
}

func notOnNode(name string, copies []listedVolume) error {
	if copies != nil {
		return fmt.Errorf("volume %q: this node does not have it, but %s does: "+
			"see `swarmnet volume inspect --cluster %[1]s`", name, copies[0].Node)
	}
	return fmt.Errorf("volume %q: this node does not have it: see `swarmnet volume ls`", name)
}

// warnOfOnlyCopies names the volumes whose current data was on a removed node. all is the list before the removal.
func (a *app) warnOfOnlyCopies(all []*pb.ClusterVolume, node string) {
	var names []string
	nodeName := ""
	for _, v := range all {
		if v.GetCopy().GetNode() == node && slices.Contains([]string{"current", "diverged", "per-node"}, v.GetState()) {
			nodeName = v.GetNodeName()
			names = append(names, v.GetCopy().GetReport().GetName())
		}
	}
	if names != nil {
		a.warn([]string{fmt.Sprintf("%s has the only current copy of %s: join that host again, or restore a "+
			"backup with `swarmnet volume import --activate --node NODE VOLUME`; lists now show that node as %s",
			nodeName, strings.Join(names, ", "), model.ShortID(node))})
	}
}
