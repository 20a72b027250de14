package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// eagerServer hands a whole response to its kernel, and closes the connection if the request says so.
const eagerServer = `import socket
server, kept = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True), []
while True:
    c, _ = server.accept()
    c.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 200000)
    if c.recv(100) == b"download":
        c.sendall(bytes(100000))
        c.close()
    else:
        c.sendall(b"open")
        kept.append(c)
`

// lateReader reads its response only when a file exists. It prints how the connection has ended.
const lateReader = `import os, socket, sys, time
host, request, go = sys.argv[1:]
c = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
c.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
c.connect((host, 8080))
c.send(request.encode())
size = len(c.recv(1))
print("began", flush=True)
while not os.path.exists(go):
    time.sleep(0.05)
try:
    while piece := c.recv(65536):
        size += len(piece)
    print("got", size)
except ConnectionResetError:
    print("reset")
`

// createEager creates the service eager, with further flags.
func (c cluster) createEager(flags string) {
	testenv.NeedsPrograms(c.t, "/usr/bin/python3")
	program := c.t.TempDir() + "/server.py"
	c.succeeds(os.WriteFile(program, []byte(eagerServer), 0o644))
	c.sh("n1", "swarmnet service create --name eager --update-monitor 0s --stop-signal KILL "+flags+
		" -- /usr/bin/python3 "+program)
}

// readLate begins a request from outside. The function that it returns lets the client read, and awaits its output.
func (c cluster) readLate(host netip.Addr, request string) (finish func(want string)) {
	dir := c.t.TempDir()
	c.succeeds(os.WriteFile(dir+"/client.py", []byte(lateReader), 0o644))
	c.sh(lab.Outside, fmt.Sprintf("cd %s; setsid -f /usr/bin/python3 client.py %s %s go >out 2>&1", dir, host, request))
	c.awaitOutput(lab.Outside, "cat "+dir+"/out", "began")
	return func(want string) {
		c.t.Helper()
		c.awaitOutput(lab.Outside, "cd "+dir+"; touch go; cat out", want)
	}
}

func TestE2EStoppedTaskSendsItsLastBytes(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	const states = "swarmnet service ps --format '{{.DesiredState}}:{{.CurrentState}}' eager | cut -d' ' -f1 | xargs"
	c.createEager("-p 8080:80 --constraint node.hostname==n2 --stop-grace-period 1h")
	finish := c.readLate(lab.Addr("n1"), "download")
	const inspect = "swarmnet inspect $(swarmnet service ps -q eager)"
	before := c.sh("n1", inspect)
	c.stopDaemon("n2") // the next daemon has not reported the task yet, and has no reason to
	c.startDaemon("n2")
	c.awaitNode("n2", "ready")
	c.agree("n2")
	if after := c.sh("n1", inspect); after != before {
		t.Errorf("a restart of the daemon has changed the task from %s to %s", before, after)
	}
	c.sh("n1", "swarmnet service update -d --force eager")
	c.awaitOutput("n1", states, "^Running:Running Shutdown:Running$") // the successor does not wait
	finish("got 100000")
	c.awaitOutput("n1", states, "^Running:Running Shutdown:Shutdown$")

	t.Log("a client that never reads has the grace period")
	c.sh("n1", "swarmnet service update --stop-grace-period 1s eager")
	c.readLate(lab.Addr("n1"), "download")
	c.sh("n1", "swarmnet service update -d --force eager")
	c.awaitOutput("n1", states, "^Running:Running( Shutdown:Shutdown){3}$")

	t.Log("a host that shuts down waits, too")
	c.sh("n1", "swarmnet service update --stop-grace-period 1h eager")
	finish = c.readLate(lab.Addr("n2"), "download")
	shutdown := c.start("n2", "daemon", "shutdown")
	c.awaitOutput("n1", "swarmnet inspect --format '{{.Status.Message}}' $(swarmnet service ps -q eager)", "last bytes")
	finish("got 100000")
	shutdown.finish(t)
}

// A slow client still reads from the old task while the port serves its next owner: a successor, and then a container.
func TestE2EStoppedTaskSendsItsLastBytesThroughAHostPort(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Underlay: lab.Underlay{IPv6: true}}), t}
	c.must("n1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.createEager("--network app -p mode=host,published=8080,target=80 --stop-grace-period 1h")
	overIPv4, overIPv6 := c.readLate(lab.Addr("n1"), "download"), c.readLate(lab.Addr6("n1"), "download")
	c.sh("n1", "swarmnet service update --force eager")
	fromSuccessor := c.readLate(lab.Addr("n1"), "download")
	overIPv4("got 100000")
	overIPv6("got 100000")

	c.sh("n1", "swarmnet service rm eager")
	c.mustSoon("n1", "run", "-d", "-p", "8080:80", "--", "swarmnet", "whoami")
	c.answers(web("n1"))
	fromSuccessor("got 100000")
}

func TestE2EShutdownResetsTheConnectionsThatEnterThroughTheHost(t *testing.T) {
	long(t)
	t.Parallel()
	c := withFront(t, 1, 2, "--constraint", "node.role==worker")
	c.sh("n1", "swarmnet service rm web")
	c.createEager("-p 8080:80 --network app --constraint node.hostname==n1")
	holder := c.frontOn("n2", "n3")
	var clients []func(string)
	for _, host := range []netip.Addr{front4, front6, lab.Addr(holder)} {
		clients = append(clients, c.readLate(host, "wait"))
	}
	c.must(holder, "daemon", "shutdown")
	c.succeeds(c.Kill(holder))
	for _, finish := range clients {
		finish("reset")
	}
}
