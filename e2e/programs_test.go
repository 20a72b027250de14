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

	"github.com/swarmnet/swarmnet/internal/testing/needs"
	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// TestE2EPrograms runs the programs of examples/service, in Go, Python and Node.js, on a host outside the cluster.
// A language whose packages are missing is skipped, with the reason.
func TestE2EPrograms(t *testing.T) {
	slow(t)
	c := up(t)
	dir := filepath.Join(c.Dir(), "programs")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	c.must("n1", "cluster", "admin-cert", "-o", filepath.Join(dir, "admin"))
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	c.succeeds(os.CopyFS(dir, os.DirFS("../examples/service")))
	run := func(t *testing.T, script string) {
		cluster{c.Lab, t}.runExample(lab.Outside, "cd "+dir+"\n"+script)
	}
	t.Run("go", func(t *testing.T) {
		if out, err := exec.Command("go", "build", "-o", filepath.Join(dir, "example"), "../examples/service").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		// The first manager does not exist.
		run(t, "SWARMNET_HOST=192.0.2.99:4747,192.0.2.1:4747,192.0.2.2:4747 SWARMNET_CERT_PATH=admin ./example")
	})
	t.Run("python", func(t *testing.T) {
		python := interpreter(t, "python3", "-c", "import grpc, grpc_tools")
		run(t, python+" -m grpc_tools.protoc -I "+repository+"/proto --python_out=. --grpc_python_out=. "+repository+"/proto/swarmnet/v1/*.proto\n"+python+" example.py")
	})
	t.Run("node", func(t *testing.T) {
		node := nodeJS(t)
		run(t, "ln -sfn "+repository+"/proto proto\n"+node+" example.js")
	})
}

// TestE2EOldPrograms runs programs in Go and Node.js that have the protos of the first version whose API is kept. They
// also scale a service with fields that they do not know, and must change nothing else of it.
func TestE2EOldPrograms(t *testing.T) {
	slow(t)
	if os.Getenv("SWARMNET_OLD") == "" {
		t.Skip("SWARMNET_OLD names no old version: make e2e SUITE=slow builds it")
	}
	oldTree := filepath.Join(os.Getenv("SWARMNET_OLD"), "../..")
	sources, err := filepath.Abs("testdata/oldclient")
	if err != nil {
		t.Fatal(err)
	}
	run := func(t *testing.T, script string) {
		c := up(t)
		c.must("n1", "service", "create", "--name", "newer", "--reserve-memory", "8M", "--cap-drop", "NET_RAW",
			"--ulimit", "nofile=512", "--placement-pref", "spread=node.labels.zone", "--", "swarmnet", "whoami")
		spec := func() string { return c.must("n1", "service", "inspect", "newer", "--format", "{{json .Spec}}") }
		before := spec()
		c.runExample("n1", script)
		if got, want := spec(), strings.ReplaceAll(before, `"Replicas":1`, `"Replicas":2`); got != want || got == before {
			t.Errorf("the scaled service is\n%swant\n%s", got, want)
		}
	}
	t.Run("go", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), "old")
		build := exec.Command("go", "build", "-C", oldTree, "-o", program, sources+"/main.go")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		run(t, program)
	})
	t.Run("node", func(t *testing.T) { run(t, nodeJS(t)+" "+sources+"/main.js "+oldTree+"/proto") })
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

// interpreter returns the path of a program that succeeds with these arguments: the user's, or else the distribution's.
// If neither does, it skips the test.
func interpreter(t *testing.T, name string, probe ...string) string {
	t.Helper()
	needs.Programs(t, name)
	var why string
	for _, program := range []string{name, "/usr/bin/" + name} {
		cmd := exec.Command(program, probe...)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return cmd.Path
		}
		why += fmt.Sprintf("%v: %v: %s\n", cmd, err, out)
	}
	t.Skip(why)
	return ""
}

// nodeJS returns the start of a command line that runs Node.js with its packages for gRPC.
func nodeJS(t *testing.T) string {
	t.Helper()
	node := interpreter(t, "node", "-e", "require('@grpc/grpc-js'); require('@grpc/proto-loader')")
	return "NODE_PATH='" + os.Getenv("NODE_PATH") + "' " + node
}
