package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/docker/compose"
)

// stackFiles are the flags that name the files of a stack.
type stackFiles struct {
	files, envFiles  []string
	asCompose, build bool
	privileged       bool
}

func (f *stackFiles) add(a *app, cmd *cobra.Command) {
	cmd.Flags().StringSliceVarP(&f.files, "compose-file", "c", nil,
		"Compose file, or - for standard input; repeatable, a later one overrides")
	cmd.Flags().StringArrayVar(&f.envFiles, "env-file", nil,
		"file with variables, in place of .env beside the first Compose file; repeatable")
	cmd.Flags().BoolVar(&f.asCompose, "compose", false,
		"read the files as docker compose does, where docker stack differs")
	cmd.Flags().BoolVar(&f.privileged, "allow-privileged", false,
		"obey privileged, pid, ipc, and seccomp and AppArmor in security_opt, which docker stack ignores")
	a.mustCompleteFlag(cmd, "compose-file",
		cobra.FixedCompletions([]string{"yml", "yaml"}, cobra.ShellCompDirectiveFilterFileExt))
	a.mustCompleteFlag(cmd, "env-file", cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault))
}

func (a *app) stackConfigCmd() *cobra.Command {
	var (
		f        stackFiles
		verbatim bool
	)
	cmd := &cobra.Command{Use: "config", Short: "Validate Compose files, and print the merged result", Args: exactly(),
		Long: `Check Compose files without a cluster, and print them as a deploy would read them: merged, with
variables replaced, and in their long forms. Keys that a deploy ignores are left out. A dollar sign
is printed as $$, so that the output can be deployed.`,
		Example: "  swarmnet stack config -c stack.yml -c production.yml",
		RunE: func(*cobra.Command, []string) error {
			sources, err := a.readStackFiles(f.files)
			if err != nil {
				return err
			}
			doc, err := a.loadStack(f, sources, verbatim)
			if err != nil {
				return err
			}
			if !verbatim {
				_, err = doc.Stack("S") // the shortest name, because a deploy gives the real one
			}
			if err := a.tellProblems(doc.Warnings(), err); err != nil {
				return err
			}
			for _, w := range doc.Warnings() {
				if w.Decided {
					a.note(w.Error())
				}
			}
			text, err := doc.YAML()
			if err == nil {
				_, err = a.stdout.Write(text)
			}
			return err
		}}
	f.add(a, cmd)
	cmd.Flags().BoolVar(&f.build, "build", false, "also read the key build, as stack deploy --build does")
	cmd.Flags().BoolVar(&verbatim, "skip-interpolation", false, "leave variables as they are, and check only the keys")
	return cmd
}

func (a *app) readStackFiles(names []string) (sources []compose.Source, _ error) {
	if len(names) == 0 {
		return nil, usagef("a Compose file is needed: pass it with -c FILE")
	}
	for _, name := range names {
		source, err := a.readStackFile(name)
		if err != nil {
			return nil, fmt.Errorf("cannot read the Compose file: %w", err)
		}
		sources = append(sources, source)
	}
	return sources, nil
}

// loadStack parses the sources of a stack's files. If it refuses them, it has printed their warnings.
func (a *app) loadStack(f stackFiles, sources []compose.Source, verbatim bool) (*compose.Document, error) {
	dir, err := filepath.Abs(filepath.Dir(f.files[0]))
	if err != nil {
		return nil, err
	}
	o := compose.Options{Dir: dir, Env: os.LookupEnv, EnvFiles: f.envFiles, Verbatim: verbatim, Compose: f.asCompose}
	o.Build = f.build
	o.AllowPrivileged = f.privileged
	dotEnv := filepath.Join(filepath.Dir(f.files[0]), ".env")
	if info, err := os.Stat(dotEnv); err == nil && !info.IsDir() && len(f.envFiles) == 0 && !verbatim {
		a.note("variables are read from " + dotEnv)
		o.EnvFiles = []string{dotEnv}
	}
	doc, err := compose.Load(sources, o)
	if err != nil {
		return nil, a.tellProblems(doc.Warnings(), err)
	}
	return doc, nil
}

func (a *app) readStackFile(name string) (s compose.Source, err error) {
	s.Name = "standard input"
	in := a.stdin
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return s, err
		}
		defer file.Close()
		s.Name, in = name, file
	}
	s.Data, err = io.ReadAll(io.LimitReader(in, compose.MaxFileSize+1))
	return s, err
}

// tellProblems prints warnings but no decisions, and returns the error that ends the command, if err is one.
func (a *app) tellProblems(warnings []compose.Problem, err error) error {
	for _, w := range warnings {
		if !w.Decided && a.stackWarnings.isFirst(w.Error()) {
			a.warn([]string{w.Error()})
		}
	}
	var refusals compose.Problems
	if !errors.As(err, &refusals) {
		return err
	}
	lines := make([]string, len(refusals))
	for i, p := range refusals {
		lines[i] = strings.ReplaceAll(p.Error(), "\n", `\n`)
	}
	return a.oneOnEachLine(lines, "the stack is refused, and nothing is changed")
}

// oneOnEachLine returns an only reason as an error. It prints several, and returns their result.
func (a *app) oneOnEachLine(reasons []string, result string) error {
	if len(reasons) == 1 {
		return errors.New(reasons[0])
	}
	for _, line := range reasons {
		fmt.Fprintln(a.stderr, "Error:", printable(line))
	}
	return errors.New(result)
}
