package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// TestContainersPatroniLostHost follows docs/guides/high-availability.md through a backup and the loss of two
// hosts, while a client writes. After the second loss, etcd's quorum depends on the first replacement.
func TestContainersPatroniLostHost(t *testing.T) {
	slowContainers(t)
	needContainers(t, "restic")
	t.Parallel()
	a := newPatroniAdmin(t)
	a.goThrough([]change{
		{"nightly backup", a.backUpWithoutPause},
		{"loss of both leaders, with repeated steps", a.replaceLeaders},
		{"redeploy", a.redeploy},
		{"second loss, with a restored etcd member", a.replaceAfterRestore},
		{"power cut of the new host", a.rebootNewest},
	})
	if !t.Failed() {
		a.restoreDump()
	}
}

// patroniAdmin types the guide's commands on n1.
type patroniAdmin struct {
	*patroni
	guide  []manual.Block
	home   string   // stands for the working directory, /etc/swarmnet and /usr/local/sbin
	names  []string // pairs of a name in the guide and the name in this lab
	newest string   // the node that has joined last
}

// Excerpts that identify blocks of the guide.
const (
	readmitStep     = "readmit.sh"
	patroniStep     = "pg_isready"
	installDumpStep = "install examples"
)

func newPatroniAdmin(t *testing.T) *patroniAdmin {
	a := &patroniAdmin{patroni: newPatroni(t), home: t.TempDir()}
	var err error
	a.guide, _, err = manual.Read("../docs/guides/high-availability.md")
	a.succeeds(err)
	a.succeeds(os.CopyFS(filepath.Join(a.home, "examples"), os.DirFS("../examples")))
	settings := fmt.Sprintf("RESTIC_REPOSITORY=%[1]s/repository\nRESTIC_CACHE_DIR=%[1]s/cache\nSTAGING=%[1]s\n"+
		"RESTIC_PASSWORD=secret\n%s", a.home, a.block("SKIP="))
	a.succeeds(os.WriteFile(filepath.Join(a.home, "restic.env"), []byte(settings), 0o600))
	return a
}

// block returns the only block of the guide with an excerpt, with the names of this lab.
func (a *patroniAdmin) block(excerpt string) string {
	a.t.Helper()
	found := slices.DeleteFunc(slices.Clone(a.guide), func(b manual.Block) bool {
		return !strings.Contains(b.Text, excerpt)
	})
	if len(found) != 1 {
		a.t.Fatalf("%d blocks of the guide contain %q, want 1", len(found), excerpt)
	}
	return a.renamed(found[0].Text)
}

func (a *patroniAdmin) renamed(text string) string {
	paths := []string{"/etc/swarmnet", a.home, "/usr/local/sbin", a.home}
	return strings.NewReplacer(append(paths, a.names...)...).Replace(text)
}

func (a *patroniAdmin) command(status int, text string, pieces ...string) script {
	prelude := "exec 2>&1; cd " + a.home + "; PATH=$PWD:$PATH; set -a; . ./restic.env; set +a\n"
	return script{node: "n1", shell: "bash -eo pipefail -c", text: prelude + text, status: status, pieces: pieces}
}

func (a *patroniAdmin) types(status int, text string, pieces ...string) string {
	a.t.Helper()
	out := a.mustScript(a.command(status, text, pieces...))
	a.t.Logf("$ %s\n%s", strings.TrimSpace(text), out)
	return out
}

// backUpWithoutPause records the script's calls of swarmnet, because a short pause leaves no other trace. The run
// without the guide's setting shows that this record has the pauses.
func (a *patroniAdmin) backUpWithoutPause() {
	a.types(0, `restic init; mkdir spy
		printf '#!/bin/sh\necho "$*" >>%s\nexec %s "$@"\n' $PWD/calls "$(command -v swarmnet)" >spy/swarmnet
		chmod +x spy/swarmnet`)
	pauses := func(settings string) int {
		a.types(0, ": >calls; PATH=$PWD/spy:$PATH "+settings+" examples/backup/swarmnet-restic")
		return strings.Count(a.sh("n1", "cat "+a.home+"/calls"), "--pause")
	}
	if got := pauses(""); got != 0 {
		a.t.Errorf("with the guide's setting, the backup pauses %d times", got)
	}
	if got := pauses("SKIP='pg_db-*'"); got != 3 {
		a.t.Errorf("if it does not skip etcd, the backup pauses %d times, want 3", got)
	}
	a.types(0, a.block(installDumpStep))
}

func (a *patroniAdmin) replaceLeaders() {
	a.moveLeadersTo("n2")
	lostID := a.etcdID("etcd-" + a.slotOn("pg_etcd", "n2"))
	a.loseHost("n2")
	readmit := a.renamed("swarmnet exec -i pg_etcd.1 sh -s %s <examples/patroni/readmit.sh")
	a.types(2, fmt.Sprintf(readmit, "etcd-7"), "is not a member")
	a.types(0, fmt.Sprintf(readmit, "etcd-"+a.slotOn("pg_etcd", "n3")), "nothing was changed")

	interrupted := a.block(readmitStep)
	a.types(0, interrupted[:strings.LastIndex(interrupted, "&&")], "can join")
	a.types(0, a.block(readmitStep), "can join")
	// After an election, etcd also accepts an empty member under its old ID, although it has forgotten its votes.
	a.lacks("n1", a.renamed("swarmnet exec pg_etcd.1 curl -fsS http://127.0.0.1:2379/v2/members"), lostID)
	a.types(0, a.block(patroniStep))
	a.awaitMembers()

	before := a.etcdMembers()
	a.types(1, a.block(readmitStep), "nothing was changed", "still has a task")
	a.types(1, a.block(patroniStep), "still has a task")
	if after := a.etcdMembers(); after != before {
		a.t.Errorf("the repeated steps have changed etcd's members from %s to %s", before, after)
	}
}

func (a *patroniAdmin) redeploy() {
	a.deploy(1)
	a.lacks("n1", "swarmnet service inspect --format '{{.Spec.Task.Env}}' pg_etcd", "ETCD_INITIAL_CLUSTER_STATE")
	a.awaitMembers()
}

// replaceAfterRestore first makes the mistake that the guide warns of.
func (a *patroniAdmin) replaceAfterRestore() {
	a.types(0, "swarmnet volume export --pause -o etcd.tar pg_etcd-"+a.slotOn("pg_etcd", "n3"))
	a.awaitMoreWrites(50) // meanwhile, Patroni renews its keys in etcd
	a.loseHost("n3")
	a.types(0, a.renamed("swarmnet volume import --activate --detach --node n4 -i etcd.tar pg_etcd-2"))
	a.awaitOutput("n1", "swarmnet service logs --since 1m pg_etcd 2>&1 | grep panic", "out of range")
	a.awaitWrites()
	a.types(0, "swarmnet-pg-dump")

	a.types(anyStatus, a.block(readmitStep), "can join") // the release is refused unless the member is between tasks
	a.types(0, a.block(patroniStep))
	a.awaitRunning("pg_db", 3)
	a.types(0, a.block("import --force pg_etcd"))
	a.awaitMembers()
	a.redeploy()
}

func (a *patroniAdmin) rebootNewest() {
	boot := a.suffer(a.newest, powerCut)
	a.awaitNode(a.newest, "down")
	boot()
	a.awaitMembers()
}

// loseHost turns a node off for good, removes it, and joins another.
func (a *patroniAdmin) loseHost(node string) {
	etcd, db := a.slotOn("pg_etcd", node), a.slotOn("pg_db", node)
	a.names = []string{
		"n2", node, "pg_etcd.2", "pg_etcd." + etcd, "etcd-2", "etcd-" + etcd, "pg_db.3", "pg_db." + db,
		"pg_etcd.1", "pg_etcd." + a.slotOn("pg_etcd", "n1"), "pg_db.1", "pg_db." + a.slotOn("pg_db", "n1"),
	}
	a.succeeds(a.Kill(node))
	a.awaitNode(node, "down")
	a.types(0, a.block("node demote"), "pg_etcd."+etcd, "pg_db."+db)
	a.types(0, a.block("node rm n2"))

	var err error
	a.newest, err = a.Add(a.t.Context(), true)
	a.succeeds(err)
	a.names = append(a.names, "n4", a.newest)
	a.startContainerd(a.newest)
	a.awaitContainerd(a.newest)
	a.awaitManagers(4, 3)
}

func (a *patroniAdmin) slotOn(service, node string) string {
	a.t.Helper()
	for _, task := range a.runningTasks("n1", service) {
		if task.Node == node {
			return strings.Split(task.Name, ".")[1]
		}
	}
	a.t.Fatalf("%s has no task on %s", service, node)
	return ""
}

// moveLeadersTo gives a node the primary and etcd's leader.
func (a *patroniAdmin) moveLeadersTo(node string) {
	// Only the synchronous standby can take over. While it is frozen, the other standby gets its role.
	if standby := a.nodeOf(patroniStandby); a.nodeOf(patroniPrimary) != node {
		member := "db-" + a.slotOn("pg_db", node)
		if standby != node {
			resume := a.freezeReceiver(standby)
			a.awaitOutput("n1", "swarmnet exec pg_db.1 patronictl list", member+" .*Sync Standby")
			resume()
		}
		a.types(0, "swarmnet exec pg_db.1 patronictl failover --force --candidate "+member)
		a.awaitOutput("n1", "swarmnet exec pg_db.1 patronictl list", member+" .*Leader")
		a.check()
		a.nodeOf(patroniStandby)
	}

	member := "etcd-" + a.slotOn("pg_etcd", node)
	id := a.etcdID(member)
	a.awaitOutput("n1", fmt.Sprintf(`swarmnet exec pg_etcd.1 curl -sS -d "$(printf '{"targetID": "%%u"}' 0x%s)" \
			'http://etcd-[1-3]:2379/v3/maintenance/transfer-leadership'
		swarmnet exec pg_etcd.1 curl -sS http://%s:2379/v2/stats/self`, id, member), "StateLeader")
}

// freezeReceiver stops the replication to a node's standby.
func (a *patroniAdmin) freezeReceiver(node string) (resume func()) {
	task := "pg_db." + a.slotOn("pg_db", node)
	pid := a.must("n1", "exec", task, "psql", "-XAtc", "select pid from pg_stat_wal_receiver")
	a.must("n1", "exec", task, "sh", "-c", "kill -STOP "+pid)
	return func() { a.must("n1", "exec", task, "sh", "-c", "kill -CONT "+pid) }
}

func (a *patroniAdmin) etcdMembers() string {
	return a.must("n1", "exec", "pg_etcd.1", "curl", "-fsS", "http://127.0.0.1:2379/v2/members")
}

func (a *patroniAdmin) etcdID(member string) string {
	return regexp.MustCompile(`"id":"(\w+)","name":"` + member).FindStringSubmatch(a.etcdMembers())[1]
}

// awaitMembers asks both programs, besides swarmnet, for three healthy members.
func (a *patroniAdmin) awaitMembers() {
	a.t.Helper()
	a.check()
	a.awaitOutput("n1", a.block("stack services"), `pg_db .*3/3.*\n.*pg_etcd .*3/3(?s:.*\| running){3}`)
	a.awaitOutput("n1", "swarmnet exec pg_etcd.1 curl -sS 'http://etcd-[1-3]:2379/health'", `(?s:.*"true"){3}`)
	members := a.etcdMembers()
	if strings.Count(members, `"id"`) != 3 || strings.Count(members, `"name":"etcd-`) != 3 {
		a.t.Fatalf("etcd has these members: %s", members)
	}
}

// restoreDump loads the dump of the guide's unit into an empty database.
func (a *patroniAdmin) restoreDump() {
	writes := a.acknowledged()
	a.types(0, regexp.MustCompile(`ExecStopPost=(.*)`).FindStringSubmatch(a.block("[Service]"))[1])
	a.must("n1", "service", "scale", "writer=0")
	a.succeeds(os.WriteFile(filepath.Join(a.home, "app.yml"), []byte(a.block("PGHOST")), 0o600))
	a.types(0, `DB_PASSWORD=first REPLICATION_PASSWORD=second API_PASSWORD=third \
		swarmnet stack deploy -c examples/patroni/stack.yml -c app.yml pg
		swarmnet exec pg_app.1 psql -c 'drop table writes'`)
	a.types(0, a.block("restic dump"))
	rows := a.must("n1", "exec", "pg_app.1", "psql", "-XAtc", "select id from writes")
	for i, write := range writes {
		if !strings.Contains(rows, write.row) {
			a.t.Fatalf("the dump lacks acknowledged write %d of %d", i+1, len(writes))
		}
	}
}
