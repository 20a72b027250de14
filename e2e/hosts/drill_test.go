package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// drill is a cluster whose admin follows docs/operate/lost-host.md.
type drill struct {
	year
	pages manual.Instructions
}

// excerpt identifies a part of the instructions by a text that no other part has.
type excerpt string

const (
	firstBackup    excerpt = "RESTIC_PASSWORD_FILE="
	chooseBackup   excerpt = "systemctl stop swarmnet-restic.timer"
	removeLostHost excerpt = `$2 == "n2"`
	restoreOneHost excerpt = "4f1c09aa n2 n3"
	moveConstraint excerpt = "n3 site_web"
	restoreCluster excerpt = "cluster restore"
	addStandby     excerpt = "standby.yml"
	promoteStandby excerpt = "pg_promote"
)

// lastReport takes the place of the manual's id.
const lastReport = "$(restic snapshots --tag backup.complete | grep -oE '^[0-9a-f]{8}' | tail -1)"

func newDrill(t *testing.T) drill {
	pages := manual.ReadInstructions(t, "../../docs/operate/lost-host.md", "../../docs/guides/high-availability.md")
	return drill{withRealApplications(t), pages}
}

// TestDrillOfLostHosts destroys hosts with their disks, under the writes of real applications. It logs the figures of
// e2e/bench/RESULTS.md#a-lost-host.
func TestDrillOfLostHosts(t *testing.T) {
	d := newDrill(t)
	d.formWithOneWorker()
	d.must("n1", "swarmnet address create --ip "+floatingIP+" front")
	for _, app := range d.apps {
		d.writeStack(app)
		d.deployStack(app.name)
		d.clients[app.name] = startClients(t, d.machines, app)
	}
	d.newWorker("n3")
	d.settle()

	saved := d.writesSoFar()
	d.must("n1", "echo POSTGRES=notes_data=notes_db.1 >>/etc/swarmnet/restic.env")
	d.follow(firstBackup)
	d.failedExportIsNoSnapshot()
	d.loses("the databases' host", saved, func() {
		d.destroy("n2")
		d.await("n1", "swarmnet node ls | grep -E ' n2 .*(Down|Disconnected)'")
		out := d.follow(chooseBackup, removeLostHost, restoreOneHost)
		if !strings.Contains(out, "only current copy of blog_db, blog_site, notes_data") {
			t.Errorf("the lost volumes are not named:\n%s", out)
		}
	})

	saved = d.writesSoFar()
	d.must("n1", "systemctl start swarmnet-restic; cp -p /etc/swarmnet/restic.* /mnt/nas")
	nas := filepath.Join(t.TempDir(), "nas")
	d.copy(d.machines.path("n1", "/mnt/nas"), nas)
	d.loses("all hosts", saved, func() {
		d.destroy("n1", "n3")
		d.newManager()
		d.copy(nas, d.machines.path("n1", "/mnt/nas"))
		d.must("n1", "cp -p /mnt/nas/restic.* /etc/swarmnet")
		d.follow(restoreCluster)
		d.must("n1", "cd /root; "+d.block(chooseBackup)+"swarmnet-restic-restore "+lastReport+" n3 n1")
	})
	d.losesPrimary()
}

func (d drill) losesPrimary() {
	d.newWorker("n2")
	d.newWorker("n3")
	d.must("n1", "swarmnet volume move notes_data n2") // n1 keeps an old copy, which must not become a second primary
	d.must("n1", `sed -Ei 's,image: (localhost/)?,image: `+registryName+`/,' /root/examples/*/*.yml`)
	d.follow(addStandby)
	const replication = " psql -U postgres -Atc 'select state, sync_state from pg_stat_replication' | grep -x "
	d.await("n1", "swarmnet exec notes_db.1"+replication+"'streaming|sync'")
	d.settle()
	d.loses("the primary's host", nil, func() {
		d.destroy("n2")
		d.follow(promoteStandby)
	})
	d.await("n1", "swarmnet exec notes_db2.1"+replication+"'streaming|async'")
}

// block returns the instructions with the excerpt, with the admin's own names.
func (d drill) block(e excerpt) string {
	d.t.Helper()
	return strings.NewReplacer("4f1c09aa", lastReport, "site_web", "blog_wordpress").Replace(d.pages.Part(string(e)))
}

// follow runs blocks of the page in one shell on n1.
func (d drill) follow(excerpts ...excerpt) string {
	d.t.Helper()
	script := "cd /root; export DB_PASSWORD=one\n"
	for _, e := range excerpts {
		script += d.block(e)
	}
	return d.must("n1", script)
}

func (y year) copy(from, to string) { check(y.t, errorOf(output(exec.Command("cp", "-aT", from, to)))) }

// formWithOneWorker forms a cluster whose tasks all start on n2.
func (d drill) formWithOneWorker() {
	d.newManager()
	d.must("n1", "swarmnet cluster init --availability pause --advertise-addr eth0")
	d.bePatient("n1")
	d.newWorker("n2")
}

// newManager prepares n1 with what the page asks for.
func (d drill) newManager() {
	d.newHost("n1")
	d.copy(matches(d.t, "/usr/bin/restic")[0], d.machines.path("n1", "/usr/bin/restic"))
	d.copy("../../examples", d.machines.path("n1", "/root/examples"))
}

func (y year) newHost(node string) {
	y.prepareHost(node)
	y.must(node, "systemctl disable shim; ip link delete shim; : >/etc/resolv.conf")
	check(y.t, y.install(node))
}

func (d drill) newWorker(node string) {
	d.newHost(node)
	d.joinAs("worker", node)
	d.await("n1", "swarmnet node ls | grep ' "+node+" .*Ready'")
}

// destroy cuts the power of hosts, and deletes their disks.
func (d drill) destroy(nodes ...string) {
	for _, node := range nodes {
		check(d.t, d.halt(node, true))
		check(d.t, os.RemoveAll(filepath.Join(d.machines.dir, node)))
	}
}

// writesSoFar returns the number of acknowledged writes of each application.
func (d drill) writesSoFar() map[string]int {
	counts := map[string]int{}
	for name, c := range d.clients {
		counts[name] = len(c.acknowledged())
	}
	return counts
}

// loses runs a loss and its repair. If there are counts of saved writes, later writes may be gone.
func (d drill) loses(what string, saved map[string]int, loseAndRepair func()) {
	began := time.Now()
	loseAndRepair()
	for name, count := range saved {
		c := d.clients[name]
		c.mu.Lock()
		c.writes = c.writes[:count]
		c.mu.Unlock()
	}
	d.settle()
	d.hasAllWrites()
	for name, c := range d.clients {
		d.t.Logf("after the loss of %s, %s was down for %v", what, name, c.downtime(began).length())
	}
}

// failedExportIsNoSnapshot lets an export fail halfway, because the disk for its file is full.
func (d drill) failedExportIsNoSnapshot() {
	const snapshots = "restic snapshots --tag %s | grep -x '%d snapshots'\n"
	d.must("n1", `set -a; . /etc/swarmnet/restic.env; HOME=/root; mkdir /small; mount -t tmpfs -o size=1m none /small
		if STAGING=/small POSTGRES= VOLUMES=blog_db swarmnet-restic; then exit 1; fi
		`+fmt.Sprintf(snapshots, "blog_db", 1)+fmt.Sprintf(snapshots, "cluster.state", 2))
}
