package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// Each export has a reader that takes nothing, until something ends the pause.
func TestContainersResumeAfterAPausedExport(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	c := withWorkers(t, 1, appArchive(t))
	c.sh("n1", `swarmnet service create --name db -v data:/data --image localhost/app \
			--health-cmd 'sleep 0.5' --health-interval 100ms --health-timeout 8s --health-retries 1
		swarmnet exec db.1 busybox dd if=/dev/urandom of=/data/large bs=1M count=64`)
	task := strings.TrimSpace(c.sh("n1", "swarmnet service ps -q db"))
	c.sh("n1", "swarmnet volume export --force data 2>&1 >/dev/null", "wrong data: use --pause")
	export := func() *background {
		b := c.startCommand("n1", "bash", "-c", `exec 2>&1; rm -f /run/read
			sh -c 'echo $$ >/run/client; exec swarmnet volume export --pause data' |
			{
				until read -t 0; do sleep 0.1; done; touch /run/copying
				until test -e /run/read; do sleep 0.1; done; swarmnet --node n2 volume import copy
			}`)
		c.awaitOutput("n1", "rm /run/copying && echo yes", "yes") // ps already says Paused during the freeze
		c.sh("n2", "swarmnet ps", "Paused")
		return b
	}
	const guard = "$(pgrep -f '^swarmnet --guard-pause.*'$(swarmnet ps -q))"
	for _, end := range []struct {
		says string
		do   func()
	}{
		{"has stalled", func() {}},
		{"", func() { c.sh("n1", "kill -9 $(cat /run/client)") }},
		{"guards the pause", func() { c.sh("n2", "kill -9 "+guard) }},
		{"unpaused during the copy", func() { c.sh("n2", dockerAPI+"docker unpause $(swarmnet ps -q)") }},
		{"", func() { c.suffer("n2", daemonKilled)() }},
	} {
		b := export()
		end.do()
		c.awaitOutput("n2", "swarmnet ps | grep -v Paused", `db\.1`)
		c.sh("n1", "touch /run/read")
		<-b.done
		if b.code == 0 || !strings.Contains(b.text(), end.says) {
			t.Fatalf("status %d, want a failure that says %q:\n%s", b.code, end.says, b.text())
		}
	}
	c.sh("n2", dockerAPI+`docker pause $(swarmnet ps -q)
		swarmnet volume export --pause data | swarmnet volume import copy; docker unpause $(swarmnet ps -q)`)
	if now := strings.TrimSpace(c.sh("n1", "swarmnet service ps -q db")); now != task {
		t.Errorf("the task was replaced:\n%s", c.sh("n1", "swarmnet service ps db"))
	}
}

// Neither a container nor a task in a crash loop writes during a copy, or makes it fail.
func TestContainersInCrashLoopsWaitForAPausedExport(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.withImage(appArchive(t), "n1")
	const crash = " -v data:/data --image localhost/app -- sh -c 'echo >>/data/starts; exit 1'"
	c.sh("n1", `swarmnet run --rm -v data:/data --image localhost/app -- \
			sh -c 'busybox dd if=/dev/urandom of=/data/large bs=1M count=64; : >/data/starts'
		swarmnet service create -d --name loop --restart-delay 100ms`+crash+`
		swarmnet run -d --restart always`+crash)
	c.mustScript(script{node: "n1", shell: "bash -eo pipefail -c", text: `
		starts() { wc -l <"$(swarmnet volume inspect -f '{{.Mountpoint}}' data)/starts"; }
		for _ in {1..10}; do swarmnet volume export --pause data >/dev/null; done
		swarmnet volume export --pause data | {
			head -c1 >/dev/null; before=$(starts)
			swarmnet run -d --name late` + crash + ` &
			until swarmnet inspect late | grep 'waiting for the export'; do kill -0 $!; sleep 0.1; done
			test $before = $(starts); wc -c
			wait; swarmnet wait late; test $before != $(starts)
		}`})
}

// A nightly backup must fail if the data is away. Otherwise an empty or old copy would become the latest snapshot.
func TestContainersPausedExportNeedsTheData(t *testing.T) {
	slowContainers(t)
	c := parallelWitnesses(t)
	c.sh("n1", createWitness+" --name db -v data:/data"+onN3+sleeps)
	c.stores("db", "rows")
	c.sh("n1", "swarmnet volume export --pause data | swarmnet volume import --node n1 data")
	const export = "swarmnet volume export --pause data 2>&1 >/dev/null || echo status $?"

	t.Log("its disk is not mounted")
	dir := c.volumesOf("n3") + "/data"
	c.awaitOutput("n1", "cat "+c.volumesOf("n3")+".json", "HasData")
	start := c.suffer("n3", powerCut)
	c.sh("n1", "mv "+dir+" "+c.Dir()+"/disk; mkdir "+dir)
	start()
	c.hasCopies("data", "n1=imported n3=missing")
	c.awaitOutput("n1", export, `cannot export volume data: its data is missing on n3.*\nstatus 1`)
	c.sh("n1", "rmdir "+dir+"; mv "+c.Dir()+"/disk "+dir)
	c.finds("db", "rows")

	t.Log("its host is removed, and the manager has an old copy")
	c.must("n1", "node", "rm", "--force", "n3")
	c.sh("n1", export, "status 1")
	c.sh("n1", "swarmnet volume export --pause --node n1 data | tar xO ./f", "rows")
}

// balances prints the number of different sums in pgbench's tables, and the number of its transactions.
const balances = `select count(distinct total) as sums, (select count(*) from pgbench_history) as transactions from (
	select sum(abalance) total from pgbench_accounts union all select sum(tbalance) from pgbench_tellers union all
	select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) t`

// It logs the figures of e2e/bench/RESULTS.md#a-paused-copy.
func TestContainersPausedCopiesUnderPgbench(t *testing.T) {
	slowContainers(t)
	p := newPostgres(t)
	node := p.volume("data").node
	pgbench := strings.TrimSuffix(p.psql[0], "psql") + "pgbench -h " + lab.Addr("n1").String() + " -U web postgres "
	p.sh(lab.Outside, pgbench+"-i -s 2")
	// Checkpoints make the files change all the time.
	p.startCommand(lab.Outside, "sh", "-c", "echo checkpoint | "+pgbench+"-n -T 3600 -R 20 -f -")
	p.startCommand(lab.Outside, "sh", "-c", pgbench+"-n -T 3600 -c 4 -R 300")
	last := 0
	for i := range 20 {
		p.check()
		out := p.bash(node, `set -o pipefail; swarmnet volume export --pause data | swarmnet volume import copy >&2
			echo '`+balances+`' | swarmnet run -i --rm --network none -v copy:/data --image `+postgresImage+` -- sh -c '
				busybox rm /data/pg/postmaster.pid
				/usr/lib/postgresql/*/bin/postgres --single -j -D /data/pg postgres' |
				grep -o '"[0-9]*"' | xargs
			swarmnet volume rm copy >&2`)
		var sums, transactions int
		if _, err := fmt.Sscan(out, &sums, &transactions); err != nil || sums != 1 || transactions <= last {
			t.Fatalf("copy %d: want 1 sum and more than %d transactions, got %s", i, last, out)
		}
		last = transactions
	}

	peak := func() int {
		status := fmt.Sprintf("/proc/%d/status", p.pidOfDaemon(node))
		kB, err := strconv.Atoi(p.sh(node, "awk '/VmHWM/ { printf $2 }' "+status))
		p.succeeds(err)
		return kB >> 10
	}
	before := peak()
	p.sh(node, "head -c 1G /dev/urandom >"+p.volume("data").dir+"/large")
	for _, from := range []string{node, "n1"} {
		began := time.Now()
		p.sh(from, "swarmnet volume export --pause data >"+t.TempDir()+"/copy")
		t.Logf("a copy of %s's volume with 1 GiB more, to a file on %s: %v", node, from, time.Since(began))
	}
	t.Logf("%d transactions; the daemon's peak memory has grown from %d to %d MiB", last, before, peak())
	if peak() > before+100 {
		t.Error("the memory grows with the volume")
	}
	p.check()
}
