package kerneltest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// Saved loads the output of `nft list ruleset` back into a namespace, like a host that has saved its firewall. The
// test fails if nft(8) refuses a line or if the loaded rules are different. Without nft(8) it is skipped.
//
// The test must not be parallel. A child process has a copy of every socket until it executes its program, so the
// ports that other tests close would stay bound.
func (n *NS) Saved(t testing.TB) {
	t.Helper()
	t.Setenv("LC_ALL", "C") // also panics in a parallel test
	testenv.NeedsPrograms(t, "nft")
	nft := func(args ...string) string {
		t.Helper()
		var out []byte
		var err error
		n.Do(func() error {
			out, err = exec.Command("nft", args...).CombinedOutput()
			return nil
		})
		if err != nil {
			t.Fatalf("nft %s: %v\n%s", strings.Join(args, " "), err, bytes.TrimSpace(out))
		}
		return string(out)
	}
	// code returns the kernel's instructions for each rule. nft may list equal rules in two ways. Registers and the
	// order of conditions do not matter.
	code := func() (rules []string) {
		var rule []string
		for line := range strings.Lines(nft("--debug=netlink", "list", "ruleset") + "\n") {
			if strings.HasPrefix(line, "  [ ") {
				rule = append(rule, register.ReplaceAllString(strings.TrimSpace(line), "reg"))
			} else if len(rule) > 0 {
				slices.Sort(rule)
				rules, rule = append(rules, strings.Join(rule, "\n")), nil
			}
		}
		return rules
	}
	file, saved, had := filepath.Join(t.TempDir(), "saved.nft"), nft("list", "ruleset"), code()
	if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	nft("-c", "-f", file)
	nft("flush", "ruleset")
	nft("-f", file)
	is := code()
	for i, rule := range had {
		if i >= len(is) || is[i] != rule {
			t.Fatalf("rule %d does something else once it is loaded:\n%s\ninstead of\n%s\nof\n%s", i+1, strings.Join(is[min(i, len(is)):min(i+1, len(is))], ""), rule, saved)
		}
	}
}

var register = regexp.MustCompile(`reg \d+`)
