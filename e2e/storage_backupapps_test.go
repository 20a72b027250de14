package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// drilledApp is a stack or project with the service db, which has its rows in /data and its files in /uploads.
type drilledApp struct {
	name          string
	isProject     bool
	nodes         []string // of each replica
	isGlobal      bool
	needsLabel    bool
	isPlain       bool   // a stack without --compose, whose folders tie it to no node
	pgdata        string // empty: the rows are lines of a file
	data, uploads dataPlace
	notes         map[string][]string // by node: what is in both the rows and the files
}

type dataPlace string

const (
	inVolume      dataPlace = "volume"
	inFolder      dataPlace = "folder"
	inBoundVolume dataPlace = "volume with o=bind"
	inAnonymous   dataPlace = "anonymous volume"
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
		source := name + ":"
		switch place {
		case inVolume:
			volumes = append(volumes, name+": {}")
		case inBoundVolume:
			volumes = append(volumes, name+": {driver_opts: {type: none, o: bind, device: "+a.dir()+"/"+name+"}}")
		case inFolder:
			source = "./" + source
		case inAnonymous:
			source = ""
		}
		mounts = append(mounts, `"`+source+"/"+name+`"`)
	}
	deploy := fmt.Sprint("replicas: ", len(a.nodes))
	if len(a.nodes) > 1 {
		deploy += ", labels: [swarmnet.per-node-volumes=true]"
	}
	if a.isPlain {
		deploy += ", labels: [swarmnet.shared-binds=true]"
	}
	if a.needsLabel {
		deploy += ", placement: {constraints: [node.labels.disk==ssd]}, restart_policy: {delay: 1s}"
	}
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
		if place == inFolder || place == inBoundVolume {
			d.sh(a.nodes[0], "install -d -o 1000 -m 700 "+a.dir()+"/"+name)
		}
	}
	if a.isProject {
		d.admin(0, a.checkout()+"swarmnet --node "+a.nodes[0]+" compose up -d")
		return
	}
	deploy := fmt.Sprintf("swarmnet stack deploy --verify 0s --compose=%t -c compose.yml %s", !a.isPlain, a.name)
	d.onlyOn(a.nodes, a.checkout()+deploy)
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

// checkStarts fails if a restored container has started without some of its notes.
func (d *backupDrill) checkStarts(a *drilledApp, node string) {
	d.t.Helper()
	want := a.notes[node]
	if a.pgdata == "" {
		want = slices.Repeat(want, 2)
	}
	d.until(node, a.readRows())
	if got := strings.Fields(d.sh(node, a.exec("cat /tmp/at-start"))); !slices.Equal(got, want) {
		d.t.Fatalf("%s has started on %s with the notes %v, want %v", a.name, node, got, want)
	}
}

// stopAndStart returns the scripts that do so with the application.
func (a *drilledApp) stopAndStart() (stop, start string) {
	if a.isProject {
		compose := a.checkout() + "swarmnet --node " + a.nodes[0] + " compose "
		return compose + "stop\n", compose + "up -d\n"
	}
	if a.isGlobal {
		return "", ""
	}
	scale := "swarmnet service scale --verify 0s " + a.name + "_db="
	return scale + "0\n", fmt.Sprint(scale, len(a.nodes), "\n")
}
