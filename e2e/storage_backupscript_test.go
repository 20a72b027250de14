package e2e

import (
	"regexp"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const onN2WithData = " --constraint node.hostname==n2 --image " + backupImage

func TestContainersBackupSettings(t *testing.T) {
	slowContainers(t)
	b := newBackupLab(t)
	b.setUp()
	b.admin(2, "swarmnet-restic --typo", "usage:")
	b.admin(0, "swarmnet service create --name notes_db -v notes_data:/data -e PGDATA=/data"+onN2WithData)
	b.admin(0, "swarmnet service create --name pg18 -v pg18:/data -e PGDATA=/data/18/docker"+onN2WithData)
	for _, task := range []string{"notes_db.1", "pg18.1"} {
		b.until("n1", "swarmnet exec "+task+" psql -c 'insert into notes values (4711)'")
	}

	t.Log("a list saves what it names, and names the rest")
	b.admin(0, "VOLUMES=pg18 swarmnet-restic; restic dump --tag pg18 latest archive | tar t ./18/docker/PG_VERSION",
		"n2 notes_data not in VOLUMES")
	b.admin(1, "VOLUMES='typo *' swarmnet-restic --dry-run", "planned - volume n2 pg18", "not saved: typo")
	b.admin(1, "POSTGRES='pg18=pg18.1 notes_data=pg18.1' swarmnet-restic --dry-run", "not saved: pg18 notes_data")
	b.admin(0, `POSTGRES=notes_data=notes_db.1 SKIP='pg*' swarmnet-restic
		restic dump --tag notes_data latest archive | tar t backup_label`, "pg18 matches SKIP")
	yesterday := b.lastReport()

	t.Log("an item over a limit fails and is no snapshot, unless it is listed")
	b.admin(1, "TIME_LIMIT=0.001 VOLUMES='pg18 *' swarmnet-restic", "volume n2 pg18", "more than 0.001 s")
	b.admin(1, "mkdir /run/small; mount -t tmpfs -o size=8m none /run/small; STAGING=/run/small swarmnet-restic",
		"half of the free space", "not saved: notes_data@n2 pg18@n2")
	b.admin(0, "restic snapshots --tag notes_data", " 1 snapshots")
	b.admin(1, "swarmnet-restic-restore --dry-run --replace "+b.lastReport()+" n2 n3",
		"would restore volume notes_data on n3, from 20", "not saved that night: pg18")
	b.admin(1, "mount -m -t tmpfs -o size=8m none /run/tiny; STAGING=/run/tiny VOLUMES=pg18 swarmnet-restic", "larger disk")

	t.Log("a restore keeps what is in use, and refuses what it does not understand")
	b.admin(1, "swarmnet-restic-restore "+yesterday+" n2 n3", "kept notes_data: it has the data of notes_db on n2")
	b.admin(1, "swarmnet-restic-restore "+yesterday+" n2 n3 typo", "lists no saved typo")
	b.admin(1, "swarmnet-restic-restore latest n2 n3", "neither a file nor")
	b.admin(2, "swarmnet-restic-restore --typo "+yesterday+" n2 n3", "usage:")

	t.Log("a snapshot that is gone replaces nothing")
	b.admin(1, `swarmnet service scale pg18=0; echo saved 00000000 volume n2 pg18 >gone
		swarmnet-restic-restore gone n2 n2`, "pg18 is not restored")
	b.admin(0, "swarmnet volume export pg18 | tar t ./18/docker/PG_VERSION")

	t.Log("yesterday comes back")
	b.admin(0, "swarmnet exec notes_db.1 psql -c 'delete from notes'")
	b.admin(0, b.block("--replace", "4f1c09aa", yesterday))
	b.until("n1", "swarmnet exec notes_db.1 psql -c 'table notes'", "4711")

	t.Log("a node that is down may have folders")
	b.suffer("n3", daemonStopped)
	b.admin(1, "swarmnet-restic --dry-run", "not saved: *@n3")
	b.admin(0, "SKIP='*@n3' swarmnet-restic --dry-run", "left-out - - n3 *")
	b.admin(0, "VOLUMES=pg18 swarmnet-restic --dry-run", "left-out - - n3 *")
}

func TestContainersBackupOfFolders(t *testing.T) {
	slowContainers(t)
	b := newBackupLab(t)
	b.setUp()
	const odd = `"/run/srv/Anna's Bücher, 100% @ \$(id)+[1]"`
	const inImage = " -u 0 --image " + backupImage
	b.sh("n2", `mkdir -p /run/srv/outer/inner /run/srv/dumps /run/srv/old /run/conf /run/disk `+odd+`; cd /run/srv
		echo book >`+odd+`/book; echo key >acme.json; chmod 600 acme.json; echo far >/run/disk/far
		ln -s /run/disk outer/link; truncate -s 1G outer/inner/holes; ln outer/inner/holes outer/same
		chown -R 7:8 outer
		swarmnet run -d --name web -v `+odd+`:/a -v $PWD/acme.json:/b -v $PWD/outer:/c -v $PWD/outer/inner:/d \
			-v $PWD/outer/link:/e -v /run/conf:/f:ro -v /sys:/g --mount src=ram,dst=/h,volume-opt=type=tmpfs,\
volume-opt=device=tmpfs`+inImage)
	b.admin(0, "swarmnet service create --name dump --mode replicated-job -u 0 -v /run/srv/dumps:/d -v /run/srv/old:/o"+
		onN2WithData+" -- touch /d/dump")
	b.until("n2", "test $(swarmnet ps -aq | wc -l) = 1")
	b.sh("n2", "rmdir /run/srv/old")
	t.Log(b.admin(0, "swarmnet-restic >report; cat report", "file n2 /run/srv/acme.json",
		"included - - n2 /run/srv/outer/inner", "folder n2 /run/srv/outer/link", "left-out - - n2 /run/conf",
		"left-out - - n2 /run/srv/old", "left-out - - n2 ram"))

	t.Log("a task that its node does not know is no failure, but any other error about ended tasks is")
	dryRunWith := func(cases string) string {
		return "export job=$(swarmnet service ps -q dump)\n" + b.wrapping("swarmnet", `case "$*" in `+cases+"; esac") +
			"swarmnet-restic --dry-run"
	}
	b.admin(0, dryRunWith(`"node ps"*) echo never started $job`), "folder n2 /run/srv/dumps")
	b.admin(1, dryRunWith(`*inspect*$job*) echo Error: the connection broke >&2; exit 1`), "not saved: *@n2")

	b.admin(1, "swarmnet --node n9 inspect --type container --ignore-missing web", "n9")
	b.admin(1, "swarmnet --node n9 volume export --ignore-missing -o out.tar data", "n9")

	t.Log("what is listed is saved, or fails")
	b.admin(1, "VOLUMES='ram /run/conf/ /run/srv/outer/@n2' swarmnet-restic --dry-run",
		"planned - folder n2 /run/srv/outer", "not saved: ram@n2 /run/conf@n2")

	t.Log("a broken transfer leaves nothing, and a running writer's empty folder stays empty")
	b.admin(1, b.wrapping("restic", `$real "$@" | head -c -1024; exit 1`)+"swarmnet-restic-restore report n2 n3",
		"outer/link is not restored: it waits for /run/srv/outer", "no volume is activated")
	b.sh("n3", "rmdir /run/srv; mkdir /run/disk; swarmnet run -d --name early -v /run/srv/dumps:/d"+inImage)
	b.admin(1, "swarmnet-restic-restore report n2 n3 /run/srv/dumps/", "early runs without its files")
	b.sh("n3", "swarmnet rm -f early")

	b.write("n1", "ssh", `echo over ssh >&2; exec swarmnet --node n3 run -i --rm --network none -- /bin/sh -c "$1"`)
	b.admin(0, "SSH='sh ssh' swarmnet-restic-restore report n2 n3", "not in the backup: /run/conf", "over ssh")
	const listing = `cd /run/srv; find -L . -mindepth 1 -printf '%p %U:%G %m %n %b %T@\n' | sort; cat acme.json`
	if want, got := b.sh("n2", listing), b.sh("n3", listing); got != want {
		t.Errorf("restored:\n%s\nwant:\n%s", got, want)
	}
	b.admin(1, "swarmnet-restic-restore report n2 n3", "already has data on n3")

	t.Log("a folder within an archive comes back by its name, and a restore that was cut off in a folder goes on")
	b.sh("n3", "cd /run/srv; rm -r outer/inner; mkdir dumps/.swarmnet-restored; touch dumps/.swarmnet-restored/rest")
	b.admin(0, "swarmnet-restic-restore report n2 n3 /run/srv/outer/inner /run/srv/dumps")
	b.sh("n3", "cd /run/srv; ls outer/inner/holes dumps/dump dumps/rest")

	t.Log("only the sources of writable binds are exported")
	const export = "swarmnet --node n2 volume export -o out.tar "
	b.admin(2, export+"/run/srv/outer", "needs --pause")
	for _, path := range []string{"/run/srv", "/run/conf", "/run/srv/outer/..", "/sys"} {
		b.admin(1, export+"--pause "+path, "name the source of a writable bind mount")
	}
	b.sh("n2", "rm /run/srv/acme.json")
	b.admin(1, "VOLUMES='*.json' swarmnet-restic", "not saved: /run/srv/acme.json@n2")

	t.Log("a container that reaches the folder by another path is paused too")
	b.sh("n2", "head -c 64M /dev/urandom >/run/disk/large; swarmnet run -d --name other -v /run/disk:/d"+inImage+
		"; swarmnet run -d --name reader -v /run/disk:/d:ro"+inImage)
	b.admin(0, `swarmnet --node n2 volume export --pause /run/srv/outer/link | { head -c1 >/dev/null
		echo "[$(swarmnet --node n2 ps --format '{{.Names}} {{.Status}}' | awk '/Paused/ {print $1}' | sort)]"
		wc -c; }`,
		"[other web]")
}

// The report of a failed night leads to the last snapshot of each item.
func TestContainersBackupNamesLastSnapshots(t *testing.T) {
	slowContainers(t)
	b := newBackupLab(t)
	const inImage = " -u 0 --image " + backupImage
	b.sh("n2", `mkdir -p /run/srv/outer/inner /run/srv/blog; cd /run/srv; echo old | tee outer/f outer/inner/f blog/f
		swarmnet run -d --name blog -v $PWD/blog:/a`+inImage+`
		swarmnet run -d --name web -v $PWD/outer:/a -v $PWD/outer/inner:/b`+inImage)
	b.must("n1", "image", "load", "-i", imageArchive(t, "localhost/cache:1", labimage.New(
		map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "Volumes": map[string]any{"/of-image": struct{}{}}},
		busyboxLayer(t))))
	b.admin(0, "swarmnet service create --name cache --mount dst=/unnamed --image localhost/cache:1")
	b.setUp()

	b.sh("n2", "swarmnet rm -f blog; cd /run/srv/outer; echo new >inner/f; head -c 5M /dev/urandom >large")
	const night = "mount -m -t tmpfs -o size=8m none /run/small; STAGING=/run/small swarmnet-restic"
	for range 2 {
		b.admin(1, night, "folder n2 /run/srv/outer 20", "folder n2 /run/srv/blog 20", `set SKIP="/run/srv/outer@n2"`,
			"cache:/unnamed an anonymous volume", "cache:/of-image an anonymous volume")
	}
	restore := "swarmnet-restic-restore " + b.lastReport() + " n2 n3"
	b.admin(1, restore, "nothing used it: /run/srv/blog", "not saved that night: /run/srv/outer")
	b.sh("n3", "cd /run/srv; test ! -e blog; cat outer/f outer/inner/f", "old\nnew")
	b.admin(0, restore+" /run/srv/blog")
	b.sh("n3", "cat /run/srv/blog/f", "old")
	b.admin(0, "export SKIP=/run/srv/outer@n2; "+night, "(no container binds it)")
}

// A project that has lived on the new node before must not come back on the files that it has left there. The restore
// replaces none of them by itself, and each command that it prints brings the backup.
func TestContainersBackupOverOutdatedCopies(t *testing.T) {
	slowContainers(t)
	b := newBackupLab(t)
	const inImage = " -u 0 --image " + backupImage
	const folder = `"/run/srv/Anna's"`
	const mounts = " -v moved:/v/moved -v copied:/v/copied -v held:/v/held -v " + folder + ":/v/folder"
	const writeNotes = inImage + " -- sh -c 'for place in /v/*; do echo $0 >$place/note; done' "
	b.sh("n3", "mkdir -p "+folder+"; swarmnet run --rm"+mounts+writeNotes+"old\n"+
		"swarmnet run --name former -v held:/v"+inImage+" -- true")
	b.awaitOutput("n1", "swarmnet volume ls --cluster --format '{{.State}}' | grep -c current", "3")
	// Only a move leaves a record that outlasts the removal of n2.
	b.admin(0, `swarmnet volume move moved n2
		for name in copied held; do swarmnet --node n3 volume export $name | swarmnet volume import --node n2 $name; done`)
	b.sh("n2", "mkdir -p /run/srv/empty "+folder+"; swarmnet run --name app -v /run/srv/empty:/e"+mounts+writeNotes+"new")
	b.setUp()
	restore := "swarmnet-restic-restore " + b.lastReport() + " n2 n3"
	b.ok(b.Kill("n2"))
	b.admin(0, "swarmnet node rm --force n2")
	readNotes := "swarmnet run --rm" + mounts + inImage + " -- sh -c 'cat /v/*/note'"

	out := b.admin(1, restore, "moved is not restored: n3 has an outdated copy", "copied: n3 had an outdated copy",
		"held: it has the data of former on n3")
	t.Log(out)
	b.sh("n3", readNotes+"; mv "+folder+" /run/srv/aside", "old\nold\nold\nold")
	for _, advice := range regexp.MustCompile("run `(.*)`").FindAllStringSubmatch(out, -1) {
		b.admin(0, advice[1])
	}
	b.sh("n3", readNotes, "new\nnew\nnew\nnew")

	t.Log("a repeated restore misses nothing, not even in a running container's folder that was saved empty")
	b.sh("n3", "swarmnet run -d -v /run/srv/empty:/e"+inImage)
	b.admin(1, restore, "restored folder /run/srv/empty", "kept moved", "kept copied")
}
