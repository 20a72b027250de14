package hosts

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// localClient is the client for machines that this machine reaches.
type localClient struct{}

func (localClient) client(ctx context.Context, stdout io.Writer, args ...string) error {
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Stdout, cmd.Stderr = stdout, os.Stderr
	return cmd.Run()
}

// vagrant provides the hosts of deploy/vagrant. It works on a copy of the Vagrantfile, so the user's hosts stay.
type vagrant struct {
	localClient
	dir string
}

func newVagrant(t *testing.T) vagrant {
	v := vagrant{dir: filepath.Join(t.TempDir(), "swarmnet-e2e")}
	check(t, os.CopyFS(v.dir, os.DirFS("../../deploy/vagrant")))
	t.Cleanup(func() { check(t, v.do("destroy", "--force")) })
	check(t, v.do("up"))
	for _, node := range three {
		check(t, v.do("upload", prepared(t, "packages"), "/tmp/packages", node))
		check(t, errorOf(v.run(node, "mv /tmp/packages /packages")))
	}
	return v
}

func (v vagrant) command(args ...string) *exec.Cmd {
	cmd := exec.Command("vagrant", args...)
	cmd.Env = append(os.Environ(), "VAGRANT_CWD="+v.dir, "SWARMNET_BARE=1")
	return cmd
}

func (v vagrant) do(args ...string) error { return errorOf(output(v.command(args...))) }
func (v vagrant) addr(node string) string { return "192.168.57.1" + node[1:] }
func (v vagrant) boot(node string) error  { return v.do("up", node) }

func (v vagrant) run(node, script string) (string, error) {
	cmd := v.command("ssh", "--no-tty", node, "-c", `sudo sh -ec "$(cat)" 2>&1`)
	cmd.Stdin = strings.NewReader(script)
	out, err := cmd.Output() // without the warnings of Vagrant
	return string(out), err
}

func (v vagrant) halt(node string, cut bool) error {
	if cut {
		return v.do("halt", "--force", node)
	}
	return v.do("halt", node)
}
