package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// postgresStart behaves like the usual images: on an empty volume, it makes an empty database without a word.
const postgresStart = witness + `export PATH=$PATH:$(echo /usr/lib/postgresql/*/bin) PGDATA=/data/pg
if [ ! -e /data/ready ]; then
	initdb --no-sync --no-locale --auth trust --username web || exit
	echo "host all all all trust" >>$PGDATA/pg_hba.conf
	echo "create table commits (n int)" | postgres --single postgres && touch /data/ready
fi
exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c shared_buffers=16MB -c jit=off 2>>/data/log
`

const (
	postgresImage  = "localhost/postgres:1"
	createPostgres = "swarmnet service create -v data:/data -p 5432:5432 --stop-signal SIGINT --stop-grace-period 1m " +
		"--restart-delay 1s --update-monitor 1s --pull never --image " + postgresImage + " --name "
)

// committer prints each number whose commit the server has confirmed.
const committer = `while n=$((n+1)); do
	timeout 3 "$@" "insert into commits values ($n)" && echo $n
	sleep 0.1
done`

// postgres is a service with a real PostgreSQL, a volume and no constraint, and a client that counts its commits.
type postgres struct {
	cluster
	psql   []string // takes a statement
	client *background
	backup string
}

// postgresFiles begins a test. It returns the directory of this machine's PostgreSQL, and the files of its server.
func postgresFiles(t *testing.T) (dir string, files []string) {
	needContainers(t, "psql", "flock", "ldd")
	t.Parallel()
	return postgresServerFiles(t)
}

// postgresServerFiles returns the directory of Debian's PostgreSQL, and the files that a server needs.
func postgresServerFiles(t *testing.T) (dir string, files []string) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 {
		needContainers(t, "/usr/lib/postgresql/VERSION/bin/postgres")
	}
	dir = filepath.Dir(filepath.Dir(servers[0]))
	return dir, []string{servers[0], dir + "/bin/initdb", dir + "/lib/plpgsql.so", dir + "/lib/dict_snowball.so",
		"/usr/share/postgresql/" + filepath.Base(dir)}
}

func newPostgres(t *testing.T) *postgres {
	dir, files := postgresFiles(t)
	c := withWorkers(t, 2, programImage(t, postgresImage, postgresStart, files...))
	c.sh("n1", createPostgres+"db")
	p := &postgres{cluster: c, client: &background{}, backup: c.backUp()}
	p.psql = []string{dir + "/bin/psql", "-XqAt", "-h", lab.Addr("n1").String(), "-U", "web", "postgres", "-c"}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		argv := append([]string{"sh", "-c", committer, "sh"}, p.psql...)
		c.RunTo(ctx, p.client, io.Discard, lab.Command{Node: lab.Outside, Argv: argv}) //nolint:errcheck // check waits
	}()
	t.Cleanup(func() { stop(); <-done })
	p.check()
	return p
}

func (p *postgres) commits() []string { return strings.Fields(whole(p.client.text())) }

// check waits for further commits. Then the database must have all that were ever confirmed, and no damage.
func (p *postgres) check() {
	p.t.Helper()
	p.awaitRunning("db", 1)
	var rows string
	before := len(p.commits())
	var confirmed []string
	labtest.Eventually(p.t, "further commits", func() error {
		p.volume("data")
		confirmed = p.commits()
		if len(confirmed) < before+3 {
			return fmt.Errorf("%d are confirmed", len(confirmed))
		}
		argv := append(append([]string{"timeout", "60"}, p.psql...), "select n from commits")
		r, err := p.Run(p.t.Context(), lab.Outside, argv...)
		rows = "\n" + r.Stdout
		if err != nil || r.Code != 0 {
			return fmt.Errorf("%v: %s", err, r.Stderr)
		}
		return nil
	})
	for _, n := range confirmed {
		if !strings.Contains(rows, "\n"+n+"\n") {
			p.t.Fatalf("commit %s is lost: %d of %d are there", n, strings.Count(rows, "\n")-1, len(confirmed))
		}
	}
	if log, err := os.ReadFile(p.volume("data").dir + "/log"); err != nil || strings.Contains(string(log), "PANIC") {
		p.t.Fatalf("the server's log: %v\n%s", err, log)
	}
}

// survives causes an outage of a node while meanwhile runs. Only a power cut of its own node may end the server.
func (p *postgres) survives(node string, o outage, meanwhile func()) {
	p.t.Helper()
	before := p.volume("data")
	end := p.suffer(node, o)
	meanwhile()
	end()
	p.awaitNode(node, "ready")
	p.check()
	if now := p.volume("data"); now.starts != before.starts && (o != powerCut || node != before.node) {
		p.t.Fatalf("%s of %s: the server on %s was ended: %s", o, node, now.node, p.must("n1", "service", "ps", "db"))
	}
}

// moveData moves the volume, and tries again if told to. After a stall of the manager, a worker may still be listed as
// ready although it has given up its session.
func (p *postgres) moveData(to string) {
	p.t.Helper()
	p.sh("n1", `until out=$(swarmnet volume move data `+to+` 2>&1); do
		echo "$out"; echo "$out" | grep -q 'is disconnected: try again' || exit 1; sleep 0.1
	done`)
}

// change is something that an admin does to a cluster.
type change struct {
	name string
	do   func()
}

func (p *postgres) changes() []change {
	return []change{
		{"update", func() { p.must("n1", "service", "update", "--env-add", fmt.Sprint("A=", len(p.commits())), "db") }},
		{"drain and return", func() { p.drainFor(p.volume("data").node, func() { p.volume("data") }) }},
		{"scale to 0 and 1", func() {
			p.must("n1", "service", "scale", "-d", "db=0")
			p.must("n1", "service", "scale", "db=1")
		}},
		{"restore", func() { // the backup does not know the tasks since the last restore
			p.must("n1", "cluster", "restore", "--force", p.backup)
			p.awaitNode("n2", "ready")
			p.awaitNode("n3", "ready")
			p.check()
			p.backup = p.backUp()
		}},
	}
}

// commands are changes that once lost the database. A task on its node makes the other one the scheduler's choice.
func (p *postgres) commands() []change {
	own := p.volume("data").node
	prune := func() {
		p.sh("n2", "swarmnet volume prune -af")
		p.sh("n3", "swarmnet volume prune -af")
	}
	p.sh("n1", "swarmnet service create --name load --constraint node.hostname=="+own+" -- sleep 1d")
	p.backup = p.backUp()
	return []change{
		{"remove and deploy", func() { p.sh("n1", "swarmnet service rm db; "+createPostgres+"db") }},
		{"rename and back", func() {
			p.sh("n1", "swarmnet service rm db; "+createPostgres+"pg; swarmnet service rm pg; "+createPostgres+"db")
		}},
		{"move and back", func() {
			p.awaitContainerd("n2", "n3") // after a power cut, it starts later than the daemon
			p.moveData(map[string]string{"n2": "n3", "n3": "n2"}[own])
			prune()
			p.check()
			p.moveData(own)
			prune()
		}},
		{"drain and prune", func() { p.drainFor(own, prune) }},
		{"scale to 0 and prune", func() {
			p.must("n1", "service", "scale", "db=0")
			p.awaitOutput(own, "swarmnet volume ls", "service db")
			prune()
			p.must("n1", "service", "scale", "db=1")
		}},
		{"job", func() {
			p.sh("n1", "swarmnet service create --name job --mode replicated-job --restart-condition none "+
				"-v data:/d:ro --pull never --image "+postgresImage+" -- cat /d/ready; swarmnet service rm job")
		}},
		{"wrong constraint", func() {
			p.advises("n1", "swarmnet service update --constraint-add node.hostname!="+own+" db", "a decision")
			p.must("n1", "service", "update", "--constraint-rm", "node.hostname!="+own, "db")
		}},
		{"leave and join", func() {
			p.rejoin(own)
			p.awaitNode(own, "ready")
			p.check()
			p.backup = p.backUp() // an older one lacks the new node
		}},
	}
}

// TestContainersPostgres takes a database through one event of each kind.
func TestContainersPostgres(t *testing.T) {
	slowContainers(t)
	p := newPostgres(t)
	node := p.volume("data").node
	for _, o := range outages {
		t.Log(o)
		p.survives(node, o, func() {
			if o == daemonStopped { // such a node is only given up after a minute
				p.awaitNode(node, "disconnected", "down")
			} else {
				p.awaitNode(node, "down")
			}
		})
	}
	for _, c := range p.changes() {
		t.Log(c.name)
		c.do()
		p.check()
	}
}

// TestContainersPostgresAtRandom also hits the manager, updates the service during outages, and has more commands.
func TestContainersPostgresAtRandom(t *testing.T) {
	slowContainers(t)
	p := newPostgres(t)
	seed, duration := chaosOptions(t, 10*time.Minute)
	r := rand.New(rand.NewPCG(seed, 23))
	events, changes := 0, append(p.changes(), p.commands()...)
	for end := time.Now().Add(duration); time.Now().Before(end); events++ {
		own := p.volume("data").node
		node, o := []string{"n1", "n2", "n3", own, own}[r.IntN(5)], outages[r.IntN(len(outages))]
		length := time.Duration(r.IntN(12_000)) * time.Millisecond
		switch n := r.IntN(10); {
		case n < 3:
			t.Logf("%s of %s for %v", o, node, length)
			p.survives(node, o, func() { time.Sleep(length) })
		case n < 4:
			t.Logf("%s of %s for %v, with an update", o, own, length)
			end := p.suffer(own, o)
			time.Sleep(length / 2)
			p.must("n1", "service", "update", "-d", "--force", "db")
			time.Sleep(length / 2)
			end()
			p.awaitNode(own, "ready")
			p.check()
		default:
			c := changes[r.IntN(len(changes))]
			t.Log(c.name)
			c.do()
			p.check()
		}
	}
	t.Logf("%d events, %d starts, %d commits", events, p.volume("data").starts, len(p.commits()))
}
