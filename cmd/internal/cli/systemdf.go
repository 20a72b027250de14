package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeUsage is the disk usage of a node. It has no name unless the whole cluster was asked.
type nodeUsage = ops.Answer[*pb.DiskUsage]

// usageTypes has Docker's names for the kinds of objects.
var usageTypes = []struct {
	name string
	of   func(*pb.DiskUsage) *pb.DiskUsageGroup
}{
	{"Images", (*pb.DiskUsage).GetImages},
	{"Containers", (*pb.DiskUsage).GetContainers},
	{"Local Volumes", (*pb.DiskUsage).GetVolumes},
}

func (a *app) systemDfCmd() *cobra.Command {
	var (
		cluster, verbose bool
		format           string
	)
	cmd := &cobra.Command{Use: "df", Short: "Show the disk usage of this node, or of all nodes", Args: exactly(),
		Long: `Show the disk space of images, containers and volumes. An image counts with its download and its
unpacked files, and shared layers count once. An object is active if it is in use, or if a service or
its rollback needs it. The rest is reclaimable by "image prune -a", "prune" and "volume prune -a".

With --cluster, or with --host and without --node, it shows each node and the totals.`,
		Example:           "  swarmnet system df\n  swarmnet system df --cluster -v",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := a.coversCluster(cluster)
			if err != nil {
				return err
			}
			if verbose {
				return printUsage(cmd.Context(), a, all, format, usageItemColumns, usageItemRows)
			}
			return printUsage(cmd.Context(), a, all, format, usageColumns, func(nodes []nodeUsage) (rows []usageRow) {
				for _, n := range nodes {
					rows = append(rows, usageRows(n.Node, n)...)
				}
				if len(nodes) > 1 && format == "table" { // a script would add them to the others
					rows = append(rows, usageRows("(total)", nodes...)...)
				}
				return rows
			})
		}}
	cmd.Flags().BoolVar(&cluster, "cluster", false, "show all nodes")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "list each image, container and volume")
	cmd.Flags().StringVar(&format, "format", "table", "table, json, 'table TEMPLATE' or TEMPLATE (Go)")
	a.mustCompleteFlag(cmd, "format", completeFormat("table", "json"))
	return cmd
}

func printUsage[R any](ctx context.Context, a *app, cluster bool, format string, columns []column[R],
	rows func([]nodeUsage) []R) error {
	if cluster {
		columns = append([]column[R]{{"NODE", "Node"}}, columns...)
	}
	out, err := newPrinter(format, columns)
	if err != nil {
		return err
	}
	nodes, err := a.diskUsage(ctx, cluster)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		for _, warning := range n.Value.GetWarnings() {
			a.warn([]string{strings.TrimPrefix(n.Node+": "+warning, ": ")})
		}
	}
	return out(a.stdout, rows(nodes))
}

func (a *app) diskUsage(ctx context.Context, cluster bool) ([]nodeUsage, error) {
	if cluster {
		answers, err := a.ops().DiskUsageByNode(ctx)
		if err != nil {
			return nil, err
		}
		return answered(a, answers)
	}
	api, err := a.images(ctx)
	if err != nil {
		return nil, err
	}
	usage, err := api.GetDiskUsage(ctx, &pb.GetDiskUsageRequest{})
	return []nodeUsage{{Value: usage}}, err
}

type usageRow struct {
	Node                        string `json:",omitempty"`
	Type                        string
	TotalCount, Active          int
	Size, Reclaimable           string
	SizeBytes, ReclaimableBytes int64
}

var usageColumns = []column[usageRow]{
	{"TYPE", "Type"}, {"TOTAL", "TotalCount"}, {"ACTIVE", "Active"}, {"SIZE", "Size"}, {"RECLAIMABLE", "Reclaimable"},
}

// usageRows returns the sums of some nodes by type.
func usageRows(name string, nodes ...nodeUsage) (rows []usageRow) {
	for _, kind := range usageTypes {
		r := usageRow{Node: name, Type: kind.name}
		for _, n := range nodes {
			group := kind.of(n.Value)
			r.SizeBytes += group.GetSize()
			r.ReclaimableBytes += group.GetReclaimable()
			for _, item := range group.GetItems() {
				r.TotalCount++
				if item.GetActive() {
					r.Active++
				}
			}
		}
		r.Size = decimalSize(r.SizeBytes)
		r.Reclaimable = decimalSize(r.ReclaimableBytes)
		if r.SizeBytes > 0 {
			r.Reclaimable += fmt.Sprintf(" (%d%%)", 100*r.ReclaimableBytes/r.SizeBytes)
		}
		rows = append(rows, r)
	}
	return rows
}

type usageItemRow struct {
	Node                   string `json:",omitempty"`
	Type, Name, ID         string
	Active                 bool
	Size, SharedSize       string
	SizeBytes, SharedBytes int64
}

var usageItemColumns = []column[usageItemRow]{
	{"TYPE", "Type"}, {"NAME", "Name"}, {"ID", "ID"}, {"ACTIVE", "Active"}, {"SIZE", "Size"}, {"SHARED", "SharedSize"},
}

func usageItemRows(nodes []nodeUsage) (rows []usageItemRow) {
	for _, n := range nodes {
		for _, kind := range usageTypes {
			for _, m := range kind.of(n.Value).GetItems() {
				rows = append(rows, usageItemRow{
					Node: n.Node, Type: kind.name, Name: strings.Join(m.GetNames(), ","),
					ID: shortID(strings.TrimPrefix(m.GetId(), "sha256:"), false), Active: m.GetActive(),
					Size: decimalSize(m.GetSize()), SizeBytes: m.GetSize(),
					SharedSize: decimalSize(m.GetShared()), SharedBytes: m.GetShared(),
				})
			}
		}
	}
	return rows
}
