package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// gatedBox begins a stack file whose tasks can wait for a file in /gates. The bind is read-only, so they have no data.
const gatedBox = `x-box: &box
  image: ` + whoamiImage + `
  init: true
  dns: [192.0.2.254]
  volumes: ["/run/gates:/gates:ro"]
services:
`

const deployVerified = "swarmnet stack deploy --verify 5s -c stack.yml "

func TestContainersOfDeploysMatchTheirExitStatus(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	parts := map[string]func(stacks){
		"overtaken": stacks.overtaken, "retried": stacks.retried, "recovered": stacks.recovered,
		"explained": stacks.explained,
	}
	s := stacks{cluster: cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	s.withWhoami("n1")
	s.sh("n1", "mkdir /run/gates")
	for name, part := range parts {
		t.Run(name, func(t *testing.T) { part(s.with(t)) })
	}
}

// overtaken starts a second deploy during the migration of the first.
func (s stacks) overtaken() {
	s.file("stack.yml", gatedBox+`  migrate:
    <<: *box
    command: sh -c 'echo migrating $R; until test -e /gates/$R; do sleep .1; done'
    deploy: {mode: replicated-job}
  web: &app
    <<: *box
    command: sh -c 'echo release $R; sleep 1d'
    depends_on: {migrate: {condition: service_completed_successfully}}
  worker: *app
`)
	s.run(0, "touch /run/gates/1; R=1 "+deployVerified+"race")
	s.run(1, "R=2 "+deployVerified+`race >first 2>&1 &
		until swarmnet service logs race_migrate | grep 'migrating 2'; do kill -0 $!; sleep .1; done
		R=1 `+deployVerified+`race && echo reverted
		wait $! || { cat first; exit 1; }`,
		"reverted", "another client has changed service race_migrate", "race_web is not deployed")
	s.run(0, "for s in web worker; do swarmnet service logs race_$s; done", "release 1", "release 1", "!release 2")
}

func (s stacks) retried() {
	s.file("stack.yml", gatedBox+`  app:
    <<: *box
    command: sh -c 'echo no database; sleep 1; exit 3'
    deploy: {restart_policy: {delay: 100ms}}
`)
	for range 2 {
		s.run(1, deployVerified+"crash", "no database", "task crash_app.1 on n1: exit status 3", "!is unchanged")
	}
	s.run(0, "swarmnet stack rm crash")
}

// recovered has services that fail at first, and then finish for good or for a day.
func (s stacks) recovered() {
	s.file("stack.yml", gatedBox+`  once:
    <<: *box
    command: sh -c 'test -e /gates/ready'
    deploy: {restart_policy: {condition: on-failure, delay: 1s}}
  nightly: {<<: *box, command: "echo ${R:-1}", deploy: {restart_policy: {delay: 24h}}}
`)
	s.run(0, deployVerified+"-d later")
	s.soon("swarmnet service ps later_once", "Failed")
	s.run(0, "touch /run/gates/ready")
	s.soon("swarmnet service ps later_once", "Complete")
	s.run(0, "timeout 100 "+deployVerified+"later", "!exit status 1")
	s.run(0, "R=2 timeout 100 "+deployVerified+"later && swarmnet service logs --raw later_nightly", "\n2\n")
	s.run(0, "swarmnet stack services --format '{{.Converged}}' later", "true\ntrue")
}

func (s stacks) explained() {
	s.file("stack.yml", gatedBox+`  web:
    <<: *box
    command: sh -c 'busybox seq 101 120; test $R = 1 && sleep 1d'
    deploy: {update_config: {failure_action: rollback}}
  report:
    <<: *box
    command: sh -c 'echo no table; test $R = 1'
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  worker: {<<: *box, command: "sleep ${R}d"}
`)
	s.run(0, "R=1 "+deployVerified+"red")
	s.run(1, "R=2 "+deployVerified+"red >log 2>&1")
	s.run(0, "cat log", "the last output of red_web.1:", "  111\n", "  120\n", "!  110\n",
		"stay on the new release: red_report (failed), red_worker\n",
		"red_web was rolled back: task red_web.1 on n1: exit status 1")
	s.run(0, "cat log", "  no table", "job red_report has failed: task red_report.1 on n1: exit status 1")
}
