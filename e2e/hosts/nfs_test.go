package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestFencedDatabaseOnNFS cuts a database's node off from the cluster, but not from its files. n2 and n3 run Debian's
// kernel in QEMU, and n3 is also the NFS server.
func TestFencedDatabaseOnNFS(t *testing.T) {
	s, n := guestsWithNFS(t)
	s.must("n1", `swarmnet node update --availability pause n3
		swarmnet service create -d --name db --on-node-loss fence --fence-after 1m --stop-signal SIGINT \
			--stop-grace-period 30s -p mode=host,published=5432,target=5432 --dns `+router+` --pull never \
			-v /pg/usr:/usr:ro -v /pg/lib:/lib:ro \
			--mount 'src=data,dst=/var/lib/postgresql/data,volume-opt=type=nfs,volume-opt=device=:/,'\
'"volume-opt=o=addr=`+s.addr("n3")+`,nfsvers=4.2"' --image localhost/postgres:1`)
	ask := func(node, statement string) (out string, err error) {
		err = n.lan.Do(func() error {
			server := "connect_timeout=10 user=postgres host=" + s.addr(node)
			out, err = output(exec.Command("timeout", "60", "psql", "-XqAt", server, "-c", statement))
			return errorOf(out, err)
		})
		return out, err
	}
	s.await("n1", "sleep 1; swarmnet service ps db | grep 'Running *Running'")
	labtest.Eventually(t, "the database on n2", func() error {
		return errorOf(ask("n2", "create table if not exists commits (n int)"))
	})
	s.await("n1", "swarmnet volume ls --cluster | grep 'data .* remote .* db'")

	s.must("n1", "swarmnet node update --availability active n3")
	s.must("n2", "ip route add blackhole "+s.addr("n1")+"; ip rule add to "+s.addr("n3")+" ipproto 17 blackhole") // UDP
	var acknowledged []string
	labtest.Eventually(t, "the database to stop on n2", func() error {
		serial := fmt.Sprint(len(acknowledged))
		if _, err := ask("n2", "insert into commits select "+serial+" from pg_sleep(0.5)"); err != nil {
			return nil
		}
		acknowledged = append(acknowledged, serial)
		return fmt.Errorf("it has taken commit %s", serial)
	})
	var rows string
	s.await("n1", "sleep 1; swarmnet service ps db | grep ' n3 '")
	labtest.Eventually(t, "the database on n3", func() (err error) {
		rows, err = ask("n3", "select n from commits")
		return err
	})
	if absent := absentFrom(rows, acknowledged); absent != nil || acknowledged == nil {
		t.Errorf("of %d commits, these are lost: %v", len(acknowledged), absent)
	}
	log := s.must("n3", "swarmnet logs $(swarmnet ps -q)")
	if !strings.Contains(log, "database system was shut down at") {
		t.Errorf("the second server has started before the first had stopped:\n%s", log)
	}
	t.Logf("n3 has all %d commits that n2 took while it was cut off", len(acknowledged))
}

func guestsWithNFS(t *testing.T) (site, *nspawn) {
	kernel := os.Getenv("SWARMNET_KERNEL")
	if kernel == "" {
		t.Skip("long: make e2e-hosts SUITE=qemu runs it")
	}
	n := newNspawn(t, "n1")
	s := site{n, debs{n, operations(t)[0].Text}, t}
	initDatabase(t, n.path("n3", "/srv/db"))
	guests := three[1:]
	for _, node := range guests {
		writePostgres(t, n.path(node, "/pg"))
		check(t, errorOf(output(exec.Command("cp", "-a", prepared(t, "../nfs-server"), n.path(node, "/nfs")))))
		check(t, n.bootKernel(node, kernel))
	}
	for _, node := range three {
		s.awaitBoot(node)
	}
	check(t, s.install("n1"))
	s.must("n1", "swarmnet cluster init --availability pause --advertise-addr eth0 "+
		"--dispatcher-heartbeat 10s --node-down-after 45s") // emulated machines stall
	check(t, onEach(guests, func(node string) error {
		return errorOf(s.run(node, `systemctl start containerd; dpkg -i /packages/old/*.deb`+trustUnderlay+`
			until swarmnet load -i /pg/image.tar; do sleep 1; done`))
	}))
	s.must("n3", `modprobe nfsd; mount -t nfsd nfsd /proc/fs/nfsd
		cp -n /nfs/etc/netconfig /nfs/etc/services /nfs/etc/protocols /etc/
		mkdir -p /var/lib/nfs/v4recovery; touch /var/lib/nfs/etab /var/lib/nfs/rmtab /etc/exports
		export LD_LIBRARY_PATH=/nfs/usr/lib/x86_64-linux-gnu:/nfs/lib/x86_64-linux-gnu
		/nfs/usr/sbin/exportfs -o rw,fsid=0,no_root_squash,no_subtree_check 192.0.2.0/24:/srv/db
		systemd-run --unit swarmnet-mountd -E LD_LIBRARY_PATH /nfs/usr/sbin/rpc.mountd --foreground -N 2 -N 3
		/nfs/usr/sbin/rpc.nfsd -N 3 --grace-time 10`)
	for _, node := range guests {
		s.joinAs("worker", node)
	}
	s.await("n1", "test $(swarmnet node ls | grep -c Ready) = 3")
	return s, n
}

// initDatabase makes a data directory on this machine, which is much faster than an emulated one.
func initDatabase(t *testing.T, dir string) {
	const script = `cd /; own=$(mktemp -d); chown nobody $own; mkdir -p "$1"
		runuser -u nobody -- "$0" --no-sync --no-locale --auth trust --username postgres $own
		echo 'host all all all trust' >>$own/pg_hba.conf; : >$own/postgresql.conf; mv -T $own "$1"`
	check(t, errorOf(output(exec.Command("sh", "-ec", script, matches(t, "/usr/lib/postgresql/*/bin/initdb")[0], dir))))
}

// writePostgres writes an image without /usr and /lib, and these two directories beside it. An emulated machine would
// need minutes to load them.
func writePostgres(t *testing.T, dir string) {
	config, files := recipe(t, "postgres")
	var rest []labimage.File
	for _, f := range files {
		path := filepath.Join(dir, f.Name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if strings.HasPrefix(f.Name, "usr/") || strings.HasPrefix(f.Name, "lib/") {
			check(t, os.WriteFile(path, f.Data, 0o755))
		} else {
			rest = append(rest, f)
		}
	}
	image := labimage.New(config, busybox(t), rest).Archive("localhost/postgres:1")
	check(t, os.WriteFile(dir+"/image.tar", image, 0o600))
}
