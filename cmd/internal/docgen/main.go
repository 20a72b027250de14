// Command docgen writes the files of a package that come from the command line's own definition: manual pages,
// completion scripts and the commented daemon.yaml. SOURCE_DATE_EPOCH sets the date of the pages.
//
//	docgen DIR
//
// `go test ./cmd/internal/docgen -rewrite` writes docs/reference/commands.md from the same definition.
package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/cmd/internal/cli"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: docgen DIR")
		os.Exit(2)
	}
	if err := write(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "docgen:", err)
		os.Exit(1)
	}
}

// commands returns the tree of commands. It first unsets swarmnet's variables, because some are defaults of flags.
func commands() *cobra.Command {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "SWARMNET_") {
			os.Unsetenv(name)
		}
	}
	return cli.Commands()
}

func write(dir string) error {
	root := commands()
	daemon, _, err := root.Find([]string{"daemon"})
	man, completion := filepath.Join(dir, "man"), filepath.Join(dir, "completion")
	if err := errors.Join(err, os.MkdirAll(man, 0o755), os.MkdirAll(completion, 0o755)); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "daemon.yaml"), configuration(daemon.LocalFlags()), 0o644),
		root.GenBashCompletionFileV2(filepath.Join(completion, "swarmnet.bash"), true),
		root.GenZshCompletionFile(filepath.Join(completion, "_swarmnet")),
		root.GenFishCompletionFile(filepath.Join(completion, "swarmnet.fish"), true),
		writePages(root, man),
	)
}

// configuration returns a file with every setting at its default, commented out.
func configuration(flags *pflag.FlagSet) []byte {
	out := []byte("# Settings of the daemon, with their defaults. After a change, run `systemctl restart swarmnet`.\n")
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == "config" || f.Hidden {
			return
		}
		line := "#"
		for word := range strings.FieldsSeq(f.Usage) {
			if len(line)+len(word) >= 100 {
				out, line = fmt.Appendf(out, "\n%s", line), "#"
			}
			line += " " + word
		}
		value := f.DefValue
		if f.Value.Type() == "string" {
			value = fmt.Sprintf("%q", value)
		}
		out = fmt.Appendf(out, "\n%s\n#%s: %s\n", line, f.Name, value)
	})
	return out
}

// writePages writes the manual pages of a command and its subcommands. It changes their texts into Markdown, which
// package doc expects.
func writePages(cmd *cobra.Command, dir string) error {
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`, "[", `\[`).Replace
	paragraphs := strings.Split(cmd.Long, "\n\n")
	for i, p := range paragraphs {
		paragraphs[i] = escape(p)
		if hasLayout(p) {
			paragraphs[i] = "```\n" + p + "\n```"
		}
	}
	cmd.Long, cmd.DisableAutoGenTag = strings.Join(paragraphs, "\n\n"), true
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escape(f.Usage) })

	var page bytes.Buffer
	packed := gzip.NewWriter(&page)
	err := doc.GenMan(cmd, &doc.GenManHeader{Section: "8", Source: "swarmnet", Manual: "swarmnet manual"}, packed)
	name := strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".8.gz"
	errs := []error{err, packed.Close(), os.WriteFile(filepath.Join(dir, name), page.Bytes(), 0o644)}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			errs = append(errs, writePages(sub, dir))
		}
	}
	return errors.Join(errs...)
}
