package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// open returns the body of a GET, which ends with the test.
func (e engineSocket) open(path string) (io.ReadCloser, error) {
	req, _ := http.NewRequestWithContext(e.t.Context(), http.MethodGet, "http://docker"+path, nil)
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("%s: %s", path, resp.Status)
	}
	return resp.Body, nil
}

// onEvents passes each later event to take, with mu locked.
func (e engineSocket) onEvents(mu *sync.Mutex, take func(events.Message)) {
	body, err := e.open("/events")
	if err != nil {
		e.t.Fatal(err)
	}
	go func() {
		defer body.Close()
		for d := json.NewDecoder(body); ; {
			var m events.Message
			if d.Decode(&m) != nil {
				return
			}
			mu.Lock()
			take(m)
			mu.Unlock()
		}
	}()
}

// containersOf returns the containers of a service that have a status.
func (e engineSocket) containersOf(service, status string) []container.Summary {
	return decode[[]container.Summary](e.t, e.gets(200, fmt.Sprintf(
		`GET /containers/json?all=1&filters={"label":["com.docker.swarm.service.name=%s"],"status":[%q]}`,
		service, status)))
}

func (e engineSocket) awaitContainersOf(service, status string, n int) (all []container.Summary) {
	e.t.Helper()
	labtest.Eventually(e.t, fmt.Sprint(n, " ", status, " containers of ", service), func() error {
		all = e.containersOf(service, status)
		if len(all) != n {
			return fmt.Errorf("there are %d", len(all))
		}
		return nil
	})
	return all
}

// dozzle makes Dozzle's requests: at each start event, it inspects the container by its short id and follows its log.
type dozzle struct {
	engineSocket
	mu           sync.Mutex
	events, logs map[string]string // by container
}

func startDozzle(e engineSocket) *dozzle {
	d := &dozzle{engineSocket: e, events: map[string]string{}, logs: map[string]string{}}
	e.gets(200, "GET /info", `"NodeID"`)
	e.gets(200, "GET /containers/json?all=1")
	e.onEvents(&d.mu, func(m events.Message) {
		id := m.Actor.Attributes["com.docker.swarm.task.id"]
		d.events[id] += string(m.Action) + m.Actor.Attributes["exitCode"] + ","
		if m.Action == events.ActionStart {
			go d.follow(m.Actor.ID)
		}
	})
	return d
}

func (d *dozzle) follow(id string) {
	var log strings.Builder
	body, err := d.open("/containers/" + id[:12] + "/json")
	if err == nil {
		body.Close()
		body, err = d.open("/containers/" + id[:12] + "/logs?follow=1&stdout=1&stderr=1&tail=100&since=1.5")
	}
	if err == nil {
		_, err = stdcopy.StdCopy(&log, &log, body)
		body.Close()
	}
	if err != nil {
		log.WriteString(err.Error())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logs[id] = log.String()
}

func (d *dozzle) awaits(id, events, log string) {
	d.t.Helper()
	labtest.Eventually(d.t, "the events "+events+" and the log of "+id, func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.events[id] != events || d.logs[id] != log {
			return fmt.Errorf("it has %s and %q", d.events[id], d.logs[id])
		}
		return nil
	})
}

func TestContainersOfTasksAreFollowedThroughUpdatesAndCrashes(t *testing.T) {
	longContainers(t)
	s := upForTools(t)
	d := startDozzle(s.engineSocket("docker.sock"))
	s.run(0, `swarmnet service create --name web --replicas 2 --stop-signal TERM --health-cmd 'test -e /up' \
			--image `+talker+` -- sh -c 'trap "seq 4 6; exit 0" TERM; seq 3; touch /up; sleep 1d & wait'
		swarmnet service create -d --name loop --restart-delay 1ms --restart-max-attempts 3 \
			--image `+talker+` -- sh -c 'seq 3; exit 7'`)
	s.run(0, "swarmnet service update --force --update-monitor 1ms web")
	const life, six = "create,start,health_status: healthy,die0,", "1\n2\n3\n4\n5\n6\n"
	old, crashed := d.awaitContainersOf("web", "exited", 2), d.awaitContainersOf("loop", "exited", 4)
	for _, c := range old {
		d.awaits(c.ID, life, six)
	}
	for _, c := range crashed {
		d.awaits(c.ID, "create,start,die7,", "1\n2\n3\n")
	}
	d.gets(204, "DELETE /containers/"+old[0].ID)
	d.awaits(old[0].ID, life+"destroy,", six)
	current := d.awaitContainersOf("web", "running", 2)
	s.run(0, "swarmnet service rm web")
	for _, c := range current {
		d.awaits(c.ID, life+"destroy,", six)
	}

	s.stopDaemon("n1")
	s.startDaemon("n1")
	e, path := s.engineSocket("docker.sock"), "/containers/"+crashed[0].ID[:12]
	e.gets(200, "GET "+path+"/json", `"Status":"exited"`, `"ExitCode":7`,
		crashed[0].Labels["com.docker.swarm.service.id"])
	e.gets(200, "GET "+path+"/logs?stdout=1", "3\n")
	e.gets(200, "POST "+path+"/wait", `"StatusCode":7`)
	e.gets(409, "POST "+path+"/start")
	e.gets(200, "POST /containers/prune", crashed[0].ID)
	e.gets(404, "GET "+path+"/json")
}

const portainerAgents = `
services:
  agent:
    image: ` + whoamiImage + `
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "/var/lib/docker/volumes:/var/lib/docker/volumes"]
    networks: [agents]
    healthcheck: {test: echo fine}
    deploy: {mode: global, restart_policy: {delay: 1ms}, placement: {constraints: [node.role == worker]}}
networks:
  agents: {driver: overlay, attachable: true}
`

func TestContainersAnswerPortainer(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	s := stacks{managerWithWorkers(t, 1), t.TempDir()}
	s.withWhoami("n2")
	s.awaitContainerd("n2")
	manager, worker := s.engineSocket("docker.sock"), s.engineSocketOf("n2", "docker.sock")
	worker.gets(201, `POST /volumes/create {"Name":"early"}`)
	s.file("agents.yml", portainerAgents)
	s.run(0, "swarmnet stack deploy --resolve-image never -c agents.yml p")
	id := worker.awaitContainersOf("p_agent", "running", 1)[0].ID
	console := func(line string, pieces ...string) string {
		t.Helper()
		exec := decode[struct{ ID string }](t, worker.gets(201,
			fmt.Sprintf(`POST /containers/%s/exec {"AttachStdout":true,"Tty":true,"Cmd":["sh","-c",%q]}`, id, line))).ID
		if !regexp.MustCompile(`^[0-9a-f]+$`).MatchString(exec) {
			t.Errorf("Portainer refuses the exec id %s", exec)
		}
		return strings.TrimSpace(worker.gets(200, "POST /exec/"+exec+`/start {"Tty":true}`, pieces...))
	}

	// The agent finds itself by its hostname, and advertises its address on a network of the scope swarm.
	self := decode[container.InspectResponse](t, worker.gets(200, "GET /containers/"+console("hostname")+"/json"))
	for _, e := range self.NetworkSettings.Networks {
		worker.gets(200, "GET /networks/"+e.NetworkID)
	}
	worker.gets(200, "GET /networks/p_agents?verbose=1", `"Scope":"swarm"`, `"Ingress":false`, id)

	// The snapshot, and the pages.
	for path, piece := range map[string]string{
		"/_ping": "OK", "/version": "Engine", "/info": `"ControlAvailable":false`, "/images/json": whoamiImage,
		"/volumes": "early", "/networks": "p_agents", "/plugins": "[]",
		"/images/" + whoamiImage + "/history": `"Tags":["` + whoamiImage,
	} {
		worker.gets(200, "GET "+path, piece)
	}
	worker.getsSoon("/containers/"+id+"/json", `"ExitCode":0,"Output":"fine\n"`)
	readOnly := s.engineSocketOf("n2", "docker-ro.sock")
	readOnly.gets(200, "GET /containers/"+id+"/json", `"ExitCode":0,"Output":""`)
	readOnly.gets(403, "POST /containers/"+id+"/stop")
	manager.gets(200, "GET /nodes", `{"Type":"Volume","Name":"local"}`)
	manager.gets(200, "GET /services", `"com.docker.stack.namespace":"p"`)
	labels := `{name="` + self.Name[1:] + `",service="p_agent"} > 0`
	s.awaitMetrics([]string{"n2"}, "container_cpu_seconds_total"+labels, "container_memory_bytes"+labels)

	// The browser of volumes.
	late := decode[struct{ Mountpoint string }](t, worker.gets(201, `POST /volumes/create {"Name":"late"}`))
	console("cd /var/lib/docker/volumes; echo sent >late/_data/file; echo */_data/", "early/_data/ late/_data/")
	s.bash("n2", "cat "+late.Mountpoint+"/file", "sent")
	worker.gets(204, "DELETE /volumes/early")
	console("cd /var/lib/docker/volumes; echo : *", ": late")

	// The attach console.
	manager.gets(201, `POST /services/create {"Name":"shell","TaskTemplate":{"ContainerSpec":{"Image":"`+whoamiImage+
		`","Args":["sh"],"TTY":true,"OpenStdin":true,"StopSignal":"SIGKILL","DNSConfig":{"Nameservers":["192.0.2.254"]},
		"Mounts":[{"Type":"volume","Target":"/v"}]},"Placement":{"Constraints":["node.role == worker"]}}}`)
	shell := worker.awaitContainersOf("shell", "running", 1)[0].ID
	worker.attachLikePortainer(shell)

	// Tasks have the limits of their service, and share only mounts with a source.
	worker.gets(409, "POST /containers/"+id+`/update {"PidsLimit":9}`, "service update p_agent")
	const heir = `POST /containers/create {"Image":"` + whoamiImage + `","HostConfig":{"VolumesFrom":[%q]}}`
	worker.gets(201, fmt.Sprintf(heir, id))
	worker.gets(400, fmt.Sprintf(heir, shell), "its volume on /v has no name")

	for _, button := range []string{"stop", "restart"} {
		worker.gets(204, "POST /containers/"+id+"/"+button)
		worker.gets(200, "GET /containers/"+id+"/json", `"Status":"exited"`)
		worker.gets(304, "POST /containers/"+id+"/stop")
		id = worker.awaitContainersOf("p_agent", "running", 1)[0].ID
	}
}

// swarm-cronjob starts a job by a forced update. Shepherd takes another image in PreviousSpec for a new version.
func TestContainersAnswerCronjobAndShepherd(t *testing.T) {
	slowContainers(t)
	s := upForTools(t)
	e := s.engineSocket("docker.sock")
	e.gets(201, `POST /services/create {"Name":"job","Labels":{"swarm.cronjob.enable":"true"},
		"Mode":{"Replicated":{"Replicas":0}},"TaskTemplate":{"RestartPolicy":{"Condition":"none"},
		"ContainerSpec":{"Image":"`+talker+`","Args":["true"]}}}`)
	read := func() swarm.Service {
		return decode[[]swarm.Service](t, e.gets(200, `GET /services?filters={"label":["swarm.cronjob.enable"]}`))[0]
	}
	write := func(job swarm.Service) {
		spec, _ := json.Marshal(job.Spec)
		e.gets(200, fmt.Sprintf("POST /services/job/update?registryAuthFrom=spec&version=%s %s", job.Version, spec))
	}
	for run := range 3 {
		job := read()
		e.gets(200, "GET /nodes")
		e.gets(200, `GET /tasks?filters={"service":["`+job.ID+`"]}`)
		job.Spec.Mode.Replicated.Replicas, job.Spec.TaskTemplate.ForceUpdate = new(uint64(1)), job.Version.Index
		write(job)
		e.awaitContainersOf("job", "exited", run+1)
	}
	var changed []bool
	for range 2 {
		job := read()
		job.Spec.TaskTemplate.ContainerSpec.Image = localRegistry + "/app:2"
		write(job)
		changed = append(changed, read().PreviousSpec.TaskTemplate.ContainerSpec.Image == talker)
	}
	if !slices.Equal(changed, []bool{true, false}) {
		t.Errorf("two updates to the same image seem to have changed it: %v", changed)
	}
	e.gets(200, "DELETE /services/job")
	e.awaitContainersOf("job", "exited", 0)
}
