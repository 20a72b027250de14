package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// engineSocket sends requests to a socket of Docker's API on a node.
type engineSocket struct {
	t      *testing.T
	client *http.Client
}

func (s stacks) engineSocket(name string) engineSocket { return s.engineSocketOf("n1", name) }

func (s stacks) engineSocketOf(node, name string) engineSocket {
	path := strings.TrimSuffix(strings.TrimPrefix(s.socketOf(node), "unix://"), "swarmnet.sock") + name
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	s.t.Cleanup(transport.CloseIdleConnections)
	return engineSocket{s.t, &http.Client{Transport: transport}}
}

func (e engineSocket) send(method, path, body string) (status int, answer string) {
	e.t.Helper()
	req, err := http.NewRequestWithContext(e.t.Context(), method, "http://docker"+path, strings.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := e.client.Do(req)
	if err != nil {
		e.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		e.t.Fatalf("%s %s: %v", method, path, err)
	}
	return resp.StatusCode, string(text)
}

// gets sends a request of the form METHOD PATH [JSON]. The answer must have a status and some texts.
func (e engineSocket) gets(want int, line string, pieces ...string) string {
	e.t.Helper()
	f := append(strings.SplitN(line, " ", 3), "")
	status, answer := e.send(f[0], f[1], f[2])
	if status != want || slices.ContainsFunc(pieces, func(p string) bool { return !strings.Contains(answer, p) }) {
		e.t.Errorf("%.200s: got %d %s, want %d and %q", line, status, answer, want, pieces)
	}
	return answer
}

// getsSoon repeats a GET until it succeeds, and its answer has a text.
func (e engineSocket) getsSoon(path, piece string) {
	e.t.Helper()
	labtest.Eventually(e.t, path+" to have "+piece, func() error {
		status, answer := e.send(http.MethodGet, path, "")
		if status != http.StatusOK || !strings.Contains(answer, piece) {
			return fmt.Errorf("%d %s", status, answer)
		}
		return nil
	})
}

// version returns the Version.Index of an object.
func (e engineSocket) version(path string) string {
	return regexp.MustCompile(`"Index":(\d+)|$`).FindStringSubmatch(e.gets(http.StatusOK, "GET "+path))[1]
}

// TestContainersOnEveryRouteOfDocker sends each request of Docker's description of its API to both sockets.
func TestContainersOnEveryRouteOfDocker(t *testing.T) {
	longContainers(t)
	needContainers(t, "go")
	t.Parallel()
	s := stacks{managerWithWorkers(t, 0), t.TempDir()}
	s.withTalker()
	s.awaitContainerd("n1")
	s.run(0, `swarmnet network create -d overlay --attachable it; swarmnet cluster update --autolock
		swarmnet volume create -o type=cifs -o device=//192.0.2.254/a -o o=password=sesame it
		echo sesame | swarmnet secret create it -; echo sesame | swarmnet config create it -
		swarmnet run -d --name it --network it -p 8000:80 -e KEY=sesame --image `+talker)
	full, readOnly := s.engineSocket("docker.sock"), s.engineSocket("docker-ro.sock")
	const spec = `{"Name":"it","EndpointSpec":{"Ports":[{"TargetPort":80}]},"TaskTemplate":{
		"Networks":[{"Target":"it"}],
		"LogDriver":{"Name":"splunk","Options":{"token":"sesame"}},"ContainerSpec":{"Image":"` + talker + `",
		"Env":["KEY=sesame","UNSET"],"Secrets":[{"SecretName":"it"}],"Configs":[{"ConfigName":"it"}]}}}`
	full.gets(http.StatusCreated, "POST /services/create "+spec)
	s.run(0, "swarmnet service update --update-monitor 1ms --env-add B=sesame it")
	task := strings.TrimSpace(s.run(0, "swarmnet service ps -q it -f desired-state=running"))
	token := s.run(0, "swarmnet cluster join-token -q worker")
	hidden := []string{"sesame", "c2VzYW1l", token[:8], "SNKEY"}

	const state = `swarmnet events --since 1h --until 0s | grep 'actor="local"'
		swarmnet image ls -q; swarmnet volume ls`
	before, api, served := s.run(0, state), readOpenAPI(t), 0
	for _, pattern := range slices.Sorted(maps.Keys(api.Paths)) {
		noun := strings.Split(pattern, "/")[1]
		name := map[string]string{"tasks": task, "nodes": "n1", "images": talker, "distribution": talker}[noun]
		if name == "" {
			name = "it"
		}
		path := regexp.MustCompile(`\{\w+}`).ReplaceAllLiteralString(pattern, name)
		query := "?stdout=1&stream=0&verbose=1&status=1&force=1&h=9&w=9&name=other&fromImage=" + talker
		query += "&path=/etc&names=" + talker
		if noun == "events" {
			query += "&since=1&until=" + fmt.Sprint(time.Now().Unix())
		}
		if object, ok := strings.CutSuffix(path, "/update"); ok && noun != "containers" {
			query += "&rotateWorkerToken=1&version=" + full.version(object)
		}
		for method, op := range api.Paths[pattern] {
			method = strings.ToUpper(method)
			if strings.HasSuffix(path, "/wait") { // it only reads, and for long
				continue
			}
			reads := method == http.MethodGet || method == http.MethodHead
			status, answer := readOnly.send(method, "/v1.47"+path+query, bodyFor(noun, spec))
			if slices.ContainsFunc(hidden, func(h string) bool { return strings.Contains(answer, h) }) {
				t.Errorf("%s %s: the read-only socket shows %s", method, path, answer)
			}
			refused := status == http.StatusForbidden || status == http.StatusNotImplemented
			if !reads && !refused && !slices.Contains(changeNothing(), pattern) {
				t.Errorf("%s %s: the read-only socket answers %d %s", method, path, status, answer)
			}
			if !reads {
				continue
			}
			status, answer = full.send(method, path+query, "")
			var v any
			_ = json.Unmarshal([]byte(answer), &v)
			switch {
			case status == http.StatusOK:
				served++
				for _, misfit := range api.misfits("", op.Responses["200"].Schema, v) {
					t.Errorf("%s: %s", path, misfit)
				}
			case status != http.StatusNotImplemented && noun != "plugins" && noun != "exec":
				t.Errorf("%s %s: %d %s", method, path, status, answer)
			}
		}
	}
	if after := s.run(0, state); after != before || served < 30 {
		t.Errorf("%d routes are served, and the read-only socket has changed\n%s\nto\n%s", served, before, after)
	}
	full.gets(http.StatusOK, "GET /services/it", "sesame")
	readOnly.gets(http.StatusOK, "GET /services/it", "KEY=(hidden)")
}

// changeNothing returns the routes whose requests the read-only socket need not refuse. They find nothing to change.
func changeNothing() []string {
	return []string{"/build/prune", "/containers/prune", "/networks/prune", "/volumes/prune"}
}

// bodyFor returns a request that would change something.
func bodyFor(noun, service string) string {
	if noun == "services" {
		return service
	}
	name := map[string]string{"networks": `"Name":"other",`, "volumes": `"Name":"other",`}[noun]
	return `{` + name + `"Data":"eA==","Image":"` + talker + `","Cmd":["true"],"Container":"it","Role":"manager",` +
		`"Availability":"drain","RemoteAddrs":["192.0.2.9"],"serveraddress":"` + localRegistry + `","password":"x"}`
}

// TestE2EDockerAPI has the requests that need no containerd.
func TestE2EDockerAPI(t *testing.T) {
	t.Parallel()
	s := stacks{hosts(t, 2, "--audit-log", "/run/audit.log", "--docker-api-addr", ":2376"), t.TempDir()}
	e := s.engineSocket("docker.sock")
	e.gets(503, "GET /v1.24/services", "no cluster")
	e.gets(400, "GET /v1.23/info", "too old")
	e.gets(400, "GET /v1.52/info", "too new. Maximum supported API version is 1.47")
	e.gets(200, "POST /swarm/init {}")
	e.gets(201, `POST /networks/create {"Name":"back","Driver":"overlay"}`)

	// Keys have any case, older clients have Networks at the top, and unknown keys are named.
	const service = `{"name":"web","mode":{"replicated":{"replicas":0}},"Networks":[{"Target":"back"}],"Colour":"red",
		"TaskTemplate":{"ContainerSpec":{"Image":"` + pinnedImage + `","Env":["KEY=sesame"]}}}`
	e.gets(201, "POST /services/create "+service, "swarmnet does not know Colour")
	e.gets(409, "POST /services/create "+service)
	e.gets(400, `POST /services/create {"Name":`, "invalid JSON")
	e.gets(413, `POST /services/create {"Name":"`+strings.Repeat("a", 5<<20)+`"}`, "more than 4 MiB")
	e.gets(200, `GET /services?filters={"name":["we"]}`, `"Replicas":0`)
	e.getsSoon("/services/web", `"VirtualIPs"`)
	e.gets(400, `GET /services?filters={"colour":{"red":true}}`, "invalid filter 'colour'")
	e.gets(404, `GET /tasks?filters={"service":["none"]}`, "service none not found")
	read := e.version("/services/web")
	e.gets(400, "POST /services/web/update "+service, "invalid version")
	e.gets(500, "POST /services/web/update?version=0 "+service, "update out of sequence")
	s.run(0, "swarmnet service update -d --label-add a=b web")
	e.gets(500, "POST /services/web/update?version="+read+" "+service, "update out of sequence")
	e.gets(400, "DELETE /networks/back", "web")

	t.Run("over TLS", func(t *testing.T) { s.with(t).rolesOverTLS() })

	// Proxies keep their routes without a quorum.
	token := strings.TrimSpace(s.must("n1", "cluster", "join-token", "-q", "manager"))
	s.must("n2", "cluster", "join", "--token", token, "192.0.2.1")
	s.printsSoon("Reachable", "node", "ls")
	s.succeeds(s.Stop("n2", true))
	e.gets(503, `POST /secrets/create {"Name":"late","Data":"eA=="}`, "quorum")
	for path, piece := range map[string]string{"services": "web", "tasks": "[]", "networks": "back", "nodes": "n2"} {
		e.getsSoon("/"+path, piece)
	}
}

func (s stacks) rolesOverTLS() {
	curl := interpreter(s.t, "curl", "--version")
	s.run(0, `swarmnet cluster admin-cert --name ann --role operator -o ann
		swarmnet cluster admin-cert --name rob --role read-only -o rob`)
	as := func(name, request string, pieces ...string) string {
		s.t.Helper()
		return s.bash(lab.Outside, fmt.Sprintf("cd %s/%s; %s -sS --noproxy '*' -w '%%{http_code}' --cacert ca.pem "+
			"--cert cert.pem --key key.pem https://192.0.2.1:2376%s", s.home, name, curl, request), pieces...)
	}
	as("rob", "/services/web", "KEY=(hidden)")
	as("rob", "/services/web -X DELETE", "rob has the role read-only", "403")
	as("ann", "/services/web", "KEY=sesame")
	as("ann", "/swarm", `"JoinTokens":{"Worker":"","Manager":""}`, "200")
	as("ann", `/secrets/create -d '{"Name":"pw","Data":"c2VzYW1l"}'`, "201")
	as("ann", "/swarm/leave?force=1 -X POST", "403")
	s.bash(lab.Outside, "! "+curl+" -sk --noproxy '*' https://192.0.2.1:2376/_ping")

	events := s.logged("cd " + s.home + "/rob; " + curl + " -sSN --noproxy '*' --cacert ca.pem --cert cert.pem " +
		"--key key.pem https://192.0.2.1:2376/events?since=1")
	s.awaitOutput("n1", events, `"Type":"secret","Action":"create"`)
	s.run(0, "swarmnet cluster admin-cert revoke rob")
	s.awaitOutput("n1", events, `status [1-9]\d*$`)
	as("rob", "/services", "was revoked", "401")

	s.awaitOutput("n1", "cat /run/audit.log", `"Revoked"`)
	s.run(0, "cat /run/audit.log", `"From":"uid=0`, "admin:rob", "Control/RemoveService", "PermissionDenied",
		"admin:ann", lab.Addr(lab.Outside).String(), "!sesame", "!c2VzYW1l")
}
