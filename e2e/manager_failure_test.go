package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func (b *background) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.Write(p)
}

func TestE2ENodeDies(t *testing.T) {
	alsoRaced()
	t.Parallel()
	c := up(t)
	c.createWeb()
	const rate = 100
	load := c.load(rate, web("n1"), web("n2"))
	killed := time.Now()
	if err := c.Kill("n3"); err != nil {
		t.Fatal(err)
	}
	elsewhere := labtest.Eventually(t, "the lost task to run elsewhere", func() error {
		for _, entry := range []string{"n1", "n2"} {
			n := 0
			for _, r := range c.runningTasks(entry, "web") {
				if r.Node != "n3" {
					n++
				}
			}
			if n == 3 {
				return nil
			}
		}
		return fmt.Errorf("not yet")
	})
	load.row(time.Now(), labtest.Load(3*rate)) // the cluster has recovered
	failed, last := 0, time.Duration(0)
	replies := load.replies()
	for _, r := range replies {
		if r.Err != "" {
			failed++
			last = max(last, r.At.Sub(killed))
			if r.At.Before(killed) && r.At.Add(r.Took).Before(killed) {
				t.Errorf("a request failed before the kill: %s", r.Err)
			}
		}
	}
	t.Logf("%d of %d requests failed, the last one made %v after the kill; the task runs elsewhere after %v", failed, len(replies), last, elsewhere)
}

const gigabyte = 1 << 30

func TestE2EDaemonsKilledDuringDownload(t *testing.T) {
	long(t)
	c := up(t)
	c.createWeb()
	// The download is slow enough to last until all three daemons have died.
	download := c.start(lab.Outside, "probe", "fetch", "--octets", fmt.Sprint(gigabyte), "--pace", fmt.Sprint(70<<20), web("n1")+fmt.Sprintf("/bytes/%d", gigabyte))
	before := c.runningTasks("n1", "web")
	for _, n := range []string{"n2", "n3", "n1"} {
		if err := c.Stop(n, true); err != nil {
			t.Fatal(err)
		}
		// The published port must still answer without the daemon.
		if r := c.ask(3, web(n)); r[0].Err != "" {
			t.Errorf("%s without its daemon: %s", n, r[0].Err)
		}
		if err := c.Start(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-download.done:
		t.Errorf("the download was over before the daemons were killed: nothing is shown: %s", download.text())
	default:
	}
	d := decode[probe.Download](t, download.finish(t))
	if d.Err != "" || d.Octets != gigabyte {
		t.Errorf("the download: %+v", d)
	}
	t.Logf("1 GiB from %s through n1 in %v", d.Node, d.Took)
	labtest.Eventually(t, "n2 to answer, and the tasks not to have noticed", func() error {
		if after := c.runningTasks("n2", "web"); len(before) == 0 || fmt.Sprint(ids(after)) != fmt.Sprint(ids(before)) {
			return fmt.Errorf("they were %v, are %v", ids(before), ids(after))
		}
		return nil
	})
}

func ids(rows []taskRow) []string {
	var out []string
	for _, r := range rows {
		out = append(out, r.Name+" "+r.ID)
	}
	return out
}

func TestE2EManagerKilledAmidWrites(t *testing.T) {
	alsoRaced()
	t.Parallel()
	c := up(t)
	nodes := lines[struct{ Hostname, ManagerStatus string }](t, c.must("n1", "node", "ls", "--format", "json"))
	leader := ""
	for _, n := range nodes {
		if n.ManagerStatus == "Leader" {
			leader = n.Hostname
		}
	}
	entry := map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[leader]
	if entry == "" {
		t.Fatalf("no leader in %+v", nodes)
	}
	writes := c.start(entry, "probe", "writes", "--count", "1000", "--parallel", "4")
	labtest.Eventually(t, "some writes", func() error {
		if n := strings.Count(writes.text(), "\n"); n < 100 {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
	if err := c.Stop(leader, true); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(writes.text(), "\n"); n >= 1000 {
		t.Fatalf("all %d writes were done before the leader died: nothing is shown", n)
	} else {
		t.Logf("%d writes were acknowledged when the leader died", n)
	}
	acknowledged := strings.Fields(writes.finish(t))
	if len(acknowledged) < 150 || len(acknowledged) > 1000 {
		t.Errorf("%d writes were acknowledged: the kill was to come in the middle", len(acknowledged))
	}
	if err := c.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"n1", "n2", "n3"} {
		there := map[string]bool{}
		labtest.Eventually(t, n+" to answer", func() error {
			out, err := c.Swarmnet(t.Context(), n, "network", "ls", "--format", "{{.Name}}")
			for _, name := range strings.Fields(out) {
				there[name] = true
			}
			return err
		})
		missing := 0
		for _, name := range acknowledged {
			if !there[name] {
				missing++
			}
		}
		if missing > 0 {
			t.Errorf("%s lacks %d of %d acknowledged writes", n, missing, len(acknowledged))
		}
	}
	t.Logf("%d of 1000 writes acknowledged, all of them on every manager", len(acknowledged))
}

// TestE2ELabKilledLeavesNothing kills the lab process while a whole cluster runs in the lab.
func TestE2ELabKilledLeavesNothing(t *testing.T) {
	t.Parallel()
	name := labtest.Name(t)
	before := labtest.Snapshot(name)
	l, err := lab.Up(t.Context(), lab.Config{Name: name, Binary: binary})
	if err != nil {
		t.Fatal(err)
	}
	cluster{l, t}.createWeb()
	if err := syscall.Kill(l.SupervisorPID(), syscall.SIGKILL); err != nil {
		t.Error(err)
	}
	if err := lab.Down(name); err != nil {
		t.Error(err)
	}
	labtest.Unchanged(t, name, before)
}
