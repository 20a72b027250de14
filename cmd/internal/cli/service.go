package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) serviceCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "service", Short: "Manage services"})
	cmd.AddCommand(a.serviceCreateCmd(), a.serviceLsCmd(), a.serviceInspectCmd(), a.servicePsCmd(), a.serviceScaleCmd(), a.serviceUpdateCmd(),
		a.serviceRollbackCmd(), a.serviceRmCmd(), a.serviceLogsCmd(), a.servicePoliciesCmd(), a.servicePolicyCmd(),
		a.serviceHoldsCmd(), a.serviceReleaseCmd(), a.serviceRebalanceCmd(), a.serviceRunCmd())
	return cmd
}

func (a *app) serviceCreateCmd() *cobra.Command {
	var (
		f    *specflags.Flags
		w    waitFlags
		auth registryAuth
	)
	cmd := &cobra.Command{Use: "create [FLAGS] IMAGE [COMMAND [ARG…]]", DisableFlagsInUseLine: true,
		Short: "Create a service", ValidArgsFunction: a.completeImageArg,
		Args: func(cmd *cobra.Command, args []string) error { return serviceCommand(cmd, f, args) },
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.ReadFiles(); err != nil {
				return usageError{err}
			}
			client := auth.client(a)
			image, command, err := splitImage(cmd, args)
			if err != nil {
				return err
			}
			if image != "" {
				f = f.WithImage(image)
				if note := misplacedFlagNote(cmd, args); note != "" && !w.quiet {
					a.note(note)
				}
			}
			spec, err := f.ServiceSpec(command)
			if err := cmp.Or(checkExternal(cmd, f, spec.Mode), err); err != nil {
				return usageError{err}
			}
			client.GeneratesName = !f.Changed("name")
			var pin ops.Pin
			m, err := client.CreateService(cmd.Context(), &spec, func() (err error) {
				pin, err = resolveImage(cmd.Context(), client, f, &spec.Task, "")
				return withProgramHint(err, image)
			})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.stdout, m.GetId())
			a.noteImage(m.GetSpec(), pin, w.quiet)
			if client.GeneratesName && !w.quiet {
				fmt.Fprintln(a.stderr, "the service is named", spec.Name)
			}
			a.noteDockerSocket(m.GetSpec(), "")
			return a.wait(cmd.Context(), w, ops.Change{Service: m})
		}}
	cmd.Flags().SetInterspersed(false) // flags after the command's name belong to the command
	f = specflags.Add(cmd, specflags.Create, a.lookups())
	auth.add(cmd)
	w.add(a, cmd)
	return cmd
}

// noteDockerSocket says what the tasks get for a bind of Docker's socket, unless that is the same as before.
func (a *app) noteDockerSocket(m *pb.ServiceSpec, before string) {
	s, _ := wire.ServiceSpecFromProto(m) // a spec that this version cannot read gets no note
	if note := dockerspec.SocketNote(s); note != "" && note != before {
		fmt.Fprintln(a.stderr, "note:", printable(note))
	}
}

func (a *app) serviceLsCmd() *cobra.Command {
	return a.servicesCmd(func(ctx context.Context, given listFlags) ([]serviceInfo, error) {
		return a.ops().Services(ctx, ops.FilteredBy(given.filters, "id", "name", "label"))
	})
}

// servicesCmd returns the command `service ls` or `stack services`.
func (a *app) servicesCmd(list func(context.Context, listFlags) ([]serviceInfo, error)) *cobra.Command {
	type row struct {
		ID, Name, Mode, Replicas, Command, Ports, Image string
		Converged                                       bool
		Running, Desired, Updated, Nodes, Answering     uint32
		Completed                                       uint32 `json:",omitzero"`
		Args, ShortImage                                string `json:"-"`
	}
	return lsCmd(a, lister[serviceInfo, row]{
		short: "List services",
		columns: []column[row]{{"ID", "ID"}, {"NAME", "Name"}, {"MODE", "Mode"}, {"REPLICAS", "Replicas"},
			{"CONVERGED", "Converged"}, {"COMMAND", "Args"}, {"PORTS", "Ports"}, {"IMAGE", "ShortImage"}},
		quiet: func(r row) string { return r.ID },
		list:  list,
		row: func(s serviceInfo, noTrunc bool) row {
			n := s.Status
			r := row{ID: shortID(s.ID, noTrunc), Name: s.Spec.Name, Mode: s.Spec.Mode.String(), Replicas: fmt.Sprintf("%d/%d", n.Running, n.Desired),
				Command: truncate(commandText(s.Spec.Task), 30, noTrunc), Ports: portText(s.Service),
				Image: imageOrProgram(s.Spec.Task), ShortImage: imageText(s.Spec.Task, noTrunc),
				Args:      truncate(cmp.Or(argsText(s.Spec.Task), "-"), 30, noTrunc),
				Converged: n.Converged, Running: n.Running, Desired: n.Desired, Updated: n.Updated, Nodes: n.Nodes, Answering: n.Answering}
			if s.Spec.Mode == model.External { // an external service has no wanted number of tasks
				r.Replicas = fmt.Sprintf("%d/-", n.Running)
			}
			if s.Spec.Mode.IsJob() {
				r.Completed = n.Completed
				r.Replicas = fmt.Sprintf("%d/%d (%d/%d completed)", n.Running,
					min(cmp.Or(s.Spec.MaxConcurrent, n.Desired), n.Desired-n.Completed), n.Completed, n.Desired)
			}
			if m := s.Spec.Task.Placement.MaxPerNode; m > 0 {
				r.Replicas += fmt.Sprintf(" (max %d per node)", m)
			}
			return r
		},
		filters: ops.ServiceFilters(),
	})
}

// portText returns ports in docker's form, such as "*:8080->80/tcp". Adjacent ports are joined to ranges.
func portText(s model.Service) string {
	ports := s.Ports
	if len(ports) == 0 {
		ports = s.Spec.Ports
	}
	var out []string
	for _, r := range portranges.Fold(ports) {
		published := r.Published()
		if r.First.Published == 0 {
			published = "…"
		}
		text := fmt.Sprintf("%s->%s/%s", published, r.Targets(), r.First.Protocol)
		if r.First.Mode == model.PublishIngress || r.First.HostIP.IsValid() {
			text = hostText(r.First) + ":" + text
		}
		if r.First.Mode == model.PublishHost {
			text += " (host)"
		}
		if r.First.IsPrivate() {
			text += " (private)"
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func (a *app) serviceInspectCmd() *cobra.Command {
	get := func(ctx context.Context, ref string) (any, error) { return a.ops().Service(ctx, ref) }
	return inspectCmd(a, "SERVICE", "Show details of services", a.complete(0, serviceNames), get)
}

func (a *app) serviceScaleCmd() *cobra.Command {
	var w waitFlags
	cmd := &cobra.Command{Use: "scale SERVICE=REPLICAS…", Short: "Scale replicated services", Args: atLeast("SERVICE=REPLICAS"), ValidArgsFunction: a.complete(0, serviceNames), RunE: func(cmd *cobra.Command, args []string) error {
		wanted, order := map[string]uint32{}, []string{}
		for _, arg := range args { // check all arguments before the first change
			name, n, err := parse.Scale(arg)
			if err != nil {
				return usageError{err}
			}
			if _, dup := wanted[name]; dup {
				return usagef("%q: the service is given twice", arg)
			}
			wanted[name] = n
			order = append(order, name)
		}
		found, errs := parallel.Map(order, func(name string) (serviceInfo, error) { return a.ops().Service(cmd.Context(), name) })
		for i, name := range order {
			s := found[i]
			if errs[i] != nil {
				return errs[i]
			}
			if s.Spec.Mode == model.External {
				return fmt.Errorf("%s is an external service, with the containers that have joined it: run or stop those, on their nodes", name)
			}
			if !s.Spec.Mode.HasSlots() {
				return fmt.Errorf("%s is a global service, with a task on every node: only replicated ones can be scaled", name)
			}
		}
		var scaled []ops.Change
		for _, name := range order {
			m, err := a.ops().ChangeService(cmd.Context(), name, func(s *model.ServiceSpec) error {
				s.Replicas = wanted[name]
				return nil
			})
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "%s scaled to %d\n", name, wanted[name])
			scaled = append(scaled, m)
		}
		for _, m := range scaled {
			if err := a.wait(cmd.Context(), w, m); err != nil {
				return err
			}
		}
		return nil
	}}
	w.add(a, cmd)
	return cmd
}

func (a *app) serviceUpdateCmd() *cobra.Command {
	var (
		f        *specflags.Flags
		rollback bool
		dropAuth bool
		take     []string
		auth     registryAuth
		w        waitFlags
	)
	cmd := &cobra.Command{Use: "update [FLAGS] SERVICE [-- COMMAND [ARG…]]", DisableFlagsInUseLine: true, Short: "Update a service, with a rolling update of its tasks", Args: atLeast("SERVICE"), ValidArgsFunction: a.complete(0, serviceNames), RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 && cmd.ArgsLenAtDash() != 1 {
			return usagef("`%s` takes one SERVICE; a new command goes after --", cmd.CommandPath())
		}
		if rollback {
			if len(args) > 1 {
				return usagef("--rollback takes no COMMAND: it restores the previous one")
			}
			if err := checkFlagAlone(cmd, "rollback", "it restores all previous settings"); err != nil {
				return err
			}
			return a.rollbackService(cmd.Context(), args[0], w)
		}
		if len(take) > 0 {
			const why = "update the service first, and then move the port"
			if len(args) > 1 {
				return usagef("--publish-take takes no COMMAND: " + why)
			}
			if err := checkFlagAlone(cmd, "publish-take", why); err != nil {
				return err
			}
			return a.takePorts(cmd.Context(), args[0], take, w)
		}
		if dropAuth && bool(auth) {
			return usagef("--with-registry-auth and --registry-auth-rm are mutually exclusive")
		}
		if err := f.ReadFiles(); err != nil {
			return usageError{err}
		}
		client, socketNote := auth.client(a), ""
		client.OpensPorts = true
		var pin ops.Pin
		change := client.ChangeService
		if len(args) > 1 || f.NamesRelease() {
			change = client.ChangeRelease
		}
		m, err := change(cmd.Context(), args[0], func(s *model.ServiceSpec) (err error) {
			socketNote = dockerspec.SocketNote(*s)
			had, image := len(s.Networks), s.Task.Image()
			if err := checkExternal(cmd, f, s.Mode); err != nil {
				return usageError{err}
			}
			if err := f.Apply(s, args[1:]); err != nil {
				return usageError{err}
			}
			if err := a.editNetworks(cmd.Context(), s, had, f.NetworksToLeave()); err != nil {
				return err
			}
			pin, err = resolveImage(cmd.Context(), client, f, &s.Task, image)
			return err
		})
		if err == nil && dropAuth {
			err = client.RemoveLogins(cmd.Context(), m.GetId())
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, args[0])
		if f.Changed("image", "force") {
			a.noteImage(m.GetSpec(), pin, w.quiet)
		}
		a.noteDockerSocket(m.GetSpec(), socketNote)
		return a.wait(cmd.Context(), w, m)
	}}
	f = specflags.Add(cmd, specflags.Update, a.lookups())
	auth.add(cmd)
	cmd.Flags().StringArrayVar(&take, "publish-take", nil,
		"port to take over from the service that has it, as in --publish-add, without losing a request; repeatable")
	a.mustCompleteFlag(cmd, "publish-take", func(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.complete(0, meshPorts)(c, nil, prefix)
	})
	cmd.Flags().BoolVar(&dropAuth, "registry-auth-rm", false, "delete the credentials of --with-registry-auth")
	cmd.Flags().BoolVar(&rollback, "rollback", false, "roll back to the previous version, like service rollback")
	w.add(a, cmd)
	return cmd
}

func (a *app) rollbackService(ctx context.Context, ref string, w waitFlags) error {
	m, err := a.ops().RollBackService(ctx, ref)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, ref)
	a.noteImage(m.GetSpec(), ops.Pin{Source: "of the previous version"}, w.quiet)
	return a.wait(ctx, w, m)
}

func (a *app) serviceRollbackCmd() *cobra.Command {
	var w waitFlags
	cmd := &cobra.Command{Use: "rollback SERVICE", Short: "Roll a service back to its previous version", Args: exactly("SERVICE"), ValidArgsFunction: a.complete(1, serviceNames), RunE: func(cmd *cobra.Command, args []string) error {
		return a.rollbackService(cmd.Context(), args[0], w)
	}}
	w.add(a, cmd)
	return cmd
}

func (a *app) serviceRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm SERVICE…", Aliases: []string{"remove"}, Short: "Remove services", Args: atLeast("SERVICE"), ValidArgsFunction: a.complete(0, serviceNames), RunE: func(cmd *cobra.Command, args []string) error {
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		return a.removeEach(args, func(ref string) error {
			_, err := control.RemoveService(cmd.Context(), &pb.ObjectRef{Ref: ref})
			return err
		})
	}}
}

// checkFlagAlone returns an error if service update has another change beside a flag that must be alone.
func checkFlagAlone(cmd *cobra.Command, name, why string) (err error) {
	var waiting cobra.Command
	new(waitFlags).add(new(app), &waiting)
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Name != name && waiting.Flags().Lookup(f.Name) == nil {
			err = usagef("--%s cannot be combined with --%s: %s", name, f.Name, why)
		}
	})
	return err
}
