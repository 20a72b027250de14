package main

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	headingLine = regexp.MustCompile(`(?m)^###? `)
	tableRow    = regexp.MustCompile("(?m)^\\| `(?:-\\w, )?(--[\\w-]+).*")
	sharedLine  = regexp.MustCompile(`(?s)\nShared flags: (.*?)\n(?:\n|$)`)
	inheritLine = regexp.MustCompile(`(?s)\nSubcommands inherit (.*?)\.\n`)
	sharedLink  = regexp.MustCompile(`\[([^]]+)\]\(#([\w-]+)\)`)
	flagName    = regexp.MustCompile(`--[\w-]+`)
)

// sections maps the anchors of a page to their texts.
type sections map[string]string

func readSections(page string) sections {
	s := sections{}
	for _, text := range headingLine.Split(page, -1)[1:] {
		title, _, _ := strings.Cut(text, "\n")
		s[anchor(title)] = text
	}
	return s
}

// tableOf returns the rows of the flags in a text, by name.
func tableOf(text string) map[string]string {
	rows := map[string]string{}
	for _, m := range tableRow.FindAllStringSubmatch(text, -1) {
		rows[m[1]] = m[0]
	}
	return rows
}

// flagsOf returns the rows that a reader finds in a section, and by following its links once.
func (s sections) flagsOf(section string) map[string]string {
	rows := tableOf(s[section])
	for _, link := range sharedLink.FindAllStringSubmatch(sharedLine.FindString(s[section]), -1) {
		target := tableOf(s[link[2]])
		if strings.HasPrefix(link[1], "all") {
			maps.Copy(rows, target)
		}
		for _, name := range flagName.FindAllString(link[1], -1) {
			rows[name] = target[name]
		}
	}
	return rows
}

func TestReferenceHasAllFlagsOfEachCommand(t *testing.T) {
	root := commands()
	page := readSections(reference(root))
	var check func(cmd *cobra.Command, inherited map[string]string)
	check = func(cmd *cobra.Command, inherited map[string]string) {
		section := anchor(cmd.CommandPath())
		got := maps.Clone(inherited)
		maps.Copy(got, page.flagsOf(section))

		var help strings.Builder
		writeTable(&help, append(rowsOf(cmd.InheritedFlags()), rowsOf(cmd.LocalFlags())...))
		for name, want := range tableOf(help.String()) {
			if got[name] != want {
				t.Errorf("%s %s: the page has %q, expected %q", cmd.CommandPath(), name, got[name], want)
			}
		}
		for name := range got {
			if cmd.Flag(strings.TrimPrefix(name, "--")) == nil {
				t.Errorf("%s: the page has %s, which the command lacks", cmd.CommandPath(), name)
			}
		}

		inherited = maps.Clone(inherited)
		for _, name := range flagName.FindAllString(inheritLine.FindString(page[section]), -1) {
			inherited[name] = got[name]
		}
		for _, sub := range subcommands(cmd) {
			check(sub, inherited)
		}
	}
	check(root, map[string]string{})
}

func TestReferenceDescribesEachFlagOnce(t *testing.T) {
	page := reference(commands())
	seen := map[string]bool{}
	for _, row := range tableRow.FindAllString(page, -1) {
		if seen[row] {
			t.Errorf("the page repeats %s", row)
		}
		seen[row] = true
	}
	for _, group := range flagGroups {
		if len(tableOf(readSections(page)[anchor(group.title)])) == 0 {
			t.Errorf("the group %q is empty", group.title)
		}
	}
}
