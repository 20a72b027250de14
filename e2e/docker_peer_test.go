package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// peerRequest goes to Docker and to swarmnet. Both must give its status. Each field of Docker's JSON must have the
// same type in swarmnet's.
type peerRequest struct {
	status int
	line   string // METHOD PATH [JSON]; {{NAME}} stands for a value that was kept
	keep   string // NAME=FIELD keeps a value of the answer, as in version=.Version.Index
	says   string // both answers contain it
	lacks  string // fields that only Docker has, as patterns of path.Match such as .State.Health or .Mounts.0.*
}

// peer is an engine on n1, with the values that were kept of its answers.
type peer struct {
	name, socket string
	kept         map[string]string
}

// upWithPeers starts Debian's dockerd beside a daemon without a cluster. Both have whoamiImage.
func upWithPeers(t *testing.T) engineLab {
	t.Helper()
	needContainers(t, "dockerd", "docker", "curl")
	t.Parallel()
	c := engineLab{hosts(t, 1)}
	c.withWhoami("n1")
	c.startDockerWith("n1", "") // Swarm refuses live-restore
	c.do("n1", "docker load -i "+whoamiArchive(t))
	return c
}

// comparePeers sends the requests in their order, in the version of the API that Debian's dockerd has.
func (c engineLab) comparePeers(requests []peerRequest) {
	c.t.Helper()
	docker := peer{"Docker", "/run/docker.sock", map[string]string{}}
	ours := peer{"swarmnet", "/run/swarmnet/docker.sock", map[string]string{}}
	for _, r := range requests {
		for _, d := range shapeDifferences("", c.askPeer(docker, r), c.askPeer(ours, r)) {
			field, _, _ := strings.Cut(d, " ")
			if !slices.ContainsFunc(strings.Fields(r.lacks), func(pattern string) bool {
				ok, _ := path.Match(pattern, field)
				return ok
			}) {
				c.t.Errorf("%s: %s", r.line, d)
			}
		}
	}
}

// askPeer checks the status and the words of an answer, and returns its JSON, or nil.
func (c engineLab) askPeer(p peer, r peerRequest) (answer any) {
	c.t.Helper()
	line := r.line
	for name, value := range p.kept {
		line = strings.ReplaceAll(line, "{{"+name+"}}", value)
	}
	f := append(strings.SplitN(line, " ", 3), "")
	out, err := c.Run(c.t.Context(), "n1", "curl", "-sSg", "--noproxy", "*", "--unix-socket", p.socket, "-X", f[0],
		"-H", "Content-Type: application/json", "-d", f[2], "-w", "%{http_code}", "http://localhost/v1.41"+f[1])
	if err != nil || out.Code != 0 {
		c.t.Fatalf("%s: %s: %v: %s", p.name, line, err, out.Stderr)
	}
	body, ok := strings.CutSuffix(out.Stdout, fmt.Sprint(r.status))
	if !ok || !strings.Contains(body, r.says) {
		c.t.Errorf("%s: %s: got %q, want %q and the status %d", p.name, line, out.Stdout, r.says, r.status)
	}
	d := json.NewDecoder(strings.NewReader(body))
	d.UseNumber()
	if d.Decode(&answer) != nil {
		return nil
	}
	if name, field, ok := strings.Cut(r.keep, "="); ok {
		v := answer
		for key := range strings.SplitSeq(field[1:], ".") {
			v = fieldsOf(v)[key]
		}
		p.kept[name] = fmt.Sprint(v)
	}
	return answer
}

// fieldsOf returns the fields of a JSON object. A list has its first element as the field 0.
func fieldsOf(v any) map[string]any {
	if list, _ := v.([]any); len(list) > 0 {
		return map[string]any{"0": list[0]}
	}
	object, _ := v.(map[string]any)
	return object
}

// shapeDifferences lists the fields of theirs that ours lacks, or has with another type. null is like an empty value.
func shapeDifferences(at string, theirs, ours any) (out []string) {
	empty := slices.Contains([]string{"[]", "map[]"}, fmt.Sprint(theirs))
	if theirs != nil && fmt.Sprintf("%T", theirs) != fmt.Sprintf("%T", ours) && (ours != nil || !empty) {
		return []string{fmt.Sprintf("%s is %.60q for Docker, and %.60q here", at, fmt.Sprint(theirs), fmt.Sprint(ours))}
	}
	fields := fieldsOf(theirs)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		out = append(out, shapeDifferences(at+"."+key, fields[key], fieldsOf(ours)[key])...)
	}
	return out
}

func TestContainersAnswerLikeDocker(t *testing.T) {
	slowContainers(t)
	const image = `"Image":"` + whoamiImage + `"`
	const create = `POST /containers/create?name=one {` + image + `,"Labels":{"a":"b"},"ExposedPorts":{"80/tcp":{}},
		"Cmd":["sh","-c","trap 'exit 3' TERM; echo up; sleep 1d & wait"],
		"HostConfig":{"Binds":["vol:/v"],"PortBindings":{"80/tcp":[{}]},"Dns":["192.0.2.254"]}}`
	upWithPeers(t).comparePeers([]peerRequest{
		{status: 200, line: "GET /images/json", lacks: ".0.VirtualSize"},
		{status: 200, line: "GET /images/" + whoamiImage + "/json",
			lacks: ".Author .Comment .Container* .DockerVersion .GraphDriver.Data.* .Parent .VirtualSize"},
		{status: 404, line: "GET /images/nosuch/json", says: "o such image: nosuch"},
		{status: 404, line: "DELETE /images/nosuch", says: "No such image: nosuch"},
		{status: 201, line: `POST /volumes/create {"Name":"vol","Labels":{"a":"b"}}`, lacks: ".CreatedAt"},
		{status: 201, line: `POST /volumes/create {"Name":"vol"}`, lacks: ".CreatedAt"},
		{status: 200, line: `GET /volumes?filters={"label":["a=b"]}`, lacks: ".Volumes.0.CreatedAt"},
		{status: 200, line: "GET /volumes/vol", lacks: ".CreatedAt"},
		{status: 404, line: "GET /volumes/nosuch", says: "no such volume"},

		{status: 404, line: `POST /containers/create {"Image":"localhost/nosuch:1"}`, says: "No such image"},
		{status: 400, line: `POST /containers/create {}`},
		{status: 400, line: `POST /containers/create?name=a*b {` + image + `}`},
		{status: 201, line: create},
		{status: 409, line: create, says: `Conflict. The container name \"/one\" is already in use by container`},
		{status: 200, line: "GET /containers/json", says: "[]"},
		{status: 304, line: "POST /containers/one/stop"},
		{status: 409, line: "POST /containers/one/kill", says: "is not running"},
		{status: 409, line: `POST /containers/one/exec {"Cmd":["true"]}`, says: "is not running"},
		{status: 204, line: "POST /containers/one/start"},
		{status: 304, line: "POST /containers/one/start"},
		{status: 200, line: `GET /containers/json?filters={"label":["a"]}`, says: `"/one"`},
		{status: 400, line: `GET /containers/json?filters={"nosuch":["a"]}`, says: "nvalid filter"},
		{status: 200, line: "GET /containers/one/json", lacks: `.GraphDriver.Data.* .*.KernelMemory*
			.HostConfig.*Paths .*.OomKillDisable .NetworkSettings.Bridge .*.HairpinMode .*.LinkLocalIPv6*`},
		{status: 404, line: "GET /containers/nosuch/json", says: "No such container: nosuch"},
		{status: 200, line: "GET /containers/one/top"},
		{status: 200, line: "GET /containers/one/stats?stream=0",
			lacks: ".*.percpu_usage .memory_stats.max_usage .memory_stats.stats.* .blkio_stats.* .pids_stats.limit"},
		{status: 400, line: "GET /containers/one/logs"},
		{status: 201, line: `POST /containers/one/exec {"Cmd":["sh","-c","echo in; exit 4"],"AttachStdout":true}`,
			keep: "exec=.Id"},
		{status: 200, line: "POST /exec/{{exec}}/start {}", says: "\x01\x00\x00\x00\x00\x00\x00\x03in\n"},
		{status: 200, line: "GET /exec/{{exec}}/json", says: `"ExitCode":4`},
		{status: 404, line: "GET /exec/nosuch/json", says: "No such exec instance"},
		{status: 201, line: `POST /networks/create {"Name":"n"}`},
		{status: 200, line: `POST /networks/n/connect {"Container":"one"}`},
		{status: 403, line: `POST /networks/n/connect {"Container":"one"}`},
		{status: 404, line: `POST /networks/n/connect {"Container":"nosuch"}`, says: "No such container"},
		{status: 404, line: `POST /networks/nosuch/connect {"Container":"one"}`},
		{status: 200, line: `POST /networks/n/disconnect {"Container":"one"}`},
		{status: 409, line: "DELETE /containers/one"},
		{status: 409, line: "DELETE /volumes/vol"},
		{status: 409, line: "DELETE /images/" + whoamiImage},
		{status: 400, line: "POST /containers/one/kill?signal=NOSUCH"},
		{status: 204, line: "POST /containers/one/rename?name=two"},
		{status: 204, line: "POST /containers/two/stop?t=60"},
		{status: 200, line: "POST /containers/two/wait", says: `"StatusCode":3`},
		{status: 200, line: "GET /containers/two/logs?stdout=1", says: "\x01\x00\x00\x00\x00\x00\x00\x03up\n"},
		{status: 204, line: "POST /containers/two/restart"},
		{status: 204, line: "POST /containers/two/kill"},
		{status: 200, line: "POST /containers/prune"},
		{status: 404, line: "DELETE /containers/two", says: "No such container: two"},
		{status: 200, line: "POST /volumes/prune", says: `["vol"]`},
		{status: 204, line: "DELETE /volumes/vol?force=1"},
		{status: 200, line: "DELETE /images/" + whoamiImage, says: `"Untagged":"` + whoamiImage},
	})
}
