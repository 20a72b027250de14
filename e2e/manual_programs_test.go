package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2EPrograms runs the programs of examples/service, in Go, Python and Node.js, on a host outside the cluster.
// A language whose packages are missing is skipped, with the reason.
func TestE2EPrograms(t *testing.T) {
	slow(t)
	c := up(t)
	const managers = "192.0.2.99:4747," + threeManagers // the first one does not exist
	args := " " + managers + " " + c.clusterID()
	run := func(t *testing.T, script string) {
		c.on(t).runExample(lab.Outside, c.on(t).inExampleDir()+script)
	}
	t.Run("go", func(t *testing.T) {
		run(t, "SWARMNET_HOST="+managers+" SWARMNET_CERT_PATH=admin "+buildExample(t, "service"))
	})
	t.Run("python", func(t *testing.T) { run(t, pythonWithModules(t)+" example.py"+args) })
	t.Run("node", func(t *testing.T) { run(t, nodeJS(t)+" example.js"+args) })
}

// A manager without power closes no connection. Each manager loses it in turn, because the stream may be at any.
func TestE2EProgramsFollowEventsThroughPowerCuts(t *testing.T) {
	slow(t)
	follow := func(t *testing.T, command string) {
		c := up(t)
		c.must("n1", "network", "create", "-d", "overlay", "first")
		since := c.sh("n1", "swarmnet network inspect first --format '{{.Meta.Created}}'")
		command = c.inExampleDir() + fmt.Sprintf(command, threeManagers, c.clusterID(), since)
		events := c.startCommand(lab.Outside, "bash", "-euc", command)
		c.must("n1", "network", "create", "-d", "overlay", "second")
		events.prints(t, "create network second\n")
		for i, node := range three {
			other := three[(i+1)%3]
			c.succeeds(c.Kill(node))
			c.awaitLeaderOtherThan(node, other)
			c.must(other, "network", "create", "-d", "overlay", "without-"+node)
			events.prints(t, "create network without-"+node+"\n")
			c.startDaemon(node)
			c.awaitManagers(3, 3)
		}
		if got := strings.Count(events.text(), "create network "); got != 4 {
			t.Errorf("%d networks were created, want 4:\n%s", got, events.text())
		}
	}
	t.Run("python", func(t *testing.T) {
		follow(t, pythonWithModules(t)+` -uc 'from example import *
for e in follow(connect("%s", "%s"), %s): print(e.action, e.kind, e.name)'`)
	})
	t.Run("node", func(t *testing.T) {
		follow(t, nodeJS(t)+` -e 'const e = require("./example"); e.follow(e.connect("%s", "%s"), %s)'`)
	})
}

const threeManagers = "192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747"

func (c cluster) clusterID() string {
	return c.sh("n1", "swarmnet cluster info --format '{{.Cluster}}'")
}

// inExampleDir returns a command that enters a copy of examples/service, with the protos and a certificate.
func (c cluster) inExampleDir() string {
	dir := c.t.TempDir()
	protos, err := filepath.Abs("../proto")
	c.succeeds(err)
	c.succeeds(os.CopyFS(dir, os.DirFS("../examples/service")))
	c.succeeds(os.Symlink(protos, filepath.Join(dir, "proto")))
	c.must("n1", "cluster", "admin-cert", "-o", filepath.Join(dir, "admin"))
	return "cd " + dir + "\n"
}

// offlineGo has the variables with which the go command uses only the module cache.
const offlineGo = "GOPROXY=off GOSUMDB=off"

// repositoryWithModules returns the path of this repository, and fills the module cache for a module that requires it.
func repositoryWithModules(t *testing.T) string {
	t.Helper()
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "-C", repository, "mod", "tidy", "-diff").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return repository
}

// buildExample builds a program of examples/ in a module of its own, as its reader would, and returns its path.
func buildExample(t *testing.T, name string) string {
	t.Helper()
	const steps = "export " + offlineGo + `; cp "$1/examples/$2/main.go" .; go mod init example.com/program
		go mod edit -replace "github.com/swarmnet/swarmnet=$1"; go mod tidy; go build -ldflags=-s`
	cmd := exec.Command("sh", "-ec", steps, "sh", repositoryWithModules(t), name)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(cmd.Dir, "program")
}

// pythonWithModules returns a command that generates the API's modules as the guide does, and the start of a command
// line that runs Python.
func pythonWithModules(t *testing.T) string {
	t.Helper()
	python := interpreter(t, "python3", "-c", "import grpc, grpc_tools")
	return python + " -m grpc_tools.protoc -I proto --python_out=. --grpc_python_out=. proto/swarmnet/v1/*.proto\n" + python
}

// runExample runs a script that makes a network and a service, scales it to 3 tasks, prints events and cleans up.
func (c cluster) runExample(host, script string) {
	c.t.Helper()
	objects := func() string { return c.must("n1", "service", "ls", "-q") + c.must("n1", "network", "ls", "-q") }
	before := objects()
	ctx, cancel := context.WithTimeout(c.t.Context(), labtest.Patience(3*time.Minute))
	defer cancel()
	r, err := c.Run(ctx, host, "bash", "-euc", script)
	if err != nil || r.Code != 0 {
		c.t.Fatalf("status %d, %v\n%s%s", r.Code, err, r.Stdout, r.Stderr)
	}
	if !strings.Contains(r.Stdout, "running: 3\n") || !strings.Contains(r.Stdout, "create service ") {
		c.t.Errorf("the program prints %q", r.Stdout)
	}
	if after := objects(); after != before {
		c.t.Errorf("the program leaves %q of %q", after, before)
	}
}

// nodeJS returns the start of a command line that runs Node.js with its packages for gRPC.
func nodeJS(t *testing.T) string {
	t.Helper()
	node := interpreter(t, "node", "-e", "require('@grpc/grpc-js'); require('@grpc/proto-loader')")
	return "NODE_PATH='" + os.Getenv("NODE_PATH") + "' " + node
}
