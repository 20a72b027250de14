package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

// Lab is a running lab.
type Lab struct {
	Name string
	dir  string
	rec  record
	hold *channel // connection that keeps a bound lab running
}

// ErrNoLab means that there is no lab with the name.
var ErrNoLab = errors.New("no such lab")

// Up creates a lab and forms its cluster, unless NoCluster is set. After a failure, it removes the lab.
func Up(ctx context.Context, c Config) (*Lab, error) {
	c, err := c.withDefaults()
	if err != nil {
		return nil, err
	}
	l, err := start(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := l.populate(ctx, c); err != nil {
		return nil, errors.Join(err, l.Down())
	}
	return l, nil
}

// start creates the directory and the supervisor of a lab.
func start(ctx context.Context, c Config) (*Lab, error) {
	l := &Lab{Name: c.Name, dir: dirFor(c.Name)}
	err := claimDir(l.dir)
	if errors.Is(err, fs.ErrExist) {
		if rec, ok := loadRecord(l.dir); ok && rec.isUp(l.dir) {
			return nil, fmt.Errorf("the lab %q is up already: take it down with `%s`, or choose another --name", c.Name, CommandLine(c.Name, "down"))
		}
		c.Progress("removing what an earlier lab left")
		if err := Down(c.Name); err != nil {
			return nil, err
		}
		err = claimDir(l.dir)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot make the lab's directory: %w", err)
	}
	if err := l.startSupervisor(ctx, c); err != nil {
		return nil, errors.Join(err, Down(c.Name))
	}
	return l, nil
}

// startSupervisor starts pid 1 of the lab in new namespaces. The supervisor waits until it is recorded in the
// directory, so that Down can always find it.
func (l *Lab) startSupervisor(ctx context.Context, c Config) error {
	if err := writeNodeFiles(l.dir, c.Underlay); err != nil {
		return err
	}
	access := userns.Of()
	arg, err := json.Marshal(supervisorSpec{
		Dir: l.dir, Binary: c.Binary, Underlay: c.Underlay, NAT: c.NAT, Unmapped: access == userns.Unmapped,
		Homes: c.Homes, Cloud: c.Cloud, Disks: c.Disks,
	})
	if err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(l.dir, "lab.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	conn, child, err := syncPair()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer child.Close()
	cmd := exec.Command(c.Binary, supervisorCommand, string(arg)) // not CommandContext, because it must survive this process
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = "/", log, log, []*os.File{child}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC}
	access.Apply(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return explainStart(err)
	}
	child.Close()
	l.rec = record{PID: cmd.Process.Pid, Start: startTime(cmd.Process.Pid), Binary: c.Binary, Underlay: c.Underlay, DaemonArgs: c.daemonArgs()}
	l.rec.Cgroup, l.rec.Containerd, l.rec.Homes = cgroup.Own(), c.Containerd, c.Homes
	l.rec.Disks, l.rec.UntrustedUnderlay = c.Disks, c.UntrustedUnderlay
	go cmd.Wait() //nolint:errcheck // reaps the supervisor if it ends first
	if err := l.rec.save(l.dir); err != nil {
		return err
	}
	if err := handshake(conn, startTimeout); err != nil {
		return fmt.Errorf("the lab does not start: %w", explainStart(err))
	}
	if !c.Bound {
		return nil
	}
	hold, err := dial(supervisorSocket(l.dir))
	if err != nil {
		return err
	}
	l.hold = &hold
	if err := hold.send(request{Op: "hold"}); err != nil {
		return err
	}
	_, err = hold.receive(&reply{})
	return err
}

// writeNodeFiles writes the files that the nodes have as /etc/resolv.conf and /etc/hosts. There is no name server on
// the underlay.
func writeNodeFiles(dir string, u Underlay) error {
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n::1 localhost\n")
	for i := 1; i <= maxNodes; i++ {
		u.writeHost(&hosts, nodeName(i))
	}
	u.writeHost(&hosts, Outside)
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "resolv.conf"), []byte("# a lab has no name server of its own\noptions timeout:1 attempts:1\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "hosts"), []byte(hosts.String()), 0o644),
	)
}

func (u Underlay) writeHost(w io.Writer, node string) {
	for _, p := range u.prefixes(node) {
		fmt.Fprintln(w, p.Addr(), node)
	}
}

// Addr returns the underlay address of a node that the cluster uses. It is an IPv6 address if the lab has IPv6.
func (l *Lab) Addr(node string) netip.Addr { return l.rec.Addr(node) }

// Open returns a running lab.
func Open(name string) (*Lab, error) {
	c, err := Config{Name: name, Binary: "/"}.withDefaults()
	if err != nil {
		return nil, err
	}
	l := &Lab{Name: c.Name, dir: dirFor(c.Name)}
	if err := checkDir(l.dir); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s: start it with `%s`", ErrNoLab, name, CommandLine(name, "up"))
	} else if err != nil {
		return nil, err
	}
	rec, ok := loadRecord(l.dir)
	if !ok || !rec.isUp(l.dir) {
		return nil, fmt.Errorf("the lab %s has died: remove what it left with `%s`, or start it again with `%s`", name, CommandLine(name, "down"), CommandLine(name, "up"))
	}
	l.rec = rec
	return l, nil
}

// Down stops a lab in any state. It returns when all processes have ended and the files are removed. If there is no
// such lab, it does nothing. A node cannot stop its own lab.
func Down(name string) error {
	if !validName().MatchString(name) { // no lab has such a name, and it may lead to another directory
		return nil
	}
	dir := dirFor(name)
	if err := checkDir(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if rec, ok := loadRecord(dir); ok {
		if err := rec.end(startTimeout); err != nil {
			return err
		}
		if supervisorAnswers(dir) {
			return fmt.Errorf("cannot stop the lab %s from a node's shell or another PID namespace: leave it with `exit`, "+
				"and run `%s` where you started the lab", name, CommandLine(name, "down"))
		}
		if err := removeAllCgroups(rec.Cgroup, dir); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("cannot remove the lab's files: %w", err)
	}
	return nil
}

// Down stops the lab.
func (l *Lab) Down() error {
	err := Down(l.Name)
	if l.hold != nil {
		l.hold.conn.Close()
	}
	return err
}

// Names returns the labs of this user, including crashed ones.
func Names() ([]string, error) {
	prefix := dirPrefix()
	dirs, err := filepath.Glob(prefix + "*")
	if err != nil {
		return nil, err
	}
	var out []string
	for _, d := range dirs {
		if name := strings.TrimPrefix(d, prefix); validName().MatchString(name) && checkDir(d) == nil {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out, nil
}

// Release closes the connection of a bound lab. The lab then ends as if its creator had died.
func (l *Lab) Release() error {
	if l.hold == nil {
		return errors.New("the lab is not bound to this process")
	}
	return l.hold.conn.Close()
}
