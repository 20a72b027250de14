package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// If the nightly script has exited with 0, the manual brings back the rows and files of every application.
func TestContainersLongBackupDrill(t *testing.T) {
	slowContainers(t)
	for _, seed := range seeds.Take(t, 5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := &backupDrill{backupLab: newBackupLab(t), random: rand.New(rand.NewPCG(seed, 87))}
			for range 3 {
				d.addApplication()
			}
			if d.random.IntN(2) == 0 {
				d.addStandby()
			}
			d.work()
			d.admin(0, d.block("restic init"))
			d.rehearse()
			d.addApplication()
			d.interruptNight()
			d.work()
			t.Log(d.admin(0, "swarmnet-restic"))
			if seed%2 == 0 {
				d.loseAllHosts()
			} else {
				d.loseOneHost()
			}
			d.checkAll()
			d.work()
			d.checkAll()
			d.admin(0, "swarmnet-restic")
		})
	}
}

type backupDrill struct {
	backupLab
	random     *rand.Rand
	apps       []*drilledApp
	hasStandby bool
	written    int
}

// drilledApp is a stack or project with the service db, which has its rows in /data and its files in /uploads.
type drilledApp struct {
	name          string
	isProject     bool
	nodes         []string // of each replica
	isGlobal      bool
	pgdata        string // empty: the rows are lines of a file
	data, uploads dataPlace
	notes         map[string][]string // by node: what is in both the rows and the files
}

type dataPlace string

const (
	inVolume      dataPlace = "volume"
	inFolder      dataPlace = "folder"
	inBoundVolume dataPlace = "volume with o=bind"
)

func drawn[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (d *backupDrill) addApplication() {
	r, node := d.random, drawn(d.random, "n1", "n2", "n2", "n3")
	if d.apps == nil {
		node = "n2" // every loss takes some data
	}
	a := &drilledApp{name: fmt.Sprint("app", len(d.apps)), nodes: []string{node}, data: inVolume, uploads: inVolume}
	switch r.IntN(8) {
	case 0:
		a.nodes = []string{node, node}
	case 1:
		a.nodes = []string{"n2", "n3"}
	case 2:
		a.nodes, a.isGlobal = []string{"n2", "n3"}, true
	default:
		a.isProject = r.IntN(2) == 0
		a.pgdata = drawn(r, "", "/data", "/data/18/docker")
		a.data = drawn(r, inVolume, inFolder)
		a.uploads = drawn(r, inVolume, inVolume, inFolder, inFolder, inBoundVolume)
	}
	d.deploy(a)
}

func (a *drilledApp) dir() string { return "/run/srv/" + a.name }

func (a *drilledApp) file() string {
	var mounts, volumes []string
	for i, place := range []dataPlace{a.data, a.uploads} {
		name := []string{"data", "uploads"}[i]
		source := name
		switch place {
		case inVolume:
			volumes = append(volumes, name+": {}")
		case inBoundVolume:
			volumes = append(volumes, name+": {driver_opts: {type: none, o: bind, device: "+a.dir()+"/"+name+"}}")
		case inFolder:
			source = "./" + name
		}
		mounts = append(mounts, `"`+source+":/"+name+`"`)
	}
	deploy := fmt.Sprint("replicas: ", len(a.nodes))
	if a.isGlobal {
		deploy = "mode: global, placement: {constraints: [node.role==worker]}"
	}
	return fmt.Sprintf(`services:
  db: {image: %s, environment: {PGDATA: "%s"}, volumes: [%s], deploy: {%s}}
volumes: {%s}
`, backupImage, a.pgdata, strings.Join(mounts, ", "), deploy, strings.Join(volumes, ", "))
}

// checkout begins a script in the application's directory on the manager.
func (a *drilledApp) checkout() string {
	return fmt.Sprintf("mkdir -p %s; cd %[1]s; echo '%s' >compose.yml\n", a.dir(), a.file())
}

func (d *backupDrill) deploy(a *drilledApp) {
	d.t.Logf("%+v", *a)
	a.notes = map[string][]string{}
	d.apps = append(d.apps, a)
	for name, place := range map[string]dataPlace{"data": a.data, "uploads": a.uploads} {
		if place != inVolume {
			d.sh(a.nodes[0], "install -d -o 1000 -m 700 "+a.dir()+"/"+name)
		}
	}
	if a.isProject {
		d.admin(0, a.checkout()+"swarmnet --node "+a.nodes[0]+" compose up -d")
	} else {
		d.onlyOn(a.nodes, a.checkout()+"swarmnet stack deploy --compose -c compose.yml "+a.name)
	}
}

// onlyOn places the services of a script without constraints.
func (d *backupDrill) onlyOn(nodes []string, script string) {
	others := "\nfor node in " + strings.Join(allBut(three, nodes...), " ") + "; do swarmnet node update $node "
	d.admin(0, others+"--availability pause; done\n"+script+others+"--availability active; done")
}

// addStandby adds a primary whose commits wait for its standby.
func (d *backupDrill) addStandby() {
	d.hasStandby = true
	a := &drilledApp{name: "notes", nodes: []string{"n2"}, pgdata: "/data", data: inVolume, uploads: inVolume}
	d.deploy(a)
	d.onlyOn([]string{"n3"}, "swarmnet service create --name notes_db2 --network notes_default -v notes_data2:/data "+
		"-e PGDATA=/data -e PEER=db --image "+backupImage)
	d.until("n2", a.exec(`psql -Atc "select state from pg_stat_replication"`), "streaming")
	d.sh("n2", a.exec(`psql -c "alter system set synchronous_standby_names = walreceiver" \
		-c "select pg_reload_conf()"`))
}

// exec returns a script for a node that runs a command in one of the application's containers there.
func (a *drilledApp) exec(command string) string {
	container := "$(swarmnet ps --format '{{.Names}}' | grep -m1 '^" + a.name + "[-_]db[-.]')"
	return "timeout 60 swarmnet exec " + container + " sh -ec '" + command + "'"
}

func (a *drilledApp) readRows() string {
	if a.pgdata == "" {
		return a.exec("touch /data/rows; cat /data/rows")
	}
	return a.exec(`psql -Atc "select note from notes order by 1"`)
}

// work gives every replica a new row and a new file.
func (d *backupDrill) work() {
	for _, a := range d.apps {
		for _, node := range a.nodes {
			d.written++
			note := fmt.Sprint(1000 + d.written)
			insert := "echo " + note + " >>/data/rows"
			if a.pgdata != "" {
				insert = `psql -c "insert into notes values (` + note + `)"`
			}
			d.until(node, a.readRows())
			d.sh(node, a.exec(insert+"; echo "+note+" >/uploads/"+note))
			a.notes[node] = append(a.notes[node], note)
		}
	}
}

func (d *backupDrill) checkAll() {
	d.t.Helper()
	for _, a := range d.apps {
		if !a.isProject {
			d.awaitRunning(a.name+"_db", len(a.nodes))
		}
		for node, want := range a.notes {
			d.until(node, a.readRows())
			for what, script := range map[string]string{"rows": a.readRows(), "files": a.exec("cat /uploads/*")} {
				if got := strings.Fields(d.sh(node, script)); !slices.Equal(got, want) {
					d.t.Fatalf("%s on %s has the %s %v, want %v", a.name, node, what, got, want)
				}
			}
		}
	}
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
	d.write("n1", "cut/restic", `#!/bin/bash
[[ $1 == `+drawn(d.random, "backup", "forget", "forget")+` ]] || exec /usr/bin/restic "$@"
/usr/bin/restic "$@" <&0 &
until ls $RESTIC_REPOSITORY/locks | grep -qxE '[0-9a-f]{64}'; do sleep 0.01; done
kill -KILL 0`)
	d.admin(0, "chmod +x cut/restic; if PATH=$PWD/cut:$PATH setsid -w swarmnet-restic; then exit 1; fi")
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
func (d *backupDrill) quietly(script string) {
	d.t.Helper()
	if out := d.admin(0, script); strings.Contains(strings.ToLower(out), "warning") {
		d.t.Errorf("%s warns:\n%s", script, out)
	}
}

func (d *backupDrill) loseOneHost() {
	d.destroy("n2")
	d.admin(1, "swarmnet-restic", "not saved: *@n2")
	d.quietly(d.block("restic snapshots"))
	target := drawn(d.random, "n1", "n1", "n2")
	if slices.ContainsFunc(d.apps, func(a *drilledApp) bool { return a.isGlobal }) {
		target = "n2"
	}
	d.t.Log("n2 is lost, and restored on", target)
	remove, restore, _ := strings.Cut(d.block("report n2 n3", "n3", target), "\n")
	d.admin(0, remove)
	if target == "n2" {
		d.join(target)
		d.must("n1", "image", "load", "-i", d.image)
	}
	d.quietly(restore)
	d.finish(map[string]string{"n2": target})
}

func (d *backupDrill) loseAllHosts() {
	d.t.Log("all hosts are lost")
	for _, node := range three {
		d.destroy(node)
	}
	d.quietly(d.block("restic snapshots"))
	d.t.Log(d.admin(0, d.block("cluster restore")))
	d.join("n2")
	d.join("n3")
	d.must("n1", "image", "load", "-i", d.image)
	d.quietly(d.block("report $node $node"))
	d.finish(map[string]string{"n1": "n1", "n2": "n2", "n3": "n3"})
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
				d.quietly(a.checkout() + d.block("compose up -d", "n3", node))
			} else if a.data != inVolume && a.uploads != inVolume {
				d.quietly(d.block("service release", "n3", node, "wiki_app", a.name+"_db"))
			}
		}
	}
	if d.hasStandby {
		d.quietly(d.block("notes_db2=0"))
	}
}
