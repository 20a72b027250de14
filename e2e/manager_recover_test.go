package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// since fails the test for every request after a moment that was not answered.
func (l *load) since(at time.Time) {
	l.c.t.Helper()
	asked := 0
	for _, r := range l.replies() {
		if r.At.After(at) {
			asked++
			if r.Err != "" {
				l.c.t.Errorf("%s at %v: %s", r.URL, r.At, r.Err)
			}
		}
	}
	if asked == 0 {
		l.c.t.Error("nothing was asked")
	}
}

// TestE2EForceNewCluster loses two of three managers for good, and makes a cluster of the third. Published ports answer all the while, and a worker
// follows. The lost managers come back all the same, with a quorum of the former cluster: they become workers.
func TestE2EForceNewCluster(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	worker, err := c.Add(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--publish", "8080:80", "--", "swarmnet", "whoami")
	c.refused("n1", 1, []string{"the managers have a quorum"}, "cluster", "init", "--force-new-cluster")
	c.refused(worker, 1, []string{"is a worker"}, "cluster", "init", "--force-new-cluster")
	for _, n := range []string{"n2", "n3"} {
		if err := c.Kill(n); err != nil {
			t.Fatal(err)
		}
	}
	l := c.load(50, web("n1"), web(worker))
	lost := time.Now()
	l.row(lost, labtest.Load(100))
	begun := time.Now()

	out := c.must("n1", "cluster", "init", "--force-new-cluster")
	if !strings.Contains(out, "n2, n3") && !strings.Contains(out, "n3, n2") {
		t.Errorf("the former managers are not named: %s", out)
	}
	labtest.Eventually(t, "the worker to follow", func() error {
		out, err := c.Swarmnet(t.Context(), "n1", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		if err == nil && !strings.Contains(out, worker+" Ready") {
			err = errors.New(out)
		}
		return err
	})
	c.must("n1", "service", "create", "--name", "later", "--replicas", "2", "--", "sleep", "3600")
	l.row(time.Now(), labtest.Load(100))
	l.since(begun)

	for _, n := range []string{"n2", "n3"} {
		if err := c.Start(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range []string{"n2", "n3"} {
		labtest.Eventually(t, n+" to be a worker", func() error {
			out, err := c.Swarmnet(t.Context(), n, "cluster", "info", "--format", "{{.State}} {{.Role}}")
			if err == nil && strings.TrimSpace(out) != "active worker" {
				err = errors.New(out)
			}
			return err
		})
		c.answers(web(n))
	}
	c.must("n1", "node", "promote", "n2", "n3")
	if err := c.WaitFormed(t.Context(), 4, 3, labtest.Patience(30*time.Second)); err != nil {
		t.Fatal(err)
	}
	c.must("n2", "service", "inspect", "later")
}

// TestE2ERestore loses the only manager with its disk, and restores a sealed backup on a fresh host with its address. The worker's published port
// answers all the while, and the worker follows. Then that manager is lost, too, and the backup is restored at another address.
func TestE2ERestore(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 3)
	c.must("n1", "cluster", "init")
	token := strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "worker"))
	c.must("n2", "cluster", "join", "--token", token, fmt.Sprintf("%s:4747", lab.Addr("n1")))
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--publish", "8080:80", "--", "swarmnet", "whoami")
	dir := t.TempDir()
	file, secret := filepath.Join(dir, "backup"), filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte("open sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.must("n1", "cluster", "backup", "--passphrase-file", secret, file)
	c.refused("n1", 1, []string{"exists"}, "cluster", "backup", file)
	c.refused("n1", 1, []string{"already part of a cluster", "--force"}, "cluster", "restore", "--passphrase-file", secret, file)
	c.must("n1", "cluster", "backup", file+".open")
	c.must("n1", "cluster", "leave", "--force")
	for _, missing := range []string{"4", "100"} {
		c.bash("n1", "head -c -"+missing+" "+file+".open | timeout 60 swarmnet cluster restore - 2>&1 || true",
			"cut short or damaged")
	}

	l := c.load(50, web("n2"))
	l.row(time.Now(), labtest.Load(100))
	begun := time.Now()
	cut := filepath.Join(dir, "cut")
	b, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(cut, b[:len(b)-100], 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.refused("n1", 1, []string{"cut short or damaged"}, "cluster", "restore", "--passphrase-file", secret, cut)
	c.must("n1", "cluster", "restore", "--passphrase-file", secret, file)
	labtest.Eventually(t, "the worker to follow", func() error {
		out, err := c.Swarmnet(t.Context(), "n1", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		if err == nil && !strings.Contains(out, "n2 Ready") {
			err = errors.New(out)
		}
		return err
	})
	if got := strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "worker")); got != token {
		t.Errorf("the join token was %s and is %s", token, got)
	}
	c.answers(web("n1"))
	l.row(time.Now(), labtest.Load(100))
	l.since(begun)

	c.refused("n3", 1, []string{"192.0.2.1:4747 of this cluster answers", "--force"}, "cluster", "restore", "--passphrase-file", secret, file)
	if err := c.Kill("n1"); err != nil {
		t.Fatal(err)
	}
	l = c.load(50, web("n2"))
	l.row(time.Now(), labtest.Load(100)) // the lost manager's own task gets no more requests
	begun = time.Now()
	c.must("n3", "cluster", "restore", "--passphrase-file", secret, file)
	labtest.Eventually(t, "the worker to follow to another address", func() error {
		if _, err := c.Swarmnet(t.Context(), "n2", "cluster", "join", "--token", token, fmt.Sprintf("%s:4747", lab.Addr("n3"))); err != nil {
			return err
		}
		return nil
	})
	labtest.Eventually(t, "the worker to be ready", func() error {
		out, err := c.Swarmnet(t.Context(), "n3", "node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		if err == nil && !strings.Contains(out, "n2 Ready") {
			err = errors.New(out)
		}
		return err
	})
	c.answers(web("n3"))
	l.row(time.Now(), labtest.Load(100))
	l.since(begun)
}
