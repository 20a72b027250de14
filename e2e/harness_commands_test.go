package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// laptop issues a certificate with the name of its role, and returns the start of a script that uses it.
func (c cluster) laptop(role string) string {
	dir := filepath.Join(c.Dir(), role)
	c.must("n1", "cluster", "admin-cert", "--name", role, "--role", role, "-o", dir)
	return fmt.Sprintf("export SWARMNET_HOST=%s:4747 SWARMNET_CERT_PATH=%s; exec 2>&1\n", c.Addr("n1"), dir)
}

// prints waits until a command has printed a text.
func (b *background) prints(t *testing.T, text string) {
	t.Helper()
	labtest.Eventually(t, "the output "+text, func() error {
		if !strings.Contains(b.text(), text) {
			return fmt.Errorf("so far: %s", b.text())
		}
		return nil
	})
}

// dashboard starts `swarmnet dashboard` on a node and returns the page's address.
func (c cluster) dashboard(node string, globalFlags ...string) (url string, command *background) {
	c.t.Helper()
	command = c.start(node, append(globalFlags, "dashboard", "--no-open")...)
	labtest.Eventually(c.t, "the address of the page", func() error {
		url = strings.TrimSpace(whole(command.text()))
		if url == "" {
			return errors.New("no output")
		}
		return nil
	})
	return url, command
}

// page runs the commands of Docker's manual as printed there, except for the name of the program and the images.
type page struct{ cluster }

// types runs a command line on a node. It fails the test unless the command succeeds and its output contains every
// piece.
func (p page) types(node, line string, pieces ...string) string {
	p.t.Helper()
	return strings.TrimSpace(p.mustScript(script{node: node, text: "swarmnet " + line, shell: "sh -c", pieces: pieces}))
}

func port(node string, n int) string { return fmt.Sprintf("http://%s:%d", lab.Addr(node), n) }

// background is a command that runs in the background of a test.
type background struct {
	mu   sync.Mutex
	out  bytes.Buffer
	done chan struct{}
	code int
	err  error
	stop context.CancelFunc // ends the command
}

func (b *background) text() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.String()
}

// start runs a swarmnet command on a node, at most until the end of the test.
func (c cluster) start(node string, args ...string) *background {
	return c.startCommand(node, append([]string{"swarmnet"}, args...)...)
}

func (c cluster) startCommand(node string, argv ...string) *background {
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.t.Context()))
	b := &background{done: make(chan struct{}), stop: cancel}
	go func() {
		defer close(b.done)
		b.code, b.err = c.RunTo(ctx, b, os.Stderr, lab.Command{Node: node, Argv: argv})
	}()
	c.t.Cleanup(func() { cancel(); <-b.done })
	return b
}

// finish waits for the end of the command, which may take minutes.
func (b *background) finish(t *testing.T) string {
	t.Helper()
	select {
	case <-b.done:
	case <-time.After(labtest.Patience(10 * time.Minute)):
		t.Fatalf("it does not end; so far: %.300s", b.text())
	}
	if b.err != nil || b.code != 0 {
		t.Fatalf("status %d, %v: %.300s", b.code, b.err, b.text())
	}
	return b.text()
}

// gives runs a command line on n1, and compares the words of its output.
func (p page) gives(line, want string) {
	p.t.Helper()
	if got := strings.Join(strings.Fields(p.types("n1", line)), " "); got != want {
		p.t.Errorf("swarmnet %s:\n got %q\nwant %q", line, got, want)
	}
}

// fails runs a command line without quotes on n1, which must be refused.
func (p page) fails(status int, line string, pieces ...string) {
	p.t.Helper()
	p.refused("n1", status, pieces, strings.Fields(line)...)
}

// load gives n1 an image of busybox with a configuration and further files. It returns the flags to run it.
func (p page) load(name string, config map[string]any, files ...labimage.File) string {
	p.t.Helper()
	name, config["Env"] = "localhost/"+name, []string{"PATH=/bin"}
	p.types("n1", "load -i "+imageArchive(p.t, name, labimage.New(config, append(busyboxLayer(p.t), files...))))
	return " --dns 127.0.0.9 --image " + name + " "
}
