package e2e

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const (
	// keepers prints the process ids of the keepers of a node.
	keepers = "pgrep -f -- '--keep-socket[s]' || true"
	// bindSocket are the flags of a sandbox that has the daemon's socket in /run.
	bindSocket = "--tmpfs /run --mount type=bind,src=/run/swarmnet/swarmnet.sock,dst=/run/swarmnet.sock"
	// socketFiles prints the inodes of the daemon's sockets.
	socketFiles = "cd /run/swarmnet; stat -c %i swarmnet.sock docker.sock docker-ro.sock"
)

func TestE2ESocketsOutliveTheDaemon(t *testing.T) {
	testenv.NeedsPrograms(t, "pgrep")
	t.Parallel()
	c := hosts(t, 1, "--audit-log", "/run/audit.log")
	inodes := c.sh("n1", socketFiles)
	// The client makes a network whenever it is told to, and answers with its exit status.
	c.sh("n1", `mkdir /run/talk; cd /run/talk; mkfifo ask answer; swarmnet run -d --name client `+bindSocket+` \
		--mount type=bind,src=/run/talk,dst=/run/talk -- sh -c 'cd /run/talk; while read name <ask; do
			said=$(swarmnet --host unix:///run/swarmnet.sock network create $name 2>&1)
			echo "$? $said" >answer
		done'`)
	ask := func(name, want string) {
		t.Helper()
		if got := c.sh("n1", "cd /run/talk; echo "+name+" >ask; cat answer"); !strings.HasPrefix(got, want) {
			t.Fatalf("%s: the client says %q, want %q", name, got, want)
		}
	}
	ask("first", "0 ")
	c.awaitOutput("n1", "grep first /run/audit.log", `"From":"uid=0\S* (login=\S+ )?sandbox=client"`)
	c.bash("n1", "! swarmnet daemon --data-dir "+t.TempDir()+" 2>&1", "a daemon already answers")

	for name, kill := range map[string]bool{"stopped": false, "killed": true} {
		keeper := c.sh("n1", keepers)
		c.sh("n1", "kill -9 "+keeper)
		c.awaitOutput("n1", "{ "+keepers+"; } | grep -vx "+keeper, `^\d+$`)
		c.succeeds(c.Stop("n1", kill))
		c.awaitOutput("n1", "ls /run/swarmnet | grep -c '\\.sock$'", "^0$")
		c.refused("n1", 1, []string{"cannot reach the daemon"}, "ps")
		ask(name, "1 Error: cannot reach the daemon")
		c.startDaemon("n1")
		ask(name, "0 ")
		if now := c.sh("n1", socketFiles); now != inodes {
			t.Errorf("the inodes were %q, and are %q", inodes, now)
		}
		c.awaitOutput("n1", keepers, `^\d+$`)
	}

	c.stopDaemon("n1")
	c.startDaemon("n1", "--docker-api", "off")
	ask("last", "0 ")
	c.awaitOutput("n1", "find /run/swarmnet -name 'docker*.sock'", "^$")
	c.must("n1", "daemon", "shutdown")
	c.stopDaemon("n1")
	c.awaitOutput("n1", keepers+"; find /run/swarmnet -name swarmnet.sock -o -name socket-keeper", "^$")

	c.startDaemon("n1", "--docker-api", "on")
	c.stopForReset("n1")
	c.must("n1", "daemon", "reset")
	c.awaitOutput("n1", keepers+"; find /run -path '*swarmnet*'", "^$")
}

// The run directory is too long for the address of a socket, and on another file system than --socket.
func TestE2ESocketsInALongRunDirectory(t *testing.T) {
	testenv.NeedsPrograms(t, "pgrep")
	t.Parallel()
	c := hosts(t, 1)
	c.stopForReset("n1")
	c.must("n1", "daemon", "reset")
	c.sh("n1", "mkdir /run/other; mount -t tmpfs other /run/other")
	dir := "/run/other/" + strings.Repeat("long", 30)
	flags := []string{"--run-dir", dir, "--socket", "/run/swarmnet/swarmnet.sock"}
	c.startDaemon("n1", flags...)
	inodes := "stat -c %i " + dir + "/docker.sock"
	c.must("n1", "ps")
	before := c.sh("n1", inodes)
	c.succeeds(c.Stop("n1", true))
	c.startDaemon("n1", flags...)
	c.must("n1", "ps")
	if now := c.sh("n1", inodes); now != before {
		t.Errorf("the inodes were %q, and are %q", before, now)
	}
}

// bindsDockerSocket are the arguments of the service tool.
const bindsDockerSocket = "--name tool --update-monitor 1ms --rollback-monitor 1ms --restart-delay 1ms " +
	"--mount type=tmpfs,dst=/mnt --mount type=bind,src=/run/docker.sock,dst=/mnt/docker.sock " +
	"--mount type=bind,src=/run/swarmnet/swarmnet.sock,dst=/mnt/swarmnet.sock -- sleep 1d"

// toolHas waits until the task of the service tool has a file of the host as its socket.
func (c cluster) toolHas(path string) {
	c.t.Helper()
	c.awaitOutput("n1", "test /proc/$(pgrep -x sleep)/root/mnt/docker.sock -ef "+path+" && echo same", "same")
}

func TestE2ETasksGetOurSocketForDockers(t *testing.T) {
	testenv.NeedsPrograms(t, "pgrep")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	const label = "swarmnet service update tool --label-add swarmnet.docker-socket="
	s.run(0, "rm -f /run/docker.sock; touch /run/docker.sock")
	s.run(0, "swarmnet service create "+bindsDockerSocket, "swarmnet's socket", "all rights")
	s.run(0, "swarmnet exec $(swarmnet ps -q) swarmnet --host unix:///mnt/swarmnet.sock network create -d overlay app")
	s.soon("swarmnet events --since 1h --until 0s | grep 'network create app'", " task=tool.1.")
	s.toolHas("/run/swarmnet/docker.sock")
	s.run(0, label+"read-only", "swarmnet's read-only socket")
	s.toolHas("/run/swarmnet/docker-ro.sock")
	s.keeps(1, label+"readonly", "full, read-only or host")
	s.keeps(1, "swarmnet service update tool --label-add swarmnet.drain-delay=1s", "--drain-delay")
	s.run(0, label+"host", "!note")
	s.toolHas("/run/docker.sock")
	s.run(0, "swarmnet service rollback tool")
	s.toolHas("/run/swarmnet/docker-ro.sock")

	s.stopDaemon("n1")
	s.startDaemon("n1", "--docker-api", "off")
	s.mustSoon("n1", "service", "update", "-d", "--force", "tool")
	s.soon("swarmnet service ps --no-trunc tool", "has --docker-api off")
}

func TestE2EReadOnlyBindOfDockersSocketOnlyReads(t *testing.T) {
	testenv.NeedsPrograms(t, "curl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}.with(t)
	s.run(0, `ln -sf swarmnet/docker.sock /run/docker.sock
		echo sesame | swarmnet secret create key -; echo Caddyfile | swarmnet config create site -
		swarmnet service create --name web --constraint node.hostname==n2 --update-monitor 1ms -e HOST=shop \
			-- sh -c 'echo started; exec sleep 1d'`)
	const bind = " --mount type=tmpfs,dst=/mnt --mount type=bind,src=/run/docker.sock,dst=/mnt/docker.sock,readonly "
	const create = "swarmnet service create --constraint node.hostname==n1 --update-monitor 1ms" + bind
	s.run(0, create+"--name proxy -- sleep 1d", "only for reading")
	s.run(0, create+"--name admin --label swarmnet.docker-socket=full -- sleep 1d", "all rights")
	s.run(0, "swarmnet run -d --name alone"+bind+"-- sleep 1d")
	const curl = " curl -s --unix-socket /mnt/docker.sock http://d/"
	for _, client := range []string{"exec proxy.1", "exec alone", "service run proxy"} {
		ask := "swarmnet " + client + curl
		s.run(0, ask+"services/web", "HOST=shop")
		s.run(0, ask+"services/proxy -X DELETE", "without ro")
	}
	ask := "swarmnet exec proxy.1" + curl
	s.run(0, ask+"containers/web.1/json", "HOST=shop")
	s.run(0, ask+"configs/site", base64.StdEncoding.EncodeToString([]byte("Caddyfile\n")))
	s.soon(ask+"containers/web.1/logs?stdout=1", "started")
	s.soon(ask+"services/web/logs?stdout=1", "started")
	s.run(0, ask+"secrets/key", `"key"`, "!Data")
	s.run(0, ask+"swarm", `"Worker":""`, `"Manager":""`)
	for _, request := range []string{
		"swarm/unlockkey", "containers/web.1/archive?path=/etc/hosts", "containers/alone/kill -X POST",
		`containers/web.1/exec -H Content-Type:application/json -d '{"Cmd":["true"]}'`,
	} {
		s.run(0, ask+request, "without ro")
	}
	s.run(0, "swarmnet exec admin.1"+curl+"services/web -X DELETE; swarmnet service ls", "!web")
}

// Another engine's container is known by its network namespace.
func TestE2EAuditNamesAdoptedContainers(t *testing.T) {
	testenv.NeedsPrograms(t, "ip", "unshare", "nsenter")
	t.Parallel()
	c := engineLab{cluster: managerWithWorkers(t, 0)}
	c.sh("n1", "swarmnet network create -d overlay --attachable app; ip netns add guest; "+
		c.callPlugin("ADD", "guest", "eth0", "app", ""))
	c.sh("n1", "nsenter --net=/run/netns/guest unshare --pid --fork swarmnet network create -d overlay own")
	c.awaitOutput("n1", "swarmnet events --since 1h --until 0s", `network create own .* sandbox=guest`)
}
