package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// cacheBug makes a function return early on the nodes that have the file /run/NAME.
type cacheBug struct {
	name, file, function, result string
	part                         string // in which diff shows it
	// looksForeign is set if the node cannot tell its effect from another program's change.
	looksForeign bool
}

var cacheBugs = []cacheBug{
	{name: "planner", file: "ingress/splice.go", function: "func patchPort(", result: "p, true", part: "desired state"},
	{name: "names", file: "overlay/dns/records/book.go", function: "func (z *zone) replace(", result: "z, true", part: "DNS name"},
	{name: "loop", file: "ingress/splice.go", function: "func (m Mesh) Equal(", result: "true", part: "published ports"},
	{name: "runner", file: "agent/runner/runner.go", function: "func haveSameRules(", result: "true", part: "client"},
	{name: "tables", file: "ingress/kernel/tablecache.go", function: "func trimEqualPorts(", result: "nil, nil", part: "published ports"},
	{name: "routes", file: "ingress/kernel/routes.go", function: "func applyRouteDelta(", result: "0, nil", part: "route", looksForeign: true},
	{name: "networks", file: "overlay/kernel/pass.go", function: "func (f *Fabric) applyDelta(", result: "nil, nil", part: "networks", looksForeign: true},
}

// buildWithCacheBugs returns the path of a program that has all cacheBugs.
func buildWithCacheBugs(t *testing.T) string {
	testenv.NeedsPrograms(t, "go")
	root, _ := filepath.Abs("..")
	dir, sources := t.TempDir(), map[string]string{}
	for _, b := range cacheBugs {
		path := filepath.Join(root, b.file)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			sources[path] = strings.Replace(string(text), "import (", "import (\nplantedOS \"os\"", 1)
		}
		before, after, found := strings.Cut(sources[path], b.function)
		if !found {
			t.Fatalf("%s lacks %q", b.file, b.function)
		}
		early := fmt.Sprintf(" {\nif _, err := plantedOS.Stat(%q); err == nil { return %s }\n", "/run/"+b.name, b.result)
		sources[path] = before + b.function + strings.Replace(after, " {\n", early, 1)
	}
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	replace := map[string]string{}
	for path, text := range sources {
		replace[path] = write(fmt.Sprint(len(replace), ".go"), []byte(text))
	}
	overlay, _ := json.Marshal(map[string]any{"Replace": replace})
	program := filepath.Join(dir, "swarmnet")
	build := exec.Command("go", "build", "-C", root, "-ldflags=-s", "-overlay", write("overlay.json", overlay), "-o", program, "./cmd/swarmnet")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// With a bug in each kind of cache, n1 misses a new task. diff shows that, and the node repairs and reports it.
func TestE2ENodeFindsItsWrongCaches(t *testing.T) {
	slow(t)
	program := buildWithCacheBugs(t)
	for _, b := range cacheBugs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			c := cluster{labtest.Up(t, lab.Config{Binary: program, Managers: 1, Workers: 1, Balancer: "nft"}), t}
			c.sh("n1", `swarmnet network create -d overlay --attachable app
				swarmnet service create --name web --network app -p 8080:80 --constraint node.hostname==n2 -- swarmnet whoami
				swarmnet run -d --name client --network app -- sleep 3600`)
			// The first path MTU causes a full computation, which would repair the cache without a report.
			c.awaitScript(script{node: "n1", text: "cat " + c.Log("n1"), pieces: []string{"the largest packet that arrives"}})
			c.agree("n1")
			c.sh("n1", "touch /run/"+b.name+"; swarmnet service scale -d web=2")
			const drift = "swarmnet events --since 10m --until 0s -f event=drift"
			shown := script{node: "n1", text: "swarmnet service ls; swarmnet diff", status: 1, pieces: []string{"2/2", b.part}}
			if b.looksForeign {
				// Any kernel event makes the node read these objects, before diff does or instead of a delta. So the script
				// causes further deltas, and looks for the report.
				const replaceTasks = "swarmnet service update -q --force --verify 0s web >/dev/null; "
				shown = script{node: "n1", text: replaceTasks + drift, pieces: []string{b.part}}
			}
			c.awaitScript(shown)

			t.Log("reported after", labtest.Eventually(t, "the drift", func() error {
				_, err := c.runScript(script{node: "n1", text: drift + " | grep ."})
				return err
			}))
			c.sh("n1", "rm /run/"+b.name)
			c.agree("n1")
			engineLab{c}.published("n1", 8080, 2)
			for _, name := range []string{"web", "tasks.web"} {
				c.awaitOutput("n1", "for i in $(seq 20); do swarmnet exec client swarmnet probe get http://"+name+
					"/json; done | grep -o '\"local\":\"[^\"]*' | sort -u | wc -l", "2")
			}
			if !b.looksForeign {
				c.sh("n1", "cat "+c.Log("n1"), plan.WrongCacheMessage)
			}
			c.succeeds(os.Remove(c.Log("n1"))) // the message would fail this test, like every other
		})
	}
}
