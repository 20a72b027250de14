package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagGroup is a section of shared flags. It has the flags that are equal in all of its commands, unless an earlier
// group has them. Other commands link to it for the flags that they share.
type flagGroup struct {
	title    string
	commands []string
}

var flagGroups = []flagGroup{
	{"List flags", []string{"address ls", "node ls"}},
	{"Inspect flags", []string{"address inspect", "node inspect"}},
	{"Wait flags", []string{"service scale", "stack deploy"}},
	{"Container flags", []string{"run", "service create", "service update"}},
	{"Service flags", []string{"service create", "service update"}},
}

// maxNamedFlags is the size of the largest group whose flags a link names one by one.
const maxNamedFlags = 10

// flagRow is a row of a table of flags. Two commands share a flag if its rows are equal.
type flagRow struct{ name, syntax, meaning, value string }

// rowsOf returns the flags that --help shows, ordered by name.
func rowsOf(flags *pflag.FlagSet) (rows []flagRow) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		syntax := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			syntax = "-" + f.Shorthand + ", " + syntax
		}
		rows = append(rows, flagRow{"`--" + f.Name + "`", cell("`" + syntax + "`"), cell(usage), cell(defaultOf(f))})
	})
	return rows
}

// defaultOf returns the default of a flag as code. Like --help, it omits zero values.
func defaultOf(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
		return ""
	}
	return "`" + f.DefValue + "`"
}

// flagTables writes each flag once, and links to it afterwards.
type flagTables struct {
	section map[flagRow]string   // title of the section that describes a flag
	groups  map[string][]flagRow // by title
}

func newFlagTables(root *cobra.Command) flagTables {
	t := flagTables{section: map[flagRow]string{}, groups: map[string][]flagRow{}}
	for _, group := range flagGroups {
		for _, row := range commonRows(root, group.commands) {
			if t.section[row] == "" {
				t.section[row] = group.title
				t.groups[group.title] = append(t.groups[group.title], row)
			}
		}
	}
	return t
}

// commonRows returns the flags that all the named commands share.
func commonRows(root *cobra.Command, paths []string) (common []flagRow) {
	count := map[flagRow]int{}
	for _, path := range paths {
		cmd, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 {
			panic(fmt.Sprintf("flagGroups names %q, which is no command", path))
		}
		for _, row := range rowsOf(cmd.LocalFlags()) {
			count[row]++
			if count[row] == len(paths) {
				common = append(common, row)
			}
		}
	}
	return common
}

// writeCommand writes a table of the flags that no other section describes, and links to the others.
func (t flagTables) writeCommand(page *strings.Builder, cmd *cobra.Command) {
	var own []flagRow
	var sections []string
	shared := map[string][]flagRow{}
	for _, row := range rowsOf(cmd.LocalFlags()) {
		section := t.section[row]
		if section == "" {
			t.section[row] = cmd.CommandPath()
			own = append(own, row)
			continue
		}
		if shared[section] == nil {
			sections = append(sections, section)
		}
		shared[section] = append(shared[section], row)
	}
	writeTable(page, own)

	var links []string
	for _, section := range sections {
		text := names(shared[section])
		if len(shared[section]) > maxNamedFlags && slices.Equal(shared[section], t.groups[section]) {
			text = "all " + strings.ToLower(section)
		}
		links = append(links, fmt.Sprintf("[%s](#%s)", text, anchor(section)))
	}
	if len(links) > 0 {
		writeList(page, "Shared flags:", links)
	}
	if inherited := rowsOf(cmd.PersistentFlags()); len(inherited) > 0 && cmd.HasAvailableSubCommands() {
		fmt.Fprintf(page, "\nSubcommands inherit %s.\n", names(inherited))
	}
}

func (t flagTables) writeGroups(page *strings.Builder) {
	page.WriteString("\n## Shared flags\n")
	for _, group := range flagGroups {
		fmt.Fprintf(page, "\n### %s\n", group.title)
		writeTable(page, t.groups[group.title])
	}
}

func writeTable(page *strings.Builder, rows []flagRow) {
	if len(rows) > 0 {
		page.WriteString("\n| flag | meaning | default |\n|---|---|---|\n")
	}
	for _, row := range rows {
		fmt.Fprintf(page, "| %s | %s | %s |\n", row.syntax, row.meaning, row.value)
	}
}

func names(rows []flagRow) string {
	var list []string
	for _, row := range rows {
		list = append(list, row.name)
	}
	return strings.Join(list, ", ")
}
