package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// interruption is a request that meets a container at a stage of its life.
type interruption struct {
	stage, verb string
	settings    string        // fields of the HostConfig
	delay       time.Duration // chooses a moment within the stage
}

// stagedContainer is the container of an interruption on one engine.
type stagedContainer struct {
	engineSocket
	interruption
	pending sync.WaitGroup
}

const stagedPath = "/v1.41/containers/staged"

func (c *stagedContainer) create() {
	script, host := "trap 'echo stopping' TERM; echo up; while :; do sleep 1d & wait; done", c.settings
	if c.stage == "exited" || c.stage == "crashing" {
		script = "echo up; exit 3"
	}
	if c.stage == "crashing" {
		host += `,"RestartPolicy":{"Name":"always"}`
	}
	c.gets(201, fmt.Sprintf(`POST /containers/create?name=staged {"Image":%q,"Cmd":["sh","-c",%q],
		"ExposedPorts":{"80/tcp":{}},"HostConfig":{%s}}`, whoamiImage, script, host))
}

// begin sends a request whose answer depends on the moment of the interruption.
func (c *stagedContainer) begin(verb string) {
	c.pending.Go(func() {
		if resp, err := c.client.Post("http://docker"+stagedPath+"/"+verb, "", nil); err == nil {
			resp.Body.Close()
		}
	})
}

func (c *stagedContainer) reachStage() {
	switch c.stage {
	case "created":
		return
	case "starting":
		c.begin("start")
		return
	}
	c.gets(204, "POST "+stagedPath+"/start")
	c.getsSoon(stagedPath+"/logs?stdout=1", "up")
	switch c.stage {
	case "stopping":
		c.begin("stop?t=86400")
		c.getsSoon(stagedPath+"/logs?stdout=1", "stopping")
	case "crashing":
		c.getsSoon(stagedPath+"/json", `"Restarting":true`)
	case "exited":
		c.gets(200, "POST "+stagedPath+"/wait")
	}
}

// interrupt returns the status of the request. It repeats one that has overtaken the start.
func (c *stagedContainer) interrupt() (status int) {
	time.Sleep(c.delay)
	labtest.Eventually(c.t, "a request after the start", func() error {
		status, _ = c.send("POST", stagedPath+"/"+c.verb, "")
		if c.stage == "starting" && status != http.StatusNoContent {
			return fmt.Errorf("%+v: status %d", c.interruption, status)
		}
		return nil
	})
	return status
}

func (c *stagedContainer) state() *container.State {
	return decode[container.InspectResponse](c.t, c.gets(200, "GET "+stagedPath+"/json")).State
}

// outcome runs the interruption, and describes all of its result that does not depend on timing.
func (c *stagedContainer) outcome() string {
	c.create()
	defer c.pending.Wait()
	defer c.gets(204, "DELETE "+stagedPath+"?force=1")
	c.reachStage()
	status := c.interrupt()
	if status >= 400 && c.state().Running {
		return fmt.Sprintf("status %d, and it keeps running", status)
	}
	if strings.HasPrefix(c.verb, "restart") && c.stage != "exited" {
		return fmt.Sprintf("status %d, running: %t", status, c.state().Running)
	}
	waited := decode[container.WaitResponse](c.t, c.gets(200, "POST "+stagedPath+"/wait")).StatusCode
	s := c.state()
	result := fmt.Sprintf("status %d, %s, wait agrees: %t", status, s.Status, int(waited) == s.ExitCode)
	if c.stage == "starting" || c.stage == "crashing" { // the moment decides whether a process gets the signal
		return fmt.Sprintf("%s, success: %t", result, s.ExitCode == 0)
	}
	return fmt.Sprintf("%s, exit status %d", result, s.ExitCode)
}

func TestContainersAreInterruptedLikeDockersAtRandom(t *testing.T) {
	slowContainers(t)
	s := stacks{upWithPeers(t).cluster, t.TempDir()}
	docker, ours := s.engineSocket("../docker.sock"), s.engineSocket("docker.sock")
	docker.client.Timeout = 2 * time.Minute
	ours.client.Timeout = 2 * time.Minute
	for _, seed := range seeds.Take(t, 2) {
		random := rand.New(rand.NewPCG(seed, 0))
		for _, stage := range []string{"created", "starting", "running", "exited", "crashing", "stopping"} {
			for _, verb := range []string{"stop?t=0", "kill", "restart?t=0"} {
				i := interruption{stage, verb, `"Dns":["192.0.2.254"]`, time.Millisecond << random.IntN(9)}
				if random.IntN(2) == 0 { // the start then waits for a listener
					i.settings += `,"PortBindings":{"80/tcp":[{}]}`
				}
				want := (&stagedContainer{engineSocket: docker, interruption: i}).outcome()
				got := (&stagedContainer{engineSocket: ours, interruption: i}).outcome()
				if got != want {
					t.Errorf("seed %d, %+v:\nDocker:   %s\nswarmnet: %s", seed, i, want, got)
				}
			}
		}
	}
}
