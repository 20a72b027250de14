package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const referenceHead = `# Command reference

<!-- Generated from the help texts in cmd/internal/cli by: go test ./cmd/internal/docgen -rewrite -->

This page has the ` + "`--help`" + ` of every command. [The command line](command-line.md) describes what they share.

Each flag is described once. A command takes the flags in its table, and those that its line "Shared flags" links to.
Usage lines without arguments are left out.
`

// escapeText keeps Markdown from interpreting plain text.
var escapeText = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`, "~", `\~`).Replace

// reference returns the manual's command reference, in Markdown.
func reference(root *cobra.Command) string {
	w := referenceWriter{flags: newFlagTables(root)}
	w.page.WriteString(referenceHead)
	w.writeCommand(root)
	w.flags.writeGroups(&w.page)
	return w.page.String()
}

type referenceWriter struct {
	page    strings.Builder
	flags   flagTables
	written []*cobra.Command
}

// writeCommand writes the sections of a command and its subcommands.
func (w *referenceWriter) writeCommand(cmd *cobra.Command) {
	heading := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		heading = "###"
	}
	fmt.Fprintf(&w.page, "\n%s %s\n", heading, cmd.CommandPath())
	if !cmd.HasAvailableSubCommands() && strings.TrimSuffix(cmd.UseLine(), " [flags]") != cmd.CommandPath() {
		writeBlock(&w.page, "text", "Usage: "+cmd.UseLine())
	}
	twin := w.twinOf(cmd)
	if twin != nil {
		fmt.Fprintf(&w.page, "\nSee [%s](#%s).\n", twin.CommandPath(), anchor(twin.CommandPath()))
	} else {
		writeDescription(&w.page, cmd)
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(&w.page, "\nAliases: `%s`\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if cmd.HasExample() && (twin == nil || twin.Example != cmd.Example) {
		writeBlock(&w.page, "console", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	w.flags.writeCommand(&w.page, cmd)
	w.written = append(w.written, cmd)
	w.writeSubcommands(cmd)
}

// twinOf returns the first command on the page with the same description, or nil.
func (w *referenceWriter) twinOf(cmd *cobra.Command) *cobra.Command {
	for _, other := range w.written {
		if other.Long == cmd.Long {
			return other
		}
	}
	return nil
}

func writeDescription(page *strings.Builder, cmd *cobra.Command) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(cmd.Long), "\n\n") {
		if hasLayout(paragraph) {
			writeBlock(page, "text", paragraph)
		} else {
			fmt.Fprintf(page, "\n%s\n", prose(paragraph))
		}
	}
}

// maxListedCommands is the size of the largest group that needs no table of purposes. Its sections are near enough.
const maxListedCommands = 10

// writeSubcommands writes links to the visible subcommands, and then their sections.
func (w *referenceWriter) writeSubcommands(cmd *cobra.Command) {
	subs := subcommands(cmd)
	var links []string
	for _, sub := range subs {
		links = append(links, fmt.Sprintf("[%s](#%s)", sub.Name(), anchor(sub.CommandPath())))
	}
	if len(subs) > maxListedCommands {
		w.page.WriteString("\n| command | purpose |\n|---|---|\n")
		for i, sub := range subs {
			fmt.Fprintf(&w.page, "| %s | %s |\n", links[i], cell(sub.Short))
		}
	} else if len(subs) > 0 {
		writeList(&w.page, "Commands:", links)
	}
	for _, sub := range subs {
		w.writeCommand(sub)
	}
}

// subcommands returns the subcommands that --help shows.
func subcommands(cmd *cobra.Command) (visible []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			visible = append(visible, sub)
		}
	}
	return visible
}

// anchor returns the name by which links refer to a heading.
func anchor(title string) string {
	return strings.ReplaceAll(strings.ToLower(title), " ", "-")
}

// writeList writes a label and its items as a paragraph, in lines of at most 120 characters.
func writeList(page *strings.Builder, label string, items []string) {
	line := label
	for word := range strings.FieldsSeq(strings.Join(items, ", ")) {
		if len(line)+len(word) >= 120 {
			page.WriteString("\n" + line)
			line = ""
		}
		line = strings.TrimSpace(line + " " + word)
	}
	page.WriteString("\n" + line + "\n")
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
