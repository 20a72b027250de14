package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/docker/project"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// composeFlags returns the flags that Compose has before its verb.
func composeFlags() *pflag.FlagSet {
	f := pflag.NewFlagSet("compose", pflag.ContinueOnError)
	f.StringArrayP("file", "f", nil, "Compose file; repeatable")
	f.StringP("project-name", "p", "", "name of the project (default: that of its directory)")
	f.String("project-directory", "", "base of relative paths (default: the directory of the first file)")
	f.StringArray("env-file", nil, "file with variables, in place of .env; repeatable")
	f.StringArray("profile", nil, "profile to enable; repeatable")
	f.String("progress", "", "kind of progress output, such as plain or quiet")
	f.String("ansi", "", "when to use colours: auto, always or never")
	f.Int("parallel", 0, "limit of simultaneous requests")
	f.Bool("dry-run", false, "only show what the command would do")
	f.Bool("compatibility", false, "name containers and images as Compose 1 did")
	f.Bool("all-resources", false, "also create the networks and volumes that no service uses")
	f.Bool("verbose", false, "print more details")
	return f
}

func composeLine(global *pflag.FlagSet, args []string) project.Line {
	line := project.Line{Verb: args[0], Args: args[1:]}
	global.VisitAll(func(f *pflag.Flag) {
		if !f.Changed {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			line.Global = append(line.Global, "--"+f.Name+"="+value)
		}
	})
	return line
}

func (a *app) composeCmd() *cobra.Command {
	global := composeFlags()
	cmd := &cobra.Command{Use: "compose COMMAND [ARG…]", Short: "Run Docker Compose on one node",
		Long: `Run your own Docker Compose, version 2 or later, against this node or --node. It takes Compose's
commands, such as up, down, ps, logs, exec and run, and ends with Compose's exit status.

A project stays on its node, and has no failover or rolling updates: for those, use "swarmnet stack".
Nothing is uploaded, so the source of a bind mount is a path on the node. Your own Docker builds the
images of services with the key build, and they are then loaded into the node. If no Docker answers,
buildx builds them on the node.

A container is refused if it would start without its data, or beside a stack of the same name.`,
		Example: `  swarmnet compose up -d
  swarmnet --node n2 compose -f shop.yml up -d --build
  swarmnet compose up --help`,
		Args: cobra.ArbitraryArgs,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			compose, err := project.Find(cmd.Context())
			if err != nil {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return compose.Complete(cmd.Context(), composeLine(global, append(args, prefix))),
				cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			err := a.runCompose(cmd.Context(), composeLine(global, args))
			if status, ok := errors.AsType[project.ExitStatus](err); ok {
				return exitStatus(status)
			}
			if err != nil && cmd.Context().Err() != nil {
				return exitError{errors.New("interrupted"), 130}
			}
			return err
		}}
	cmd.Flags().AddFlagSet(global)
	cmd.Flags().SetInterspersed(false)
	for _, name := range []string{"file", "env-file", "project-directory"} {
		a.mustCompleteFlag(cmd, name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault))
	}
	cmd.AddCommand(a.composeProjectsCmd())
	return cmd
}

func (a *app) runCompose(ctx context.Context, line project.Line) error {
	compose, err := project.Find(ctx)
	if err != nil {
		return err
	}
	l := project.Launcher{Compose: compose, Note: a.note, Stdin: a.stdin, Stdout: a.stdout, Stderr: a.stderr}
	if !line.NeedsNode() {
		return l.RunWithoutNode(ctx, line)
	}
	a.sharesTerminal = true
	a.stdout = a.stderr // the standard output is Compose's alone
	if l.Node, l.Elsewhere, err = a.chooseComposeNode(ctx); err != nil {
		return err
	}
	l.NodeOmitted = a.node == ""
	l.Client = a.ops()
	l.Load = func(ctx context.Context, archive io.Reader) error { return a.load(ctx, archive, false) }
	return l.Run(ctx, line)
}

// chooseComposeNode directs the rest of the command to one node. elsewhere is set if that is not this machine.
func (a *app) chooseComposeNode(ctx context.Context) (info *pb.InfoResponse, elsewhere bool, err error) {
	if !a.hasNode() {
		nodes, err := a.ops().Nodes(ctx)
		if err != nil {
			return nil, false, err
		}
		if len(nodes) != 1 {
			return nil, false, usagef("a project runs on one node: write `swarmnet --node NODE compose`; " +
				"`swarmnet compose projects` lists the projects of all nodes")
		}
		a.node = string(nodes[0].ID)
	}
	local, err := a.local(ctx)
	if err == nil {
		info, err = local.Info(ctx, &pb.InfoRequest{})
	}
	if err != nil || a.node == "" {
		return info, false, err
	}
	a.node = info.GetNodeId() // after a broken connection, a name might mean another node
	if info.GetArchitecture() == "" {
		n, err := a.ops().GetNode(ctx, a.node)
		if err != nil {
			return nil, false, err
		}
		info.Architecture = n.GetDescription().GetArch()
	}
	direct, client := a.unrelayed(ctx)
	if client.Remote != nil {
		return info, true, nil
	}
	own, err := local.Info(direct, &pb.InfoRequest{})
	return info, own.GetNodeId() != a.node, err
}

func (a *app) composeProjectsCmd() *cobra.Command {
	type row struct{ Name, Node, Status, ConfigFiles string }
	return lsCmd(a, lister[ops.Project, row]{
		use: "projects", short: "List the Compose projects of all nodes",
		long: `List the Compose projects of all nodes, also stopped projects. This needs a manager, but no Compose.
CONFIG FILES are paths on the machine from which the project was started.`,
		example: "  swarmnet compose projects",
		columns: []column[row]{
			{"NAME", "Name"}, {"NODE", "Node"}, {"STATUS", "Status"}, {"CONFIG FILES", "ConfigFiles"},
		},
		quiet: func(r row) string { return r.Name }, quietText: "names only",
		filters: filter.Table[ops.Project]{
			"name": filter.Pattern(func(p ops.Project) []string { return []string{p.Name} }),
			"node": filter.Equal(func(p ops.Project) string { return p.Node }),
		},
		nodeKey: "node",
		list:    a.projects,
		row: func(p ops.Project, _ bool) row {
			count := func(state string) string { return fmt.Sprintf("%s(%d)", state, p.States[state]) }
			return row{p.Name, p.Node, strings.Join(ordered.Map(sortedKeys(p.States), count), ", "), p.ConfigFiles}
		},
	})
}

func (a *app) projects(ctx context.Context, _ listFlags) (all []ops.Project, _ error) {
	if a.node != "" {
		return nil, usagef("`compose projects` covers all nodes: omit --node, or use `compose ls`")
	}
	answers, err := a.ops().StandaloneByNode(ctx)
	if err != nil || len(answers) == 0 {
		return nil, err
	}
	answers, err = answered(a, answers)
	for _, answer := range answers {
		all = append(all, ops.ProjectsOf(answer.Node, answer.Value)...)
	}
	slices.SortStableFunc(all, func(p, q ops.Project) int { return cmp.Compare(p.Name, q.Name) })
	return all, err
}
