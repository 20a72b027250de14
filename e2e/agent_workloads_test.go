package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

func runArgs(flags, script string) []string {
	return append(strings.Fields("run --rm "+flags+" -- sh -ec"), script)
}

// sandboxPrints runs a script in a new sandbox of n1, and compares the words of its output.
func (c cluster) sandboxPrints(flags, script, want string) {
	c.t.Helper()
	out, err := c.Swarmnet(c.t.Context(), "n1", runArgs(flags, script)...)
	if got := strings.Join(strings.Fields(out), " "); got != want || err != nil {
		c.t.Errorf("run %s -- %s:\n got %q, %v\nwant %q", flags, script, got, err, want)
	}
}

// preparedHost returns a lab of one node. Its daemon is started by a shell that has run a script.
func preparedHost(t *testing.T, script string) (c cluster, start func()) {
	t.Helper()
	if userns.Of() != userns.Full {
		t.Skip("a lab in a user namespace has one user, and can create neither devices nor cgroups")
	}
	c = cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}
	wrapper := filepath.Join(c.Dir(), "wrapper")
	c.sh("n1", fmt.Sprintf("cat >%s <<'END'\n#!/bin/sh -e\n%s\nexec %s \"$@\"\nEND\nchmod +x %[1]s",
		wrapper, script, binary))
	start = func() {
		if err := c.StartVersion(t.Context(), "n1", wrapper); err != nil {
			t.Fatal(err)
		}
		c.printsSoon("NAMES", "ps") // the socket exists before the daemon has tested the kernel
	}
	start()
	return c, start
}

func TestE2EWorkloadsInheritNothing(t *testing.T) {
	t.Parallel()
	c, _ := preparedHost(t, "umask 077; ulimit -n 4000; ulimit -Sn 777; echo 300 >/proc/self/oom_score_adj")
	const settings = "umask; ulimit -Sn; ulimit -Hn; cat /proc/self/oom_score_adj"
	c.sandboxPrints("", settings+"; ls /proc/$$/fd", "0022 4000 4000 1000 0 1 2")
	c.sandboxPrints("--ulimit nofile=20:30 --oom-score-adj 9", settings, "0022 20 30 9")
	c.sandboxPrints("-u nobody", "cd /etc; cat resolv.conf hosts hostname nsswitch.conf >/dev/null", "")
	c.sandboxPrints("-u nobody", "echo err >/dev/stderr; echo out >/dev/stdout", "out")
	c.sandboxPrints("-u nobody -t", "test -c $(tty); echo out >/dev/stdout", "out")

	c.sh("n1", "install -m 755 "+binary+" /run/program")
	c.must("n1", "run", "-d", "--name", "web", "-u", "nobody", "-p", "8080:80", "--", "/run/program", "whoami")
	c.answers(web("n1"))
	c.inside("web", "sh", "-c", "echo out >/dev/stdout")
	c.sandboxPrints("--network host", "cat /proc/sys/net/ipv4/ip_unprivileged_port_start", "1024")

	const sysctls = "cat /proc/sys/net/core/somaxconn /proc/sys/kernel/msgmax"
	before := c.sh("n1", sysctls)
	c.sandboxPrints("--sysctl net.core.somaxconn=77 --sysctl kernel.msgmax=999", sysctls, "77 999")
	for flags, says := range map[string]string{
		"--sysctl net.core.nosuch=1":                    "does not exist",
		"--sysctl net.core.somaxconn=many":              "the kernel refuses",
		"--sysctl net.core.somaxconn=78 --network host": "net.* sysctl",
		"--ulimit nofile=9000000000":                    "may grant",
	} {
		c.refused("n1", 125, []string{says}, runArgs(flags, "true")...)
	}
	if after := c.sh("n1", sysctls); after != before {
		t.Errorf("the host's settings were %q and are %q", before, after)
	}
}

func TestE2EWorkloadPrivileges(t *testing.T) {
	t.Parallel()
	const show = `sed -nE 's/^(CapEff|CapBnd|NoNewPrivs):\s*0*(.)/\2/p' /proc/self/status`
	c, _ := preparedHost(t, "")
	all := strings.Join(strings.Fields(c.sh("n1", show)), " ")
	c.sandboxPrints("", show, all)
	c.sandboxPrints("--cap-drop ALL --security-opt no-new-privileges", show, "0 0 1")

	defaults := strings.Fields("--default-cap-drop ALL --default-cap-add chown,kill --no-new-privileges")
	if err := errors.Join(c.Stop("n1", false), c.Start(t.Context(), "n1", defaults...)); err != nil {
		t.Fatal(err)
	}
	c.sandboxPrints("", show, "21 21 1")
	c.sandboxPrints("--cap-add net_raw --cap-drop kill", show, "2001 2001 1")
	c.sandboxPrints("-u nobody", show, "0 21 1")
	c.sandboxPrints("-u nobody --cap-add NET_RAW", show, "2000 2021 1")
	c.sandboxPrints("--cap-add ALL --security-opt no-new-privileges=false", show, all)
	c.box("box")
	if got := c.inside("box", "sh", "-c", show); got != "21\n21\n1" {
		t.Errorf("a command of exec has %q", got)
	}
}

func TestE2EWorkloadFiles(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.box("other")
	c.sandboxPrints("", "find /run/swarmnet "+c.Dir()+"/n1/data -mindepth 1", "")
	const socket = "/run/swarmnet/swarmnet.sock"
	c.sandboxPrints("--mount type=bind,src="+socket+",dst="+socket,
		"swarmnet inspect --format {{.State}} other", "running")

	c.sh("n1", "mkdir /run/db; touch /run/db/host")
	c.sandboxPrints("--tmpfs /run/db", "touch /run/db/own; ls /run/db", "own")
	c.sandboxPrints("--tmpfs /run/a/b:mode=750,size=64k --tmpfs /run",
		"ls /run; stat -c %a /run/a/b; head -c 70000 /dev/zero >/run/a/b/f || echo full", "a 750 full")
	c.sandboxPrints("--tmpfs /run --mount type=bind,src=/run/db,dst=/run/x,readonly",
		"touch /run/x/own || ls /run/x", "host")
	c.refused("n1", 125, []string{"/run/db/no", "does not exist"}, runArgs("--tmpfs /run/db/no", "true")...)
	c.refused("n1", 125, []string{"source /run/no"}, runArgs("--mount type=bind,src=/run/no,dst=/run/db", "true")...)
	if got := c.sh("n1", "ls /run/db"); got != "host" {
		t.Errorf("the host has %q", got)
	}
}

// A daemon may share its directories with other programs. Workloads keep the files of those.
func TestE2EWorkloadFilesInSharedDirectory(t *testing.T) {
	t.Parallel()
	c, _ := preparedHost(t, `echo kept >"$3/theirs"`) // $3 is the data directory
	c.must("n1", "cluster", "init")
	c.sandboxPrints("-w "+c.Dir()+"/n1/data", "cat theirs node.json; find identity manager -type f", "kept")
}

// nginx with `pid /dev/null` deletes that file when it ends. The node gets a /dev of its own first, so that a failure
// cannot harm the machine.
func TestE2EWorkloadHasItsOwnDev(t *testing.T) {
	t.Parallel()
	c, _ := preparedHost(t, `mount -t tmpfs -o mode=755 node /dev; cd /dev; mkdir sub shm; mount -t tmpfs shm shm
		mknod -m 666 null c 1 3; mknod -m 640 labzero c 1 5; chown 7:8 labzero; mknod sub/zero c 1 5`)
	if _, err := os.Stat("/dev/labzero"); err == nil {
		t.Fatal("the node's /dev is the machine's")
	}
	c.sandboxPrints("", `cd /dev; stat -c '%a %u:%g' labzero; head -qc 2 labzero sub/zero | wc -c
		rm null; rm sub/zero || touch shm/shared`, "640 7:8 4")
	c.sh("n1", "test -c /dev/null; test -c /dev/sub/zero; test -f /dev/shm/shared")
}

// The host's nsswitch.conf never reaches DNS, as with nss-resolve, its resolv.conf leads into /run, and it has nscd.
func TestE2EGlibcAsksOurResolver(t *testing.T) {
	t.Parallel()
	c, _ := preparedHost(t, `mkdir /run/etc /run/nscd; touch /run/nscd/socket; cp /etc/resolv.conf /run/stub
		cd /run/etc; cp /etc/passwd /etc/hosts .; touch hostname; ln -s /run/stub resolv.conf
		echo 'hosts: files [!UNAVAIL=return] dns' >nsswitch.conf; mount --bind . /etc`)
	c.must("n1", "network", "create", "-d", "bridge", "--subnet", "10.77.0.0/24", "app")
	c.box("db", "--network", "app", "--ip", "10.77.0.9")
	c.sandboxPrints("--network app", "getent hosts db; ls /run/nscd", "10.77.0.9 db")
	c.sandboxPrints("--network app --tmpfs /run", "getent hosts db", "10.77.0.9 db")

	c.box("client", "--network", "app")
	c.sh("n1", "cd /run/etc; for f in ../stub resolv.conf nsswitch.conf; do cp $f new; mv new $f; done")
	c.printsSoon("10.77.0.9", "exec", "client", "getent", "hosts", "db")
}

// A sandbox runs whatever its health is, and keeps its name.
func TestE2ESandboxHealth(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "network", "create", "-d", "bridge", "--subnet", "10.77.0.0/24", "app")
	c.box("box", "--network", "app", "--ip", "10.77.0.9", "--init", "-P", "--expose", "80", "--health-retries", "1",
		"--health-cmd", "test -e /run/well", "--health-interval", "100ms", "--health-start-period", "1h")
	is := func(want string) {
		t.Helper()
		c.printsSoon("running "+want, "inspect", "--format", "{{.State}} {{.Status.Health}}", "box")
		c.sandboxPrints("--network app", "getent hosts box", "10.77.0.9 box")
	}
	is("starting")
	c.sh("n1", "touch /run/well")
	is("healthy")
	if err := c.Stop("n1", true); err != nil {
		t.Fatal(err)
	}
	c.sh("n1", "rm /run/well")
	if err := c.Start(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	is("unhealthy")
	c.sh("n1", "touch /run/well")
	is("healthy")
	c.printsSoon("80/tcp", "port", "box")
}

func TestE2EServiceSettingsOfDocker(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "cluster", "init")
	c.sh("n1", "printf 'A=file\nB=file\n' >/run/env")
	id := c.must("n1", "service", "create", "-d", "--env-file", "/run/env", "-e", "B=flag", "--ulimit", "nofile=99",
		"--reserve-memory", "8m", "--reserve-cpu", "0.1", "--placement-pref", "spread=node.labels.zone",
		"--health-cmd", "true", "--", "sh", "-c", "echo $A $B $(ulimit -n); exec sleep 1000")
	name := c.must("n1", "service", "inspect", "--format", "{{.Spec.Name}}", id)
	c.printsSoon("file flag 99", "service", "logs", name)

	const settings = "{{with .Spec.Task}}{{len .Ulimits}} {{len .Placement.Spread}} {{not .Health}}{{end}}"
	c.must("n1", "service", "update", "-d", "--reserve-memory", "900t", "--ulimit-rm", "nofile", "--no-healthcheck",
		"--placement-pref-rm", "spread=node.labels.zone", name)
	c.printsSoon("0 0 true", "service", "inspect", "--format", settings, name)
	c.printsSoon("too little memory", "service", "ps", "--no-trunc", name)
	c.refused("n1", 2, []string{"--rollback", "--replicas"}, "service", "update", "--rollback", "--replicas", "2", name)
	c.must("n1", "service", "update", "-d", "--rollback", name)
	c.printsSoon("1 1 false", "service", "inspect", "--format", settings, name)
	c.printsSoon("1/1", "service", "ls")
}
