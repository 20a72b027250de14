package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// listed is a sandbox with the names of its networks, and with a problem of its shared network stack.
type listed struct {
	sandboxInfo
	networks []string
	trouble  string
	// imageCommand is set by addImageCommands.
	imageCommand string
}

type psRow struct {
	ID, Names, Command, CreatedAt, RunningFor, Status, State, Ports, Networks, Labels, Service, Image string

	Args, ShortImage string `json:"-"`
	rowLabels
}

func (a *app) psCmd() *cobra.Command {
	var all, latest, showsArgs bool
	var last int
	var facts ops.SandboxFacts
	cmd := lsCmd(a, lister[listed, psRow]{
		use: "ps", short: "List the containers on this node, including services' tasks",
		long: `List the containers on this node.

Like docker ps, with these differences:
  - IMAGE is the last column. There is no --size. NETWORKS shows the networks of a container.
  - The tasks of services are listed, too, with the labels swarmnet.service=NAME and
    swarmnet.task=ID. For example, "swarmnet ps -q --filter label=swarmnet.service=web" lists the
    tasks of web.
  - The ancestor filter takes an image, or a program by its path or its file name.`,
		example: "  swarmnet ps -a --filter status=exited\n  swarmnet ps --filter network=mynet --format '{{.Names}}: {{.Ports}}'",
		columns: []column[psRow]{{"SANDBOX ID", "ID"}, {"COMMAND", "Args"}, {"CREATED", "RunningFor"},
			{"STATUS", "Status"}, {"PORTS", "Ports"}, {"NETWORKS", "Networks"}, {"NAMES", "Names"},
			{"IMAGE", "ShortImage"}},
		quiet: func(r psRow) string { return r.ID },
		list: func(ctx context.Context, given listFlags) ([]listed, error) {
			out, err := a.listed(ctx)
			switch {
			case err != nil:
				return nil, err
			case !all && last == 0 && !ops.SelectsStopped(given.filters):
				out = slices.DeleteFunc(out, func(l listed) bool { return notRunning(l.sandboxInfo) })
			}
			if showsArgs {
				a.addImageCommands(ctx, out)
			}
			return out, nil
		},
		row: func(l listed, noTrunc bool) psRow { return l.row(a.now(), noTrunc) },
		filters: filter.Via(facts.Filters(), func(l listed) ops.ListedSandbox {
			return ops.ListedSandbox{Sandbox: l.sandboxInfo, Networks: l.networks}
		}),
		limit: &last,
	})
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also show stopped containers")
	cmd.Flags().BoolVarP(&latest, "latest", "l", false, "show only the newest container, running or stopped")
	cmd.Flags().IntVarP(&last, "last", "n", 0, "number of containers to show, the newest first, running or stopped")
	a.noCompletion(cmd, "last")
	inner := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if last < 0 {
			return usagef("--last %d: expected a positive number", last)
		}
		if latest {
			last = 1
		}
		facts = a.ops().SandboxFacts(cmd.Context())
		facts.AnyTag = true
		format, _ := cmd.Flags().GetString("format") // lsCmd defines both
		quiet, _ := cmd.Flags().GetBool("quiet")
		showsArgs = !quiet && (format == "table" || strings.Contains(format, ".Args"))
		return inner(cmd, args)
	}
	return cmd
}

// listed reads the sandboxes, the names of their networks, and the owners of shared network stacks.
func (a *app) listed(ctx context.Context) ([]listed, error) {
	boxes, err := a.ops().Sandboxes(ctx)
	if err != nil {
		return nil, err
	}
	names := map[model.NetworkID]string{}
	used := map[model.NetworkID]bool{}
	for _, s := range boxes {
		for _, e := range s.Endpoints {
			used[e.Network] = true
		}
		for _, n := range s.Spec.Networks {
			used[n.Network] = true
		}
	}
	if set, err := a.ops().Networks(ctx, ops.Meaning(slices.Collect(maps.Keys(used))...)); err == nil { // without the names, ids are shown
		for _, n := range set.All {
			names[n.ID] = n.Spec.Name
		}
	}
	byID := map[model.TaskID]sandboxInfo{}
	for _, s := range boxes {
		byID[s.ID] = s
	}
	out := make([]listed, len(boxes))
	for i, s := range boxes {
		out[i] = listed{sandboxInfo: s, networks: networksOf(s, names, byID), trouble: troubleOf(s, byID)}
	}
	return out, nil
}

func networksOf(s sandboxInfo, names map[model.NetworkID]string, byID map[model.TaskID]sandboxInfo) []string {
	if s.Spec.Mode == model.ModeShared {
		owner := model.ShortID(s.Spec.SharedWith)
		if o, ok := byID[s.Spec.SharedWith]; ok {
			owner = o.Spec.Name
		}
		return []string{"container:" + owner}
	}
	var out []string
	add := func(id model.NetworkID) {
		name, ok := names[id]
		if !ok {
			name = model.ShortID(id)
		}
		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	for _, e := range s.Endpoints {
		add(e.Network)
	}
	if len(out) == 0 {
		for _, n := range s.Spec.Networks {
			add(n.Network)
		}
	}
	if len(out) == 0 {
		return []string{s.Spec.Mode.String()}
	}
	return out
}

// troubleOf describes a problem of a running sandbox, or returns an empty string.
func troubleOf(s sandboxInfo, byID map[model.TaskID]sandboxInfo) string {
	if s.Spec.Mode != model.ModeShared || s.State != model.SandboxRunning {
		return ""
	}
	owner, ok := byID[s.Spec.SharedWith]
	switch {
	case !ok:
		return "the container whose stack it shares was removed"
	case notRunning(owner):
		return owner.Spec.Name + ", whose stack it shares, has stopped"
	}
	return ""
}

func (l listed) row(now time.Time, noTrunc bool) psRow {
	args := func(t model.TaskSpec) string { return cmp.Or(argsText(t), l.imageCommand) }
	return psRow{
		ID: shortID(l.ID, noTrunc), Names: l.Spec.Name, Command: truncate(l.command(commandText), 20, noTrunc),
		Args: truncate(l.command(args), 20, noTrunc), ShortImage: imageText(l.Spec.Task, noTrunc),
		CreatedAt: l.Meta.CreatedAt.UTC().Format("2006-01-02 15:04:05 -0700 MST"), RunningFor: ago(l.Meta.CreatedAt, now),
		Status: l.status(now), State: l.State.String(), Ports: strings.Join(publishedText(l.Sandbox), ", "),
		Networks: strings.Join(l.networks, ","), Labels: labelText(l.Spec.Task.Labels), Service: l.Service,
		Image: imageOrProgram(l.Spec.Task), rowLabels: rowLabels{l.Spec.Task.Labels},
	}
}

// status returns the state in docker's form, such as "Up 5 minutes" or "Exited (0) 2 hours ago".
func (l listed) status(now time.Time) string {
	switch l.State {
	case model.SandboxRunning:
		up := "Up"
		if d := strings.TrimSuffix(ago(l.Started, now), " ago"); d != "" {
			up += " " + strings.ToLower(d)
		}
		if l.Paused {
			return up + " (Paused)"
		}
		switch h := l.Status.Health; h {
		case model.HealthStarting:
			up += " (health: starting)"
		case model.Healthy, model.Unhealthy:
			up += " (" + h.String() + ")"
		}
		if l.trouble != "" {
			up += " (" + l.trouble + ")"
		}
		return up
	case model.SandboxRestarting, model.SandboxExited:
		return strings.TrimSpace(fmt.Sprintf("%s (%d) %s", title(l.State.String()), l.Status.ExitCode, ago(l.Finished, now)))
	}
	if l.Service != "" && l.Status.Message != "" { // a task says what it waits for
		return title(l.State.String()) + " (" + l.Status.Message + ")"
	}
	return title(l.State.String())
}

// command returns the quoted command or, for an adopted sandbox, its engine.
func (l listed) command(text func(model.TaskSpec) string) string {
	if a := l.Adoption; a != nil && len(a.Claims) > 0 {
		return "of " + strconv.Quote(a.Claims[0].Owner)
	}
	return strconv.Quote(text(l.Spec.Task))
}

// commandText returns the field Command of a row. That of a container begins with its image.
func commandText(t model.TaskSpec) string {
	if t.Container == nil {
		return argsText(t)
	}
	return strings.TrimSuffix(imageText(t, false)+" "+argsText(t), " ")
}

// argsText returns the command of a task. It is empty if a container runs the default command of its image.
func argsText(t model.TaskSpec) string {
	if t.Container == nil {
		return strings.Join(t.Command, " ")
	}
	return strings.Join(slices.Concat(t.Container.Entrypoint, t.Container.Args), " ")
}

// imageText returns the image of a task for a table, or "-" for a host program.
func imageText(t model.TaskSpec, noTrunc bool) string {
	ref, err := model.ParseImage(t.Image())
	switch {
	case err != nil:
		return "-"
	case noTrunc:
		return ref.String()
	}
	return ref.Short()
}
