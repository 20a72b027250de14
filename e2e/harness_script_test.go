package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// script is a shell script for a node, with its expected result.
type script struct {
	node, text string
	shell      string   // with its options; the default is "sh -ec", because the virtual machine has no bash
	status     int      // or anyStatus
	pieces     []string // of the standard output
	lacks      string   // must not be in the standard output
}

const anyStatus = -1

// absent is grep that succeeds only if it has read its files and found nothing. Scripts use it instead of a negated
// grep, which also passes if grep fails, and which `set -e` ignores. It cannot read from a pipe, because a command that
// fails prints nothing either: cluster.lacks checks a command's output.
const absent = `absent() { grep "$@" 0>/dev/null && return 1; [ $? = 1 ]; }; `

// vacuous matches the checks for a missing text that pass if a command fails.
var vacuous = regexp.MustCompile(`(^|[\s;'"])! +(([({].*[)}]|[^;\n]*) *\| *)?grep |[^|]\|&?\s*absent `)

// runScript returns an error with the script's output unless the result is as expected.
func (c cluster) runScript(s script) (lab.Result, error) {
	c.t.Helper()
	if vacuous.MatchString(s.text) {
		c.t.Fatalf("%s: this passes if a command fails: use lacks, or absent with a file", s.text)
	}
	r, err := c.Run(c.t.Context(), s.node, append(strings.Fields(cmp.Or(s.shell, "sh -ec")), absent+s.text)...)
	if err == nil && s.status != anyStatus && r.Code != s.status {
		err = fmt.Errorf("status %d, want %d", r.Code, s.status)
	}
	for _, p := range s.pieces {
		if err == nil && !strings.Contains(r.Stdout, p) {
			err = fmt.Errorf("the output lacks %q", p)
		}
	}
	if err == nil && s.lacks != "" && strings.Contains(r.Stdout, s.lacks) {
		err = fmt.Errorf("the output has %q", s.lacks)
	}
	if err != nil {
		err = fmt.Errorf("%s: %s: %w\n%s%s", s.node, s.text, err, r.Stdout, r.Stderr)
	}
	return r, err
}

// mustScript returns the standard output of a script. An unexpected result ends the test.
func (c cluster) mustScript(s script) string {
	c.t.Helper()
	r, err := c.runScript(s)
	c.succeeds(err)
	return r.Stdout
}

// awaitScript repeats a script until its result is as expected.
func (c cluster) awaitScript(s script) {
	c.t.Helper()
	labtest.Eventually(c.t, "a script", func() error {
		_, err := c.runScript(s)
		return err
	})
}

// sh runs a script on a node and returns its trimmed output. Each command must succeed, and the output must have every
// piece.
func (c cluster) sh(node, text string, pieces ...string) string {
	c.t.Helper()
	return strings.TrimSpace(c.mustScript(script{node: node, text: text, pieces: pieces}))
}

// lacks runs a script on a node. Each command must succeed, and the output must not have the piece.
func (c cluster) lacks(node, text, piece string) {
	c.t.Helper()
	c.mustScript(script{node: node, text: text, lacks: piece})
}

// bash is sh for bash. The test continues after a failure.
func (c cluster) bash(node, text string, pieces ...string) string {
	c.t.Helper()
	r, err := c.runScript(script{node: node, text: text, shell: "bash -ec", pieces: pieces})
	if err != nil {
		c.t.Error(err)
	}
	return strings.TrimSpace(r.Stdout)
}

// scriptSays repeats a script until it prints a text, on either stream.
func (c cluster) scriptSays(node, text, want string) {
	c.t.Helper()
	text = "exec 2>&1; " + text
	c.awaitScript(script{node: node, text: text, shell: "bash -c", status: anyStatus, pieces: []string{want}})
}

// awaitOutput repeats a script until its output matches a regular expression.
func (c cluster) awaitOutput(node, text, want string) {
	c.t.Helper()
	labtest.Eventually(c.t, text+" to print "+want, func() error {
		r, err := c.runScript(script{node: node, text: text, shell: "bash -c", status: anyStatus})
		if err == nil && !regexp.MustCompile(want).MatchString(strings.TrimSpace(r.Stdout)) {
			err = fmt.Errorf("it prints %s%s", r.Stdout, r.Stderr)
		}
		return err
	})
}

func TestE2EScriptsCanFail(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.sh("n1", "echo hay >/run/stack; absent needle /run/stack; echo done", "done")
	c.lacks("n1", "echo hay", "needle")
	for _, s := range []script{
		{text: "absent hay /run/stack; echo done"},
		{text: "absent needle /nowhere; echo done"},
		{text: "false | { absent needle; }; echo done"},
		{text: ":", pieces: []string{"done"}},
		{text: "echo needle", lacks: "needle"},
		{text: "false; echo hay", lacks: "needle"},
	} {
		s.node = "n1"
		if _, err := c.runScript(s); err == nil {
			t.Errorf("%+v passes", s)
		}
	}
}

func TestVacuousChecksAreRefused(t *testing.T) {
	for text, want := range map[string]bool{
		"ls | absent x":         true,
		"ls |\n absent x":       true,
		"! grep x file":         true,
		"! ls | grep x":         true,
		"! (ls; ls) | grep x":   true,
		"ls || absent x file":   false,
		"! false; ls | grep x":  false,
		"ls >all; absent x all": false,
	} {
		if got := vacuous.MatchString(text); got != want {
			t.Errorf("%q is refused: %t", text, got)
		}
	}
}
