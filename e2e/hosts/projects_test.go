package hosts

import (
	"testing"
	"time"
)

// TestExamplesAsProjects runs the real applications by Compose, and then as stacks with the same data.
func TestExamplesAsProjects(t *testing.T) {
	y := withRealApplications(t)
	y.newHost("n1")
	y.copy(prepared(t, "../compose/bin/docker-compose"), y.machines.path("n1", "/usr/local/bin/docker-compose"))
	y.must("n1", "swarmnet cluster init --advertise-addr eth0; ip address add "+floatingIP+"/24 dev eth0")
	y.bePatient("n1")
	compose := func(app application, args string) {
		y.must("n1", inStackDir(app.name)+"swarmnet compose -f stack.yml "+args)
	}
	// As on Docker, only one container can have a published port.
	scale := map[string]string{notes.name: "--scale proxy=1", queue.name: "--scale producer=1"}
	for _, app := range y.apps {
		y.writeStack(app)
		compose(app, "up -d "+scale[app.name])
		y.clients[app.name] = startClients(t, y.machines, app)
		y.clients[app.name].awaitSuccess(t, time.Now())
	}
	for _, app := range y.apps {
		compose(app, "down")
		y.deployStack(app.name)
	}
	y.settle()
	y.hasAllWrites()
	y.await("n1", `swarmnet doctor -q >/tmp/findings || { cat /tmp/findings; exit 1; }
		if grep ' service ' /tmp/findings; then exit 1; fi`)
}
