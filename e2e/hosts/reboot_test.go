package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// closer returns a command that takes some seconds to close after SIGUSR1. It notes its start and its end in a file.
// SIGTERM and SIGKILL leave no note.
func closer(file string, seconds int) string {
	return fmt.Sprintf(`sh -c 'trap "sleep %d; echo closed >>%[2]s; exit" USR1; echo runs >>%[2]s
		while :; do sleep 0.1; done'`, seconds, file)
}

// notes waits until a file of closer has these words.
func (s site) notes(node, file, words string) {
	s.t.Helper()
	s.await(node, fmt.Sprintf(`cat %[1]s; test "$(echo $(cat %[1]s))" = %q`, file, words))
}

// rebootInTurn reboots each manager without preparation, while the other two get requests.
func (s site) rebootInTurn() {
	file, seconds := "/var/log/closer", 15
	if machines == "lab" { // it shares this machine's files, and has no systemd that could lose patience
		file, seconds = filepath.Join(s.t.TempDir(), "closer"), 1
	}
	s.must("n1", "swarmnet service create --name slow --stop-signal USR1 --stop-grace-period 5m --restart-delay 0s "+
		"--constraint node.hostname=="+s.must("n2", "hostname")+" -- "+closer(file, seconds))
	s.notes("n2", file, "runs")
	for i, node := range three {
		s.answers(3, three...)
		s.flood([]string{three[(i+1)%3], three[(i+2)%3]}, func(moreRequests func()) {
			began := time.Now()
			check(s.t, s.halt(node, false))
			s.t.Logf("%s is off after %v", node, time.Since(began).Round(10*time.Millisecond))
			moreRequests()
			check(s.t, s.boot(node))
			s.awaitManagers(node, 3)
			moreRequests()
		})
	}
	s.answers(3, three...)
	s.notes("n2", file, "runs closed runs")
	s.must("n1", "swarmnet service rm slow")
}

// writeImage writes the archive of the image localhost/box:1, whose stop signal is SIGUSR1.
func writeImage(t *testing.T, path string) {
	busybox, err := labimage.Busybox()
	check(t, err)
	image := labimage.New(map[string]any{"Env": []string{"PATH=/bin"}, "StopSignal": "SIGUSR1"}, busybox)
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, image.Archive("localhost/box:1"), 0o600))
}

// A host with containers and a data disk shuts down, with its daemon and without.
func TestShutdownWithContainers(t *testing.T) {
	t.Parallel()
	s, n := systemdSite(t)
	writeImage(t, n.path("n1", "/root/image.tar"))
	check(t, s.install("n1"))
	s.must("n1", `mkdir -p /srv/disk /data
		echo '/srv/disk /data none bind,nofail' >>/etc/fstab; systemctl daemon-reload; systemctl start data.mount
		swarmnet cluster init`)
	s.await("n1", "swarmnet image load -i /root/image.tar")
	const boxed = "--dns 192.0.2.254 --image localhost/box:1 -v /data:/data -- "
	workloads := map[string]string{
		"task":      "service create --restart-delay 0s --stop-signal USR1 --name task -- ",
		"boxedtask": "service create --restart-delay 0s --name boxedtask " + boxed,
		"sandbox":   "run -d --restart unless-stopped --stop-signal USR1 -- ",
		"container": "run -d --restart unless-stopped --name container " + boxed,
	}
	all := func(words string) {
		t.Helper()
		for name := range workloads {
			s.notes("n1", "/srv/disk/"+name, words)
		}
	}
	for name, command := range workloads {
		s.must("n1", "swarmnet "+command+closer("/data/"+name, 1))
	}
	all("runs")
	s.must("n1", `cat /proc/$(swarmnet inspect --format '{{.State.Pid}}' container)/cgroup |
		grep '^0::/system.slice/swarmnet.service/'`)
	s.undisturbed("n1", func() { s.must("n1", "systemctl restart swarmnet swarmnet-shutdown") })

	words := "runs"
	var took []time.Duration
	for _, before := range []string{"true", "systemctl stop swarmnet containerd"} {
		s.must("n1", before)
		began := time.Now()
		check(t, s.halt("n1", false))
		took = append(took, time.Since(began))
		check(t, s.boot("n1"))
		words += " closed runs"
		all(words)
	}
	// A shim that waited for containerd would add 30 s.
	t.Log("the shutdowns took", took)
	if took[1] > took[0]+labtest.Patience(25*time.Second) {
		t.Error("the shutdown without containerd has waited")
	}
}
