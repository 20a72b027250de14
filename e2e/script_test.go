package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// script is a shell script for a node, with its expected result.
type script struct {
	node, text string
	shell      string   // with its options; the default is "sh -ec", because the virtual machine has no bash
	status     int      // or anyStatus
	pieces     []string // of the standard output
}

const anyStatus = -1

// absent is grep that succeeds only if it has read all its input and found nothing. Scripts use it instead of a
// negated grep, which also passes if grep fails, and which `set -e` ignores.
const absent = `absent() { grep "$@" && return 1; [ $? = 1 ]; }; `

var negatedGrep = regexp.MustCompile(`(^|[\s;'"])! +([^;\n]*\| *)?grep `)

// runScript returns an error with the script's output unless the result is as expected.
func (c cluster) runScript(s script) (lab.Result, error) {
	c.t.Helper()
	if negatedGrep.MatchString(s.text) {
		c.t.Fatalf("%s: use absent instead of a negated grep", s.text)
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
	c.sh("n1", "echo hay | absent needle; echo done", "done")
	for _, text := range []string{"echo needle | absent needle; echo done", "absent needle /nowhere; echo done", ":"} {
		if _, err := c.runScript(script{node: "n1", text: text, pieces: []string{"done"}}); err == nil {
			t.Errorf("%s passes", text)
		}
	}
}
