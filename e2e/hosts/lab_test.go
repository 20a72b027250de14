package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// labNodes provides the nodes of a lab. They have no package manager, so it takes the steps of the package's scripts.
type labNodes struct {
	*lab.Lab
	t *testing.T
}

func newLab(t *testing.T) labNodes {
	return labNodes{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, NoCluster: true}), t}
}

func (l labNodes) run(node, script string) (string, error) {
	r, err := l.Run(l.t.Context(), node, "sh", "-ec", script)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("exit status %d", r.Code)
	}
	return r.Stdout + r.Stderr, err
}

func (l labNodes) client(ctx context.Context, stdout io.Writer, args ...string) error {
	_, err := l.RunTo(ctx, stdout, os.Stderr, lab.Command{Node: lab.Outside, Argv: append([]string{"swarmnet"}, args...)})
	return err
}

func (l labNodes) clientAddr(string) (string, error) { return l.addr(lab.Outside), nil }

func (l labNodes) halt(node string, cut bool) error {
	if cut {
		return l.Kill(node)
	}
	return errors.Join(errorOf(l.run(node, "swarmnet daemon shutdown")), l.Stop(node, false), l.Kill(node))
}

func (l labNodes) addr(node string) string   { return l.Addr(node).String() }
func (l labNodes) boot(node string) error    { return l.Start(l.t.Context(), node) }
func (l labNodes) install(node string) error { return l.boot(node) }
func (l labNodes) upgrade(node string) error { return errors.Join(l.Stop(node, false), l.boot(node)) }

func (l labNodes) purge(node string) error {
	// With the link, reset uses the node's data directory and not this machine's.
	if err := errorOf(l.run(node, "test -L /run/swarmnet/data-dir; swarmnet daemon reset --check")); err != nil {
		return err
	}
	return errors.Join(l.Stop(node, false), errorOf(l.run(node, "swarmnet daemon reset")))
}

// The script that forms the cluster for Vagrant and Kind works, and may be run again. It fails if the service
// does not answer.
func TestFormScript(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	args := []string{"-euc", `. ../../deploy/form.sh
		swarmnet_on() { "$BIN" lab exec --name "$LAB" "$1" -- swarmnet "${@:2}"; }
		form "$@"`, "form"}
	for _, node := range three {
		check(t, l.install(node))
		args = append(args, node+"="+l.addr(node))
	}
	form := func(env ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", args...)
		cmd.Env = append(append(os.Environ(), "BIN="+binary, "LAB="+l.Name), env...)
		return output(cmd)
	}
	check(t, errorOf(form()))
	check(t, errorOf(form()))
	s := site{l, l, t}
	s.awaitManagers("n1", 3)
	s.answers(3, three...)

	s.must("n1", "swarmnet service scale web=0")
	s.await("n1", "! swarmnet probe get "+s.url("n1"))
	if out, err := form("SWARMNET_WAIT=0"); err == nil || !strings.HasPrefix(out, "The service web does not answer") {
		t.Errorf("without a task, the script says %q (%v)", out, err)
	}
}
