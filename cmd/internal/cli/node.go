package cli

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) nodeCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "node", Short: "Manage the cluster's nodes"})
	cmd.AddCommand(a.nodeLsCmd(), a.nodeInspectCmd(), a.nodePsCmd(), a.nodeUpdateCmd(), a.nodeRoleCmd("promote", model.RoleManager),
		a.nodeRoleCmd("demote", model.RoleWorker), a.nodeConfirmCmd(), a.nodeRmCmd())
	return cmd
}

type nodeRow struct {
	ID, Hostname, Status, Availability, ManagerStatus, Version, EngineVersion string
	Conditions                                                                string `json:",omitempty"`
	Self                                                                      bool
}

func (a *app) nodeLsCmd() *cobra.Command {
	type row = nodeRow
	return lsCmd(a, lister[nodeInfo, row]{
		short:    "List the nodes",
		columns:  []column[row]{{"ID", "MarkedID"}, {"HOSTNAME", "Hostname"}, {"STATUS", "Status"}, {"AVAILABILITY", "Availability"}, {"MANAGER STATUS", "ManagerStatus"}, {"VERSION", "Version"}},
		optional: column[row]{"CONDITIONS", "Conditions"},
		quiet:    func(r row) string { return r.ID },
		list:     func(ctx context.Context, _ listFlags) ([]nodeInfo, error) { return a.nodesWithWarning(ctx) },
		row: func(n nodeInfo, noTrunc bool) row {
			return row{ID: shortID(n.ID, noTrunc), Hostname: n.Name(), Status: title(n.Status.State.String()), Availability: title(n.Spec.Availability.String()),
				ManagerStatus: n.ManagerStatus.String(), Version: n.Description.Version, Self: n.Self(),
				EngineVersion: n.Description.Version, Conditions: conditionNames(n.Node)}
		},
		filters: filter.Via(ops.NodeFilters(), func(n nodeInfo) model.Node { return n.Node }),
	})
}

// MarkedID returns the id for the default table, with a star for the node that answers.
func (r nodeRow) MarkedID() string {
	if r.Self {
		return r.ID + " *"
	}
	return r.ID
}

func (a *app) nodeInspectCmd() *cobra.Command {
	get := func(ctx context.Context, ref string) (any, error) { return a.ops().InspectNode(ctx, ref) }
	return inspectCmd(a, "NODE", "Show details of nodes", a.complete(0, nodeNames), get)
}

func (a *app) nodeUpdateCmd() *cobra.Command {
	var (
		availability, role, name string
		add, rm                  []string
		wait, dryRun             bool
	)
	cmd := &cobra.Command{Use: "update NODE", Short: "Change a node's settings", Args: exactly("NODE"), ValidArgsFunction: a.complete(1, nodeNames), RunE: func(cmd *cobra.Command, args []string) error {
		labels, err := parse.Labels("label-add", add)
		if err != nil {
			return usageError{err}
		}
		drains := strings.EqualFold(availability, model.AvailabilityDrain.String())
		if wait && !drains {
			return usagef("--wait requires --availability drain")
		}
		if dryRun && (!drains || wait) {
			return usagef("--dry-run requires --availability drain, without --wait")
		}
		if a.timeout != 0 && !wait {
			return usagef("--timeout requires --wait")
		}
		var drain ops.Drain
		if drains {
			drain, err = a.ops().PreviewDrain(cmd.Context(), args[0])
			if err != nil {
				return err
			}
		}
		for _, note := range drain.Members {
			a.note(note)
		}
		if dryRun {
			return a.showDrain(drain)
		}
		err = a.ops().ChangeNode(cmd.Context(), args[0], func(s *model.NodeSpec) error {
			var err error
			if availability != "" {
				if s.Availability, err = model.ParseAvailability(availability); err != nil {
					return usageError{err}
				}
			}
			if role != "" {
				if s.Role, err = model.ParseRole(role); err != nil {
					return usageError{err}
				}
			}
			if cmd.Flags().Changed("node-name") {
				s.Name = name
			}
			s.Labels, err = editLabels(s.Labels, labels, rm)
			return err
		})
		if err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, args[0])
		return a.followDrain(cmd.Context(), drain, wait)
	}}
	cmd.Flags().BoolVar(&wait, "wait", false, "with --availability drain: return when the tasks' successors serve")
	a.addTimeoutFlag(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --availability drain: only list where the tasks would go")
	cmd.Flags().StringVar(&availability, "availability", "", "active, pause (no new tasks) or drain (no tasks)")
	cmd.Flags().StringVar(&role, "role", "", "worker or manager")
	cmd.Flags().StringVar(&name, "node-name", "", "name to use instead of the hostname")
	cmd.Flags().StringArrayVar(&add, "label-add", nil, "KEY=VALUE to set")
	cmd.Flags().StringArrayVar(&rm, "label-rm", nil, "KEY to remove")
	return cmd
}

// editLabels returns labels after --label-rm and then --label-add.
func editLabels(m, add map[string]string, rm []string) (map[string]string, error) {
	out := map[string]string{}
	maps.Copy(out, m)
	err := parse.RemoveLabels(out, "label-rm", rm)
	maps.Copy(out, add)
	return out, err
}

func (a *app) nodeRoleCmd(verb string, role model.Role) *cobra.Command {
	return &cobra.Command{Use: verb + " NODE…", Short: fmt.Sprintf("Make nodes %ss", role), Args: atLeast("NODE"), ValidArgsFunction: a.complete(0, nodeNames), RunE: func(cmd *cobra.Command, args []string) error {
		if role == model.RoleWorker {
			args = a.ops().SelfLast(cmd.Context(), args)
		}
		return a.each(args, func(ref string) error {
			return a.ops().ChangeNode(cmd.Context(), ref, func(s *model.NodeSpec) error {
				if s.Role == role {
					return fmt.Errorf("%s is a %s already", ref, role)
				}
				s.Role = role
				return nil
			})
		})
	}}
}

func (a *app) nodeRmCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "rm NODE…", Aliases: []string{"remove"}, Short: "Remove nodes that are down", Args: atLeast("NODE"), ValidArgsFunction: a.complete(0, nodeNames), RunE: func(cmd *cobra.Command, args []string) error {
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		volumes, _ := ops.ListClusterVolumes(cmd.Context(), control, "", false) // they only serve a warning
		return a.each(args, func(ref string) error {
			node, _ := control.GetNode(cmd.Context(), &pb.ObjectRef{Ref: ref}) // the removal tells the error
			_, err := control.RemoveNode(cmd.Context(), &pb.RemoveNodeRequest{Ref: ref, Force: force})
			if err == nil {
				a.warnOfOnlyCopies(volumes, node.GetId())
			}
			return err
		})
	}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "remove the node even if it is not down")
	return cmd
}

func (a *app) nodePsCmd() *cobra.Command {
	cmd := a.tasksCmd("ps [NODE…]", "List the tasks of nodes (default: this one)", func(ctx context.Context, args []string) (q taskQuery, _ error) {
		if len(args) == 0 {
			args = []string{"self"}
		}
		for _, ref := range args {
			ref, err := a.ops().ResolveSelf(ctx, ref)
			if err != nil {
				return q, err
			}
			q.sources = append(q.sources, taskSource{Node: ref})
		}
		return q, nil
	})
	cmd.ValidArgsFunction = a.complete(0, nodeNames)
	return cmd
}

func (a *app) nodeConfirmCmd() *cobra.Command {
	return &cobra.Command{Use: "confirm NODE…", Short: "Accept a suspected clone as the node",
		Long: `If a node returns with another hostname and another address, it may be a clone of the machine, with
outdated volumes. So it gets no slot with data, and the original takes its place again when it starts.
Confirm the node if the machine has only moved, or if the clone should replace the original. The slots
then start on this machine's volumes.`,
		Example: "  swarmnet node confirm n2",
		Args:    atLeast("NODE"), ValidArgsFunction: a.complete(0, nodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			control, err := a.control(cmd.Context())
			if err != nil {
				return err
			}
			return a.each(args, func(ref string) error {
				_, err := control.ConfirmNode(cmd.Context(), &pb.ObjectRef{Ref: ref})
				return err
			})
		}}
}
