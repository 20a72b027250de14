package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// An admin follows the manual and each printed advice, and gets back the rows and files of every application. None
// starts on a part of its data, and a repeated restore replaces no newer write.
func TestContainersBackupDrill(t *testing.T) {
	slowContainers(t)
	for _, seed := range seeds.Take(t, drillSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := &backupDrill{backupLab: newBackupLab(t), random: rand.New(rand.NewPCG(seed, 87))}
			for range 2 {
				d.addApplication()
			}
			d.work()
			d.setUp()
			d.rehearse()
			d.addApplication()
			d.interruptNight()
			d.drawCases(seed)
			d.work()
			d.backUp()
			d.report = d.lastReport()
			for _, step := range d.beforeLoss {
				step()
			}
			if seed%2 == 0 {
				d.loseAllHosts()
			} else {
				d.loseOneHost()
			}
			d.checkAll()
			d.work()
			d.repeatRestore()
			d.checkAll()
			for _, check := range d.checks {
				check()
			}
			d.backUp()
		})
	}
}

const drillSeeds = 5

type backupDrill struct {
	backupLab
	random     *rand.Rand
	apps       []*drilledApp
	hasStandby bool
	written    int
	report     string // the id of the last report before the loss
	heir       string // the node that has the data of n2
	restoring  string // the script that has restored the data

	// The drawn cases set these.
	slowDumps                         string // the beginning of a script
	isInterrupted                     bool
	beforeLoss, beforeRestore, checks []func()
}

var advisedSetting = regexp.MustCompile(`(?m), set ((?:SKIP|VOLUMES)=".*")$`)

// backUp runs a night. If that advises settings, the admin takes one, and runs it again.
func (d *backupDrill) backUp() {
	const night = "swarmnet-restic && echo COMPLETE"
	for range 3 {
		out := d.admin(anyStatus, night)
		d.t.Log(out)
		if strings.Contains(out, "COMPLETE") {
			return
		}
		advice := advisedSetting.FindAllStringSubmatch(out, -1)
		if advice == nil {
			break
		}
		d.admin(0, "cat >>restic.env <<'END'\n"+drawn(d.random, advice...)[1]+"\nEND")
	}
	d.t.Fatal("the admin gets no complete backup")
}

// rehearse follows the page, or leaves a volume on the manager under its real name, with newer file times.
func (d *backupDrill) rehearse() {
	for _, a := range d.apps {
		if a.uploads != inVolume || a.nodes[0] == "n1" {
			continue
		}
		volume := a.name + "_uploads"
		if d.random.IntN(3) == 0 {
			d.admin(0, d.block("rehearsal_data", "notes_data@n2", volume+"@"+a.nodes[0]), a.notes[a.nodes[0]][0])
			continue
		}
		d.t.Log("a rehearsal leaves", volume, "on n1")
		d.admin(0, fmt.Sprintf("restic dump --tag %s@%s latest archive | swarmnet volume import --node n1 %[1]s",
			volume, a.nodes[0]))
		if a.isProject {
			d.admin(0, "swarmnet run --rm -v "+volume+":/v --image "+backupImage+" -- sh -c 'echo rehearsed >/v/0'")
		}
	}
}

// interruptNight kills the script while one of restic's commands holds its lock.
func (d *backupDrill) interruptNight() {
	cut := d.wrapping("restic", `if [[ $1 == `+drawn(d.random, "backup", "forget", "forget")+` ]]; then
		$real "$@" <&0 &
		until ls $RESTIC_REPOSITORY/locks | grep -qxE '[0-9a-f]{64}'; do sleep 0.01; done
		kill -KILL 0; fi`)
	d.admin(0, cut+"if setsid -w swarmnet-restic; then exit 1; fi")
}

// destroy cuts the power of a host, and starts a new host under its name.
func (d *backupDrill) destroy(node string) {
	d.ok(d.Kill(node))
	for _, dir := range []string{"data", "containerd"} {
		d.ok(os.RemoveAll(filepath.Join(d.Dir(), node, dir)))
	}
	d.startDaemon(node)
	d.startContainerd(node)
}

func (d *backupDrill) join(node string) {
	token := d.sh("n1", "swarmnet cluster join-token -q worker")
	d.sh(node, fmt.Sprintf("swarmnet cluster join --availability pause --token %s %s", token, d.Addr("n1")))
	d.awaitContainerd(node)
}

// quietly runs a step of a restore, which must cause no warning.
func (d *backupDrill) quietly(status int, script string) string {
	d.t.Helper()
	out := d.admin(status, script)
	if strings.Contains(strings.ToLower(out), "warning") {
		d.t.Errorf("%s warns:\n%s", script, out)
	}
	return out
}

func (d *backupDrill) loseOneHost() {
	d.destroy("n2")
	d.admin(1, "swarmnet-restic", "not saved: *@n2")
	d.report = drawn(d.random, d.report, d.lastReport()) // the failed night names the earlier snapshots
	d.quietly(0, d.block("systemctl stop swarmnet-restic.timer"))
	d.heir = drawn(d.random, "n1", "n1", "n2")
	if slices.ContainsFunc(d.apps, func(a *drilledApp) bool { return a.isGlobal }) {
		d.heir = "n2"
	}
	d.t.Log("n2 is lost, and restored on", d.heir)
	d.awaitOutput("n1", "swarmnet node inspect --format '{{lower .Status.State}}' n2", "down|disconnected")
	if d.heir == "n2" { // as on the page, the new host joins before the old one is removed
		d.join(d.heir)
	}
	d.admin(0, d.block(`$2 == "n2"`))
	if d.heir == "n2" {
		d.must("n1", "image", "load", "-i", d.image)
	}
	dryRun, restore, _ := strings.Cut(d.block("4f1c09aa n2 n3", "4f1c09aa", d.report, "n3", d.heir), "\n")
	d.admin(anyStatus, dryRun)
	d.restore(restore)
	d.finish(map[string]string{"n2": d.heir})
}

func (d *backupDrill) loseAllHosts() {
	d.t.Log("all hosts are lost")
	for _, node := range three {
		d.destroy(node)
	}
	d.t.Log(d.admin(0, d.block("cluster restore", "4f1c09aa", d.report)))
	d.heir = "n2"
	d.join("n2")
	d.join("n3")
	d.must("n1", "image", "load", "-i", d.image)
	d.restore(d.block("$node $node", "4f1c09aa", d.report))
	d.quietly(0, d.block("xargs -n1 swarmnet node update"))
	d.finish(map[string]string{"n1": "n1", "n2": "n2", "n3": "n3"})
}

var (
	adviceOnLeftover  = regexp.MustCompile("if a rehearsal has left them, .*run `(.*)`")
	adviceOnAnonymous = regexp.MustCompile("anonymous volume of (\\w+)-db-1: .* `(.*)`, and then run `(.*)`")
)

// restore runs the manual's restore, and follows the advice at its end.
func (d *backupDrill) restore(script string) {
	for _, step := range d.beforeRestore {
		step()
	}
	d.restoring = "set +e\n" + script
	if d.isInterrupted {
		d.interruptRestore()
	}
	out := d.quietly(anyStatus, d.slowDumps+d.restoring)
	if strings.Contains(out, "or the node's labels") {
		d.t.Log(out)
		d.labelHeir()
		out = d.quietly(anyStatus, d.restoring)
	}
	d.t.Log(out)
	if strings.Contains(out, "is not restored") || strings.Contains(out, "swarmnet-restic-restore: ") {
		d.t.Fatal("the restore has failed")
	}
	d.lacks(d.heir, "swarmnet ps -a --no-trunc; find /run/srv -name '.swarmnet-*' || test ! -e /run/srv", "swarmnet-restore")
	// With the report of a failed night, each restore has status 1. The applications judge the result.
	for _, advice := range adviceOnLeftover.FindAllStringSubmatch(out, -1) {
		d.t.Log(d.quietly(anyStatus, advice[1]))
	}
	for _, advice := range adviceOnAnonymous.FindAllStringSubmatch(out, -1) {
		a := d.apps[slices.IndexFunc(d.apps, func(a *drilledApp) bool { return a.name == advice[1] })]
		d.t.Log(d.quietly(anyStatus, a.checkout()+advice[2]+"\n"+advice[3]))
	}
}

func (d *backupDrill) labelHeir() { d.admin(0, d.line("--label-add disk=ssd", "n3", d.heir)) }

// interruptRestore kills the restore in the middle of its first or second archive.
func (d *backupDrill) interruptRestore() {
	cut := d.wrapping("restic", fmt.Sprintf(`if [[ $1 == dump && $2 != %s ]] && echo >>dumps && [[ $(wc -l <dumps) == %d ]]
		then $real "$@" | head -c 3072; sleep 1; kill -KILL 0; fi`, d.report, 1+d.random.IntN(2)))
	d.write("n1", "restoring", d.restoring)
	d.t.Log(d.admin(0, cut+"setsid -w sh restoring || echo interrupted", "interrupted"))
}

// repeatRestore runs the restore again, while the applications are stopped and have newer notes.
func (d *backupDrill) repeatRestore() {
	var stopAll, startAll string
	for _, a := range d.apps {
		stop, start := a.stopAndStart()
		stopAll += stop
		startAll += start
	}
	d.admin(0, stopAll)
	d.t.Log(d.admin(1, d.restoring, "kept "))
	d.admin(0, startAll)
}

// finish takes the page's steps for projects, for services that have only folders, and for the standby.
func (d *backupDrill) finish(successors map[string]string) {
	for _, a := range d.apps {
		for i, old := range a.nodes {
			node, isLost := successors[old]
			if !isLost {
				continue
			}
			if notes, has := a.notes[old]; has {
				delete(a.notes, old)
				a.notes[node] = notes
			}
			a.nodes[i] = node
			if a.isProject {
				d.quietly(0, a.checkout()+d.line("n3 compose up -d", "n3", node))
			} else if a.data != inVolume && a.uploads != inVolume && !a.isPlain {
				d.quietly(0, d.line("n3 wiki_app.1", "n3", node, "wiki_app", a.name+"_db"))
			}
			d.checkStarts(a, node)
		}
	}
	if d.hasStandby {
		d.quietly(0, d.block("notes_db2=0"))
	}
}
