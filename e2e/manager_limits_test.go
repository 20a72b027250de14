package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/model"
)

// hog is a command that needs 64 MiB.
const hog = "dd if=/dev/zero of=/dev/null bs=64M count=1"

// exitsWith runs a swarmnet command on n1 and compares its exit status.
func (c cluster) exitsWith(want int, args ...string) {
	c.t.Helper()
	if r, err := c.Run(c.t.Context(), "n1", append([]string{"swarmnet"}, args...)...); err != nil || r.Code != want {
		c.t.Errorf("%v: %+v, %v; want status %d", args, r, err, want)
	}
}

// TestE2ELimits runs on this machine's version of cgroups, and on version 2 in the virtual machine.
func TestE2ELimits(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.printsSoon("NAMES", "ps") // an emulated daemon may need longer to serve than a command waits
	parent := cgroup.Own().Daemon(filepath.Join(c.Dir(), "n1", "data"))
	if missing, cure := parent.Missing(); len(missing) > 0 {
		if os.Getenv("SWARMNET_REQUIRE_KERNEL") == "all" {
			t.Fatalf("the controllers %v are missing", missing)
		}
		c.refused("n1", 125, []string{"cannot limit", cure}, runArgs("-m 32m --cpus 1 --pids-limit 9", "true")...)
		c.printsSoon(cure, "doctor")
		return
	}
	noneLeft := func(after string) {
		t.Helper()
		for _, d := range parent {
			if _, err := os.Stat(d.Path); err == nil {
				t.Errorf("%s is left after %s", d.Path, after)
			}
		}
	}
	c.sandboxPrints("", "grep -q /swarmnet.*/$(hostname) /proc/self/cgroup; "+hog, "")
	c.box("plain")
	shim := c.sh("n1", "cat /proc/$(cut -d' ' -f4 /proc/$(pidof sleep)/stat)/task/*/cgroup")
	if strings.Contains(shim, filepath.Base(parent[0].Path)) {
		t.Errorf("the shim is in the task's cgroup: %s", shim)
	}
	c.exitsWith(137, strings.Fields("run --name hog -m 32m -- "+hog)...)
	c.printsSoon("out of memory", "inspect", "--format", "{{.Status.Err}}", "hog")
	c.sandboxPrints("--pids-limit 1", "echo alone", "alone")
	c.sandboxPrints("--pids-limit 3", "trap 'exit 0' EXIT; for i in 1 2 3; do sleep 1000 & echo $i; done", "1 2")

	id := c.must("n1", "run", "-d", "--cpus", "0.05", "--", "sh", "-c", "while :; do :; done")
	task, _ := parent.Task(model.TaskID(id), model.Limits{NanoCPUs: 1})
	cpuFile := func(name string) (text string) {
		for _, d := range task {
			b, _ := os.ReadFile(filepath.Join(d.Path, name))
			text += string(b)
		}
		return text
	}
	if quota := cpuFile("cpu.max") + cpuFile("cpu.cfs_quota_us"); quota != "5000\n" && quota != "5000 100000\n" {
		t.Errorf("the quota is %q", quota)
	}
	labtest.Eventually(t, "the kernel to count the task against its quota", func() error {
		if stat := cpuFile("cpu.stat"); strings.Contains(stat, "nr_throttled 0") {
			return fmt.Errorf("cpu.stat is %q", stat)
		}
		return nil
	})
	c.must("n1", "rm", "-f", "hog", "plain", id)
	noneLeft("rm")

	c.box("box", "-m", "32m", "--restart", "always")
	if err := c.Kill("n1"); err != nil {
		t.Fatal(err)
	}
	noneLeft("a power cut")
	if err := c.Start(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	c.printsSoon("up", "exec", "box", "echo", "up")
	c.exitsWith(137, strings.Fields("exec box "+hog)...)

	c.must("n1", "cluster", "init")
	c.must("n1", strings.Fields("service create -d --name hog --limit-memory 32m --restart-condition none -- "+hog)...)
	c.printsSoon("out of memory", "service", "ps", "--no-trunc", "hog")
	if err := c.Down(); err != nil {
		t.Fatal(err)
	}
	noneLeft("lab down")
}

// TestE2ELimitsInDelegatedCgroup starts and restarts the daemon in a cgroup of version 2 as systemd does, with
// DelegateSubgroup and without.
func TestE2ELimitsInDelegatedCgroup(t *testing.T) {
	own := cgroup.Own()
	if missing, _ := own.Missing(); len(missing) > 0 || !own[0].V2 {
		t.Skip("needs the root of cgroup version 2: make e2e-vm SUITE=clusters runs it")
	}
	for name, leaf := range map[string]string{"systemd252": "", "systemd254": "swarmnet.daemon"} {
		t.Run(name, func(t *testing.T) {
			limits := model.Limits{MemoryBytes: 1 << 40}
			unit, _ := own.Daemon(t.TempDir()).Task("unit", limits)
			if err := unit.Create(limits); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				defer unit.Prune()
				if err := unit.Remove(); err != nil {
					t.Error(err)
				}
			})
			enter := func(leaf string) string {
				return fmt.Sprintf("mkdir -p %s; echo 0 >%[1]s/cgroup.procs; export %s=1; ",
					filepath.Join(unit[0].Path, leaf), cgroup.OwnsEnv)
			}
			c, start := preparedHost(t, enter(leaf))
			c.box("free")
			c.box("box", "-m", "32m")
			c.exitsWith(137, strings.Fields("exec box "+hog)...)
			if err := c.Stop("n1", true); err != nil {
				t.Fatal(err)
			}
			c.sh("n1", enter(".control")+"swarmnet shim release")
			if leaf != "" {
				c.sh("n1", "grep -q 33554432 "+unit[0].Path+"/*/*/memory.max")
			}
			start()
			c.printsSoon("up", "exec", "box", "echo", "up")
			c.exitsWith(137, strings.Fields("exec box "+hog)...)
			c.exitsWith(0, strings.Fields("exec free "+hog)...)
		})
	}
}
