package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpGroups are the sections of `swarmnet --help`. All other commands are listed under "Additional Commands".
var helpGroups = []struct{ title, commands string }{
	{"Applications:", "address compose config network secret service stack volume"},
	{"Cluster:", "cluster context daemon info lab node system"},
	{"Troubleshooting:", "capture dashboard diff doctor events flows inspect port-forward trace"},
	{"Containers and host programs on this node, or on --node:",
		"attach cp exec kill logs port prune ps rename restart rm run start stats stop top update wait"},
	{"Images on this node, or on --node:", "image images load pull rmi save tag"},
}

func groupCommands(root *cobra.Command) {
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(strings.Fields(g.commands), cmd.Name()) {
				cmd.GroupID = g.title
			}
		}
	}
}
