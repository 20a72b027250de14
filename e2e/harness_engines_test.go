package e2e

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
)

// ociRuntime is that of the daemons, unless a test chooses.
var ociRuntime = cmp.Or(os.Getenv("SWARMNET_OCI_RUNTIME"), "runc")

// oneCgroupVersion leaves a node only version 1 if the machine has both versions of cgroups, which crun may refuse.
const oneCgroupVersion = "[ ! -e /sys/fs/cgroup/unified/cgroup.procs ] || umount -l /sys/fs/cgroup/unified"

// engineLab is a manager n1 and a worker n2 for containers that other programs start. It has the attachable network
// app, and on it the external service web at port 8080 and the service db.
type engineLab struct{ cluster }

// enginePrelude begins each script. $1 is a directory of the node that survives its power failures. The clients must
// not follow this machine's settings to an engine outside the lab.
const enginePrelude = `mkdir -p "$1"; cd "$1"
unset DOCKER_CONFIG DOCKER_CONTEXT DOCKER_TLS_VERIFY CONTAINER_HOST CONTAINER_CONNECTION
export DOCKER_HOST=unix:///run/docker.sock HOME="$1"
`

func (c engineLab) dir(node string) string { return filepath.Join(c.Dir(), "engines", node) }

// inEngineDir returns a script that runs after enginePrelude.
func (c engineLab) inEngineDir(node, text string, pieces ...string) script {
	return script{node: node, text: "set -- " + c.dir(node) + "; " + enginePrelude + text, pieces: pieces}
}

// do runs a script, which must succeed and print all pieces.
func (c engineLab) do(node, script string, pieces ...string) string {
	c.t.Helper()
	return c.mustScript(c.inEngineDir(node, script, pieces...))
}

// until repeats a script until it succeeds and prints all pieces.
func (c engineLab) until(node, script string, pieces ...string) {
	c.t.Helper()
	c.awaitScript(c.inEngineDir(node, script, pieces...))
}

func (c engineLab) write(node, name, content string) {
	c.t.Helper()
	path := filepath.Join(c.dir(node), name)
	c.ok(os.MkdirAll(filepath.Dir(path), 0o755))
	c.ok(os.WriteFile(path, []byte(content), 0o644))
}

func (c engineLab) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// dockerAPI begins a script for c.bash, in which the docker CLI and other clients use the node's own daemon.
const dockerAPI = "export DOCKER_HOST=unix:///run/swarmnet/docker.sock DOCKER_CONFIG=/run/docker-config; "

// dockerNode types command lines for the docker CLI on n1. $I is the image with whoami, and $APP that of appOf.
type dockerNode struct{ page }

// says runs a script, and compares the words of both its outputs. A failed command does not end the script.
func (d dockerNode) says(script, want string) {
	d.t.Helper()
	if got := strings.Join(strings.Fields(d.tells(script)), " "); got != want {
		d.t.Errorf("%s:\n got %q\nwant %q", script, got, want)
	}
}

// tells is like says, but the output only has to contain the pieces.
func (d dockerNode) tells(script string, pieces ...string) string {
	d.t.Helper()
	return d.bash("n1", dockerAPI+"I="+whoamiImage+" APP="+appImage+"; set +e; exec 2>&1\n"+script+"\ntrue", pieces...)
}
