package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/whoami"
)

// recording is a `swarmnet capture` in the background.
type recording struct {
	c         cluster
	node, dir string
}

// record starts a capture whose output goes to a shell command, and waits for its beginning.
func (c cluster) record(node, args, reader string) recording {
	c.t.Helper()
	r := recording{c, node, c.t.TempDir()}
	c.startCommand(node, "sh", "-c", fmt.Sprintf(
		`cd %s; { sh -c 'echo $$ >pid; exec swarmnet capture %s'; echo "status $?" >&2; } 2>log | { %s; }`,
		r.dir, args, reader))
	r.says("Capturing")
	return r
}

func (r recording) says(pattern string) {
	r.c.t.Helper()
	r.c.awaitOutput(r.node, "cat "+r.dir+"/log", pattern)
}

func (r recording) do(script string) { r.c.bash(r.node, "cd "+r.dir+"; "+script) }

// has waits until the file contains a text.
func (r recording) has(text string) {
	r.c.t.Helper()
	r.c.awaitOutput(r.node, fmt.Sprintf("grep -caF %q %s/file", text, r.dir), "^[1-9]")
}

// awaitTaps waits until the sandboxes of each node have so many packet sockets.
func (c cluster) awaitTaps(want int, nodes ...string) {
	c.t.Helper()
	const count = `set -e; for s in $(swarmnet ps -q); do all+=$(swarmnet exec $s cat /proc/net/packet); done
grep -c ' 0003 ' <<<"$all"`
	for _, node := range nodes {
		c.awaitOutput(node, count, fmt.Sprintf("^%d$", want))
	}
}

func TestE2ECaptureOfAServiceOnThreeNodes(t *testing.T) {
	t.Parallel()
	tshark, curl := interpreter(t, "tshark", "--version"), interpreter(t, "curl", "--version")
	c := managerWithWorkers(t, 2)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 3, "--on-node-loss", "wait") // n3 keeps its task, however long it restarts
	r := c.record("n1", "--port 80,53 -o file web", "cat")
	r.says("3 containers")

	var want []string
	request := func(tasks int) { // until each task has answered
		c.awaitSpread("n1", 8080, tasks)
		running, answers := c.awaitRunning("web", tasks), map[string]bool{}
		for _, task := range running {
			r.has(task.ID)
		}
		for len(answers) < tasks && len(want) < 500 {
			path := fmt.Sprintf("/json?%03d", len(want))
			a := decode[whoami.Answer](t, c.bash(lab.Outside, curl+" -sf --noproxy '*' http://192.0.2.1:8080"+path))
			answers[a.Task] = true
			want = append(want, fmt.Sprintf(`%s on %s\t.*GET %s`, a.Task, a.Node, regexp.QuoteMeta(path)))
			defer r.has(path)
		}
	}
	request(3)
	c.must("n1", "service", "scale", "web=4")
	c.stopDaemon("n3")
	r.says("warning: node n3 is not captured")
	c.startDaemon("n3")
	r.says("warning: node n3 answers again")
	request(4)
	c.bash("n2", `swarmnet exec $(swarmnet ps -q | head -1) swarmnet probe get http://web/byname`)
	r.has("byname")
	r.do("kill $(cat pid)")
	r.says(`containers: \d+ written .*, 0 dropped\nstatus 0`)
	c.awaitTaps(0, threeNodes...)

	out, err := exec.Command(tshark, "-nr", r.dir+"/file", "-Yhttp or dns", "-Tfields",
		"-eframe.interface_description", "-eframe.time_epoch", "-e_ws.col.Info").Output()
	c.succeeds(err)
	for _, pattern := range append(want, `n2\t\d{10}\..*query 0x\w+ A web`, `n2\t.*query response 0x\w+ A web A 10\.`) {
		if !regexp.MustCompile(pattern).Match(out) {
			t.Fatalf("tshark finds no %s in:\n%s", pattern, out)
		}
	}
}

// daemonsMemory returns the anonymous memory of each daemon, in MiB.
func (c cluster) daemonsMemory() (sizes []int) {
	nodes, err := c.Nodes()
	c.succeeds(err)
	for _, n := range nodes {
		if n.Daemon.PID != 0 {
			out := c.bash(n.Name, fmt.Sprintf("awk '/RssAnon/ { print $2 }' /proc/%d/status", n.Daemon.PID))
			size, err := strconv.Atoi(out)
			c.succeeds(err)
			sizes = append(sizes, size>>10)
		}
	}
	return sizes
}

func TestE2ECaptureWhoseReaderStallsOrDies(t *testing.T) {
	slow(t)
	curl := interpreter(t, "curl", "--version")
	c := managerWithWorkers(t, 1)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 1, "--constraint", "node.hostname==n2")
	const stall = "until [ -e go ]; do sleep .1; done"
	flood := curl + " -sf --noproxy '*' 'http://192.0.2.2:8080/bytes/10000000?[1-20]' >/dev/null"

	before := c.daemonsMemory()
	r := c.record("n1", "--max-size 0 web", stall+"; cat >/dev/null")
	c.awaitTaps(1, "n2")
	c.bash("n2", flood)
	c.awaitOutput("n2", strings.Replace(flood, "[1-20]", "", 1)+
		"; sleep .5; swarmnet exec web cat /proc/net/packet | wc -l", "^1$") // until all buffers on the way are full
	for i, now := range c.daemonsMemory() {
		t.Logf("n%d: from %d to %d MiB", i+1, before[i], now)
		if now > before[i]+50 {
			t.Error("the daemon keeps the packets")
		}
	}
	r.do("touch go")
	r.says("node n2: packets are missing, because the reader stalled")
	c.awaitTaps(1, "n2")
	r.do("kill -9 $(cat pid)")
	c.awaitTaps(0, "n2")

	r = c.record("n1", "--port 9 web", stall)
	r.do("touch go")
	r.says("status")
	c.awaitTaps(0, "n2")

	r = c.record("n1", "--max-size 1m -o file web", "cat")
	c.bash("n2", flood)
	r.says("--max-size is reached")
	r.do(`[ $(stat -c %s file) -le 1048576 -a $(stat -c %a file) = 600 ]`)

	r = c.record("n1", "-o file web", "cat")
	c.succeeds(c.Stop("n1", true))
	r.says("Error: .*\nstatus 1")
	c.awaitTaps(0, "n2")
}

func TestE2ECaptureTargetsAndRoles(t *testing.T) {
	long(t)
	t.Parallel()
	c, dir := hosts(t, 1, "--audit-log", "/run/audit.log"), t.TempDir()
	c.whoami("box", "-p", "8000:80")
	c.box("sidecar", "--network", "container:box")
	c.box("onhost", "--network", "host")
	r := c.record("n1", "--count 2 --address 192.0.2.0/24 -o file sidecar", "cat")
	c.answers(port("n1", 8000))
	r.says(" 2 written.*--count is reached\nstatus 0")
	c.refused("n1", 1, []string{"no task or container", "on a manager"}, "capture", "web")

	c.must("n1", "cluster", "init")
	c.bash("n1", "cd "+dir+`
swarmnet service create --name web --replicas 2 -- sleep 1000
swarmnet service create --name logs --mode global -- sleep 1000
swarmnet service create --name agent --network host -- sleep 1000
for role in operator read-only; do swarmnet cluster admin-cert --name $role --role $role -o $role; done`)
	as := func(role, target string) []string {
		return []string{"-H", "192.0.2.1:4747", "--cert-path", dir + "/" + role, "capture", "--duration=1ms", target}
	}
	for _, flags := range []string{"", "--no-trunc", "--no-resolve"} {
		rows := c.bash("n1", "swarmnet service ps web logs --format '{{.ID}} {{.Name}}' "+flags)
		for row := range strings.Lines(rows) {
			names := strings.Fields(row)
			for _, name := range names {
				file := c.must(lab.Outside, as("operator", name)...)
				if !strings.Contains(file, names[0]) || strings.Count(file, " on n1") != 1 {
					t.Errorf("the capture of %s is not that of task %s: %q", name, names[0], file)
				}
			}
		}
	}
	c.refused(lab.Outside, 1, []string{"needs the role operator"}, as("read-only", "web")...)
	c.awaitOutput("n1", "grep Diagnosis/Capture /run/audit.log", `operator.*"target":"web.1"(?s:.*)PermissionDenied`)

	for target, why := range map[string]string{
		"agent": "host's network", "onhost": "host's network", "log": "did you mean logs?", "web.3": "service ps web",
	} {
		c.refused("n1", 1, []string{why}, "capture", "-o", dir+"/refused", target)
	}
	c.bash("n1", "test ! -e "+dir+"/refused")
	for flag, why := range map[string]string{
		"--port=70000": "65535", "--address=db": "subnet", "--duration=-1s": "negative", "--max-size=9": "1k",
		"--host=192.0.2.1": "--address",
	} {
		c.refused("n1", 2, []string{why}, "capture", flag, "web")
	}

	r = c.record("n1", "-o file web.1", "cat")
	c.must("n1", "service", "update", "--force", "web")
	r.has(c.awaitRunning("web", 2)[0].ID)
	c.rm("web")
	r.says("of 2 containers.*web.1 has ended\nstatus 0")
	r = c.record("n1", "-o file box", "cat")
	c.must("n1", "stop", "box")
	r.says("box has ended\nstatus 0")
	c.refused("n1", 1, []string{"not running"}, "capture", "box")
}
