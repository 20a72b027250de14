package hosts

import (
	"testing"
	"time"
)

// TestExamplesAsProjects runs the real applications by Compose, and then as stacks with the same data.
func TestExamplesAsProjects(t *testing.T) {
	y := withRealApplications(t)
	y.newHost("n1")
	y.installCompose("n1")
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

// TestDrillOfAFormerProject takes a new user's way through the manual. WordPress begins as a project on a worker, and
// becomes a stack with two replicas. After the loss of that worker, its posts and uploads come back from a backup.
func TestDrillOfAFormerProject(t *testing.T) {
	d := newDrill(t)
	d.formWithOneWorker()
	d.newWorker("n3")
	d.installCompose("n1")
	d.writeStack(blog)

	compose := inStackDir(blog.name) + "swarmnet --node n2 compose -f stack.yml "
	d.must("n2", "ip address add "+floatingIP+"/24 dev eth0") // a project's ports open only on its node
	d.must("n1", compose+"up -d")
	d.clients[blog.name] = startClients(t, d.machines, blog)
	d.settle()
	d.must("n1", compose+"down")
	d.must("n2", "ip address delete "+floatingIP+"/24 dev eth0")

	d.must("n1", "swarmnet address create --ip "+floatingIP+" front")
	d.deployStack(blog.name, "--compose")
	const replicas = "deploy: {replicas: 2, placement: {constraints: [node.hostname==n2]}}"
	d.must("n1", `sed -i 's/^  wordpress:$/&\n    `+replicas+`/' /root/blog/stack.yml`)
	d.deployStack(blog.name)
	d.settle()

	saved := d.writesSoFar()
	d.follow(firstBackup)
	d.loses("the project's former host", saved, func() {
		d.destroy("n2")
		d.follow(chooseBackup, moveConstraint, restoreOneHost)
	})
	d.must("n1", "sed -i s/==n2/==n3/ /root/blog/stack.yml")
	d.deployStack(blog.name)
	d.await("n1", "swarmnet service ls | grep 'blog_wordpress .* 2/2 '")
	d.hasAllWrites()
	d.await("n1", "swarmnet doctor -q")
}

func (y year) installCompose(node string) {
	y.copy(prepared(y.t, "../compose/bin/docker-compose"), y.machines.path(node, "/usr/local/bin/docker-compose"))
}
