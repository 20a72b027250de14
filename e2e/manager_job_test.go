package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func TestE2EJobs(t *testing.T) {
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	lines := func(job string) int { return len(strings.Split(p.types("n1", "service logs --raw "+job), "\n")) }

	// A second task at the same time would find the directory.
	p.types("n1", `service create --name serial --mode replicated-job --replicas 3 --max-concurrent 1 -l who=me `+
		`--restart-condition none --constraint Node.Role==manager --constraint node.platform.arch==$(uname -m) `+
		`-e 'WHO={{index .Service.Labels "who"}}-{{if eq .Task.Slot "1"}}first{{end}}' `+
		`-- sh -ec 'mkdir /run/job; echo $WHO; sleep 0.1; rmdir /run/job'`, "3 of 3 tasks completed", "job completed")
	p.types("n1", "service ls", "replicated-job", "0/0 (3/3 completed)")
	p.types("n1", "service logs serial", "me-first")
	p.types("n1", "service update serial --label-add a=b", "job completed")
	p.types("n1", "service scale serial=4", "4 of 4")
	if n := lines("serial"); n != 4 {
		t.Errorf("%d tasks have run, want 4", n)
	}

	p.types("n1", "service create --name each --mode global-job -- echo done", "2 of 2 tasks completed")
	p.types("n1", "service update --force each", "2 of 2 tasks completed")
	if n := lines("each"); n != 4 {
		t.Errorf("%d tasks have run twice on two nodes", n)
	}

	explanation := []string{"note:   try\n", "job bad has failed", "bad.1 on n", "exit status 3"}
	p.refused("n1", 1, explanation, "service", "create", "--name", "bad",
		"--mode", "replicated-job", "--restart-max-attempts", "1", "--restart-delay", "10ms", "--",
		"sh", "-c", "echo try; exit 3")
	if n := lines("bad"); n != 2 {
		t.Errorf("%d tasks have run, want one and its restart", n)
	}
	p.fails(1, "service create --max-concurrent 2 -- true", "replicated job")
}
