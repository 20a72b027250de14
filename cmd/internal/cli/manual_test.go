package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// lookUp parses a command line, without the program's name, like Run, but does not run it. If whole is set, it also
// checks the arguments.
func lookUp(args []string, whole bool) error {
	root := (&app{}).root(args...)
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Traverse(args)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	if err := cmd.ParseFlags(rest); err != nil {
		return flagError(cmd, err)
	}
	rest = cmd.Flags().Args()
	if help, err := cmd.Flags().GetBool("help"); err != nil || help {
		return err
	}
	if cmd.HasSubCommands() && cmd.ValidArgs == nil && !passesCommandsOn(cmd) && len(rest) > 0 {
		return fmt.Errorf("%s has no command %q", cmd.CommandPath(), rest[0])
	}
	if !whole {
		return nil
	}
	return errors.Join(cmd.ValidateArgs(rest), within(cmd, rest), namesAnImage(cmd, rest))
}

// namesAnImage refuses a host program that lacks the -- before it.
func namesAnImage(cmd *cobra.Command, args []string) error {
	if !strings.Contains(cmd.Use, "IMAGE [COMMAND") {
		return nil
	}
	isPlaceholder := len(args) > 0 && (args[0] == "IMAGE" || strings.Contains(args[0], "$"))
	if isPlaceholder {
		return nil
	}
	image, _, err := splitImage(cmd, args)
	if slices.Contains([]string{"swarmnet", "sh", "sleep", "curl"}, image) {
		return fmt.Errorf("%s is taken as an image: put -- before it", image)
	}
	return err
}

// within checks the command line that `lab exec` passes on, if it runs swarmnet.
func within(cmd *cobra.Command, args []string) error {
	i := slices.Index(args, "swarmnet")
	if cmd.CommandPath() != "swarmnet lab exec" || i < 0 {
		return nil
	}
	return lookUp(args[i+1:], true)
}

// TestManualCommands checks every swarmnet command line in the code blocks of README.md and docs/, the commands and flags that their text
// names, and the settings in blocks marked yaml.
func TestManualCommands(t *testing.T) {
	t.Setenv("SWARMNET_HOST", "")
	pages, err := manual.Pages("../../..")
	if err != nil {
		t.Fatal(err)
	}
	inText := regexp.MustCompile("`(swarmnet [^`]+)`")
	for _, page := range pages {
		blocks, text, err := manual.Read(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range blocks {
			if b.Info == "yaml" {
				if err := settings(t, b.Text); err != nil {
					t.Errorf("%s:%d: %v", page, b.Line, err)
				}
				continue
			}
			for _, words := range manual.Commands(b.Text) {
				words = slices.DeleteFunc(words, func(w string) bool { return w == "$" || w == "sudo" || w == "…" })
				if len(words) == 0 || words[0] != "swarmnet" {
					continue
				}
				if err := lookUp(words[1:], true); err != nil {
					t.Errorf("%s:%d: %s: %v", page, b.Line, strings.Join(words, " "), err)
				}
			}
		}
		for i, line := range strings.Split(text, "\n") {
			for _, m := range inText.FindAllStringSubmatch(line, -1) {
				for _, words := range manual.Commands(m[1]) {
					words = slices.DeleteFunc(words, func(w string) bool { return w == "…" })
					if err := lookUp(words[1:], false); err != nil {
						t.Errorf("%s:%d: %s: %v", page, i+1, m[1], err)
					}
				}
			}
		}
	}
}

// TestUnitCommands checks the command lines of the systemd unit.
func TestUnitCommands(t *testing.T) {
	unit, err := os.ReadFile("../../../deploy/swarmnet.service")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for line := range strings.Lines(string(unit)) {
		start, ok := strings.CutPrefix(line, "ExecStart=")
		if !ok {
			continue
		}
		shell := manual.Commands(start)[0]
		for _, words := range manual.Commands(shell[len(shell)-1]) {
			i := slices.Index(words, "/usr/local/bin/swarmnet")
			if i < 0 {
				continue
			}
			found++
			if err := lookUp(words[i+1:], true); err != nil {
				t.Errorf("%s: %v", strings.Join(words, " "), err)
			}
		}
	}
	if found == 0 {
		t.Error("the unit starts no swarmnet")
	}
}

// settings loads a configuration file of the daemon.
func settings(t *testing.T, text string) error {
	f := daemonFlags{config: filepath.Join(t.TempDir(), "daemon.yaml")}
	if err := os.WriteFile(f.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return f.load((&app{}).daemonCmd().Flags())
}

// TestCommandsInAlerts checks the commands that alerts recommend.
func TestCommandsInAlerts(t *testing.T) {
	alerts, err := os.ReadFile("../../../deploy/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`{{.*?}}`).ReplaceAllString(string(alerts), "NAME")
	for _, m := range regexp.MustCompile("`swarmnet\\s([^`]+)`").FindAllStringSubmatch(text, -1) {
		if err := lookUp(strings.Fields(m[1]), false); err != nil {
			t.Errorf("%s: %v", m[0], err)
		}
	}
}
