package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// subject is a cluster of one node, whose daemon and command line have the same version.
type subject struct {
	cluster
	program string
	in      *inputs
	stderr  []commandOutput // of the inputs that program has run
}

type commandOutput struct{ line, text string }

func upSubject(t *testing.T, program string, in *inputs) *subject {
	l := labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true})
	s := &subject{cluster: cluster{l, t}, program: program, in: in}
	s.succeeds(s.StartVersion(t.Context(), "n1", program))
	s.output("swarmnet cluster init")
	return s
}

const printLevel = "swarmnet cluster info --format 'level {{.FeatureLevel}}'"

// upgrade changes the version, and waits for its feature level.
func (s *subject) upgrade(program, level string) {
	s.succeeds(s.Stop("n1", false))
	s.succeeds(s.StartVersion(s.t.Context(), "n1", program))
	s.program = program
	s.stderr = nil
	s.awaitScript(s.script(printLevel, level))
	s.awaitScript(s.script("swarmnet node ls", "Ready"))
}

// script returns a script that runs among the input files, with the subject's version as the command swarmnet.
func (s *subject) script(text string, pieces ...string) script {
	text = fmt.Sprintf(`cd %q; swarmnet() { %q "$@"; }; %s`, s.in.dir, s.program, text)
	return script{node: "n1", shell: "bash -ec", text: text, pieces: pieces}
}

func (s *subject) output(text string) string {
	s.t.Helper()
	return strings.TrimSpace(s.mustScript(s.script(text)))
}

// try runs a command line of the inputs. Only this version is held to its outcome: others are compared.
func (s *subject) try(c commandLine) lab.Result {
	run := s.script(c.text)
	run.status = anyStatus
	r, err := s.runScript(run)
	s.succeeds(err)
	s.stderr = append(s.stderr, commandOutput{c.text, r.Stderr})
	got := mustSucceed
	if r.Code != 0 {
		got = mustFail
	}
	unexpected := c.want != eitherOutcome && c.want != got
	if unexpected && s.program == binary {
		s.t.Errorf("%s: unexpected status %d: %s", c.text, r.Code, r.Stderr)
	}
	return r
}
