package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// deployExample is the command for the examples. Their images are loaded, because a lab reaches no registry.
const deployExample = "swarmnet stack deploy --resolve-image never -c stack.yml -c quick.yml "

// example copies an example, and writes a second file that shortens the updates of its services.
func (s stacks) example(name string, services ...string) {
	dir, _ := filepath.Abs("../examples/" + name)
	s.run(0, "cp "+dir+"/* .")
	quick := "services:\n"
	for _, service := range services {
		quick += "  " + service + ": {pull_policy: never, deploy: {update_config: {monitor: 100ms}}}\n"
	}
	s.file("quick.yml", quick)
}

// hasNoNote waits until doctor has no finding on the services of a stack.
func (s stacks) hasNoNote(name string) {
	s.t.Helper()
	const findings = "all=$(swarmnet doctor --format '{{.Object}} {{.Verdict}} {{.Found}}' || true)\n"
	s.soon(findings+`echo "$all" | awk '/^`+name+`_/ { if ($2 == "ok") ok++; else { notes++; print } }
		END { if (ok && !notes) print "quiet" }'`, "quiet")
}

func TestContainersOfStacks(t *testing.T) {
	longContainers(t)
	needContainers(t, "/usr/bin/redis-server", "/usr/bin/redis-cli", "flock", "ldd", "docker-registry", "openssl")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}
	redis := programImageWith(t, map[string]any{"ExposedPorts": map[string]any{"6379/tcp": struct{}{}}},
		"docker.io/library/redis:7.4-alpine", "", "/usr/bin/redis-server", "/usr/bin/redis-cli")
	busybox := labimage.New(map[string]any{"Env": []string{"PATH=/bin"}}, busyboxLayer(t))
	s.withImage(redis, "n1", "n2")
	for _, n := range []string{"n1", "n2"} {
		s.must(n, "image", "load", "-i", imageArchive(t, "docker.io/library/busybox:1.37", busybox))
	}
	parts := map[string]func(stacks){
		"webapp": stacks.webapp, "monitoring": stacks.monitoring, "migration": stacks.migration,
		"outcomes": stacks.outcomes, "registry": stacks.registry,
	}
	done := make(chan bool)
	for name, part := range parts { // not by t.Parallel, because they mostly wait, and share one lab
		go func() { done <- t.Run(name, func(t *testing.T) { part(s.with(t)) }) }()
	}
	for range parts {
		<-done
	}
}

func (s stacks) webapp() {
	const visit = "busybox wget -qO- http://192.0.2.1:8080/cgi-bin/visits"
	s.example("webapp", "web", "db")
	s.run(0, "DB_PASSWORD=one "+deployExample+"webapp", "Creating service webapp_db", "webapp_db: 1 of 1 tasks running",
		"Creating service webapp_web", "stack webapp is deployed", "!warning")
	s.soon(visit, "visit ")
	s.hasNoNote("webapp")
	s.startsNoTask("webapp", "DB_PASSWORD=one "+deployExample+"webapp")
	s.run(0, "DB_PASSWORD=two "+deployExample+"webapp", "Updating secret", "Updating service webapp_db",
		"Updating service webapp_web")
	s.soon(visit, "visit ")
	s.run(0, visit+"; swarmnet stack ps -q webapp | wc -l", "!visit 2\n", "\n6\n")
	s.run(0, "swarmnet stack rm webapp")
	s.lacks("n1", "swarmnet network ls", "webapp")
	s.run(0, "DB_PASSWORD=two "+deployExample+"webapp")
}

func (s stacks) monitoring() {
	const board = "busybox wget -qO- http://192.0.2.2:9000/ | cut -d: -f1 | sort | xargs"
	s.example("monitoring", "agent", "board")
	s.run(0, deployExample+"monitoring", "!warning")
	s.soon(board, "Load of the nodes n1 n2")
	s.hasNoNote("monitoring")
	s.run(0, "TITLE=Busy "+deployExample+"monitoring", "Updating config monitoring_title",
		"Updating service monitoring_board", "!Updating service monitoring_agent")
	s.soon(board, "Busy n1 n2")
}

func (s stacks) migration() {
	const logs = "swarmnet service logs migration_app"
	s.example("migration", "db", "app")
	out := s.run(0, deployExample+"migration", "Creating service migration_db", "Creating service migration_migrate",
		"Creating service migration_app", "!warning")
	if _, ofApp, _ := strings.Cut(out, "Creating service migration_app"); strings.Contains(ofApp, "no health check") {
		s.t.Errorf("the application waits for a port:\n%s", out)
	}
	s.soon(logs, "release 1 finds schema 2")
	s.hasNoNote("migration")
	s.startsNoTask("migration", deployExample+"migration")

	s.run(1, "cp migrate.sh good; echo step 3 nosuch >>migrate.sh; RELEASE=2 "+deployExample+"migration",
		"migration_app is not deployed, because it depends on migration_migrate", "job migration_migrate has failed")
	// The command is killed while the job runs, and the next one still waits for the job.
	s.run(0, `{ cat good; echo 'until redis-cli -h db get go | grep .; do sleep .1; done; step 3 set a b'; } >migrate.sh
		RELEASE=2 `+deployExample+`migration >log &
		until grep -qs 'migration_migrate: .* tasks' log; do kill -0 $!; sleep .05; done; kill -9 $!`)
	s.file("go.yml", `services:
  go: {image: "redis:7.4-alpine", command: redis-cli -h db set go 1, deploy: {mode: replicated-job}}`)
	s.run(0, "RELEASE=2 "+deployExample+"-c go.yml migration", "Updating service migration_app",
		"!Updating service migration_migrate")
	s.soon(logs, "release 2 finds schema 3")
}

func (s stacks) outcomes() {
	const deploy = "swarmnet stack deploy -c stack.yml outcomes"
	s.file("stack.yml", `x-box: &box {image: "busybox:1.37", pull_policy: never, init: true}
services:
  once: {<<: *box, command: "echo ${ONCE:-1}", deploy: {restart_policy: {condition: none}}}
  server:
    <<: *box
    command: ${SERVER:-sleep 1d}
    healthcheck: {test: [CMD, sh, -c, "ps | grep 'sleep [1]d'"], interval: 200ms}
    deploy: {update_config: {failure_action: rollback}, rollback_config: {monitor: 100ms}}
`)
	s.run(0, deploy)
	s.soon("swarmnet stack ps outcomes", "Complete")
	s.startsNoTask("outcomes", deploy)
	s.run(0, "ONCE=2 "+deploy, "outcomes_once: its tasks have ended with success")
	s.run(1, "ONCE=2 SERVER=false script -qec '"+deploy+"' /dev/null", "\033[1A", "outcomes_server was rolled back")
}

// registry deploys an image that only the user has a login for, and moves its tag.
func (s stacks) registry() {
	dir := s.startRegistries()
	s.pushApp("one")
	for _, n := range []string{"n1", "n2"} {
		s.sh(n, fmt.Sprintf("install -D -t %s/certs.d/%s %s/ca.crt", s.DockerConfig(n), tlsRegistry, dir))
	}
	s.file("config.json", fmt.Sprintf(`{"auths": {%q: {"username": "ann", "password": %q}}}`,
		tlsRegistry, registryPassword))
	s.file("stack.yml", `services:
  app:
    image: `+tlsRegistry+`/app:1
    entrypoint: sh -c 'echo "is $$(cat version)"; exec httpd -f -p 81'
    init: true
    deploy: {placement: {constraints: [node.role == worker]}, update_config: {monitor: 100ms}}
`)
	const deploy = "DOCKER_CONFIG=. swarmnet stack deploy -c stack.yml private"
	const logs = "swarmnet service logs private_app"
	s.run(1, deploy, "stack.yml:3: services.app.image: ", "denies access", "!Creating")
	s.run(0, deploy+" --with-registry-auth")
	s.soon(logs, "is one")
	s.startsNoTask("private", deploy+" --with-registry-auth")
	s.pushApp("two")
	s.startsNoTask("private", deploy+" --resolve-image changed")
	s.run(0, deploy+" --with-registry-auth", "Updating service private_app")
	s.soon(logs, "is two")
}
