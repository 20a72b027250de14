package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// TestE2EManual runs the code blocks of README.md and docs/. A block marked "sh NODE…" runs on these nodes, with one
// lab for each page. A block marked "sh" runs on this machine, where `swarmnet lab` uses a lab name of this test.
// Every command must succeed.
func TestE2EManual(t *testing.T) {
	t.Parallel()
	long(t)
	pages, err := manual.Pages("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		t.Run(strings.TrimSuffix(filepath.Base(page), ".md"), func(t *testing.T) {
			t.Parallel()
			blocks, _, err := manual.Read(page)
			if err != nil {
				t.Fatal(err)
			}
			t.Run("nodes", func(t *testing.T) { onNodes(t, page, blocks) })
			t.Run("machine", func(t *testing.T) { onMachine(t, page, blocks) })
		})
	}
}

// installed replaces the command that installs swarmnet on a host, because the nodes of a lab need no installation.
// e2e/hosts runs the real one.
const installed = `sudo() { "$@"; }
apt() { :; }
`

// onNodes runs the blocks that name nodes. The nodes are in one cluster, unless the page itself creates it.
func onNodes(t *testing.T, page string, blocks []manual.Block) {
	var c cluster
	dir := t.TempDir()
	for _, b := range blocks {
		for _, node := range b.Nodes() {
			switch {
			case c.Lab != nil:
			case strings.Contains(b.Text, "apt install"), strings.Contains(b.Text, "swarmnet cluster init"):
				c = hosts(t, 4)
			default:
				c = up(t)
			}
			script := b.Text
			for word, role := range map[string]string{"MANAGER-TOKEN": "manager", "WORKER-TOKEN": "worker"} {
				if strings.Contains(script, word) {
					script = strings.ReplaceAll(script, word, strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", role)))
				}
			}
			r, err := c.Run(t.Context(), node, "bash", "-euxo", "pipefail", "-c", "cd "+dir+"\n"+installed+script)
			if err != nil || r.Code != 0 {
				t.Fatalf("%s:%d on %s: status %d, %v\n%s%s", page, b.Line, node, r.Code, err, r.Stdout, r.Stderr)
			}
		}
	}
}

// onMachine runs the other blocks marked "sh" as one script, without the make commands, which have their own tests.
func onMachine(t *testing.T, page string, blocks []manual.Block) {
	script := ""
	for _, b := range blocks {
		if b.Info == "sh" {
			script += fmt.Sprintf("echo '== line %d'\n%s", b.Line, b.Text)
		}
	}
	if script == "" {
		return
	}
	if out, err := readerShell(t, t.TempDir())(script); err != nil {
		t.Fatalf("%s: %v\n%s", page, err, out)
	}
}

// readerShell returns a function that runs scripts in dir, where `swarmnet lab` uses a lab name of this test.
func readerShell(t *testing.T, dir string) func(script string) (string, error) {
	return readerShellAs(t, dir)
}

// readerShellAs is readerShell under a command that changes the user.
func readerShellAs(t *testing.T, dir string, wrapper ...string) func(script string) (string, error) {
	const prelude = `make() { :; }
swarmnet() { if [ "$1" = lab ]; then shift; set -- lab --name "$LAB" "$@"; fi; command swarmnet "$@"; }
`
	path := filepath.SplitList(os.Getenv("PATH"))
	if wrapper != nil { // an ordinary user on Debian has no sbin directory in PATH
		path = slices.DeleteFunc(path, func(dir string) bool { return filepath.Base(dir) == "sbin" })
	}
	name := labtest.Name(t)
	down := slices.Concat(wrapper, []string{binary, "lab", "--name", name, "down"})
	t.Cleanup(func() { _ = exec.Command(down[0], down[1:]...).Run() }) // it may be down already
	return func(script string) (string, error) {
		argv := slices.Concat(wrapper, []string{"bash", "-euo", "pipefail", "-c", prelude + script})
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "LAB="+name, "PATH="+filepath.Dir(binary)+":"+strings.Join(path, ":"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}
