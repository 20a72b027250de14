package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/docker/imagebuild"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// deployFlags are the flags of stack deploy.
type deployFlags struct {
	stackFiles
	waitFlags
	prune, dryRun, withAuth  bool
	rerunJobs, saysCompose   bool
	resolve, format, builder string
}

func (a *app) stackDeployCmd() *cobra.Command {
	var f deployFlags
	resolves := []string{string(stack.ResolveAlways), string(stack.ResolveChanged), string(stack.ResolveNever)}
	cmd := &cobra.Command{Use: "deploy STACK", Aliases: []string{"up"}, Short: "Create or update a stack",
		Long: `Create or update a stack from Compose files. The whole stack is checked before the first change, and
only what differs is changed. Services start in the order of depends_on. The command waits for all of
them, and fails if one does not keep running, makes no progress, is rolled back, or is changed by
another client. It only names an unchanged service that waits for its node. If it is interrupted or an
update has paused, run it again.

A service may not start writing to a volume beside one that the files no longer have, as after a
rename. With --prune, the old service stops first, even with --detach.

A service that binds a relative path, such as ./data, runs on the nodes that have it. If none has
it, a folder is created on one node, and a small read-only file is sent as a config. Anonymous volumes
outlive their tasks. They and writable binds keep a task on its node only while they have data: see
swarmnet service holds. A stack keeps --compose in later deploys, unless you pass --compose=false.

Each tag is pinned to its digest in the registry. If that is down, --resolve-image changed takes the
digests that the stack already has, also those of its previous release.

A job runs again if it has failed or changed in more than its constraints, or with --rerun-jobs.

With --build, your own docker or podman first builds the services that have the key build, for the
platforms of their nodes. The images are loaded into the cluster, so no registry is needed.

Like docker stack deploy, but it waits by default, reads .env, and gives a secret or a config whose
file has changed a new version.`,
		Example: `  swarmnet stack deploy -c stack.yml shop
  swarmnet stack deploy -c stack.yml --build shop
  swarmnet stack deploy -c stack.yml -c production.yml --prune --dry-run shop`,
		Args: exactly("STACK"), ValidArgsFunction: a.complete(1, stackNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch err := stack.CheckName(args[0]); {
			case err != nil:
				return usageError{err}
			case !slices.Contains(resolves, f.resolve):
				return usagef("--resolve-image %q: expected one of %s", f.resolve, strings.Join(resolves, ", "))
			case f.format != "" && (f.format != "json" || !f.dryRun):
				return usagef("--format %q: only json is possible, and only with --dry-run", f.format)
			case f.builder != "" && !f.build:
				return usagef("--builder needs --build")
			case f.builder != "" && !slices.Contains(imagebuild.Programs(), f.builder):
				return usagef("--builder %q: expected docker or podman", f.builder)
			}
			f.saysCompose = cmd.Flags().Changed("compose")
			return a.deployStack(cmd.Context(), args[0], f)
		}}
	f.stackFiles.add(a, cmd)
	f.waitFlags.add(a, cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.prune, "prune", false, "remove the stack's objects that the files no longer have, but no volume")
	flags.BoolVar(&f.rerunJobs, "rerun-jobs", false, "also run the unchanged jobs that have succeeded")
	flags.BoolVar(&f.dryRun, "dry-run", false, "check the stack and show the differences, but change nothing")
	flags.StringVar(&f.format, "format", "", "json: with --dry-run, print an object for each change")
	flags.BoolVar(&f.withAuth, "with-registry-auth", false, "send your registry credentials to the services' nodes")
	flags.StringVar(&f.resolve, "resolve-image", resolves[0],
		"when to ask the registry for an image's digest: "+strings.Join(resolves, ", "))
	flags.BoolVar(&f.build, "build", false, "build and load the images of the services that have the key build")
	flags.StringVar(&f.builder, "builder", "",
		"`program` for --build: docker or podman (default: the first that works)")
	a.mustCompleteFlag(cmd, "builder", completeValues(imagebuild.Programs()...))
	a.mustCompleteFlag(cmd, "resolve-image", completeValues(resolves...))
	return cmd
}

func (a *app) deployStack(ctx context.Context, name string, f deployFlags) error {
	sources, err := a.readStackFiles(f.files)
	if err != nil {
		return err
	}
	var clusterErr error // it must not hide an error in the files
	if !f.saysCompose {
		f.asCompose, clusterErr = stack.WasCompose(ctx, a.ops(), name, sources)
		if f.asCompose && !f.quiet {
			a.note("stack " + name + " keeps --compose from an earlier deploy")
		}
	}
	doc, err := a.loadStack(f.stackFiles, sources, false)
	if err != nil {
		return err
	}
	var listErr error
	addresses := sync.OnceValue(func() (c model.ClusterView) {
		c.Floating, listErr = a.ops().FloatingAddresses(ctx)
		return c
	})
	doc.Floats = func(ip netip.Addr) bool { _, ok := addresses().FloatingAt(ip); return ok }
	s, err := doc.Stack(name)
	if listErr != nil {
		return listErr
	}
	if err := a.tellProblems(doc.Warnings(), cmp.Or(err, clusterErr)); err != nil {
		return err
	}
	board, client := a.newBoard(f.quiet), a.ops()
	if f.withAuth {
		client.Logins = ops.DockerLogins(board.note)
	}
	newPlan := func(builds stack.Builds) (*stack.Plan, error) {
		return stack.NewPlan(ctx, client, s, stack.Options{
			Prune: f.prune, Resolve: stack.Resolve(f.resolve), Builds: builds, RerunJobs: f.rerunJobs,
			NeedsIPv6: func(n model.NetworkSpec) bool { return a.ops().NeedsIPv6(ctx, n) },
		})
	}
	builds, err := a.buildStack(ctx, s, f, newPlan)
	if err != nil {
		return err
	}
	plan, err := newPlan(builds)
	if err := a.tellProblems(plan.Warnings, err); err != nil {
		return err
	}
	if !f.quiet {
		for _, line := range append(plan.Due(doc.Warnings()), plan.Notes...) {
			a.note(line)
		}
	}
	if left := plan.Left(); len(left) > 0 {
		a.note("the files no longer have " + strings.Join(left, ", ") + ": --prune removes such services")
	}
	if f.dryRun {
		return a.printChanges(plan.Changes(), f.format == "json")
	}
	err = plan.Deploy(ctx, stack.Progress{
		Detach: f.detach, Verify: f.verify, Live: board.live,
		Begin: board.begin, Show: board.show, End: board.end, Note: board.note, Warn: board.warn,
	})
	if !f.quiet {
		for _, warning := range plan.FullNetworks(ctx) {
			board.note(warning)
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return exitError{errors.New("interrupted: the changes so far stay in effect; deploy again to finish"), 130}
	case err != nil:
		return a.oneOnEachLine(strings.Split(explain(err), "\n"), "stack "+name+" is only partly deployed")
	case board.changes == 0:
		board.line("stack " + name + " is unchanged")
	case !f.detach:
		board.line("stack " + name + " is deployed")
	}
	return nil
}

func (a *app) printChanges(changes []stack.Change, asJSON bool) error {
	for _, c := range changes {
		if asJSON {
			if err := json.NewEncoder(a.stdout).Encode(c); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintln(a.stdout, c.Action, c.Kind, printable(c.Name))
		for _, f := range c.Fields {
			change := cmp.Or(f.New, "(none)")
			if c.Action == stack.Update || c.Action == stack.Move {
				change = cmp.Or(f.Old, "(none)") + " -> " + change
			}
			fmt.Fprintf(a.stdout, "    %s\n", printable(f.Field+": "+change))
		}
	}
	if len(changes) == 0 && !asJSON {
		fmt.Fprintln(a.stdout, "nothing would change")
	}
	return nil
}
