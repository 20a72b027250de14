package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/model"
)

// writeServiceSummary prints a service for `inspect --pretty`: its state, then one line for each setting in use.
// The settings come from the spec's fields, so that a new one cannot be forgotten.
func (a *app) writeServiceSummary(ctx context.Context, s serviceInfo) error {
	tw := tabwriter.NewWriter(a.stdout, 0, 1, 2, ' ', 0)
	shown := []string{"Task", "Networks", "DockerForm", "Templates"}
	line := func(name, text string) {
		shown = append(shown, name)
		if text != "" {
			fmt.Fprintf(tw, "%s:\t%s\n", name, printable(text))
		}
	}
	task := s.Spec.Task
	line("ID", string(s.ID))
	line("Name", s.Spec.Name)
	line("Image", task.Image())
	line("Command", argsText(task))
	line("Mode", s.Spec.Mode.String())
	line("Tasks", fmt.Sprintf("%d running, %d desired", s.Status.Running, s.Status.Desired))
	if s.Update.State != model.UpdateNone {
		line("UpdateStatus", strings.TrimSuffix(s.Update.State.String()+": "+s.Update.Message, ": "))
	}
	line("Ports", portText(s.Service))
	for _, at := range s.Spec.Networks {
		id := at.Network
		at.Network = ""
		n, _ := a.ops().NetworkByID(ctx, id) // without it, the id is shown
		name := cmp.Or(n.Spec.Name, string(id))
		details := view.Of(at).With(view.Of(map[string]any{"VirtualIP": s.VIPOn(id)}))
		line("Network", strings.TrimSpace(name+" "+oneLine(details)))
	}
	if task.Container != nil {
		rest := *task.Container
		rest.Image, rest.Entrypoint, rest.Args = "", nil, nil
		task.Container = &rest
	}
	line("TaskLabels", labelText(task.Labels))
	line("Labels", labelText(s.Spec.Labels))
	fields, _ := view.Of(s.Spec).With(view.Of(task)).Any().([]view.Field)
	for _, f := range fields {
		if !slices.Contains(shown, f.Name) {
			line(f.Name, oneLine(f.Value))
		}
	}
	return tw.Flush()
}

// oneLine returns a value as "Key=value Key=value", without the parts that are empty, 0 or false.
func oneLine(v view.Value) string {
	var parts []string
	switch x := v.Any().(type) {
	case []view.Value:
		for _, e := range x {
			parts = append(parts, oneLine(e))
		}
		return strings.Join(parts, ", ")
	case []view.Field:
		for _, f := range x {
			text := oneLine(f.Value)
			if !f.Value.Scalar() && strings.ContainsAny(text, " =") {
				text = "(" + text + ")"
			}
			if text != "" {
				parts = append(parts, f.Name+"="+text)
			}
		}
		return strings.Join(parts, " ")
	}
	if slices.Contains([]any{nil, false, int64(0), uint64(0), 0.0, "0s"}, v.Any()) {
		return ""
	}
	return fmt.Sprint(v.Any())
}
