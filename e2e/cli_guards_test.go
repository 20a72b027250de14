package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestE2EPoliciesThroughEveryClient(t *testing.T) {
	t.Parallel()
	s := stacks{managerWithWorkers(t, 0), t.TempDir()}
	e := s.engineSocket("docker.sock")
	const (
		policies = "swarmnet service inspect --format '{{.Spec.AllowFrom}} {{.Spec.AllowTo}}' s_a"
		deploy   = "swarmnet stack deploy -c stack.yml s"
	)
	update := func(query, labels string, warnings ...string) {
		t.Helper()
		body := `{"Labels":{` + labels + `"com.docker.stack.namespace":"s"},"Mode":{"Replicated":{"Replicas":0}},
			"TaskTemplate":{"ContainerSpec":{"Image":"` + pinnedImage + `"}}}`
		e.gets(200, "POST /services/s_a/update?version="+e.version("/services/s_a")+query+" "+body, warnings...)
	}

	t.Log("a label that would have no effect is refused")
	s.run(1, "swarmnet service create --name s_a --replicas 0 --label swarmnet.allow-from=a -- true", "use --allow-from")
	s.run(1, "swarmnet service create --name s_a --replicas 0 --label swarmnet.alow-to=none -- true", "did you mean")
	const file = "services: {a: {image: " + pinnedImage + ", x-swarmnet: {allow-to: none}, " +
		"deploy: {replicas: 0, labels: {swarmnet.allow-from: a}}}}"
	s.file("stack.yml", strings.Replace(file, "allow-from", "allow-form", 1))
	s.keeps(1, deploy, "did you mean swarmnet.allow-from?")
	s.file("stack.yml", file)
	s.run(0, deploy)

	t.Log("Docker's updates and rollbacks keep both policies")
	update("", `"swarmnet.allow-from":"a",`, "swarmnet.allow-to=any removes it")
	update("&rollback=previous", "")
	e.gets(400, "POST /services/s_a/update?version="+e.version("/services/s_a")+` {"Labels":{"swarmnet.alow-to":"any"},
		"TaskTemplate":{"ContainerSpec":{"Image":"`+pinnedImage+`"}}}`, "did you mean swarmnet.allow-to?")
	s.run(0, policies, "[s_a] [none]")

	t.Log("Docker's clients remove a policy by its value, and not by leaving it out")
	update("", `"swarmnet.allow-from":"any","swarmnet.allow-to":"10.0.0.0/8",`)
	s.run(0, policies, "[] [10.0.0.0/8]")
	update("", "", "swarmnet.allow-to=any removes it")
	s.run(0, policies, "[] [10.0.0.0/8]")

	t.Log("a rollback that would only undo a policy is refused")
	s.run(0, "swarmnet service create --name b --replicas 0 -- true; swarmnet service update --allow-to none b")
	e.gets(503, "POST /services/b/update?rollback=previous&version="+e.version("/services/b"), "--allow-to any b")

	s.run(125, "swarmnet run --rm --network none --label swarmnet.allow-to=none -- true", "no effect on a standalone")
	s.run(2, "swarmnet network create --label swarmnet.allow-to=none one", "no effect on a network")
	e.gets(400, `POST /networks/create {"Name":"two","Labels":{"swarmnet.allow-to":"none"}}`, "no effect on a network")
}

// withoutRemoteExec returns a manager with remote-exec: off, and a function for an admin's requests over TLS.
func withoutRemoteExec(t *testing.T) (stacks, func(request string, pieces ...string)) {
	curl := interpreter(t, "curl", "--version")
	s := stacks{hosts(t, 1, "--remote-exec", "off", "--docker-api-addr", ":2376"), t.TempDir()}
	s.run(0, "swarmnet cluster init; swarmnet cluster admin-cert --name ann --role admin -o ann")
	return s, func(request string, pieces ...string) {
		t.Helper()
		s.bash(lab.Outside, fmt.Sprintf("cd %s/ann; %s -sS --noproxy '*' -w '%%{http_code}' --cacert ca.pem "+
			"--cert cert.pem --key key.pem https://192.0.2.1:2376%s", s.home, curl, request), pieces...)
	}
}

func TestE2ERemoteExecOffCoversDockersAPI(t *testing.T) {
	t.Parallel()
	s, overTLS := withoutRemoteExec(t)
	s.run(0, "swarmnet run -d --name box --network none -- sleep 1000")
	for _, request := range []string{
		`exec -d '{"Cmd":["true"]}'`, "attach?stream=1 -X POST --max-time 60", `resize?h=9\&w=9 -X POST`,
		"archive?path=/etc", "archive?path=/tmp -X PUT -d x",
	} {
		overTLS("/containers/box/"+request, "remote-exec: off", "403")
	}
	overTLS("/containers/box/json", `"Name":"/box"`)

	prepared := s.engineSocket("docker.sock").gets(201, `POST /containers/box/exec {"Cmd":["true"]}`)
	id := strings.Split(prepared, `"`)[3]
	overTLS("/exec/"+id+`/start -d '{"Detach":true}'`, "remote-exec: off", "403")
}

func TestContainersWithoutRemoteExecStartOnlyLocally(t *testing.T) {
	longContainers(t)
	needContainers(t, "curl")
	t.Parallel()
	s, overTLS := withoutRemoteExec(t)
	s.withTalker()
	s.awaitContainerd("n1")
	s.run(0, "swarmnet image pull "+talker)
	const spec = `{"Image":"` + talker + `","HostConfig":{"NetworkMode":"none"}}`
	overTLS("/containers/create -d '"+spec+"'", "remote-exec: off", "403")
	e := s.engineSocket("docker.sock")
	e.gets(201, "POST /containers/create "+spec)
	e.gets(400, `POST /containers/create {"Labels":{"swarmnet.allow-to":"none"},`+spec[1:], "no effect on a standalone")
}

// A call is recorded whatever its result, so the container needs no image.
func TestE2EAuditOfCpNamesContainerAndPath(t *testing.T) {
	t.Parallel()
	s := stacks{hosts(t, 1, "--audit-log", "/run/audit.log"), t.TempDir()}
	s.run(0, "swarmnet run -d --name box --network none -- sleep 1000")
	s.run(1, "swarmnet cp box:/read-by-cli .", "has no image")
	s.run(1, "touch file; swarmnet cp file box:/written-by-cli", "has no image")
	e := s.engineSocket("docker.sock")
	e.send("GET", "/containers/box/archive?path=/read-by-docker", "")
	e.send("PUT", "/containers/box/archive?path=/written-by-docker", "")
	for _, path := range []string{"read-by-cli", "written-by-cli", "read-by-docker", "written-by-docker"} {
		s.awaitOutput("n1", "cat /run/audit.log", `"container":"box","path":"/`+path+`","ref":"\w+"`)
	}
}
