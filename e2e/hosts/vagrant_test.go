package hosts

import (
	"context"
	"errors"
	"io"
	"net"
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

func (localClient) clientAddr(server string) (string, error) {
	conn, err := net.Dial("udp", net.JoinHostPort(server, "8080")) // it sends nothing
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String(), nil
}

// vagrant provides the hosts of a Vagrantfile. It works on a copy of that file alone, because the directory .vagrant
// beside it names the user's hosts.
type vagrant struct {
	localClient
	dir string
}

func copyVagrantfile(t *testing.T, from string) vagrant {
	v := vagrant{dir: filepath.Join(t.TempDir(), "swarmnet-e2e")}
	text, err := os.ReadFile(filepath.Join(from, "Vagrantfile"))
	check(t, err)
	check(t, os.Mkdir(v.dir, 0o700))
	check(t, os.WriteFile(filepath.Join(v.dir, "Vagrantfile"), text, 0o600))
	return v
}

func newVagrant(t *testing.T) vagrant {
	v := copyVagrantfile(t, "../../deploy/vagrant")
	packages := prepared(t, "packages")
	t.Cleanup(func() {
		for _, node := range three {
			if t.Failed() {
				journal, _ := v.run(node, lastOfJournal) // it may be off
				t.Logf("the journal of %s:\n%s", node, journal)
			}
			v.disconnect(node)
		}
		check(t, v.do("destroy", "--force"))
	})
	check(t, v.do("up"))
	check(t, onAll(func(node string) error {
		debs, err := exec.Command("tar", "-C", packages, "-c", "--exclude=*.rpm", ".").Output()
		if err = errors.Join(err, v.configureSSH(node)); err != nil {
			return err
		}
		return errorOf(v.ssh(node, "sudo tar -x --one-top-level=/packages", string(debs)))
	}))
	return v
}

func (v vagrant) command(args ...string) *exec.Cmd {
	cmd := exec.Command("vagrant", args...)
	cmd.Env = append(os.Environ(), "VAGRANT_CWD="+v.dir, "VAGRANT_DOTFILE_PATH="+filepath.Join(v.dir, ".vagrant"),
		"VAGRANT_VAGRANTFILE=Vagrantfile", "SWARMNET_BARE=1")
	return cmd
}

func (v vagrant) do(args ...string) error { return errorOf(output(v.command(args...))) }
func (v vagrant) addr(node string) string { return "192.168.57.1" + node[1:] }
func (v vagrant) boot(node string) error  { return errors.Join(v.do("up", node), v.configureSSH(node)) }

func (v vagrant) halt(node string, cut bool) error {
	v.disconnect(node)
	if cut {
		return v.do("halt", "--force", node)
	}
	return v.do("halt", node)
}

// configureSSH lets all scripts for a host share one connection. `vagrant ssh` would take seconds for each.
func (v vagrant) configureSSH(node string) error {
	config, err := v.command("ssh-config", node).Output()
	if err != nil {
		return err
	}
	config = append(config, "ControlMaster auto\nControlPersist yes\nControlPath %n.socket\n"...)
	return os.WriteFile(filepath.Join(v.dir, node+".ssh"), config, 0o600)
}

func (v vagrant) sshCommand(node string, args ...string) *exec.Cmd {
	cmd := exec.Command("ssh", append([]string{"-F", node + ".ssh", node}, args...)...)
	cmd.Dir = v.dir
	return cmd
}

func (v vagrant) disconnect(node string) { _ = v.sshCommand(node, "-O", "exit").Run() } // there may be no connection

func (v vagrant) ssh(node, command, input string) (string, error) {
	cmd := v.sshCommand(node, command)
	cmd.Stdin = strings.NewReader(input)
	return output(cmd)
}

func (v vagrant) run(node, script string) (string, error) {
	return v.ssh(node, `sudo sh -ec "$(cat)"`, script)
}

// Vagrant must not find the user's hosts, because the tests destroy all that it finds.
func TestVagrantDoesNotSeeTheUsersHosts(t *testing.T) {
	users := t.TempDir()
	check(t, os.MkdirAll(filepath.Join(users, ".vagrant/machines/n1"), 0o700))
	check(t, os.WriteFile(filepath.Join(users, "Vagrantfile"), nil, 0o600))
	const lists = "#!/bin/sh\nls \"${VAGRANT_DOTFILE_PATH:-$VAGRANT_CWD/.vagrant}/machines\" 2>/dev/null || echo none"
	check(t, os.WriteFile(filepath.Join(users, "vagrant"), []byte(lists), 0o700))
	t.Setenv("PATH", users+":"+os.Getenv("PATH"))
	for _, state := range []string{"", filepath.Join(users, ".vagrant")} {
		t.Setenv("VAGRANT_DOTFILE_PATH", state)
		if out, err := output(copyVagrantfile(t, users).command("status")); out != "none\n" {
			t.Errorf("with VAGRANT_DOTFILE_PATH=%s, Vagrant finds the hosts %q (%v)", state, out, err)
		}
	}
}
