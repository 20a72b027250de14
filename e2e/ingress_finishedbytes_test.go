package e2e

import (
	"fmt"
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// lateReceiver accepts one upload, and reads it only when the file go exists.
const lateReceiver = `import os, socket, time
server = socket.create_server(("", 0))
server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
print(server.getsockname()[1], flush=True)
c, _ = server.accept()
print("began", flush=True)
while not os.path.exists("go"):
    time.sleep(0.05)
size = 0
while piece := c.recv(65536):
    size += len(piece)
print("got", size)
`

// uploadLate runs a script on n1, in which $SEND is a command that hands an upload to its kernel and exits. The
// function that it returns lets the receiver read, and awaits all bytes.
func (c cluster) uploadLate(script string) (finish func()) {
	c.t.Helper()
	dir := c.t.TempDir()
	c.succeeds(os.WriteFile(dir+"/server.py", []byte(lateReceiver), 0o644))
	c.sh(lab.Outside, "cd "+dir+"; setsid -f /usr/bin/python3 server.py >out 2>&1")
	c.awaitOutput(lab.Outside, "cat "+dir+"/out", `^\d+$`)
	send := fmt.Sprintf("busybox nc %s $(cat out) -e busybox dd if=/dev/zero bs=20000 count=1 status=none",
		lab.Addr(lab.Outside))
	c.sh("n1", fmt.Sprintf("cd %s; SEND=%q; APP=%s; %s%s", dir, send, appImage, dockerAPI, script))
	c.awaitOutput(lab.Outside, "cat "+dir+"/out", "began")
	return func() {
		c.t.Helper()
		c.awaitOutput(lab.Outside, "cd "+dir+"; touch go; cat out", "got 20000")
	}
}

func TestContainersThatSucceedSendTheirLastBytes(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker", "/usr/bin/python3")
	compose := "env PATH=" + needCompose(t) + ":$PATH swarmnet compose -p p "
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.startContainerd("n1")
	image := labimage.New(map[string]any{"Env": []string{"PATH=/bin"}}, busyboxLayer(t))
	c.must("n1", "load", "-i", imageArchive(t, appImage, image))
	const (
		message = "swarmnet inspect --format '{{.Status.Message}}' "
		once    = "swarmnet service create -d --no-resolve-image --pull never --image $APP --restart-condition none "
		create  = once + "--dns 127.0.0.1 "
		job     = create + "--mode replicated-job "
		run     = " run --dns 127.0.0.1 --stop-timeout 3600 "
		project = `echo "services: {a: {image: '$APP', dns: 127.0.0.1, stop_grace_period: 1h}}" >compose.yml; `
	)
	taskOf := func(service string) string { return "--type task $(swarmnet service ps -q " + service + ")" }
	for _, sender := range []struct{ name, object, script, end string }{
		{"job", taskOf("job"), job + "--name job --stop-grace-period 1h -- $SEND", "finished"},
		{"service", taskOf("once"), create + "--name once --stop-grace-period 1h -- $SEND", "finished"},
		{"sidecar", taskOf("side"), create + "--name owner --init -- sleep 1d; " +
			once + "--name side --network service:owner -- $SEND", "finished"},
		{"run", "detached", "swarmnet" + run + "-d --name detached --image $APP -- $SEND", "finished"},
		{"docker", "attached", "setsid -f docker" + run + "--rm --name attached $APP $SEND >log 2>&1", "gone"},
		{"compose", "oneoff", project + "setsid -f " + compose + "run -T --rm --name oneoff a $SEND >log 2>&1", "gone"},
	} {
		t.Run(sender.name, func(t *testing.T) {
			c := c
			c.t = t
			status := message + sender.object + " || echo gone"
			finish := c.uploadLate(sender.script)
			c.awaitOutput("n1", status, "last bytes|"+sender.end)
			finish()
			c.awaitOutput("n1", status, sender.end)
		})
	}

	t.Log("a receiver that never reads has the grace period")
	c.uploadLate(job + "--name unread --stop-grace-period 1s -- $SEND")
	c.awaitOutput("n1", message+taskOf("unread"), "finished")

	t.Log("neither a failure nor a removal waits")
	c.uploadLate(job + `--name bad --stop-grace-period 1h -- sh -c "$SEND; exit 3"`)
	c.awaitOutput("n1", message+taskOf("bad"), "failed")
	for _, command := range []string{"swarmnet stop box; swarmnet rm box", "swarmnet rm -f box", "docker rm -f box"} {
		c.uploadLate("swarmnet" + run + "-d --name box --image $APP -- $SEND")
		c.awaitOutput("n1", message+"box", "last bytes")
		c.sh("n1", dockerAPI+command)
	}
}
