// Package composetest runs the scripts in the testdata of package compose, for its own tests and for the oracles.
package composetest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/client/docker/compose"
)

// Case is a stack with its surroundings.
type Case struct {
	Name    string
	Files   []compose.Source
	Env     map[string]string
	Options compose.Options
}

// Read returns the stack of a case. The document is never nil.
func (c Case) Read() (*compose.Document, compose.Stack, error) {
	doc, err := compose.Load(c.Files, c.Options)
	if err != nil || c.Options.Verbatim {
		return doc, compose.Stack{}, err
	}
	s, err := doc.Stack(c.Name)
	return doc, s, err
}

// New returns the case of one file, with an empty environment.
func New(dir, text string) Case {
	c := Case{Name: "s", Files: []compose.Source{{Name: "stack.yml", Data: []byte(text)}}, Env: map[string]string{}}
	c.Options = compose.Options{Dir: dir, Env: func(name string) (string, bool) {
		v, ok := c.Env[name]
		return v, ok
	}}
	return c
}

// Run runs a script. The command "file name=NAME" writes a file. Each other one has a stack file as its input, and
// the arguments name, env, dotenv, also (a second stack file), as-compose and verbatim.
func Run(t *testing.T, script string, check func(*testing.T, *datadriven.TestData, Case) string) {
	dir := t.TempDir()
	datadriven.RunTest(t, script, func(t *testing.T, d *datadriven.TestData) string {
		c := New(dir, d.Input+"\n")
		var err error
		for _, arg := range d.CmdArgs {
			switch path := filepath.Join(dir, strings.Join(arg.Vals, "")); {
			case d.Cmd == "file":
				err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, c.Files[0].Data, 0o600))
			case arg.Key == "name":
				c.Name = arg.Vals[0]
			case arg.Key == "env":
				for _, pair := range arg.Vals {
					name, value, _ := strings.Cut(pair, "=")
					c.Env[name] = value
				}
			case arg.Key == "dotenv":
				c.Options.EnvFiles = []string{path}
			case arg.Key == "also":
				c.Files = append(c.Files, compose.Source{Name: arg.Vals[0]})
				c.Files[1].Data, err = os.ReadFile(path)
			case arg.Key == "as-compose":
				c.Options.Compose = true
			case arg.Key == "allow-privileged":
				c.Options.AllowPrivileged = true
			case arg.Key == "verbatim":
				c.Options.Verbatim = true
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		if d.Cmd == "file" {
			return ""
		}
		return strings.ReplaceAll(check(t, d, c), dir, "DIR")
	})
}
