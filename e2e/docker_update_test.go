package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// limitsScript defines functions for a dockerNode. limits prints the memory, the CPU quota and the processes that the
// kernel allows a sandbox, with either version of cgroups.
const limitsScript = `
	run() { docker run --dns 192.0.2.254 "$@"; }
	limits() {
		pid=$(docker inspect -f '{{.State.Pid}}' $1)
		for file in memory.limit_in_bytes memory.max cpu.cfs_quota_us cpu.max pids.max; do
			while IFS=: read _ controller path; do
				cut -d' ' -f1 /sys/fs/cgroup/$controller$path/$file 2>/dev/null
			done </proc/$pid/cgroup
		done | sed -E "s/^(-1|.{19}|4194304)$/max/; s/^$(($(sort -n \
			/proc/sys/kernel/pid_max /proc/sys/kernel/threads-max | head -n1) * 15 / 100))$/share/"
	}
`

func TestContainersAreUpdatedAndShareVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1)}}
	d.withWhoami("n1")
	d.tells("docker load -i " + imageArchive(t, appImage, appOf(t, "one")))
	d.updates()
	d.volumesFrom()
}

func (d dockerNode) updates() {
	says := func(script, want string) {
		d.t.Helper()
		d.says(limitsScript+script, want)
	}
	says(`run -d --name box --network bridge $I sleep 1d >/dev/null; limits box
		docker update -m 64m --cpu-quota 50000 --pids-limit 50 box; limits box`, "max max share box 67108864 50000 50")
	says("docker update -m 128m --restart always box; limits box", "box 134217728 50000 50")
	d.tells(`docker exec box busybox dd if=/dev/zero of=/dev/shm/f bs=1M count=20
		docker update -m 8m --cpus 1 --restart no box; docker update -m 1k box`, "uses more memory", "too low")
	says("limits box", "134217728 50000 50")
	says(`swarmnet run -d --name host -m 64m --cpus 1 -- sleep 1d >/dev/null; swarmnet update -m 32m --cpus 0 host
		docker network create --attachable two >/dev/null
		docker network disconnect bridge box; docker network connect two box; docker stop -t0 box`, "host box")

	d.stopDaemon("n1")
	d.startDaemon("n1")
	d.awaitOutput("n1", dockerAPI+"docker inspect -f '{{.State.Status}}' box", "running")
	const show = "docker inspect box -f " +
		"'{{with .HostConfig}}{{.NetworkMode}} {{.Memory}} {{.CpuQuota}} {{.NanoCpus}} {{.RestartPolicy.Name}}{{end}}'"
	says("limits host; limits box; "+show, "33554432 max share 134217728 50000 50 bridge 134217728 50000 0 always")
	says("swarmnet update -m 0 --cpus 0.2 --pids-limit 0 box; limits box; "+show,
		"box max 20000 max bridge 0 0 200000000 always")

	// An update reaches a container at any moment of a crash loop.
	says(`run -d --name loop --restart always $I false >/dev/null
		for n in 21 22 23 24; do docker update --pids-limit $n --restart always loop; done | uniq
		docker update --restart no loop`, "loop loop")
	d.awaitOutput("n1", dockerAPI+"docker inspect -f '{{.State.Status}}' loop", "exited")
	d.tells("docker rm -f box host loop")
}

func (d dockerNode) volumesFrom() {
	const run = "docker run --rm --dns 192.0.2.254 "
	// The source never starts, and only its image has the file.
	d.says(`docker create --name data -v /data -v named:/named:ro $APP >/dev/null
		`+run+`--volumes-from data -v /data $I sh -c 'cat /data/version; echo two >/data/new; touch /named/f 2>&1'`,
		"one touch: /named/f: Read-only file system")
	d.says("swarmnet run --rm --dns 192.0.2.254 --volumes-from data:ro --image $I -- "+
		"sh -c 'cat /data/new; touch /data/f 2>&1'", "two touch: /data/f: Read-only file system")
	d.says("docker create --dns 192.0.2.254 --name heir --volumes-from data $I cat /data/new >/dev/null; "+
		"docker rm -v data; docker start -a heir", "data two")

	d.tells(run + "-d --name first --mount src=only,dst=/only,volume-label=swarmnet.exclusive=true $I sleep 1d")
	d.tells(run+"--volumes-from first $I true", "first already writes to volume only", "is exclusive")
	d.says(run+"--volumes-from first:ro $I echo reads", "reads")

	// The images share their large layer, so it counts for the one that goes last.
	prune := func(script, size string) {
		d.t.Helper()
		if out := d.tells(script); !regexp.MustCompile(`reclaimed space: ` + size).MatchString(out) {
			d.t.Errorf("%s: got %q, want a size like %s", script, out, size)
		}
	}
	prune("docker image prune -af", `[1-9][\d.]*k?B`)
	prune(`docker rm -f first; docker run --dns 192.0.2.254 -v /v $I sh -c \
		'head -c 3000000 /dev/urandom >/f; head -c 5000000 /dev/urandom >/v/f'
		docker container prune -f`, `[3-9][\d.]*MB`)
	prune("docker volume prune -f", `5[\d.]*MB`)
	prune("docker image prune -af", `[\d.]+MB`)
}

// attachLikePortainer types a line into the shell of a container. Portainer's request has no host and no version.
func (e engineSocket) attachLikePortainer(id string) {
	e.t.Helper()
	if !regexp.MustCompile(`^[0-9a-f]+$`).MatchString(id) {
		e.t.Errorf("Portainer refuses to attach to the id %s", id)
	}
	conn, err := e.client.Transport.(*http.Transport).DialContext(e.t.Context(), "", "")
	if err != nil {
		e.t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "POST /containers/%s/attach?stdin=1&stdout=1&stderr=1&stream=1 HTTP/1.1\r\nHost: \r\n"+
		"Content-Length: 0\r\nContent-Type: application/json\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n", id)
	in := bufio.NewReader(conn)
	if resp, err := http.ReadResponse(in, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		e.t.Fatalf("attach: %v, %v", resp, err)
	}
	e.gets(200, "POST /containers/"+id+"/resize?h=30&w=111")
	_, _ = io.WriteString(conn, "until stty size | grep 111; do sleep 0.1; done\r")
	for line := ""; !strings.Contains(line, "30 111"); {
		line, err = in.ReadString('\n')
		if err != nil {
			e.t.Fatalf("the shell has not answered: %v", err)
		}
	}
}

func TestContainersChangeLikeDocker(t *testing.T) {
	slowContainers(t)
	c := upWithPeers(t)
	create := func(name, host string) string {
		return fmt.Sprintf(`POST /containers/create?name=%s {"Image":%q,"Cmd":["sh"],"Tty":true,"OpenStdin":true,
			"HostConfig":{"Dns":["192.0.2.254"],%s},"NetworkingConfig":{}}`, name, whoamiImage, host)
	}
	shows := func(name, piece string) peerRequest {
		return peerRequest{status: 200, line: "GET /containers/" + name + "/json", says: piece, lacks: "*"}
	}
	const update = "POST /containers/tf/update "
	c.comparePeers([]peerRequest{
		{status: 201, line: `POST /networks/create {"Name":"net","Attachable":true}`, keep: "net=.Id"},
		{status: 200, line: "GET /networks/net", says: `"Attachable":true`},

		// These are the requests of Terraform's provider for networks_advanced, and for a change in place.
		{status: 201, line: create("tf", `"NetworkMode":"bridge","Binds":["vol:/v"]`)},
		{status: 200, line: `POST /networks/bridge/disconnect {"Container":"tf","Force":false}`},
		{status: 200, line: `POST /networks/{{net}}/connect {"Container":"tf",
			"EndpointConfig":{"IPAMConfig":{},"Aliases":["www"]}}`},
		{status: 204, line: "POST /containers/tf/start"},
		shows("tf", `"NetworkMode":"bridge"`),
		{status: 200, line: "GET /containers/json", says: `"NetworkMode":"bridge"`, lacks: "*"},
		{status: 200, line: update + `{"CpuShares":512,"Memory":67108864,"MemorySwap":-1,"CpusetCpus":"",
			"PidsLimit":null,"RestartPolicy":{"Name":"on-failure","MaximumRetryCount":2}}`},
		shows("tf", `"CpuShares":512,"Memory":67108864`),
		shows("tf", `"MemorySwap":-1`),
		shows("tf", `{"Name":"on-failure","MaximumRetryCount":2}`),

		{status: 200, line: update + `{}`},
		{status: 400, line: update + `{"Memory":1000}`},
		{status: 400, line: update + `{"Memory":67108864,"MemorySwap":33554432}`},
		{status: 400, line: update + `{"NanoCpus":500000000,"CpuQuota":5000}`},
		{status: 400, line: update + `{"RestartPolicy":{"Name":"often"}}`},
		{status: 400, line: update + `{"RestartPolicy":{"Name":"always","MaximumRetryCount":2}}`},
		{status: 404, line: "POST /containers/nosuch/update {}", says: "No such container"},
		{status: 201, line: create("once", `"AutoRemove":true,"VolumesFrom":["tf:ro"]`)},
		{status: 409, line: `POST /containers/once/update {"RestartPolicy":{"Name":"always"}}`},
		shows("once", `"RW":false`),
		{status: 400, line: create("bad", `"VolumesFrom":["nosuch"]`), says: "No such container: nosuch"},
		{status: 400, line: create("bad", `"VolumesFrom":["tf:rx"]`)},
	})
	for _, socket := range []string{"../docker.sock", "docker.sock"} {
		e := stacks{c.cluster, t.TempDir()}.engineSocket(socket)
		idOf := func(path string) string { return decode[struct{ ID string }](t, e.gets(200, "GET "+path)).ID }
		e.attachLikePortainer(idOf("/containers/tf/json"))

		mode := `"NetworkMode":"` + idOf("/networks/net") + `"`
		e.gets(201, create("byid", mode))
		e.gets(200, "GET /containers/byid/json", mode)
		_, answer := e.send("POST", "/networks/bridge/disconnect", `{"Container":"byid"}`)
		if !strings.Contains(answer, "is not connected to the network bridge") {
			t.Errorf("%s: Terraform fails at %s", socket, answer)
		}
	}
	c.comparePeers([]peerRequest{
		{status: 201, keep: "exec=.Id", line: `POST /containers/tf/exec {"AttachStdout":true,
			"Cmd":["sh","-c","head -c 4194304 /dev/urandom | tee /f >/v/f"]}`},
		{status: 200, line: "POST /exec/{{exec}}/start {}"},
		{status: 204, line: "POST /containers/tf/stop?t=0"},
		{status: 200, line: "POST /containers/prune", says: `"SpaceReclaimed":4`},
		{status: 200, line: "POST /volumes/prune", says: `"SpaceReclaimed":4`},
		{status: 200, line: "POST /images/prune", says: `"SpaceReclaimed":0`},
	})
}
