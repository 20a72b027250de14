package redact

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestAStatusHasOnlyTheFirstWordOfAProgram(t *testing.T) {
	for program, shown := range map[string]string{
		"mysql -psecret":                  "mysql …",
		"/bin/login \"secret\"\nexit":     "/bin/login …",
		"PASSWORD=secret":                 "PASSWORD=…",
		"postgres://u:secret@db":          "postgres:…",
		`["mysql","-psecret"]`:            "[…",
		"/usr/bin/g++-12":                 "/usr/bin/g++-12",
		"sh " + strings.Repeat("x", 2000): "sh …",
	} {
		command := []string{program, "more"}
		for _, spec := range []model.TaskSpec{
			{Command: command}, {Health: &model.HealthCheck{Command: command}},
			{Container: &model.Container{Args: command}}, {Container: &model.Container{Entrypoint: command}},
		} {
			const format = "exec: %q: stat %s: no such file"
			truncated := program[:min(len(program), 1000)]
			st := model.TaskStatus{Err: fmt.Sprintf(format, program, program), Message: truncated}
			st = Status(Status(st, spec), spec) // the node, and then the manager
			if want := fmt.Sprintf(format, shown, shown); st.Err != want || st.Message != shown {
				t.Errorf("got %q and %q, want %q", st.Err, st.Message, want)
			}
		}
	}
}

func TestAStatusHasNoQuery(t *testing.T) {
	spec := model.TaskSpec{Health: &model.HealthCheck{HTTPPath: "/health?token=secret"}}
	st := model.TaskStatus{Cause: model.CauseUnhealthy.Of("GET /health?token=secret: status 500")}
	if got := Status(st, spec).Cause.Subject; got != "GET /health?…: status 500" {
		t.Error(got)
	}
}
