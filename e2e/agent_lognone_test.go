package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func TestContainersWithTheLogDriverNoneLeaveNoOutput(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.startContainerd("n1")
	p.serveRegistry("n1").Push("1", release(t, "one", 0))
	const image = localRegistry + "/app:1"
	p.sh("n1", `cat >/run/stack.yml <<-'EOF'
	x-job: &job {image: "`+image+`", dns: 127.0.0.9, deploy: {mode: replicated-job}}
	services:
	  quiet: {<<: *job, command: [sh, -c, echo not-kept], logging: {driver: none}}
	  loud: {<<: *job, command: [sh, -c, echo is-kept]}
	EOF`)
	p.types("n1", "stack deploy -c /run/stack.yml s")
	p.types("n1", "service logs s_loud", "is-kept")
	p.types("n1", "run --name box --dns 127.0.0.9 --log-driver none --image "+image+" sh -c 'echo not-kept'", "not-kept")
	p.sh("n1", "(swarmnet service logs s_quiet; swarmnet logs box) >/run/out; absent -r not-kept /run/out "+
		p.Dir()+"/n1/data/task-logs")
}
