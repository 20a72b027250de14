package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// backupLab is a manager and two workers whose admin follows docs/operate/lost-host.md. The admin's directory and the
// repository are on no node's disk. Folders are below /run, which each node has for itself.
type backupLab struct {
	engineLab
	pages   manual.Instructions
	prelude string
	image   string // the archive of backupImage
}

const backupImage = "localhost/data:1"

// backupEntrypoint runs PostgreSQL if PGDATA is set, with a client that keeps its files changing. With PEER, an empty
// volume becomes a standby. It records the notes that it finds at its start.
const backupEntrypoint = `#!/bin/sh -e
cat /data/rows /uploads/* >/tmp/at-start 2>/dev/null || true
[ "$PGDATA" ] || exec sleep 1d
if [ ! -e $PGDATA/PG_VERSION ] && [ "$PEER" ]; then
	until pg_basebackup -h $PEER -D $PGDATA -R --no-sync --checkpoint fast; do sleep 0.5; done
elif [ ! -e $PGDATA/PG_VERSION ]; then
	initdb --no-sync --no-locale --auth trust --username postgres --wal-segsize 1
	echo 'host replication all all trust' >>$PGDATA/pg_hba.conf
	echo 'create table notes (note text); create table ticks (at timestamp)' | postgres --single postgres
fi
busybox chmod 700 $PGDATA
[ "$PEER" ] || while sleep 1; do echo 'insert into ticks values (now()) \watch 0.1' | psql -q || true; done >/dev/null &
exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c shared_buffers=8MB -c wal_keep_size=16MB`

func backupArchive(t *testing.T) string {
	dir, paths := postgresServerFiles(t)
	paths = append(paths, dir+"/bin/psql", dir+"/bin/pg_basebackup", dir+"/lib/libpqwalreceiver.so")
	files := append(imagetest.HostFiles(t, paths...), labimage.File{Name: "data/", Mode: 0o700, Owner: 1000},
		labimage.File{Name: "uploads/", Mode: 0o700, Owner: 1000},
		labimage.File{Name: "start", Mode: 0o755, Data: []byte(backupEntrypoint)})
	config := map[string]any{
		"Env": []string{"PATH=/bin:" + dir + "/bin", "PGHOST=/tmp", "PGUSER=postgres"},
		"Cmd": []string{"/start"}, "User": "web", "StopSignal": "SIGKILL",
	}
	return imageArchive(t, backupImage, labimage.New(config, busyboxLayer(t), files))
}

// backupStandIns are the programs that a lab lacks. `make e2e-hosts SUITE=year RUN=Drill` has the real units.
var backupStandIns = map[string]string{
	"systemctl": `case "$*" in
		"start swarmnet-restic") exec swarmnet-restic ;;
		"start media") exec $(sed -n s/^ExecStart=//p media.service) ;;
		esac`,
}

func newBackupLab(t *testing.T) backupLab {
	needContainers(t, "restic", "ldd")
	compose := needCompose(t)
	t.Parallel()
	config := lab.Config{Binary: binary, Managers: 1, Workers: 2}
	config.DaemonArgs = []string{"--dns", lab.Addr(lab.Outside).String()}
	b := backupLab{engineLab: engineLab{cluster{labtest.Up(t, config), t}}, image: backupArchive(t)}
	scripts, err := filepath.Abs("../examples/backup")
	b.ok(err)
	b.pages = manual.ReadInstructions(t,
		"../docs/operate/lost-host.md", "../docs/reference/backup.md", "../docs/guides/high-availability.md")
	for name, text := range backupStandIns {
		b.write("n1", "bin/"+name, "#!/bin/sh\n"+text)
		b.ok(os.Chmod(b.dir("n1")+"/bin/"+name, 0o755))
	}
	b.write("n1", "restic.env", "")
	b.prelude = "exec 2>&1; set -a; . ./restic.env; PATH=$PWD/bin:" + scripts + ":" + compose + ":$PATH; set +a\n"
	b.withImage(b.image, three...)
	return b
}

// block returns a part of the manual. names are pairs of the page's name and the admin's own.
func (b backupLab) block(excerpt string, names ...string) string {
	b.t.Helper()
	home := b.dir("n1")
	names = append(names, "/etc/swarmnet", home, "/etc/systemd/system", home, "/mnt/nas", home)
	return strings.NewReplacer(names...).Replace(b.pages.Part(excerpt))
}

// line is like block, for a single command.
func (b backupLab) line(excerpt string, names ...string) string {
	b.t.Helper()
	return strings.NewReplacer(names...).Replace(b.pages.Line(excerpt))
}

// setUp creates the repository, and makes the first backup.
func (b backupLab) setUp() {
	b.t.Helper()
	b.admin(0, b.block("RESTIC_PASSWORD_FILE="), "state - cluster.state")
}

// lastReport returns the id of the newest report.
func (b backupLab) lastReport() string {
	b.t.Helper()
	const list = "restic snapshots --tag backup.complete --tag backup.incomplete"
	return strings.TrimSpace(b.admin(0, list+" | grep -oE '^[0-9a-f]{8}' | tail -1"))
}

// wrapping returns the beginning of a script in which a program is replaced by a bash script. That may call $real.
func (b backupLab) wrapping(program, script string) string {
	b.t.Helper()
	dir := b.t.TempDir()
	text := "#!/bin/bash\nreal=$(type -aP " + program + " | grep -vm1 " + dir + ")\n" + script + "\nexec $real \"$@\"\n"
	b.ok(os.WriteFile(filepath.Join(dir, program), []byte(text), 0o755))
	return "PATH=" + dir + ":$PATH\n"
}

// admin runs a script on the manager. In its output, several spaces count as one.
func (b backupLab) admin(status int, text string, pieces ...string) string {
	b.t.Helper()
	s := b.inEngineDir("n1", b.prelude+text)
	s.status = status
	out := b.mustScript(s)
	for _, piece := range pieces {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), piece) {
			b.t.Errorf("%s: the output lacks %q:\n%s", text, piece, out)
		}
	}
	return out
}
