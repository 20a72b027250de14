package e2e

import (
	"path"
	"strings"
)

// drawCases adds what ordinary clusters have, on n2. Any drillSeeds consecutive seeds meet every case.
func (d *backupDrill) drawCases(seed uint64) {
	cases := []struct {
		name string
		add  func()
	}{
		{"a listed volume with o=bind", d.addListedVolume},
		{"a stack with ./data", d.addPlainStack},
		{"a standby", d.addStandby},
		{"a constraint on a label", d.addLabelledStack},
		{"Portainer's agent, and crash loops", d.addNuisances},
		{"a NAS folder and /etc/hostname", d.addNAS},
		{"a slow repository", d.slowDown},
		{"an anonymous volume", func() { d.deployOnN2("anonymous", inVolume, inAnonymous) }},
		{"a parent of several projects", d.addParent},
		{"a photo library", d.addPhotos},
		{"an interrupted restore", func() { d.isInterrupted = true }},
		{"config files in and beside a data folder", d.addConfigFiles},
	}
	for i, c := range cases {
		if uint64(i)%drillSeeds == seed%drillSeeds || d.random.IntN(4) == 0 {
			d.t.Log("the drill has", c.name)
			c.add()
		}
	}
}

func (d *backupDrill) deployOnN2(project string, data, uploads dataPlace) {
	d.deploy(&drilledApp{name: project, isProject: true, nodes: []string{"n2"}, data: data, uploads: uploads})
}

func (d *backupDrill) runOnN2(flags string) {
	d.sh("n2", "swarmnet run -d -u 0 --image "+backupImage+" "+flags)
}

func (d *backupDrill) addListedVolume() {
	d.deployOnN2("listed", inVolume, inBoundVolume)
	d.admin(0, "VOLUMES=listed_uploads swarmnet-restic; restic dump --tag /run/srv/listed/uploads@n2 latest archive | tar t")
}

// addPlainStack adds a service that nothing ties to n2, so it starts wherever its folders appear.
func (d *backupDrill) addPlainStack() {
	d.must("n1", "node", "update", "--label-add", "disk=ssd", "n2")
	d.deploy(&drilledApp{
		name: "plain", nodes: []string{"n2"}, data: inFolder, uploads: inFolder, isPlain: true, needsLabel: true,
	})
	d.beforeRestore = append(d.beforeRestore, d.labelHeir)
}

// addLabelledStack adds a service whose label the admin forgets, until the restore names it.
func (d *backupDrill) addLabelledStack() {
	d.must("n1", "node", "update", "--label-add", "disk=ssd", "n2")
	d.deploy(&drilledApp{name: "labelled", nodes: []string{"n2"}, data: inVolume, uploads: inVolume, needsLabel: true})
}

func (d *backupDrill) addNuisances() {
	const crash = " -- sh -c 'echo crashed >/v/note; exit 1'"
	d.runOnN2("--name agent --mount type=bind,src=/var/lib/docker/volumes,dst=/var/lib/docker/volumes")
	d.runOnN2("--name crash --restart always -v crash:/v" + crash)
	d.admin(0, "swarmnet service create -d --name loop --constraint node.hostname==n3 -u 0 -v loop:/v --image "+
		backupImage+crash)
	d.checks = append(d.checks, func() { d.sh(d.heir, "swarmnet volume export crash | tar t", "note") })
}

func (d *backupDrill) addNAS() {
	nas := d.dir("n1") + "/nas" // all nodes see it
	d.write("n1", "nas/note", "old")
	d.runOnN2("--name nas -v /etc/hostname:/etc/nodename -v " + nas + ":/nas")
	d.beforeLoss = append(d.beforeLoss, func() { d.write("n1", "nas/note", "newer") })
	d.checks = append(d.checks, func() { d.sh(d.heir, "cat "+nas+"/note", "newer") })
}

// addConfigFiles adds a container whose admin brings back the config files, except into a folder that the dry run
// lists. Any file there would keep that folder from being restored.
func (d *backupDrill) addConfigFiles() {
	d.sh("n2", "mkdir -p /run/tool/data; cd /run/tool; echo rows >data/rows; echo config | tee data/inner.conf outer.conf")
	d.runOnN2("--name tool -v /run/tool/data:/d -v /run/tool/data/inner.conf:/inner:ro -v /run/tool/outer.conf:/outer:ro")
	d.beforeRestore = append(d.beforeRestore, func() {
		dryRun := d.admin(anyStatus, d.line("--dry-run 4f1c09aa", "4f1c09aa", d.report, "n3", d.heir))
		for _, file := range []string{"/run/tool/data/inner.conf", "/run/tool/outer.conf"} {
			if !strings.Contains(dryRun, "would restore folder "+path.Dir(file)+" on ") {
				d.sh(d.heir, "echo config | install -D /dev/stdin "+file)
			}
		}
	})
	d.checks = append(d.checks, func() {
		d.sh(d.heir, "cd /run/tool; cat data/rows data/inner.conf outer.conf", "rows\nconfig\nconfig")
	})
}

// slowDown lets each archive stall after its beginning, for longer than a service waits between two attempts.
func (d *backupDrill) slowDown() {
	d.slowDumps = d.wrapping("restic", `[[ $1 != dump ]] || { $real "$@" | { head -c 1536; sleep 3; cat; }; exit; }`)
}

// addParent adds a tool like Dockge.
func (d *backupDrill) addParent() {
	d.deployOnN2("first", inFolder, inFolder)
	d.deployOnN2("second", inFolder, inVolume)
	d.runOnN2("--name parent -v /run/srv:/stacks")
}

// addPhotos adds a folder that needs more than half of STAGING.
func (d *backupDrill) addPhotos() {
	const library = "/run/srv/photos/library"
	d.prelude += "export STAGING=/run/staging; mountpoint -q $STAGING || mount -m -t tmpfs -o size=200m none $STAGING\n"
	sum := d.sh("n2", "mkdir -p "+library+"; yes photo | head -c 101M | tee "+library+"/album | cksum")
	const start = "swarmnet run -d --name photos -v " + library + ":/library --image " + backupImage
	d.sh("n2", start)
	spy := d.wrapping("swarmnet", `[[ $* != *--pause* ]] || echo "$* " >>paused`)
	d.admin(0, spy+"touch paused; if VOLUMES='*' swarmnet-restic; then exit 1; fi", "half of the free space")
	if paused := d.admin(0, "cat paused"); strings.Contains(paused, library) || strings.Contains(paused, "/run/srv ") {
		d.t.Errorf("the library was frozen in vain:\n%s", paused)
	}

	asAdmin := "cd " + d.dir("n1") + "; HOME=$PWD PATH=$PWD/bin:$PATH\n"
	d.beforeLoss = append(d.beforeLoss, func() {
		if !strings.Contains(d.admin(0, `echo "$SKIP"`), library) {
			return
		}
		d.admin(0, "sed '/^RESTIC_REPOSITORY/s/$/-media/' restic.env >media.env")
		d.sh("n2", asAdmin+d.block("media.timer", "/srv/immich/library", library))
		d.beforeRestore = append(d.beforeRestore, func() {
			d.sh(d.heir, asAdmin+d.block("--target /", "71d3e5b0", "latest"))
		})
	})
	d.checks = append(d.checks, func() { d.sh(d.heir, start+"; cksum <"+library+"/album", sum) })
}
