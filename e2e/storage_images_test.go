package e2e

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func (c cluster) killContainerd(node string) {
	c.t.Helper()
	c.sh(node, "p=$(cat /run/containerd.pid); kill -9 $p; while [ -e /proc/$p ]; do sleep 0.01; done")
}

func TestContainersOnOneNode(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	p := page{hosts(t, 1)}
	p.fails(125, "run "+inApp, "containerd does not answer", "doctor")
	p.types("n1", "doctor || true", "`systemctl start containerd`")
	p.withWhoami("n1")
	p.types("n1", "doctor || true", "images run on containerd")
	p.gives("image load <"+imageArchive(t, appImage, appOf(t, "one")), "Loaded image: "+appImage)
	for _, part := range []struct {
		name string
		test func(page)
	}{
		{"settings of the image", page.imageSettings}, {"mounts", page.containerMounts},
		{"confinement", page.containerConfinement}, {"commands", page.containerCommands},
		{"terminals", page.containerTerminals}, {"health", page.containerHealth}, {"archives", page.imageArchives},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(page{cluster{p.Lab, t}}) })
	}
	p.types("n1", "run -d -v kept:/data "+inWhoami)
	p.stopAndReset("n1")
	p.awaitContainers("n1", 0)
	data := filepath.Join(p.Dir(), "n1", "data")
	if left := p.sh("n1", "ctr -n swarmnet images ls -q; ls "+data+"/volumes"); left != "kept" {
		t.Errorf("after a reset, only the volume should be left: %q", left)
	}
}

func (p page) imageSettings() {
	p.gives("run --rm "+inApp, "entry cmd")
	p.gives("run --rm "+inApp+" given -x", "entry given -x")
	p.gives("run --rm --entrypoint id "+inApp, "uid=1000(web) gid=1000(web) groups=50(staff),1000(web)")
	p.sandboxPrints(inApp+" --entrypoint= -e B=flag", "echo $A $B $HOME $PWD >/dev/stdout", "image flag /tmp /data")
	p.sandboxPrints(inApp+" --entrypoint= -u 7:8 -w /etc --hostname h", "id -u; id -g; pwd; hostname", "7 8 /etc h")
	p.types("n1", "run -d -P --name s --entrypoint sh "+inApp+` -- -c 'trap "exit 3" USR1; echo up; sleep 1d & wait'`)
	p.types("n1", "port s", "81/tcp")
	p.printsSoon("up", "logs", "s")
	p.gives("stop -t 100 s && swarmnet wait s && swarmnet rm s", "s 3 s")
	p.fails(127, "run "+inWhoami+" nosuch", "nosuch")
	p.fails(126, "run "+inWhoami+" /etc/passwd", "permission denied")
	p.fails(126, "run -u nosuch "+inWhoami, `user "nosuch"`)
	p.fails(125, "run --pull never --image localhost/nosuch", "localhost/nosuch", "image load")
	p.fails(125, "run --image localhost/Upper", "lower case")
	p.fails(125, "run --init=false -- true", "--image")
	p.fails(125, "run --read-only -- true", "--image")
	p.awaitContainers("n1", 0)
}

func (p page) containerMounts() {
	dir := p.t.TempDir()
	p.sandboxPrints(inApp+" --entrypoint= -v vol:/data", "cat version; echo kept >new", "one")
	p.sandboxPrints(inWhoami+" --mount src=vol,dst=/v,ro -v "+dir+":/out", "cat /v/new >/out/f; ! touch /v/x", "")
	p.sandboxPrints(inWhoami+" --read-only --tmpfs /t -v "+dir+":/in:ro",
		"cat /in/f; touch /x || touch /in/x || touch /t/x; ls /t", "kept x")
	p.fails(125, "run --mount type=bind,src="+dir+"/missing,dst=/x "+inWhoami+" true", dir+"/missing")
	p.fails(125, "run -v vol:/tmp -- true", "needs an image")
	p.types("n1", "run --name user -v vol:/v "+inWhoami+" true")
	p.gives("volume ls --format '{{.Name}} {{.UsedBy}}'", "vol user")
	p.fails(1, "volume rm vol", "used by user")
	p.fails(1, "volume rm ../local", "does not have")
	p.gives("rm user && swarmnet volume rm vol && swarmnet volume ls -q", "user vol")
}

func (p page) containerConfinement() {
	const status = "grep -E 'CapEff|NoNew|Seccomp:' /proc/self/status"
	p.sandboxPrints(inWhoami, status+"; echo $$", "CapEff: 00000000a80425fb NoNewPrivs: 0 Seccomp: 2 1")
	p.sandboxPrints(inWhoami+" -u web", status, "CapEff: 0000000000000000 NoNewPrivs: 0 Seccomp: 2")
	p.sandboxPrints(inWhoami+" --cap-drop ALL --cap-add NET_ADMIN --security-opt no-new-privileges --init",
		status+"; echo $PPID", "CapEff: 0000000000001000 NoNewPrivs: 1 Seccomp: 2 1")
	p.sandboxPrints(inWhoami+" --ulimit nofile=99 --sysctl net.core.somaxconn=77 --pids-limit 33 --cpus 0.5",
		`ulimit -n; cat /proc/sys/net/core/somaxconn; cd /sys/fs/cgroup
		cat pids.max cpu.max || cat pids/pids.max cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us`, "99 77 33 50000 100000")
	p.gives("run --name greedy -m 32m "+inWhoami+" sh -c 'a=x; while :; do a=$a$a; done'; echo $?", "137")
	p.types("n1", "inspect greedy && swarmnet rm greedy", "out of memory")
}

func (p page) containerCommands() {
	p.types("n1", "run -d --init -m 64m --name c "+inWhoami+" sh -c 'echo out; echo err >&2; exec sleep 1d'")
	p.printsSoon("out", "logs", "c")
	p.types("n1", "top c", "sleep 1d")
	p.types("n1", "ps", whoamiImage)
	p.types("n1", "stats c", "iB / 64MiB")
	p.gives("logs c 2>&1 >/dev/null", "err")
	p.gives("exec -u web -e A=b -w /tmp c sh -c 'id -u; echo $A $PWD; touch kept; exit 7'; echo $?", "1000 b /tmp 7")
	p.fails(127, "exec c nosuch", "nosuch")
	for _, cat := range []string{"exec -i c cat", "run --rm -i " + inWhoami + " cat"} {
		p.types("n1", cat+" </bin/busybox | cmp - /bin/busybox")
	}
	p.gives("restart c && swarmnet exec c ls /tmp", "c kept")
	p.gives("kill -s HUP c && swarmnet wait c && swarmnet rm c", "c 129 c")
}

func (p page) containerTerminals() {
	p.types("n1", "run -dit --name term "+inWhoami+" sh")
	for _, line := range []string{"run --rm -it " + inWhoami + " sh", "exec -it term sh", "attach term"} {
		p.typesOnTerminal("swarmnet "+line, false)
	}
	p.types("n1", "rm -f term")
}

// typesOnTerminal checks that a shell follows the size of a terminal, gets Ctrl-C, and passes on its exit status.
// If the client may miss a SIGWINCH, it gets more.
func (p page) typesOnTerminal(line string, missesSignals bool) {
	master, tty, err := process.OpenTerminal()
	if err != nil {
		p.t.Fatal(err)
	}
	defer master.Close()
	defer tty.Close()
	resize := func(rows uint16) {
		if err := process.ResizeTerminal(master, rows, 99); err != nil {
			p.t.Fatal(err)
		}
	}
	screen, signals, ended := &background{}, make(chan os.Signal, 1), make(chan int, 1)
	go io.Copy(screen, master)
	until := func(keys, want string, signal bool) {
		labtest.Eventually(p.t, line+" to show "+want, func() error {
			if text := screen.text(); !strings.Contains(text, want) {
				if signal && len(signals) == 0 {
					signals <- syscall.SIGWINCH
				}
				master.WriteString(keys)
				return fmt.Errorf("%q", text[max(0, len(text)-300):])
			}
			return nil
		})
	}
	resize(31)
	go func() {
		code, _ := p.Exec(p.t.Context(), lab.Command{
			Node: "n1", Argv: strings.Fields(line), Stdin: tty, Stdout: tty, Stderr: tty, Signals: signals,
		})
		ended <- code
	}()
	until("stty size\n", "31 99\r\n", false)
	resize(42)
	signals <- syscall.SIGWINCH
	until("stty size\n", "42 99\r\n", missesSignals)
	master.WriteString(`exec sh -c 'trap "exit 5" INT; echo $((6*111)); while :; do sleep 0.1; done'` + "\n")
	until("", "666", false)
	master.WriteString("\x03")
	if code := <-ended; code != 5 {
		p.t.Errorf("%s: status %d: %q", line, code, screen.text())
	}
}

func (p page) containerHealth() {
	const command = "--health-cmd 'echo out && echo err >&2 && test -e /tmp/ok'"
	for _, check := range []string{command, "--health-http 80/ok", "--health-tcp 81"} {
		p.types("n1", "run -d --name h --health-interval 200ms --health-retries 1 "+check+" "+
			inWhoami+" httpd -f -h /tmp")
		p.printsSoon("<unhealthy>", "inspect", "h", "--format", "<{{.Status.Health}}>")
		p.types("n1", "exec h sh -c 'touch /tmp/ok; httpd -p 81'")
		p.printsSoon("<healthy>", "inspect", "h", "--format", "<{{.Status.Health}}>")
		p.types("n1", "rm -f h")
	}
}

func (p page) imageArchives() {
	p.types("n1", "run -d --name old --entrypoint sleep "+inApp+" 1d")
	p.fails(1, "image rm "+appImage, "is used by")
	two := imageArchive(p.t, appImage, appOf(p.t, "two"))
	// Without its index, the archive is like one of Docker 20.
	p.sh("n1", fmt.Sprintf("tar --delete index.json <%s | gzip -1 >%[1]s.gz; truncate -s 1M %[1]s", two))
	p.fails(1, "image load -i "+two, "archive", "unexpected EOF")
	p.fails(1, "image load -i /bin/busybox", "not an archive")
	p.types("n1", "image load -i "+two+".gz")
	p.sandboxPrints(inApp+" --entrypoint=", "cat version", "two")
	p.gives("image ls -f reference=localhost/app --format {{.Tag}}", "1 <none>")
	p.types("n1", "image rm -f $(swarmnet image ls -q -f dangling=true) "+appImage)
	p.gives("restart -t 0 old && swarmnet exec old cat version && swarmnet rm -f old", "old one old")
	p.gives("image ls --format {{.Repository}}", "localhost/whoami")
	p.types("n1", "__complete run --image ''", whoamiImage)
}
