package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// seeded has files for a volume.
var seeded = []labimage.File{
	{Name: "data/", Mode: 0o750, Owner: 1000}, {Name: "data/seed", Mode: 0o644, Owner: 1000, Data: []byte("seed\n")},
}

// TestContainersAsStackFilesHaveThem shares one node between the settings of images, mounts and processes.
func TestContainersAsStackFilesHaveThem(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	p := page{managerWithWorkers(t, 0)}
	p.startContainerd("n1")
	p.awaitContainerd("n1")
	p.types("n1", "network create -d overlay app")
	in := p.load("plain:1", map[string]any{"Cmd": []string{"sleep", "1d"}}, seeded...)
	for _, part := range []struct {
		name string
		test func(page, string)
	}{
		{"volumes", page.volumesAreFilled}, {"devices of volumes", page.volumeDevices}, {"binds", page.bindOptions},
		{"process", page.processSettings}, {"passwords", page.volumePasswords}, {"EXPOSE", page.exposedPorts},
		{"HEALTHCHECK", page.imageChecks},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(page{cluster{p.Lab, t}}, in) })
	}
}

// awaitNoFilesOfTasks waits until n1 has neither unnamed volumes nor mount points.
func (p page) awaitNoFilesOfTasks() {
	p.t.Helper()
	dir := p.Dir() + "/n1/data/volumes"
	p.awaitOutput("n1", "ls -A "+dir+" | grep -E '^.(task|mount|tmpfs)'; grep "+dir+" /proc/mounts", "^$")
}

func (p page) volumesAreFilled(in string) {
	p.gives("volume create --label a=b empty && swarmnet volume create bare", "empty bare")
	p.gives("volume inspect -f '{{.Driver}} {{.Labels.a}}' empty && swarmnet volume ls -q -f label=a", "local b empty")
	p.sandboxPrints(in+"-v empty:/data", "cat /data/seed; echo own >/data/seed; busybox stat -c %u:%a /data",
		"seed 1000:750")
	p.sandboxPrints(in+"-v bare:/data:nocopy", "ls /data", "")
	p.sandboxPrints(in+"-v empty:/data", "cat /data/seed; busybox ln -s / /data/out", "own")
	p.sandboxPrints(in+"--mount src=empty,dst=/a,volume-subpath=new/dir --mount src=empty,dst=/f,volume-subpath=seed",
		"touch /a/b; cat /f; ls /a", "own b")
	p.fails(125, "run --rm --mount src=empty,dst=/a,volume-subpath=out/etc"+in, "volume empty", "escapes")

	with := p.load("volume:1", map[string]any{"Volumes": setOf("/data"), "User": "web"}, seeded...)
	p.types("n1", "run --name v --read-only -v /tmp"+with+"sh -c 'echo a >>/data/seed; touch /tmp/b; cat /data/seed'")
	p.gives("start -a v && swarmnet rm -v v", "seed a a v")
	p.gives("volume rm empty bare && swarmnet volume ls -q", "empty bare")
	p.awaitNoFilesOfTasks()
}

func (p page) volumeDevices(in string) {
	dir := p.t.TempDir()
	p.types("n1", "volume create -o type=none -o o=bind -o device="+dir+" bound")
	p.fails(1, "volume create -o type=none -o o=bind -o device=/etc bound", "other options")
	p.sandboxPrints(in+"-v bound:/data", "echo more >>/data/seed", "")
	p.gives("volume rm bound && cat "+dir+"/seed", "bound seed more")

	const memory = "--mount src=m,dst=/m,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=1m"
	p.types("n1", "run -d --name first "+memory+in+"&& swarmnet exec first touch /m/shared")
	p.sandboxPrints(in+"-v m:/m", "ls /m; grep -w /m /proc/mounts | grep -o size=1024k", "shared size=1024k")
	p.types("n1", "rm -f first && swarmnet volume rm m")

	p.sandboxPrints(in+"-v full:/data", "true", "")
	p.fails(125, "run --rm "+strings.Replace(memory, "src=m", "src=full", 1)+in, "has files on this node")
	p.fails(125, "run --rm --mount dst=/a,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/no/such"+in,
		"cannot mount /no/such")
	p.awaitNoFilesOfTasks()
}

func (p page) bindOptions(in string) {
	p.sh("n1", "mkdir /run/b; mount -t tmpfs b /run/b; mount --make-shared /run/b; mkdir /run/b/later")
	p.types("n1", "run -d --name b -v /run/b:/slave:ro,z,rslave -v /run/b:/private:cached "+
		"--mount type=bind,src=/run/b/made,dst=/made,bind-create-src"+in)
	p.sh("n1", "mount -t tmpfs later /run/b/later; touch /run/b/later/seen /run/b/made/it")
	p.gives("exec b sh -c 'echo /*/later/s* /made/*' && swarmnet rm -f b", "/slave/later/seen /made/it b")
}

func (p page) processSettings(in string) {
	p.sandboxPrints(in+"--group-add staff --group-add 77 --shm-size 3m --device /dev/zero:/dev/mine:r",
		`id -G | busybox xargs -n1 | busybox sort -n; grep -o size=3072k /proc/mounts; busybox head -c2 /dev/mine |
		busybox wc -c; cat /proc/sys/net/ipv4/ping_group_range`, "0 50 77 size=3072k 2 0 2147483647")
	p.fails(125, "run --rm --device /etc/passwd"+in, "no device")
	p.fails(126, "run --rm --group-add nosuch"+in, "nosuch")
	p.fails(125, "run --shm-size 1m -- true", "--image")

	p.sh("n1", "prlimit --pid $(cat /run/containerd.pid) --msgqueue=4321:")
	p.sandboxPrints(in, "grep -c 4321 /proc/self/limits || true", "0")

	p.types("n1", "run --name log --log-opt max-size=2m --log-opt max-file=3"+in+"busybox seq -w 150000 >/dev/null")
	p.gives("logs --tail 1 log && cd "+p.Dir()+"/n1/data/task-logs/$(swarmnet inspect -f {{.ID}} log) && ls",
		"150000 log log.1 log.2")
	p.gives("logs log 2>/dev/null | wc -l | grep -c '^1[0-4]....$' && swarmnet rm log", "1 log")
	p.awaitNoFilesOfTasks()
}

func (p page) volumePasswords(in string) {
	cert := p.t.TempDir() + "/reader"
	p.types("n1", "cluster admin-cert --role read-only -o "+cert)
	p.types("n1", "service create -d --name share --restart-condition none --mount 'src=share,dst=/a,volume-opt=type="+
		`nosuchfs,volume-opt=device=//127.0.0.9/a,"volume-opt=o=user=ann,password=sesame"'`+in)
	p.printsSoon("no file system nosuchfs", "service", "ps", "--no-trunc", "share")
	reader := "swarmnet --host 192.0.2.1:4747 --cert-path " + cert
	out := p.bash("n1", reader+" service inspect share; "+reader+" inspect --type task share.1; "+
		"swarmnet events --since 1h --until 0s --format json | grep share; swarmnet service rm share; "+
		"cat "+p.Dir()+"/n1/*.log", "//127.0.0.9/a")
	if at := strings.Index(out, "sesame"); at >= 0 {
		p.t.Errorf("the password shows: %s", out[max(0, at-300):at+6])
	}
}

func (p page) exposedPorts(string) {
	const script = "httpd -p 127.0.0.1:443; until [ -e /go ]; do sleep 0.1; done; exec httpd -f"
	in := p.load("exposes:1", map[string]any{
		"ExposedPorts": map[string]any{"80/tcp": struct{}{}, "443/tcp": struct{}{}},
		"Cmd":          []string{"sh", "-c", script},
	})
	p.types("n1", "service create -d --name back --network app --stop-signal KILL"+in)
	p.awaitOutput("n1", "swarmnet inspect --type task back.1", "no health check: .*until it listens.*add a check")
	p.gives("service ls -f name=back --format {{.Replicas}}", "0/1")
	p.types("n1", "exec $(swarmnet ps -q -f name=back) touch /go")
	p.awaitOutput("n1", "swarmnet service ls -f name=back", "1/1")
	p.types("n1", "service rm back")
}

func (p page) imageChecks(string) {
	release := func(tag, script string) string {
		return p.load("checked:"+tag, map[string]any{
			"Cmd": []string{"sh", "-c", script + "; exec sleep 1d"}, "StopSignal": "KILL",
			"Healthcheck": map[string]any{
				"Test": []string{"CMD-SHELL", "test -e /ok"}, "Interval": 300 * time.Millisecond, "Retries": 2,
				"StartPeriod": time.Hour,
			},
		})
	}
	good, broken := release("good", "touch /ok"), release("broken", "true")
	const health = "inspect -f '<{{.State.Health.Status}}>' "
	p.types("n1", "run -d --name sick --health-start-period 1ms"+broken)
	p.awaitOutput("n1", "swarmnet "+health+"sick", "<unhealthy>")
	p.types("n1", "exec sick touch /ok")
	p.awaitOutput("n1", "swarmnet "+health+"sick", "<healthy>")
	p.types("n1", "rm -f sick")

	p.types("n1", "service create --name app --update-monitor 1ms --restart-delay 100ms"+good)
	first := p.types("n1", "ps -q -f name=app")
	p.stopDaemon("n1")
	p.startDaemon("n1")
	p.awaitOutput("n1", "swarmnet exec "+first+" busybox rm /ok && echo done", "done")
	p.printsSoon("the image's health check ended with status 1", "service", "ps", "--no-trunc", "app")
	p.printsSoon("1/1", "service", "ls", "-f", "name=app")

	p.bash("n1", "swarmnet service update app --health-start-period 1ms"+broken+"2>&1 || echo status $?",
		"update paused", "status 1")
	p.types("n1", "service update app --no-healthcheck && swarmnet service rm app")
}

// TestContainersLeaveNothingOld rolls out releases on a worker, which knows no spec of a service, and cuts its power.
func TestContainersLeaveNothingOld(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker-registry", "openssl")
	t.Parallel()
	p := page{managerWithWorkers(t, 1)}
	p.startContainerd("n1", "n2")
	dir := p.startRegistries()
	for _, n := range []string{"n1", "n2"} {
		p.sh(n, fmt.Sprintf("install -D -t %s/certs.d/%s %s/ca.crt", p.DockerConfig(n), tlsRegistry, dir))
		p.logIn(n, registryPassword)
	}
	const image = tlsRegistry + "/app:1"
	const tags = "swarmnet images --format '{{.Tag}}' | sort | xargs"
	p.pushApp("by hand")
	// A pull by the tag alone would keep that tag from the service's images.
	p.bash("n2", "pinned=$(swarmnet pull -q "+image+"); swarmnet rmi "+image+"; swarmnet pull -q $pinned")
	p.types("n2", "load -i "+imageArchive(t, "localhost/loaded:2", appOf(t, "loaded")))
	p.awaitContainerd("n1", "n2")
	p.types("n1", "node update --availability pause n1")
	command := "service create --name app --stop-signal KILL --entrypoint sleep"
	for _, version := range []string{"one", "two", "three"} {
		p.pushApp(version)
		p.types("n1", command+" --update-monitor 1ms --rollback-monitor 1ms --image "+image+" -- 1d")
		command = "service update app"
	}
	p.awaitOutput("n2", tags, "^1 2 <none> <none>$") // three, loaded, two, by hand
	p.types("n2", "run --rm --pull never --entrypoint cat --image "+image+" version", "three")

	p.types("n1", "node update --availability active n1")
	if err := p.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	p.awaitOutput("n1", "swarmnet service ps app --format '{{.Node}} {{.CurrentState}}'", "n1 Running")
	p.startDaemon("n2")
	p.startContainerd("n2")
	p.awaitContainers("n2", 0)

	p.bash("n2", "swarmnet image prune -af --filter until=2020-01-01; "+tags, "1 2 <none> <none>")
	p.bash("n2", "swarmnet image prune -f | wc -l; "+tags, "2\n1 2 <none>")
	p.bash("n2", "swarmnet image prune -af", "localhost/loaded:2")
	p.sh("n1", "rm -r "+dir+"/store")
	p.types("n1", "node update --availability pause n1 && swarmnet service rollback app")
	p.types("n2", "exec $(swarmnet ps -q) cat version", "two")

	p.stopDaemon("n1")
	p.refused("n2", 1, []string{"the managers cannot tell"}, "image", "prune", "-af")
}
