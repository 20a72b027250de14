package findings

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestEveryCauseHasAFix(t *testing.T) {
	source, err := os.ReadFile("../../model/cause.go")
	faults, _, _ := strings.Cut(string(source), "// These codes describe progress")
	codes := regexp.MustCompile(`CauseCode = "(.*?)"`).FindAllStringSubmatch(faults, -1)
	if err != nil || len(codes) < 20 {
		t.Fatalf("%d codes found: %v", len(codes), err)
	}
	in := probed(t, 1, nil)
	task := &model.Task{Node: nodeID(0)}
	task.Spec.Mounts = []model.Mount{{Type: model.MountBind, Source: "subject"}}
	for _, code := range codes {
		why := model.Cause{Code: model.CauseCode(code[1]), Subject: "subject", Advice: "advice"}
		if in.fix(model.Service{}, task, why) == "" {
			t.Errorf("fix.go has no fix for the cause %s", why.Code)
		}
	}
}

// Stacks often give flags to their image's entrypoint. Those are at fault only if the runtime has tried to run one.
func TestAMissingLoaderIsNotBlamedOnFlags(t *testing.T) {
	const loader = `exit status 1: the dynamic loader "/lib/ld-musl-x86_64.so.1" of "/app" is missing`
	for _, c := range []struct {
		cause     model.Cause
		err, want string
	}{
		{model.CauseNotExecutable.Of(string(model.CauseInterpreter)), loader, "build the image again"},
		{model.CauseNotFound.Of(""), `command not found in the image: "/app": no such file`, "install the program"},
		{model.CauseNotFound.Of(""), `command not found in the image: "--port": executable file not found`, "before the image"},
	} {
		task := &model.Task{Status: model.TaskStatus{State: model.TaskFailed, Err: c.err, Cause: c.cause}}
		task.Spec.Container = &model.Container{Args: []string{"--port", "80"}}
		if got := probed(t, 1, nil).fix(model.Service{}, task, c.cause); !strings.Contains(got, c.want) {
			t.Errorf("%s: the fix is %q, want %q", c.err, got, c.want)
		}
	}
}
