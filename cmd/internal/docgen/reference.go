package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const referenceHead = `# Command reference

<!-- Generated from the help texts in cli/ by: go test ./cmd/internal/docgen -rewrite -->

This page has the ` + "`--help`" + ` of every command. [The command line](command-line.md) describes what they share.
`

// escapeText keeps Markdown from interpreting plain text.
var escapeText = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`, "~", `\~`).Replace

// reference returns the manual's command reference, in Markdown.
func reference(root *cobra.Command) string {
	var page strings.Builder
	page.WriteString(referenceHead)
	writeCommand(&page, root)
	return page.String()
}

// writeCommand writes the sections of a command and its subcommands.
func writeCommand(page *strings.Builder, cmd *cobra.Command) {
	heading := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		heading = "###"
	}
	fmt.Fprintf(page, "\n%s %s\n", heading, cmd.CommandPath())
	if !cmd.HasAvailableSubCommands() {
		writeBlock(page, "text", "Usage: "+cmd.UseLine())
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(cmd.Long), "\n\n") {
		if hasLayout(paragraph) {
			writeBlock(page, "text", paragraph)
		} else {
			fmt.Fprintf(page, "\n%s\n", prose(paragraph))
		}
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(page, "\nAliases: `%s`\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if cmd.HasExample() {
		writeBlock(page, "console", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	writeFlags(page, cmd.LocalFlags())
	writeSubcommands(page, cmd)
}

// writeSubcommands writes a table of the visible subcommands, and then their sections.
func writeSubcommands(page *strings.Builder, cmd *cobra.Command) {
	if !cmd.HasAvailableSubCommands() {
		return
	}
	var sections strings.Builder
	page.WriteString("\n| command | purpose |\n|---|---|\n")
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			anchor := strings.ReplaceAll(sub.CommandPath(), " ", "-")
			fmt.Fprintf(page, "| [%s](#%s) | %s |\n", sub.Name(), anchor, cell(sub.Short))
			writeCommand(&sections, sub)
		}
	}
	page.WriteString(sections.String())
}

func writeFlags(page *strings.Builder, flags *pflag.FlagSet) {
	header := "\n| flag | meaning | default |\n|---|---|---|\n"
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(page, "%s| %s | %s | %s |\n", header, cell("`"+name+"`"), cell(usage), cell(defaultOf(f)))
		header = ""
	})
}

// defaultOf returns the default of a flag as code. Like --help, it omits zero values.
func defaultOf(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
		return ""
	}
	return "`" + f.DefValue + "`"
}

func writeBlock(page *strings.Builder, language, text string) {
	fmt.Fprintf(page, "\n```%s\n%s\n```\n", language, strings.Trim(text, "\n"))
}

// hasLayout reports whether a paragraph of a help text has indented lines, as lists and tables do.
func hasLayout(paragraph string) bool {
	return strings.Contains("\n"+paragraph, "\n ")
}

// prose escapes a help text, except for its parts in backquotes.
func prose(text string) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = escapeText(parts[i])
	}
	return strings.Join(parts, "`")
}

// cell escapes a help text for a cell of a table.
func cell(text string) string {
	return strings.NewReplacer("|", `\|`, "\n", " ").Replace(prose(text))
}
