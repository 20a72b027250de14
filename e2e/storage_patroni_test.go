package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestContainersPatroni takes examples/patroni through planned work and faults, while a client writes through the
// name of the primary. It logs the longest gap between two acknowledged writes in each phase.
func TestContainersPatroni(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	p := newPatroni(t)
	p.goThrough([]change{
		{"rolling update", func() { p.deploy(2) }},
		{"bad release and patch day", func() {
			p.badRelease()
			p.patchDay()
		}},
		{"broken link between primary and standby", func() { p.cutPrimaryFrom(p.nodeOf(patroniStandby)) }},
		{"broken link between primary and client", func() { p.cutPrimaryFrom(patroniClient) }},
		// The client still reaches the old primary, so asynchronous replication would lose writes here.
		{"primary cut off from both standbys", func() { p.cutPrimaryFrom(three...) }},
		{"power cut of the primary", p.powerCutOfPrimary},
		{"power cut of all hosts", p.powerCutOfAll},
	})
}

// goThrough runs each phase as a subtest that ends with check. It stops at the first failure.
func (p *patroni) goThrough(phases []change) {
	t := p.t
	defer func() { p.t = t }()
	for _, phase := range phases {
		passed := t.Run(phase.name, func(t *testing.T) {
			p.t = t
			defer p.explainFailure()
			last := len(p.acknowledged()) - 1
			phase.do()
			p.check()
			writes := p.acknowledged()[last:]
			t.Logf("%d writes, longest gap %.1f s", len(writes)-1, longestWriteGap(writes).Seconds())
		})
		if !passed {
			return
		}
	}
}

const (
	patroniImage  = "localhost/patroni:"
	patroniClient = "n4" // has no containerd, so the stack runs on the three managers

	// Roles, as Patroni's API names them.
	patroniPrimary = "leader"
	patroniStandby = "sync_standby"
)

// patroni is a cluster with the stack pg, and a client.
type patroni struct {
	cluster
	journal string // the client's list of acknowledged writes, which is on no node's disk
}

func newPatroni(t *testing.T) *patroni {
	needContainers(t, "ldd")
	if err := lab.CanHaveDisks(); err != nil {
		t.Skip(err)
	}
	archive := imageArchive(t, patroniImage+"1", patroniStandIn(t))
	config := lab.Config{Binary: binary, Managers: 3, Workers: 1, Disks: true}
	config.DaemonArgs = []string{"--dns", lab.Addr(lab.Outside).String()}
	p := &patroni{journal: filepath.Join(t.TempDir(), "acknowledged")}
	p.cluster = cluster{labtest.Up(t, config), t}
	defer p.explainFailure()
	p.withImage(archive, three...)
	p.must("n1", "image", "tag", patroniImage+"1", patroniImage+"2")
	p.deploy(1)

	writer, err := filepath.Abs("testdata/pgwriter.py")
	p.succeeds(err)
	p.succeeds(os.WriteFile(p.journal, nil, 0o600))
	p.must("n1", "service", "create", "--name", "writer", "--network", "pg_default", "-e", "PGPASSWORD=first",
		"--constraint", "node.hostname=="+patroniClient, "--", "/usr/bin/python3", writer, p.journal)
	p.check()
	return p
}

func (p *patroni) explainFailure() {
	if !p.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r, err := p.Run(ctx, "n1", "sh", "-c", `exec 2>&1; swarmnet stack ps --no-trunc pg
		for service in pg_etcd pg_db pg_primary writer; do
			swarmnet service logs -t --since 4m --tail 30 $service
		done`)
	p.t.Log(r.Stdout, err)
}

// deploy deploys the example unchanged, which must cause no warning.
func (p *patroni) deploy(release int) {
	p.t.Helper()
	file, err := filepath.Abs("../examples/patroni/stack.yml")
	p.succeeds(err)
	out := p.startCommand("n1", "sh", "-c", fmt.Sprintf("DB_PASSWORD=first REPLICATION_PASSWORD=second "+
		"API_PASSWORD=third RELEASE=%d swarmnet stack deploy -c %s pg 2>&1", release, file)).finish(p.t)
	if strings.Contains(strings.ToLower(out), "warning") {
		p.t.Errorf("the deploy warns:\n%s", out)
	}
}

// badRelease breaks one member. The drain of another must wait until the release is rolled back.
func (p *patroni) badRelease() {
	crash := []labimage.File{{Name: "bin/patroni", Mode: 0o755, Data: []byte("#!/bin/sh\nexit 1\n")}}
	bad := labimage.New(map[string]any{"Env": []string{"PATH=/bin"}}, busyboxLayer(p.t), crash)
	p.must("n1", "image", "load", "-i", imageArchive(p.t, patroniImage+"bad", bad))
	p.mustScript(script{node: "n1", status: 1, pieces: []string{"paused"},
		text: "swarmnet service update --image " + patroniImage + "bad pg_db 2>&1"})
	p.awaitWrites()
	healthy := p.runningTasks("n1", "pg_db")
	if len(healthy) != 2 {
		p.t.Fatalf("after the bad release, these members run: %v", healthy)
	}
	failed := allBut([]string{"pg_db.1", "pg_db.2", "pg_db.3"}, healthy[0].Name, healthy[1].Name)[0]

	node := healthy[0].Node
	drain := "swarmnet node update --availability drain --wait " + node
	p.startCommand("n1", "sh", "-c", drain+" 2>&1").prints(p.t, failed)
	p.awaitWrites()
	now := p.runningTasks("n1", "pg_db")
	if len(now) != 2 || now[0].ID != healthy[0].ID || now[1].ID != healthy[1].ID {
		p.t.Fatalf("the drain has stopped a healthy member: %v became %v", healthy, now)
	}

	p.must("n1", "service", "rollback", "-d", "pg_db")
	p.awaitOutput("n1", "swarmnet service ps pg_db --format '{{.Name}} {{.CurrentState}}'", failed+" Running")
	p.drainFor(node, p.awaitWrites)
}

// patchDay drains and reboots each node. It leaves it to the next drain to wait for the members that have returned.
func (p *patroni) patchDay() {
	for _, node := range three {
		p.drainFor(node, func() {
			boot := p.suffer(node, powerCut)
			p.awaitWrites()
			boot()
			p.awaitManagers(4, 3)
			p.awaitContainerd(node)
		})
	}
}

// cutPrimaryFrom breaks links until the client has written for longer than the primary's lease of 20 s.
func (p *patroni) cutPrimaryFrom(peers ...string) {
	primary := p.nodeOf(patroniPrimary)
	for _, peer := range allBut(peers, primary) {
		p.succeeds(p.CutPair(primary, peer))
	}
	p.awaitMoreWrites(250)
	for _, peer := range allBut(peers, primary) {
		p.succeeds(p.HealPair(primary, peer))
	}
}

func (p *patroni) powerCutOfPrimary() {
	boot := p.suffer(p.nodeOf(patroniPrimary), powerCut)
	p.awaitWrites()
	boot()
}

// powerCutOfAll begins with the primary, so that it loses power in the midst of writes.
func (p *patroni) powerCutOfAll() {
	primary := p.nodeOf(patroniPrimary)
	boots := []func(){p.suffer(primary, powerCut)}
	for _, node := range append(allBut(three, primary), patroniClient) {
		boots = append(boots, p.suffer(node, powerCut))
	}
	for _, boot := range boots {
		boot()
	}
}

// nodeOf waits until a member has a role, and returns its node.
func (p *patroni) nodeOf(role string) (node string) {
	p.t.Helper()
	nodes := map[string]string{} // by the member's hostname
	for _, task := range p.awaitRunning("pg_db", 3) {
		slot := strings.Split(task.Name, ".")[1]
		nodes["db-"+slot] = task.Node
	}
	labtest.Eventually(p.t, "a "+role, func() error {
		out, err := p.Swarmnet(p.t.Context(), "n1", "exec", "pg_db.1", "curl", "-fsS", "http://127.0.0.1:8008/cluster")
		if err != nil {
			return err
		}
		var status struct{ Members []struct{ Name, Role string } }
		p.succeeds(json.Unmarshal([]byte(out), &status))
		for _, member := range status.Members {
			if member.Role == role {
				node = nodes[member.Name]
				return nil
			}
		}
		return fmt.Errorf("the members are %v", status.Members)
	})
	return node
}

// check waits until all tasks run and the client writes. Then each member must have every acknowledged write.
func (p *patroni) check() {
	p.t.Helper()
	for _, service := range []string{"pg_etcd", "pg_db", "pg_primary"} {
		p.awaitRunning(service, 3)
	}
	p.awaitWrites()
	writes := p.acknowledged()
	for _, member := range []string{"pg_db.1", "pg_db.2", "pg_db.3"} {
		var rows string
		labtest.Eventually(p.t, member+" to catch up", func() (err error) {
			rows, err = p.Swarmnet(p.t.Context(), "n1", "exec", member, "psql", "-XAtc", "select id from writes")
			if err == nil && !strings.Contains(rows, writes[len(writes)-1].row) {
				err = fmt.Errorf("it lacks write %d", len(writes))
			}
			return err
		})
		for i, write := range writes {
			if !strings.Contains(rows, write.row) {
				p.t.Fatalf("%s has lost acknowledged write %d of %d", member, i+1, len(writes))
			}
		}
	}
}

type acknowledgedWrite struct {
	row string
	at  time.Duration // on this machine's monotonic clock
}

func (p *patroni) acknowledged() (writes []acknowledgedWrite) {
	journal, err := os.ReadFile(p.journal)
	p.succeeds(err)
	for line := range strings.Lines(whole(string(journal))) {
		var write acknowledgedWrite
		_, err := fmt.Sscan(line, &write.row, &write.at)
		p.succeeds(err)
		writes = append(writes, write)
	}
	return writes
}

func (p *patroni) awaitWrites() {
	p.t.Helper()
	p.awaitMoreWrites(20)
}

func (p *patroni) awaitMoreWrites(count int) {
	p.t.Helper()
	before := len(p.acknowledged())
	labtest.Eventually(p.t, "more writes", func() error {
		if got := len(p.acknowledged()) - before; got < count {
			return fmt.Errorf("%d of %d are acknowledged", got, count)
		}
		return nil
	})
}

func longestWriteGap(writes []acknowledgedWrite) (longest time.Duration) {
	for i := 1; i < len(writes); i++ {
		longest = max(longest, writes[i].at-writes[i-1].at)
	}
	return longest
}
